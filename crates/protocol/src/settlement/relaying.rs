//! Payment for relayed bytes. specs/nat.md §4.
//!
//! A relay and its client each meter the bytes between them. The relay bills its reading, and the
//! client pays as far as its own reading agrees. So a relay gains nothing by inflating its meter.
//! Both begin at zero with each session, and nothing but the payments is in the journal.

use super::{Effect, Event, bookkeeper::Bookkeeper};
use alloc::collections::BTreeMap;
use core::time::Duration;
use pocketmesh_ledger::record::Opened;
use pocketmesh_types::{Instant, PeerId, PerGib, Relayed};
use pocketmesh_wire::message::RelayBill;

/// Less is neither billed nor paid, because each payment costs both sides a record. So the few
/// kilobytes that hole punching needs are free.
const BILL_BYTES_MIN: u64 = 128 << 10;
/// Bytes that an honest relay may have sent in vain, into a stream that broke: a full window.
const LOST_BYTES_MAX: u64 = 1 << 20;
/// Beyond that, the two meters may differ by one byte in this many.
const TOLERANCE: u64 = 100;
/// Time for billed bytes to arrive.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(10);
/// Relays that get their first payment from us in a day. Their accounts are never closed, and any
/// offer can name a new one.
const NEW_RELAYS_MAX: usize = 16;
const DAY: Duration = Duration::from_secs(24 * 3600);
/// Clients whose unpaid bills outlast their session.
const DEBTORS_MAX: usize = 4096;

/// The readings and bills of the current sessions.
#[derive(Debug, Default)]
pub(super) struct Relaying {
    clients: BTreeMap<PeerId, Client>,
    relays: BTreeMap<PeerId, Relay>,
    total: Relayed,
    /// When the current day began, and the relays that were new in it.
    day_began: Instant,
    new_relays: usize,
}

/// A peer for which we relay. Amounts are in bytes.
#[derive(Debug)]
struct Client {
    /// It keeps its price for the whole session.
    per_gib: PerGib,
    unbilled: u64,
    unpaid: u64,
}

/// A peer that relays for us. Amounts are bytes since the session began.
#[derive(Debug, Default)]
struct Relay {
    per_gib: PerGib,
    metered: u64,
    billed: u64,
    paid: u64,
    streams: u64,
    /// Since when its bills exceed our meter by more than we tolerate.
    inflated_since: Option<Instant>,
}

impl Relay {
    fn due(&self) -> u64 {
        self.billed.min(self.metered) - self.paid
    }

    fn is_caught(&mut self, now: Instant) -> bool {
        let lost = LOST_BYTES_MAX.saturating_mul(self.streams + 1);
        if self.billed.saturating_sub(self.metered) <= lost + self.metered / TOLERANCE {
            self.inflated_since = None;
            return false;
        }
        now.since(*self.inflated_since.get_or_insert(now)) >= IN_FLIGHT_MAX
    }
}

impl Relaying {
    pub(super) fn total(&self) -> Relayed {
        self.total
    }

    /// Adds a reading of our meter. Bills a client if enough has come together.
    pub(super) fn on_metered(
        &mut self,
        bookkeeper: &mut Bookkeeper,
        peer: PeerId,
        reading: Relayed,
        per_gib: PerGib,
    ) {
        self.total.by_us += reading.by_us;
        self.total.for_us += reading.for_us;
        self.total.streams += reading.streams;
        let relay = self.relays.entry(peer).or_default();
        relay.metered += reading.for_us;
        relay.streams += reading.streams;
        let client = self.clients.entry(peer).or_insert(Client {
            per_gib,
            unbilled: 0,
            unpaid: 0,
        });
        client.unbilled += reading.by_us;
        if client.unbilled >= BILL_BYTES_MIN {
            let bill = RelayBill {
                bytes: core::mem::take(&mut client.unbilled),
                per_gib: client.per_gib,
            };
            client.unpaid += bill.bytes;
            bookkeeper.emit(Effect::Bill { to: peer, bill });
        }
    }

    pub(super) fn on_bill(&mut self, from: PeerId, bill: RelayBill) {
        let relay = self.relays.entry(from).or_default();
        relay.billed = relay.billed.saturating_add(bill.bytes);
        relay.per_gib = bill.per_gib;
    }

    /// Leaves the relays whose bills have been too high for too long.
    pub(super) fn compare_meters(&mut self, bookkeeper: &mut Bookkeeper, now: Instant) {
        if now.since(self.day_began) >= DAY {
            self.day_began = now;
            self.new_relays = 0;
        }
        for (
            relay,
            Relay {
                billed, metered, ..
            },
        ) in self.relays.extract_if(.., |_, relay| relay.is_caught(now))
        {
            bookkeeper.emit(Effect::Notify(Event::Overbilled {
                relay,
                billed,
                metered,
            }));
            bookkeeper.emit(Effect::LeaveRelay(relay));
        }
    }

    /// Takes the bytes that are due to a relay, with their price. It `is_new` if we have never paid
    /// it.
    pub(super) fn take_due(&mut self, payee: &PeerId, is_new: bool) -> Option<(u64, PerGib)> {
        let relay = self.relays.get_mut(payee)?;
        let due = Some(relay.due()).filter(|due| *due >= BILL_BYTES_MIN)?;
        if is_new && self.new_relays >= NEW_RELAYS_MAX {
            return None;
        }
        self.new_relays += usize::from(is_new);
        relay.paid += due;
        Some((due, relay.per_gib))
    }

    /// The billed bytes that a payment to us pays at the full price. `None` if they are too few to
    /// be worth a record.
    pub(super) fn paid_by(&self, payment: &Opened) -> Option<u64> {
        let client = self.clients.get(&payment.voucher.client)?;
        let mut receipts = payment.receipts.iter().map(|(_, receipt)| receipt);
        let receipt = receipts
            .find(|receipt| receipt.is_for_relaying() && receipt.per_gib >= client.per_gib)?;
        Some(receipt.bytes.min(client.unpaid)).filter(|bytes| *bytes >= BILL_BYTES_MIN)
    }

    /// A payment to us is on disk. Returns the bytes that it pays.
    pub(super) fn on_paid(&mut self, payment: &Opened) -> Option<u64> {
        let bytes = self.paid_by(payment)?;
        self.clients.get_mut(&payment.voucher.client)?.unpaid -= bytes;
        Some(bytes)
    }

    pub(super) fn on_disconnected(&mut self, peer: &PeerId) {
        // A payment that was under way is sent again in the next session.
        if let Some(client) = self.clients.remove(peer)
            && client.unpaid >= BILL_BYTES_MIN
            && self.clients.len() < DEBTORS_MAX
        {
            self.clients.insert(
                *peer,
                Client {
                    unbilled: 0,
                    ..client
                },
            );
        }
        self.relays.remove(peer);
    }
}
