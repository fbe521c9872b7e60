//! Storage, as a service on the meters. specs/protocol/storage.md §4 to §6.
//!
//! The [`Keeper`] decides who gets space, and when data goes. A [`Client`] decides for one locker
//! who keeps it, who is paid, and when a commit is safe. Neither sees any data: the driver carries
//! out visits, and reports what it has found.

mod agreement;
mod client;
mod contact;
mod keeper;
mod placement;
mod seam;
mod tabs;

pub use client::{Client, Health};
pub use contact::Contact;
pub use keeper::Keeper;
pub use seam::{Effect, Input, KeepTerms, Record, RentTerms, Rental, Tab, Timer};

use crate::{
    RecordId, context::Context, fleet::Fleet, services::machine::Machine, settlement::Paid,
};
use alloc::collections::{BTreeMap, BTreeSet};
use pocketmesh_types::{LockerId, PeerId, Usage, rental::Depth};
use tabs::Tabs;

/// This peer as a keeper, and as the client of keepers.
#[derive(Debug, Default)]
pub struct State {
    keeper: Keeper,
    terms: RentTerms,
    clients: BTreeMap<LockerId, Client>,
    /// Tabs from the journal, until the driver has opened their locker.
    restored: BTreeMap<LockerId, Tabs>,
    /// The payees that have shown us a lost voucher since the start.
    caught_up: BTreeSet<PeerId>,
}

impl State {
    pub fn keeper(&self) -> &Keeper {
        &self.keeper
    }

    pub fn clients(&self) -> &BTreeMap<LockerId, Client> {
        &self.clients
    }

    pub(crate) fn handle(&mut self, context: &mut Context, fleet: &Fleet, input: Input) {
        match input {
            Input::Terms(keep, rent) => {
                self.keeper.set_terms(context, keep);
                self.terms = rent;
                for client in self.clients.values_mut() {
                    client.advance(context, rent);
                }
            }
            Input::Held(locker, holding) => self.keeper.on_held(context, fleet, locker, holding),
            Input::Asked(locker, from) => self.keeper.on_asked(context, locker, from),
            Input::Dropped(locker) => self.keeper.on_dropped(context, locker),
            Input::Outlined(locker, outline) => {
                let client = self.clients.entry(locker).or_insert_with(|| {
                    let tabs = self.restored.remove(&locker);
                    Client::new(tabs.unwrap_or_else(|| Tabs::new(locker)), outline.clone())
                });
                client.on_outlined(context, outline);
                client.refuse_arrears(context, self.terms, &self.caught_up);
                client.advance(context, self.terms);
            }
            Input::Quotes(locker, candidates) => {
                self.drive(context, locker, |client, context, terms| {
                    client.on_quotes(context, fleet, terms, candidates);
                });
            }
            Input::Visited(locker, visit, visited) => {
                self.drive(context, locker, |client, context, terms| {
                    client.on_visited(context, terms, visit, visited);
                });
                self.count_barter(visit.keeper);
            }
            Input::Check { depth, replaces } => self.check(context, depth, replaces),
        }
    }

    /// Visits all keepers now, and then requests quotes.
    pub(super) fn check(&mut self, context: &mut Context, depth: Option<Depth>, replaces: bool) {
        for client in self.clients.values_mut() {
            client.check(depth, replaces);
            client.advance(context, self.terms);
        }
    }

    pub(super) fn forfeit_rent(&mut self, context: &mut Context, keeper: PeerId) {
        self.caught_up.insert(keeper);
        for client in self.clients.values_mut() {
            client.tabs.forfeit(context, keeper);
            client.refuse_arrears(context, self.terms, &self.caught_up);
        }
        for tabs in self.restored.values_mut() {
            tabs.forfeit(context, keeper);
        }
    }

    fn count_barter(&mut self, keeper: PeerId) {
        let tabs = self
            .clients
            .values()
            .filter_map(|client| client.tab(&keeper));
        match tabs
            .filter(|tab| !tab.is_struck_off())
            .map(Tab::bytes)
            .sum()
        {
            0 => self.keeper.bartered.remove(&keeper),
            bytes => self.keeper.bartered.insert(keeper, bytes),
        };
    }

    fn drive(
        &mut self,
        context: &mut Context,
        locker: LockerId,
        change: impl FnOnce(&mut Client, &mut Context, RentTerms),
    ) {
        if let Some(client) = self.clients.get_mut(&locker) {
            change(client, context, self.terms);
            client.advance(context, self.terms);
        }
    }

    pub(crate) fn on_timer(&mut self, context: &mut Context, timer: Timer) {
        match timer {
            Timer::Keeper => self.keeper.tick(context),
            Timer::Client(locker) => self.drive(context, locker, |_, _, _| {}),
        }
    }

    pub(crate) fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        for client in self.clients.values_mut() {
            client.on_connected(context, peer);
        }
    }

    pub(crate) fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        for client in self.clients.values_mut() {
            client.tabs.on_stored(context, record);
        }
    }

    pub(crate) fn restore(&mut self, record: Record) {
        match record {
            Record::Age(age) => self.keeper.restore_age(age),
            Record::Rental(locker, rental) => self.keeper.restore(locker, rental),
            Record::Tab(locker, keeper, tab) => {
                let tabs = self.restored.entry(locker);
                tabs.or_insert_with(|| Tabs::new(locker))
                    .restore(keeper, tab);
            }
        }
    }

    /// Whether a checkpoint needs this record.
    pub(crate) fn keeps(&self, record: &Record) -> bool {
        match record {
            Record::Age(age) => *age == self.keeper.age(),
            Record::Rental(locker, Some(rental)) => {
                self.keeper.rentals().get(locker) == Some(rental)
            }
            Record::Tab(locker, keeper, Some(tab)) => {
                self.restored.get(locker).and_then(|tabs| tabs.get(keeper)) == Some(tab)
            }
            Record::Rental(_, None) | Record::Tab(.., None) => false,
        }
    }
}

impl Machine for State {
    fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        if let Some(client) = self.clients.get_mut(&LockerId(bill.agreement.0)) {
            client.on_bill(context, from, bill);
        }
    }

    fn on_paid(&mut self, context: &mut Context, paid: Paid) {
        self.keeper.on_paid(context, paid);
    }

    /// Rentals outlast sessions.
    fn on_disconnected(&mut self, _: &mut Context, _: PeerId) {}
}
