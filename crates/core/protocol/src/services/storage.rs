//! Storage, as a service on the meters. specs/protocol/storage.md §4 to §6.
//!
//! The [`Keeper`] decides who gets space, and when data goes. A [`Client`] decides for one locker
//! who keeps it, who is paid, and when a commit is safe. Neither sees any data: the driver carries
//! out visits, and reports what it has found.

mod client;
mod contact;
mod keeper;
mod placement;
mod tabs;

pub use client::{Client, Health};
pub use contact::Contact;
pub use keeper::{Keeper, Rental};
pub use tabs::Tab;

use super::{Machine, gauge, is_own};
use crate::{
    RecordId,
    context::Context,
    fleet::Fleet,
    settlement::{Agreement, Paid},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{
    AgreementId, LockerId, PeerId, Service, Usage,
    factors::Requirements,
    rental::{Candidate, DAY, Depth, Head, Holding, Outline, Set, Visit, Visited},
};
use serde::{Deserialize, Serialize};
use tabs::Tabs;

/// The terms on which this device keeps data for others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeepTerms {
    pub space: u64,
    /// Nano-credits for a GiB and an hour, at least 1. A rental keeps its first price.
    pub price: u64,
    /// Peers that may use all of the space.
    pub friends: BTreeSet<PeerId>,
    /// Whether all members of a closed mesh may.
    pub welcomes_members: bool,
    /// Friends whose lockers stay without pay, as long as this device has a place in them.
    pub forever: BTreeSet<PeerId>,
    pub refused: BTreeSet<LockerId>,
    pub is_leaving: bool,
    /// Whether the owner's rules forbid the traffic now.
    pub is_paused: bool,
}

/// The terms on which this device has others keep data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RentTerms {
    pub price_max: u64,
    /// A keeper that fails for this long is replaced.
    pub patience: Duration,
    /// What a stranger must meet to be hired.
    pub require: Requirements,
}

impl Default for RentTerms {
    fn default() -> Self {
        Self {
            // Ten times what a keeper asks by default. *Guess*.
            price_max: 500,
            patience: 7 * DAY,
            require: Requirements::default(),
        }
    }
}

/// What the driver reports about storage.
#[derive(Debug, Clone)]
pub enum Input {
    Terms(KeepTerms, RentTerms),
    /// This is on our disk for another's locker: at the start, and after each change.
    Held(LockerId, Holding),
    /// A peer has asked what we lack of a locker, as it does in each visit.
    Asked(LockerId, PeerId),
    /// Nothing of another's locker is on our disk any more.
    Dropped(LockerId),
    /// This device has a key of a locker: at the start, and after each change.
    Outlined(LockerId, Outline),
    /// Answers [`Effect::RequestQuotes`].
    Quotes(LockerId, Vec<Candidate>),
    /// Answers [`Effect::Visit`].
    Visited(LockerId, Visit, Visited),
    /// The owner wants all keepers visited now.
    Check {
        depth: Option<Depth>,
        /// Whether those that fail are replaced without patience.
        replaces: bool,
    },
}

/// What the driver is to do about storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Delete all that we keep of a locker.
    Drop(LockerId),
    /// Delete what no head has named for the time of retention, by this clock of seconds.
    Sweep {
        age: u64,
    },
    /// Ask other peers for newer papers of a locker, and for their quotes.
    RequestQuotes(LockerId),
    /// Sign and save the second list as the roster, if that still is the first.
    Enrol(LockerId, Vec<Set>, Vec<Set>),
    Visit(LockerId, Visit),
    /// A quorum of keepers has this head. The writer may delete its own copy of the data.
    Safe(LockerId, Head),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    Keeper,
    Client(LockerId),
}

/// Each record replaces the one before it about the same thing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The keeper's clock, in seconds.
    Age(u64),
    Rental(LockerId, Option<Rental>),
    Tab(LockerId, PeerId, Option<Tab>),
}

nest!(Storage: Input, Timer, Record);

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

fn agreement(locker: LockerId, peer: PeerId) -> Agreement {
    Agreement {
        peer,
        service: Service::Storage,
        id: AgreementId(locker.0),
    }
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
