//! [`Meters`] bills, confirms and pays the units of every service. specs/protocol/meters.md.

use super::{agreement::Agreement, bookkeeper::Bookkeeper, effect::Overbilled};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_ledger::record::Opened;
use pocketmesh_types::{
    AgreementId, Charge, Credits, Hash, Instant, Lane, PeerId, Receipt, Service, UnitPrice, Usage,
};

/// Time for billed units to arrive at the client.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(10);
/// Sales whose unpaid bills outlast their end.
const ENDED_MAX: usize = 4096;
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The terms on which this peer sells a service.
#[derive(Debug, Clone, Copy)]
pub struct SaleTerms {
    pub price: UnitPrice,
    /// Fewer units are not billed yet, because each payment costs both sides a record.
    pub smallest_bill: u64,
}

/// The terms on which this peer buys a service.
#[derive(Debug, Clone, Copy)]
pub struct PurchaseTerms {
    /// A bill with a higher price is ignored.
    pub price_max: UnitPrice,
    /// Fewer units are not paid yet.
    pub smallest_bill: u64,
    /// How many peers get their first payment from us in a day, for this service. Their accounts
    /// are never closed.
    pub new_payees_max: usize,
}

/// A client has paid for billed units, and the payment is on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Paid {
    pub agreement: Agreement,
    pub units: u64,
    /// Whether its debt is covered, or within what we accept on trust for this service. If not, the
    /// payment should buy no more service, since promises cost nothing.
    pub is_trusted: bool,
}

/// What was paid for one service since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Turnover {
    /// The units that others have paid us for.
    pub sold: u64,
    pub earned: Credits,
    /// The units that we have paid for.
    pub bought: u64,
    pub spent: Credits,
}

/// The meters of all agreements. It is all that a service knows of credit, and it knows no service.
///
/// ```text
/// payee                                      client
/// State::sell                                State::buy
/// served → a bill           ───────────►     on_bill
///                                            confirm: by its own count, or by a proof
/// State::on_stored → Paid   ◄───────────     a receipt for what is both billed and confirmed
///                                            judge → Overbilled
/// end_sale                                   end_purchase
/// ```
///
/// The client never pays more than it has confirmed, so a payee gains nothing by inflating its
/// bills. Only payments are in the journal. After a restart a service opens its agreements again,
/// and each goes on with the first unit that is not paid.
#[derive(Debug, Default)]
pub struct Meters {
    sales: BTreeMap<Agreement, Sale>,
    /// Sales that have ended with unpaid bills, the oldest first.
    ended: VecDeque<Agreement>,
    purchases: BTreeMap<Agreement, Purchase>,
    /// Payees to whom something may have become due.
    unsettled: BTreeSet<PeerId>,
    turnover: BTreeMap<Service, Turnover>,
    /// When the current day began, and the payees that were new in it.
    day_began: Instant,
    new_payees: BTreeMap<Service, usize>,
}

#[derive(Debug)]
struct Sale {
    terms: SaleTerms,
    /// The first unit that is in no bill.
    next: u64,
    /// Numbers of units: served but not billed, and billed but not paid.
    unbilled: u64,
    unpaid: u64,
}

#[derive(Debug)]
struct Purchase {
    terms: PurchaseTerms,
    /// That of the last bill.
    price: UnitPrice,
    /// The first unit that is in no receipt, and the first that is in no bill.
    paid_until: u64,
    billed_until: u64,
    /// The number of units that are confirmed and in no receipt.
    confirmed: u64,
    evidence: Hash,
    /// Since when the bills exceed what is confirmed by more than the service tolerates.
    inflated_since: Option<Instant>,
}

impl Sale {
    /// The billed units that a receipt pays at the full price. `None` if they are too few to be
    /// worth a record.
    fn paid_by(&self, usage: &Usage) -> Option<u64> {
        let units = usage.count().min(self.unpaid);
        (units >= self.terms.smallest_bill && !self.terms.price.exceeds(usage.price))
            .then_some(units)
    }
}

impl Purchase {
    fn due(&self) -> Option<u64> {
        let units = self.confirmed.min(self.billed_until - self.paid_until);
        (units >= self.terms.smallest_bill.max(1)).then_some(units)
    }
}

impl Meters {
    /// Opens a sale, whose units before `next` are paid. One that has ended goes on as it was.
    pub(super) fn sell(&mut self, agreement: Agreement, terms: SaleTerms, next: u64) {
        self.ended.retain(|ended| *ended != agreement);
        self.sales.entry(agreement).or_insert(Sale {
            terms,
            next,
            unbilled: 0,
            unpaid: 0,
        });
    }

    /// Counts units that we have served. Returns what to bill, once enough has come together.
    #[must_use]
    pub fn served(&mut self, agreement: &Agreement, units: u64) -> Option<Usage> {
        let sale = self.sales.get_mut(agreement)?;
        sale.unbilled = sale.unbilled.saturating_add(units);
        if sale.unbilled < sale.terms.smallest_bill.max(1) {
            return None;
        }
        let start = sale.next;
        sale.next = start.saturating_add(core::mem::take(&mut sale.unbilled));
        sale.unpaid = sale.unpaid.saturating_add(sale.next - start);
        Some(Usage {
            service: agreement.service,
            agreement: agreement.id,
            units: start..sale.next,
            price: sale.terms.price,
        })
    }

    /// A bill for all that is billed and not paid, in case the last one was lost.
    pub fn unpaid(&self, agreement: &Agreement) -> Option<Usage> {
        let sale = self.sales.get(agreement).filter(|sale| sale.unpaid > 0)?;
        Some(Usage {
            service: agreement.service,
            agreement: agreement.id,
            units: sale.next.saturating_sub(sale.unpaid)..sale.next,
            price: sale.terms.price,
        })
    }

    /// Ends a sale. Units that are not billed by now are free.
    pub fn end_sale(&mut self, agreement: &Agreement) {
        let Some(sale) = self.sales.get_mut(agreement) else {
            return;
        };
        if sale.unpaid < sale.terms.smallest_bill {
            self.sales.remove(agreement);
            return;
        }
        // A payment may be under way. The client sends it again when it returns.
        sale.unbilled = 0;
        self.ended.push_back(*agreement);
        if self.ended.len() > ENDED_MAX
            && let Some(oldest) = self.ended.pop_front()
        {
            self.sales.remove(&oldest);
        }
    }

    /// Whether a payment to us pays a bill.
    pub(super) fn is_billed(&self, payment: &Opened) -> bool {
        payment.usages().any(|usage| {
            let sale = self
                .sales
                .get(&Agreement::of(payment.voucher.client, usage));
            sale.is_some_and(|sale| sale.paid_by(usage).is_some())
        })
    }

    /// A receipt of `client` is on disk. Returns the billed units that it pays.
    pub(super) fn on_received(&mut self, client: PeerId, usage: &Usage) -> Option<u64> {
        let turnover = self.turnover.entry(usage.service).or_default();
        add(&mut turnover.sold, &mut turnover.earned, usage);
        let sale = self.sales.get_mut(&Agreement::of(client, usage))?;
        let units = sale.paid_by(usage)?;
        sale.unpaid -= units;
        // After a restore, our numbers are behind the client's. The unpaid units follow its receipt.
        sale.next = sale.next.max(usage.units.end.saturating_add(sale.unpaid));
        Some(units)
    }

    /// Opens a purchase, whose units before `next` are paid.
    pub(super) fn buy(&mut self, agreement: Agreement, terms: PurchaseTerms, next: u64) {
        self.purchases.entry(agreement).or_insert(Purchase {
            terms,
            price: terms.price_max,
            paid_until: next,
            billed_until: next,
            confirmed: 0,
            evidence: Hash::default(),
            inflated_since: None,
        });
    }

    /// Whether the purchase is open.
    pub fn is_buying(&self, agreement: &Agreement) -> bool {
        self.purchases.contains_key(agreement)
    }

    /// Takes a bill of `payee`. It is ignored unless we have opened its purchase.
    pub fn on_bill(&mut self, payee: PeerId, bill: &Usage) {
        let Some(purchase) = self.purchases.get_mut(&Agreement::of(payee, bill)) else {
            return;
        };
        if bill.price.exceeds(purchase.terms.price_max) {
            return;
        }
        purchase.price = bill.price;
        purchase.billed_until = purchase.billed_until.max(bill.units.end);
        self.unsettled.insert(payee);
    }

    /// The same for an agreement that outlasts sessions. A payee that was restored from a backup
    /// bills new units under numbers that are paid, so these count as the next ones. A false bill
    /// gains nothing by that: only confirmed units are paid.
    pub fn on_lasting_bill(&mut self, payee: PeerId, bill: &Usage) {
        let mut bill = bill.clone();
        if let Some(purchase) = self.purchases.get(&Agreement::of(payee, &bill))
            && bill.units.end <= purchase.paid_until
        {
            bill.units = purchase.paid_until..purchase.paid_until.saturating_add(bill.count());
        }
        self.on_bill(payee, &bill);
    }

    /// Confirms that we have received this many more units. The next receipt states `evidence`.
    pub fn confirm(&mut self, agreement: &Agreement, units: u64, evidence: Hash) {
        if let Some(purchase) = self.purchases.get_mut(agreement) {
            purchase.confirmed = purchase.confirmed.saturating_add(units);
            purchase.evidence = evidence;
            self.unsettled.insert(agreement.peer);
        }
    }

    /// Compares the bills with what is confirmed. An honest payee may have billed `tolerated` units
    /// more. Call this from time to time, when all that has arrived is confirmed.
    pub fn judge(
        &mut self,
        agreement: &Agreement,
        tolerated: u64,
        now: Instant,
    ) -> Result<(), Overbilled> {
        let Some(purchase) = self.purchases.get_mut(agreement) else {
            return Ok(());
        };
        let confirmed = purchase.paid_until.saturating_add(purchase.confirmed);
        if purchase.billed_until.saturating_sub(confirmed) <= tolerated {
            purchase.inflated_since = None;
            return Ok(());
        }
        if now.since(*purchase.inflated_since.get_or_insert(now)) < IN_FLIGHT_MAX {
            return Ok(());
        }
        Err(Overbilled {
            agreement: *agreement,
            billed: purchase.billed_until,
            confirmed,
        })
    }

    /// Ends a purchase. Returns the number of units that were confirmed, and are not paid.
    pub fn end_purchase(&mut self, agreement: &Agreement) -> u64 {
        let purchase = self.purchases.remove(agreement);
        purchase.map_or(0, |purchase| purchase.confirmed)
    }

    /// Takes the payees to whom something may have become due.
    pub(super) fn take_unsettled(&mut self) -> BTreeSet<PeerId> {
        core::mem::take(&mut self.unsettled)
    }

    /// Takes what is due to a payee, as at most `room` receipts for the next voucher.
    pub(super) fn take_due(
        &mut self,
        bookkeeper: &Bookkeeper,
        payee: PeerId,
        lane: Lane,
        room: usize,
        now: Instant,
    ) -> Vec<Receipt> {
        if now.since(self.day_began) >= DAY {
            self.day_began = now;
            self.new_payees.clear();
        }
        let accounts = bookkeeper.accounts();
        let first = Agreement {
            peer: payee,
            service: Service::ALL[0],
            id: AgreementId(Hash::default()),
        };
        let purchases = self.purchases.range_mut(first..);
        let mut receipts = Vec::new();
        for (agreement, purchase) in purchases.take_while(|(with, _)| with.peer == payee) {
            let Some(units) = purchase.due().filter(|_| receipts.len() < room) else {
                continue;
            };
            if accounts.standing(&payee).given == Credits::default() {
                let new_payees = self.new_payees.entry(agreement.service).or_default();
                if *new_payees >= purchase.terms.new_payees_max {
                    continue;
                }
                *new_payees += 1;
            }
            let start = purchase.paid_until;
            let evidence = purchase.evidence;
            purchase.paid_until += units;
            purchase.confirmed -= units;
            let usage = Usage {
                service: agreement.service,
                agreement: agreement.id,
                units: start..start + units,
                price: purchase.price,
            };
            receipts.push(Receipt {
                client: accounts.me(),
                payee,
                lane,
                charge: Charge::Usage { usage, evidence },
            });
        }
        receipts
    }

    /// A receipt of ours is on disk.
    pub(super) fn on_paid(&mut self, usage: &Usage) {
        let turnover = self.turnover.entry(usage.service).or_default();
        add(&mut turnover.bought, &mut turnover.spent, usage);
    }

    /// What was paid for a service since the start, in both directions.
    pub fn turnover(&self, service: Service) -> Turnover {
        self.turnover.get(&service).copied().unwrap_or_default()
    }
}

fn add(units: &mut u64, amount: &mut Credits, usage: &Usage) {
    *units = units.saturating_add(usage.count());
    amount.0 = amount.0.saturating_add(usage.total().unwrap_or_default().0);
}
