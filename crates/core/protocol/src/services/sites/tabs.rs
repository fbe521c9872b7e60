//! What a publisher must remember of its edges: what each has earned, and how it has behaved.

use super::{
    Record,
    dues::{Dues, agreements, unit_prices},
    seam::Tab,
};
use crate::{RecordId, context::Context, settlement::PurchaseTerms};
use alloc::collections::BTreeMap;
use core::time::Duration;
use pocketmesh_types::{
    Hash, PeerId, UnixTime, limits,
    rental::DAY,
    site::{SiteName, Verdict},
};

/// An edge that has altered a byte is not hired for this long. Its line may have been to blame.
const STRUCK_OFF_FOR: Duration = DAY.saturating_mul(30);

impl Tab {
    pub fn is_struck_off(&self, now: UnixTime) -> bool {
        self.struck_off.is_some_and(|at| now < at + STRUCK_OFF_FOR)
    }
}

/// The tabs of one site.
#[derive(Debug)]
pub struct Tabs {
    pub(super) name: SiteName,
    tabs: BTreeMap<PeerId, Tab>,
    /// Units are confirmed only when the record that takes them off their tab is on disk.
    earned: BTreeMap<RecordId, Earned>,
}

#[derive(Debug)]
struct Earned {
    edge: PeerId,
    units: [u64; 2],
    seed: Hash,
}

impl Tabs {
    pub(super) fn new(name: SiteName) -> Self {
        Self {
            name,
            tabs: BTreeMap::new(),
            earned: BTreeMap::new(),
        }
    }

    pub fn get(&self, edge: &PeerId) -> Option<&Tab> {
        self.tabs.get(edge)
    }

    pub fn struck_off(&self, now: UnixTime) -> impl Iterator<Item = PeerId> {
        self.tabs
            .iter()
            .filter(move |(_, tab)| tab.is_struck_off(now))
            .map(|(&edge, _)| edge)
    }

    /// A challenge stays the same until it is passed, so an edge gains nothing by hanging up.
    pub(super) fn seed(&self, context: &Context, edge: PeerId) -> Hash {
        let last = self
            .get(&edge)
            .and_then(|tab| tab.passed)
            .unwrap_or_default();
        let parts = [
            &context.config.salt_key[..],
            &self.name.0,
            &edge.0,
            &last.0.to_le_bytes(),
        ];
        Hash::of_parts("pocketmesh edge challenge 1", &parts)
    }

    /// Books a visit to an edge of a site of these bytes.
    pub(super) fn book(
        &mut self,
        context: &mut Context,
        edge: PeerId,
        verdict: &Verdict,
        bytes: u64,
    ) {
        let now = context.wall();
        let seed = self.seed(context, edge);
        let tab = self.tabs.entry(edge).or_default();
        let mut units = None;
        match verdict {
            _ if tab.is_struck_off(now) => return,
            Verdict::Serving { offer, .. } => {
                tab.prices.get_or_insert(offer.prices);
                units = Some(tab.dues.take(now));
                tab.dues.run(Some(bytes), now);
                tab.passed = Some(now);
                tab.failing_since = None;
            }
            Verdict::Fetching(_) | Verdict::Failing(_) if tab.failing_since.is_some() => return,
            // Its pay until now waits, and it earns no more.
            Verdict::Fetching(_) | Verdict::Failing(_) => {
                tab.dues.run(None, now);
                tab.failing_since = Some(now);
            }
            Verdict::Lost | Verdict::Altered => {
                tab.dues = Dues::default();
                tab.failing_since.get_or_insert(now);
                tab.struck_off = (*verdict == Verdict::Altered).then_some(now);
            }
        }
        let record = context.store(Record::Tab(self.name, edge, Some(tab.clone())));
        match units {
            Some(units) => drop(self.earned.insert(record, Earned { edge, units, seed })),
            // Units that it has not billed so far must not pay for the time of its fault.
            None => end_purchases(context, self.name, edge),
        }
    }

    /// Drops all that an edge has earned until now, and is not paid.
    pub(super) fn forfeit(&mut self, context: &mut Context, edge: PeerId) {
        self.earned.retain(|_, earned| earned.edge != edge);
        end_purchases(context, self.name, edge);
        if let Some(tab) = self.tabs.get_mut(&edge) {
            tab.dues.take(context.wall());
            context.store(Record::Tab(self.name, edge, Some(tab.clone())));
        }
    }

    /// Closes the tabs of former edges, except those that are not to be hired again.
    pub(super) fn retain(&mut self, context: &mut Context, is_edge: impl Fn(&PeerId) -> bool) {
        let now = context.wall();
        for (edge, _) in self
            .tabs
            .extract_if(.., |edge, tab| !is_edge(edge) && !tab.is_struck_off(now))
        {
            end_purchases(context, self.name, edge);
            context.store(Record::Tab(self.name, edge, None));
        }
    }

    /// Opens the meters at the agreed prices.
    pub(super) fn buy(&self, context: &mut Context, edge: PeerId) {
        let prices = self
            .get(&edge)
            .and_then(|tab| tab.prices)
            .unwrap_or_default();
        for (agreement, price_max) in agreements(self.name, edge)
            .into_iter()
            .zip(unit_prices(prices))
        {
            if price_max.nano > 0 {
                let new_payees_max = limits::SITES_MAX * limits::EDGES_MAX;
                context.settlement.buy(
                    agreement,
                    PurchaseTerms {
                        price_max,
                        smallest_bill: 1,
                        new_payees_max,
                    },
                );
            }
        }
    }

    pub(super) fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        if let Some(Earned { edge, units, seed }) = self.earned.remove(&record) {
            self.buy(context, edge);
            for (agreement, units) in agreements(self.name, edge).iter().zip(units) {
                context
                    .settlement
                    .meters_mut()
                    .confirm(agreement, units, seed);
            }
        }
    }

    pub(super) fn restore(&mut self, edge: PeerId, tab: Option<Tab>) {
        self.tabs.remove(&edge);
        self.tabs.extend(tab.map(|tab| (edge, tab)));
    }
}

fn end_purchases(context: &mut Context, name: SiteName, edge: PeerId) {
    for agreement in agreements(name, edge) {
        context.settlement.meters_mut().end_purchase(&agreement);
    }
}
