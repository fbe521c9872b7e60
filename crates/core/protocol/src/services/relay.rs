//! Relaying, as a service on the meters. specs/protocol/nat.md §4.
//!
//! A relay and its client each count the bytes between them. The relay bills its count, and the
//! client confirms the bytes of the connections that it has accepted. Each session is one
//! agreement, which the relay names in its bills.

mod seam;

pub use seam::{Effect, Input};

use crate::{
    context::Context,
    services::machine::Machine,
    settlement::{self, Agreement, Paid, PurchaseTerms, SaleTerms},
};
use alloc::collections::BTreeMap;
use pocketmesh_types::{AgreementId, Hash, PeerId, PerGib, Relayed, Service, Usage, limits};
use pocketmesh_wire::message::Bill;

/// Less is neither billed nor paid. So the few kilobytes that hole punching needs are free.
const BILL_BYTES_MIN: u64 = 128 << 10;
/// Bytes that an honest relay may have sent in vain, into a stream that broke: a full window.
const LOST_BYTES_MAX: u64 = 4 << 20;
/// Bytes of a stream that we have not seen yet.
const UNSEEN_BYTES_MAX: u64 = 1 << 20;
/// Beyond that, the two counts may differ by one byte in this many.
const TOLERANCE: u64 = 100;
/// Relays that get their first payment from us in a day. Any offer can name a new one.
const NEW_RELAYS_MAX: usize = 16;

/// This peer as a relay, and as the client of relays.
#[derive(Debug, Default)]
pub struct State {
    /// The agreement with each peer for which we relay.
    clients: BTreeMap<PeerId, Agreement>,
    relays: BTreeMap<PeerId, Session>,
    total: Relayed,
}

/// The session with a peer that relays for us.
#[derive(Debug, Default)]
struct Session {
    /// `None` until its first bill.
    agreement: Option<Agreement>,
    counted: Relayed,
    /// Accepted bytes that the meters do not know yet.
    unconfirmed: u64,
}

impl Session {
    fn confirm(&mut self, context: &mut Context) {
        if let Some(agreement) = &self.agreement {
            let bytes = core::mem::take(&mut self.unconfirmed);
            let meters = context.settlement.meters_mut();
            meters.confirm(agreement, bytes, Hash::default());
        }
    }

    /// The bytes that an honest relay may bill beyond those that we pay. It cannot know which
    /// connections we have refused.
    fn tolerated(&self) -> u64 {
        let counted = self.counted;
        let lost = LOST_BYTES_MAX.saturating_mul(counted.streams);
        let refused = counted.for_us.saturating_sub(counted.accepted);
        lost.saturating_add(UNSEEN_BYTES_MAX + refused + counted.for_us / TOLERANCE)
    }
}

impl State {
    /// All relayed bytes since the start.
    pub fn total(&self) -> Relayed {
        self.total
    }

    pub(crate) fn handle(&mut self, context: &mut Context, input: Input) {
        let Input::Counted { readings, per_gib } = input;
        for (peer, reading) in readings {
            // Bytes outside of a session are not billed: the two sides would disagree about them.
            if !context.mesh.is_connected(&peer) {
                continue;
            }
            self.total += reading;
            if reading.by_us > 0 {
                self.bill(context, peer, reading.by_us, per_gib);
            }
            let session = self.relays.entry(peer).or_default();
            session.counted += reading;
            session.unconfirmed += reading.accepted;
            session.confirm(context);
        }
        self.relays.retain(|_, session| is_honest(context, session));
    }

    fn bill(&mut self, context: &mut Context, client: PeerId, bytes: u64, per_gib: PerGib) {
        let agreement = self.clients.entry(client);
        let agreement = agreement.or_insert_with(|| sell(context, client, per_gib));
        if let Some(usage) = context.settlement.meters_mut().served(agreement, bytes) {
            context.send(client, Bill(usage));
        }
    }
}

/// Opens the agreement for this session with a client. It keeps its price until the session ends.
fn sell(context: &mut Context, client: PeerId, per_gib: PerGib) -> Agreement {
    let agreement = Agreement {
        peer: client,
        service: Service::Relay,
        id: AgreementId(context.secret()),
    };
    let terms = SaleTerms {
        price: per_gib.into(),
        smallest_bill: BILL_BYTES_MIN,
    };
    context.settlement.sell(agreement, terms);
    agreement
}

/// Whether we stay with a relay. If its bills have been too high for too long, we leave it.
fn is_honest(context: &mut Context, session: &Session) -> bool {
    let Some(agreement) = &session.agreement else {
        return true;
    };
    let meters = context.settlement.meters_mut();
    let Err(overbilled) = meters.judge(agreement, session.tolerated(), context.now) else {
        return true;
    };
    meters.end_purchase(agreement);
    context.notify(crate::Event::Credit(settlement::Event::Overbilled(
        overbilled,
    )));
    context.emit(crate::Effect::Disconnect {
        peer: agreement.peer,
        reason: "a bill for bytes that it did not relay",
    });
    false
}

impl Machine for State {
    fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        let session = self.relays.entry(from).or_default();
        let agreement = Agreement::of(from, bill);
        // The accepted bytes of a session are paid once, however many agreements the relay names.
        if let Some(before) = session.agreement.replace(agreement)
            && before != agreement
        {
            session.unconfirmed += context.settlement.meters_mut().end_purchase(&before);
        }
        let terms = PurchaseTerms {
            price_max: PerGib(*limits::RELAY_PRICES.end()).into(),
            smallest_bill: BILL_BYTES_MIN,
            new_payees_max: NEW_RELAYS_MAX,
        };
        context.settlement.buy(agreement, terms);
        context.settlement.meters_mut().on_bill(from, bill);
        session.confirm(context);
    }

    fn on_paid(&mut self, context: &mut Context, paid: Paid) {
        if paid.is_trusted {
            context.emit(Effect::Extend {
                client: paid.agreement.peer,
                bytes: paid.units,
            });
        }
    }

    /// What is unpaid by now stays so.
    fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        let meters = context.settlement.meters_mut();
        if let Some(agreement) = self.clients.remove(&peer) {
            meters.end_sale(&agreement);
        }
        if let Some(agreement) = self
            .relays
            .remove(&peer)
            .and_then(|session| session.agreement)
        {
            meters.end_purchase(&agreement);
        }
    }
}
