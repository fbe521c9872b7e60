//! Exits, as a service on the meters. specs/protocol/exit.md §4.
//!
//! An exit bills the bytes that it has sent to a client. The client confirms those that its
//! programs have taken, so a higher bill changes nothing.

mod seam;

pub use seam::{Effect, Input};

use crate::{
    context::Context,
    services::machine::Machine,
    settlement::{Agreement, Paid, PurchaseTerms, SaleTerms},
};
use alloc::collections::BTreeMap;
use pocketmesh_types::{AgreementId, Hash, PeerId, PerGib, Service, Usage};
use pocketmesh_wire::message::Bill;

const BILL_BYTES_MIN: u64 = 64 << 10;
/// Exits that get their first payment from us in a day. The owner starts a proxy for each.
const NEW_EXITS_MAX: usize = 64;
/// Absent clients whose unpaid bytes are remembered: twice the connections of an exit.
const ARREARS_MAX: usize = 1024;

/// This peer as an exit, and as the client of exits. A session has one agreement for each price.
#[derive(Debug, Default)]
pub struct State {
    sales: BTreeMap<PeerId, (Agreement, PerGib)>,
    purchases: BTreeMap<PeerId, Purchase>,
    /// What the next session with each client bills again. Otherwise a client that was cut off at
    /// its credit limit could never pay.
    arrears: BTreeMap<PeerId, (u64, PerGib)>,
}

#[derive(Debug, Default)]
struct Purchase {
    /// The last one. It may come before any byte is read.
    bill: Option<Usage>,
    price: Option<PerGib>,
    open: Option<(Agreement, PerGib)>,
    unconfirmed: u64,
}

impl Purchase {
    fn settle(&mut self, context: &mut Context, exit: PeerId) {
        let Some((bill, price)) = self.bill.as_ref().zip(self.price) else {
            return;
        };
        let agreement = Agreement::of(exit, bill);
        // Each byte is paid once, however many agreements the exit names.
        if let Some((before, _)) = self
            .open
            .replace((agreement, price))
            .filter(|it| *it != (agreement, price))
        {
            self.unconfirmed += context.settlement.meters_mut().end_purchase(&before);
        }
        let terms = PurchaseTerms {
            price_max: price.into(),
            smallest_bill: BILL_BYTES_MIN,
            new_payees_max: NEW_EXITS_MAX,
        };
        context.settlement.buy(agreement, terms);
        let meters = context.settlement.meters_mut();
        meters.on_bill(exit, bill);
        meters.confirm(
            &agreement,
            core::mem::take(&mut self.unconfirmed),
            Hash::default(),
        );
    }
}

impl State {
    pub(crate) fn handle(&mut self, context: &mut Context, input: Input) {
        let (Input::Sent {
            client: peer,
            bytes,
            price,
        }
        | Input::Read {
            exit: peer,
            bytes,
            price,
        }) = input;
        if price.0 == 0 {
            return;
        }
        if let Input::Sent { .. } = input {
            return self.bill(context, peer, bytes, price);
        }
        let purchase = self.purchases.entry(peer).or_default();
        purchase.price = Some(price);
        purchase.unconfirmed += bytes;
        purchase.settle(context, peer);
    }

    pub(crate) fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        if let Some((bytes, price)) = self.arrears.remove(&peer) {
            self.bill(context, peer, bytes, price);
        }
    }

    fn defer(&mut self, client: PeerId, bytes: u64, price: PerGib) {
        let earlier = self.arrears.remove(&client).map_or(0, |(bytes, _)| bytes);
        if self.arrears.len() >= ARREARS_MAX {
            self.arrears.pop_first();
        }
        self.arrears
            .insert(client, (earlier.saturating_add(bytes), price));
    }

    fn bill(&mut self, context: &mut Context, peer: PeerId, bytes: u64, price: PerGib) {
        if !context.mesh.is_connected(&peer) {
            return self.defer(peer, bytes, price);
        }
        if self
            .sales
            .get(&peer)
            .is_some_and(|(_, before)| *before != price)
        {
            self.end_sale(context, peer);
        }
        let (agreement, _) = self.sales.entry(peer).or_insert_with(|| {
            let agreement = Agreement {
                peer,
                service: Service::Exit,
                id: AgreementId(context.secret()),
            };
            context.settlement.sell(
                agreement,
                SaleTerms {
                    price: price.into(),
                    smallest_bill: BILL_BYTES_MIN,
                },
            );
            (agreement, price)
        });
        if let Some(usage) = context.settlement.meters_mut().served(agreement, bytes) {
            context.send(peer, Bill(usage));
        }
    }

    fn end_sale(&mut self, context: &mut Context, client: PeerId) {
        if let Some((agreement, _)) = self.sales.remove(&client) {
            context.settlement.meters_mut().end_sale(&agreement);
        }
    }
}

impl Machine for State {
    fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        if context.mesh.is_connected(&from) {
            let purchase = self.purchases.entry(from).or_default();
            purchase.bill = Some(bill.clone());
            purchase.settle(context, from);
        }
    }

    fn on_paid(&mut self, context: &mut Context, paid: Paid) {
        if paid.is_trusted {
            context.emit(Effect::Paid {
                client: paid.agreement.peer,
                bytes: paid.units,
            });
        }
    }

    /// A payment may be under way for bytes that are billed again. The client confirms each once.
    fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        let meters = context.settlement.meters_mut();
        if let Some(&(agreement, price)) = self.sales.get(&peer)
            && let Some(unpaid) = meters.unpaid(&agreement)
        {
            self.defer(peer, unpaid.count(), price);
        }
        // Only an exit that the owner has used has a price, so strangers leave nothing here.
        if let Some(mut purchase) = self.purchases.remove(&peer)
            && purchase.price.is_some()
        {
            purchase.bill = None;
            if let Some((agreement, _)) = purchase.open.take() {
                purchase.unconfirmed += meters.end_purchase(&agreement);
            }
            self.purchases.insert(peer, purchase);
        }
        self.end_sale(context, peer);
    }
}
