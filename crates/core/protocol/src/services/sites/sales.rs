//! What an edge bills. It counts only the time in which it serves, and never its hits.

use super::{
    Record, Timer,
    dues::{Dues, agreements, unit_prices},
    seam::{Holding, Sale},
};
use crate::{
    context::Context,
    settlement::{Paid, SaleTerms},
};
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::{
    PeerId, UnixTime,
    rental::HOUR,
    site::{EdgePrices, SiteName},
};
use pocketmesh_wire::message::Bill;

/// What a restart forgets, so that the time without a daemon is not billed.
#[derive(Debug, Default)]
struct Running {
    dues: Dues,
    /// The unpaid units that are in a bill.
    billed: [u64; 2],
}

#[derive(Debug, Default)]
pub struct Sales(BTreeMap<SiteName, (Sale, Running)>);

impl Sales {
    pub fn get(&self, name: &SiteName) -> Option<&Sale> {
        self.0.get(name).map(|(sale, _)| sale)
    }

    pub(super) fn on_held(
        &mut self,
        context: &mut Context,
        name: SiteName,
        holding: Holding,
        prices: EdgePrices,
    ) {
        let Holding { publisher, bytes } = holding;
        if self
            .get(&name)
            .is_none_or(|sale| sale.publisher != publisher)
        {
            self.end(context, name);
            self.restore(
                name,
                Some(Sale {
                    publisher,
                    prices,
                    unpaid: [0; 2],
                    last_paid: None,
                }),
            );
            self.save(context, name);
        }
        if let Some((_, running)) = self.0.get_mut(&name) {
            running.dues.run(bytes, context.wall());
        }
        context.timers.set_sooner(Timer::Sales, context.now + HOUR);
    }

    pub(super) fn end(&mut self, context: &mut Context, name: SiteName) {
        if let Some((sale, _)) = self.0.remove(&name) {
            for agreement in agreements(name, sale.publisher) {
                context.settlement.meters_mut().end_sale(&agreement);
            }
            context.store(Record::Sale(name, None));
        }
    }

    /// A sale with all its units until now.
    fn counted(&mut self, name: SiteName, now: UnixTime) -> Option<(&mut Sale, &mut Running)> {
        let (sale, running) = self.0.get_mut(&name)?;
        for (unpaid, more) in sale.unpaid.iter_mut().zip(running.dues.take(now)) {
            *unpaid = unpaid.saturating_add(more);
        }
        Some((sale, running))
    }

    pub(super) fn bill(&mut self, context: &mut Context, name: SiteName, from: PeerId) {
        let counted = self.counted(name, context.wall());
        let Some((sale, running)) = counted.filter(|(sale, _)| sale.publisher == from) else {
            return;
        };
        for (at, agreement) in agreements(name, from).into_iter().enumerate() {
            let price = unit_prices(sale.prices)[at];
            if price.nano == 0 || !context.mesh.is_connected(&from) {
                continue;
            }
            context.settlement.sell(
                agreement,
                SaleTerms {
                    price,
                    smallest_bill: 1,
                },
            );
            let units = sale.unpaid[at].saturating_sub(running.billed[at]);
            running.billed[at] = sale.unpaid[at];
            if let Some(usage) = context.settlement.meters_mut().served(&agreement, units) {
                context.send(from, Bill(usage));
            }
        }
    }

    pub(super) fn on_paid(&mut self, context: &mut Context, paid: Paid) {
        let name = SiteName(*paid.agreement.id.as_bytes());
        if let Some((sale, running)) = self.0.get_mut(&name)
            && let Some(at) = agreements(name, sale.publisher)
                .iter()
                .position(|it| *it == paid.agreement)
        {
            sale.unpaid[at] = sale.unpaid[at].saturating_sub(paid.units);
            running.billed[at] = running.billed[at].saturating_sub(paid.units);
            sale.last_paid = Some(context.wall());
            self.save(context, name);
        }
    }

    fn save(&mut self, context: &mut Context, name: SiteName) {
        let sale = self
            .counted(name, context.wall())
            .map(|(sale, _)| sale.clone());
        context.store(Record::Sale(name, sale));
    }

    /// So a restart costs this edge at most an hour's pay.
    pub(super) fn save_all(&mut self, context: &mut Context) {
        for name in Vec::from_iter(self.0.keys().copied()) {
            self.save(context, name);
            context.timers.set(Timer::Sales, context.now + HOUR);
        }
    }

    pub(super) fn restore(&mut self, name: SiteName, sale: Option<Sale>) {
        self.0.remove(&name);
        self.0
            .extend(sale.map(|sale| (name, (sale, Running::default()))));
    }
}
