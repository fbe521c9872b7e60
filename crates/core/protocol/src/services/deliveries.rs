//! The pay for units that are delivered in single lots, such as rounds or answers. No later bill
//! makes up for a lost one there, so the payee repeats it. specs/protocol/meters.md §2.

mod seam;

pub use seam::{Input, Lot};

use crate::{
    context::Context,
    services::{machine::Machine, retries::backoff},
    settlement::{Agreement, Paid, PurchaseTerms, SaleTerms},
    timers::Timer,
};
use alloc::collections::{BTreeMap, BTreeSet};
use pocketmesh_types::{Hash, PeerId, UnitPrice, Usage, limits};
use pocketmesh_wire::message::Bill;

/// With [`backoff`], these take two hours. A new delivery or connection begins them anew.
const REMINDERS_MAX: u32 = 12;

#[derive(Debug, Default)]
pub struct State {
    /// Our sales that may have an unpaid bill.
    billed: BTreeSet<Agreement>,
    reminders: u32,
    /// The last bill of each connected payee that has overtaken its first [`Input::Received`].
    early_bills: BTreeMap<PeerId, Usage>,
}

impl Lot {
    fn unit_price(&self) -> UnitPrice {
        UnitPrice {
            nano: self.price,
            per: 1,
        }
    }
}

impl State {
    pub(crate) fn handle(&mut self, context: &mut Context, input: Input) {
        match input {
            Input::Delivered(lot) | Input::Received(lot) if lot.price == 0 => {}
            Input::Delivered(lot) => self.sell(context, lot),
            Input::Received(lot) => self.buy(context, lot),
        }
    }

    fn buy(&mut self, context: &mut Context, lot: Lot) {
        let terms = PurchaseTerms {
            price_max: lot.unit_price(),
            smallest_bill: 1,
            new_payees_max: 10 * limits::HOLDERS_MAX,
        };
        context.settlement.buy(lot.agreement, terms);
        let meters = context.settlement.meters_mut();
        meters.confirm(&lot.agreement, lot.units, Hash::default());
        if let Some(bill) = self.early_bills.remove(&lot.agreement.peer) {
            self.on_bill(context, lot.agreement.peer, &bill);
        }
    }

    fn sell(&mut self, context: &mut Context, lot: Lot) {
        let terms = SaleTerms {
            price: lot.unit_price(),
            smallest_bill: 1,
        };
        context.settlement.sell(lot.agreement, terms);
        let meters = context.settlement.meters_mut();
        if meters.served(&lot.agreement, lot.units).is_some() {
            self.billed.insert(lot.agreement);
            self.present_bills(context, 0);
        }
    }

    pub(crate) fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        if self.billed.iter().any(|agreement| agreement.peer == peer) {
            self.present_bills(context, 0);
        }
    }

    pub(crate) fn on_timer(&mut self, context: &mut Context) {
        self.present_bills(context, self.reminders + 1);
    }

    /// Sends all unpaid bills. A repeated one does no harm, since only confirmed units are paid.
    fn present_bills(&mut self, context: &mut Context, reminders: u32) {
        self.billed.retain(|agreement| {
            let Some(usage) = context.settlement.meters().unpaid(agreement) else {
                return false;
            };
            if context.mesh.is_connected(&agreement.peer) {
                context.send(agreement.peer, Bill(usage));
            }
            true
        });
        self.reminders = reminders;
        if !self.billed.is_empty() && reminders < REMINDERS_MAX {
            context
                .timers
                .set(Timer::UnpaidLots, context.now + backoff(reminders));
        }
    }
}

impl Machine for State {
    fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        let meters = context.settlement.meters_mut();
        if meters.is_buying(&Agreement::of(from, bill)) {
            meters.on_lasting_bill(from, bill);
        } else if context.mesh.is_connected(&from) {
            self.early_bills.insert(from, bill.clone());
        }
    }

    /// The owner has agreed to serve this client, and takes that back if it does not pay.
    fn on_paid(&mut self, _: &mut Context, _: Paid) {}

    fn on_disconnected(&mut self, _: &mut Context, peer: PeerId) {
        self.early_bills.remove(&peer);
    }
}
