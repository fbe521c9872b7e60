//! Sites, as a service on the meters. specs/protocol/sites.md §4.
//!
//! A [`Publisher`] decides for one site who serves it, and who is paid. An edge only bills: its
//! owner decides what it serves. The driver carries out visits, and reports what it has found.

mod dues;
mod publisher;
mod sales;
mod seam;
mod tabs;

pub use publisher::Publisher;
pub use sales::Sales;
pub use seam::{Effect, Holding, Input, Record, Sale, Tab, Terms, Timer};
pub use tabs::Tabs;

use crate::{
    RecordId, context::Context, fleet::Fleet, services::machine::Machine, settlement::Paid,
};
use alloc::collections::BTreeMap;
use pocketmesh_types::{
    PeerId, Usage,
    site::{EdgePrices, SiteName},
};

/// This peer as an edge, and as a publisher.
#[derive(Debug, Default)]
pub struct State {
    terms: Terms,
    sales: Sales,
    publishers: BTreeMap<SiteName, Publisher>,
}

impl State {
    pub fn sales(&self) -> &Sales {
        &self.sales
    }

    pub fn publishers(&self) -> &BTreeMap<SiteName, Publisher> {
        &self.publishers
    }

    /// What this edge asks of `publisher` for a site.
    pub(crate) fn quote(
        &self,
        context: &Context,
        fleet: &Fleet,
        name: SiteName,
        publisher: PeerId,
    ) -> EdgePrices {
        match self.sales.get(&name) {
            Some(sale) if sale.publisher == publisher => sale.prices,
            _ if crate::services::own::is_own(context, fleet, publisher) => EdgePrices::default(),
            _ => self.terms.prices,
        }
    }

    pub(crate) fn handle(&mut self, context: &mut Context, fleet: &Fleet, input: Input) {
        let terms = self.terms;
        match input {
            Input::Terms(terms) => self.terms = terms,
            Input::Held(name, None) => self.sales.end(context, name),
            Input::Held(name, Some(holding)) => {
                let prices = self.quote(context, fleet, name, holding.publisher);
                self.sales.on_held(context, name, holding, prices);
            }
            Input::Asked(name, from) => self.sales.bill(context, name, from),
            Input::Outlined(name, outline) => self.drive(context, name, |it, context| {
                it.on_outlined(context, outline)
            }),
            Input::Quotes(name, offers) => {
                self.drive(context, name, |it, context| {
                    it.on_quotes(context, fleet, terms, offers)
                });
            }
            Input::Volunteered(name, peer, offer) => {
                self.drive(context, name, |it, context| {
                    it.hire(context, fleet, terms, [(peer, offer)].into())
                });
            }
            Input::Visited(name, edge, verdict) => {
                self.drive(context, name, |it, context| {
                    it.on_visited(context, terms, edge, verdict)
                });
            }
            Input::Check(name) => self.drive(context, name, |it, _| it.check()),
        }
    }

    /// Visits the edges of all own sites now.
    pub(super) fn check_all(&mut self, context: &mut Context) {
        for publisher in self.publishers.values_mut() {
            publisher.check();
            publisher.advance(context, self.terms);
        }
    }

    pub(super) fn forfeit_rent(&mut self, context: &mut Context, edge: PeerId) {
        for publisher in self.publishers.values_mut() {
            publisher.tabs.forfeit(context, edge);
        }
    }

    fn publisher(&mut self, name: SiteName) -> &mut Publisher {
        self.publishers
            .entry(name)
            .or_insert_with(|| Publisher::new(name))
    }

    fn drive(
        &mut self,
        context: &mut Context,
        name: SiteName,
        change: impl FnOnce(&mut Publisher, &mut Context),
    ) {
        let terms = self.terms;
        let publisher = self.publisher(name);
        change(publisher, context);
        publisher.advance(context, terms);
    }

    pub(crate) fn on_timer(&mut self, context: &mut Context, timer: Timer) {
        match timer {
            Timer::Sales => self.sales.save_all(context),
            Timer::Publisher(name) => self.drive(context, name, |_, _| {}),
        }
    }

    pub(crate) fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        for publisher in self.publishers.values_mut() {
            publisher.on_connected(context, peer);
        }
    }

    pub(crate) fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        for publisher in self.publishers.values_mut() {
            publisher.tabs.on_stored(context, record);
        }
    }

    pub(crate) fn restore(&mut self, record: Record) {
        match record {
            Record::Sale(name, sale) => self.sales.restore(name, sale),
            Record::Tab(name, edge, tab) => self.publisher(name).tabs.restore(edge, tab),
        }
    }

    /// Whether a checkpoint needs this record.
    pub(crate) fn keeps(&self, record: &Record) -> bool {
        match record {
            Record::Sale(name, sale) => sale.is_some() && self.sales.get(name) == sale.as_ref(),
            Record::Tab(name, edge, tab) => {
                tab.is_some()
                    && self.publishers.get(name).and_then(|it| it.tabs.get(edge)) == tab.as_ref()
            }
        }
    }
}

impl Machine for State {
    fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        if let Some(publisher) = self.publishers.get(&SiteName(*bill.agreement.as_bytes())) {
            publisher.tabs.buy(context, from);
            context.settlement.meters_mut().on_lasting_bill(from, bill);
        }
    }

    fn on_paid(&mut self, context: &mut Context, paid: Paid) {
        self.sales.on_paid(context, paid);
    }

    /// Both sides outlast sessions.
    fn on_disconnected(&mut self, _: &mut Context, _: PeerId) {}
}
