//! The keeper's decisions: who gets space, what it bills, and when data goes.
//! specs/protocol/storage.md §6.

use super::{Effect, KeepTerms, Record, Timer, seam::Rental};
use crate::{
    context::Context,
    fleet::Fleet,
    services::{
        gauge::{Gauge, share},
        own::is_own,
        storage::agreement::agreement,
    },
    settlement::{Paid, SaleTerms},
};
use alloc::collections::BTreeMap;
use pocketmesh_types::{
    Credits, Instant, LockerId, PeerId, PerGib, Prefix, limits,
    rental::{GRACE_MAX, GRACE_MIN, HOUR, Holding, NOTICE, Quote, Refusal},
};
use pocketmesh_wire::message::Bill;

/// Gifts take at most a quarter of the space, and strangers leave a quarter of the lockers free.
const PARTS: usize = 4;
/// The lockers of the strangers behind one public prefix.
const LOCKERS_PER_OWNER_MAX: usize = 4;

/// What this device keeps for others.
///
/// Its clock, the *age*, runs only while a client could pay. So no jump of the wall clock and no
/// outage of this device ends a grace.
#[derive(Debug, Default)]
pub struct Keeper {
    terms: KeepTerms,
    rentals: BTreeMap<LockerId, Rental>,
    /// The byte-hours of each gauge that are in a bill since the start.
    billed: BTreeMap<LockerId, u64>,
    /// The bytes that other peers keep for this one.
    pub(super) bartered: BTreeMap<PeerId, u64>,
    age: u64,
    /// `None` while there is no rental.
    ticked: Option<Instant>,
}

impl Rental {
    /// When its data goes. That of the own fleet stays as long as it has a place.
    fn end(&self, terms: &KeepTerms) -> Option<u64> {
        let paid = self.paid_until.saturating_sub(self.began);
        let grace = (GRACE_MIN.as_secs() + paid).min(GRACE_MAX.as_secs());
        // The age advances by the hour, so it may have been that far behind.
        let unpaid = self.paid_until + grace + HOUR.as_secs();
        let can_lapse = (self.price > 0 || self.is_released) && !self.is_kept_forever(terms);
        let unpaid = can_lapse.then_some(unpaid);
        let left = self
            .leaves_at
            .map(|at| if self.is_released { 0 } else { at });
        unpaid.into_iter().chain(left).min()
    }

    fn is_kept_forever(&self, terms: &KeepTerms) -> bool {
        let is_named =
            terms.forever.contains(&self.sponsor) || terms.forever.contains(&self.client);
        is_named && !self.is_released
    }

    /// Whether it is for a peer on the deny list. That does not shorten its grace. The locker of a
    /// removed device goes on with any member that has its words.
    fn is_denied(&self, context: &Context) -> bool {
        let listed = &context.admission.deny.requesters;
        let mut peers = [self.client, self.sponsor].into_iter();
        peers.any(|peer| context.denied.contains(&peer) && listed.contains(&peer))
    }

    /// Passes it to the friend that has replaced one of its devices. Returns whether that is news.
    fn pass_on(&mut self, context: &Context, terms: &KeepTerms) -> bool {
        let peers = [self.sponsor, self.client];
        let mut heirs = peers.iter().filter_map(|peer| context.mesh.heir_of(peer));
        let heir = heirs.find(|heir| terms.friends.contains(heir));
        heir.is_some_and(|heir| self.take_sponsor(heir, terms))
    }

    /// A further friend never ends the promise to keep a locker forever.
    fn take_sponsor(&mut self, friend: PeerId, terms: &KeepTerms) -> bool {
        !terms.forever.contains(&self.sponsor)
            && core::mem::replace(&mut self.sponsor, friend) != friend
    }

    fn has_owner_of(&self, other: &Self) -> bool {
        self.sponsor == other.sponsor || (self.prefix.is_some() && self.prefix == other.prefix)
    }
}

impl Keeper {
    pub fn terms(&self) -> &KeepTerms {
        &self.terms
    }

    pub fn rentals(&self) -> &BTreeMap<LockerId, Rental> {
        &self.rentals
    }

    /// The seconds for which a rental lasts without a further payment. `None` is without an end.
    pub fn keeps_for(&self, rental: &Rental) -> Option<u64> {
        Some(rental.end(&self.terms)?.saturating_sub(self.age))
    }

    /// Whether a rental may use all of the space, and be read without a limit.
    pub fn is_welcome(&self, rental: &Rental) -> bool {
        let is_members = matches!(rental.prefix, Some(Prefix::Owner(_)));
        (self.terms.welcomes_members && is_members) || self.is_friends(rental)
    }

    /// Whether it is of the fleet or of a named friend, who need no place on the allow list.
    fn is_friends(&self, rental: &Rental) -> bool {
        let friends = &self.terms.friends;
        rental.price == 0 || friends.contains(&rental.sponsor) || friends.contains(&rental.client)
    }

    /// What we offer `client` for a locker, new or not.
    pub(crate) fn quote(
        &self,
        context: &Context,
        fleet: &Fleet,
        locker: LockerId,
        client: PeerId,
    ) -> Result<Quote, Refusal> {
        if self.terms.refused.contains(&locker) || context.denied.contains(&client) {
            return Err(Refusal::NotAdmitted);
        }
        let mut rental = match self.rentals.get(&locker) {
            Some(rental) => rental.clone(),
            None => self.admit(context, fleet, client)?,
        };
        if self.terms.is_paused {
            return Err(Refusal::Paused);
        }
        let is_admitted = self.is_admitted(context, &rental);
        let is_leaving = self.terms.is_leaving || rental.is_uncovered || !is_admitted;
        let used: u64 = self.rentals.values().map(|rental| rental.used).sum();
        let free = self.terms.space.saturating_sub(used);
        let room = self
            .allowance(context, locker, &rental)
            .saturating_sub(rental.used);
        Ok(Quote {
            price: rental.price,
            room: if context.capacity.is_disk_full() || !is_admitted {
                0
            } else {
                room.min(free)
            },
            arrears: rental.gauge.read(context.wall()),
            keeps_for: self.keeps_for(&rental),
            is_leaving,
        })
    }

    fn open(&self, context: &Context, fleet: &Fleet, client: PeerId) -> Rental {
        Rental {
            client,
            sponsor: client,
            prefix: context.mesh.prefix_of(&client),
            price: if is_own(context, fleet, client) {
                0
            } else {
                self.terms.price
            },
            used: 0,
            gauge: Gauge::default(),
            began: self.age,
            paid_until: self.age,
            is_released: false,
            is_uncovered: false,
            leaves_at: None,
        }
    }

    fn admit(&self, context: &Context, fleet: &Fleet, client: PeerId) -> Result<Rental, Refusal> {
        if self.terms.space == 0 || self.terms.is_leaving {
            return Err(Refusal::Off);
        }
        // At a price of 0, a stranger's rental looks like a member's. So ask who the client is.
        let is_known = is_own(context, fleet, client) || self.terms.friends.contains(&client);
        if !is_known && !context.admission.admits_client(&client) {
            return Err(Refusal::NotAdmitted);
        }
        let rental = self.open(context, fleet, client);
        let free = limits::LOCKERS_MAX.saturating_sub(self.rentals.len());
        let of_owner = self.rentals.values().filter(|it| it.has_owner_of(&rental));
        let fits = if self.is_welcome(&rental) {
            free > 0
        } else {
            free > limits::LOCKERS_MAX / PARTS && of_owner.count() < LOCKERS_PER_OWNER_MAX
        };
        fits.then_some(rental).ok_or(Refusal::NoRoom)
    }

    fn is_admitted(&self, context: &Context, rental: &Rental) -> bool {
        let admits = |peer| context.admission.admits_client(peer);
        !rental.is_denied(context)
            && (self.is_friends(rental) || admits(&rental.sponsor) || admits(&rental.client))
    }

    /// The most bytes that a rental may have. Disk cannot be taken back when somebody else needs
    /// it, so the credit that a stranger has on trust counts for nothing here.
    fn allowance(&self, context: &Context, locker: LockerId, rental: &Rental) -> u64 {
        if self.is_welcome(rental) {
            return u64::MAX;
        }
        let mut earned = BTreeMap::new();
        let mut gift = limits::GIFT_BYTES_MAX;
        let mut gifts = self.terms.space / PARTS as u64;
        for (_, other) in self
            .rentals
            .iter()
            .filter(|(id, it)| **id != locker && !self.is_welcome(it))
        {
            let left = earned
                .entry(other.client)
                .or_insert_with(|| self.earned_by(context, other));
            let given = other.used.saturating_sub(*left);
            *left = left.saturating_sub(other.used);
            gifts = gifts.saturating_sub(given);
            if other.has_owner_of(rental) {
                gift = gift.saturating_sub(given);
            }
        }
        let left = earned.remove(&rental.client);
        let left = left.unwrap_or_else(|| self.earned_by(context, rental));
        left.saturating_add(gift.min(gifts))
    }

    pub(super) fn set_terms(&mut self, context: &mut Context, terms: KeepTerms) {
        self.terms = terms;
        self.review(context);
    }

    pub(super) fn on_held(
        &mut self,
        context: &mut Context,
        fleet: &Fleet,
        locker: LockerId,
        holding: Holding,
    ) {
        let before = self.rentals.remove(&locker);
        let mut rental = before
            .clone()
            .unwrap_or_else(|| self.open(context, fleet, holding.visitor));
        // Anybody can name a member, a friend or a rich peer in a deed. That counts only once the
        // named one has come itself.
        if rental.client != holding.custodian && holding.visitor == holding.custodian {
            // The locker owes the rent, not its payer. So the next one is billed for the arrears.
            self.end_sale(context, locker, rental.client);
            rental.client = holding.custodian;
        }
        if is_own(context, fleet, holding.visitor) {
            rental.price = 0;
        } else if self.terms.friends.contains(&holding.visitor) {
            rental.take_sponsor(holding.visitor, &self.terms);
        }
        if rental.price == 0 && holding.is_released && !rental.is_released {
            rental.paid_until = self.age;
        }
        rental.is_released = holding.is_released;
        let is_news = before.as_ref() != Some(&rental);
        rental.used = holding.used;
        if rental.gauge.set(holding.rented, context.wall()) || is_news {
            context.store(Record::Rental(locker, Some(rental.clone())));
        }
        self.rentals.insert(locker, rental);
        self.review(context);
    }

    pub(super) fn on_asked(&mut self, context: &mut Context, locker: LockerId, from: PeerId) {
        let is_billed = |it: &&mut Rental| it.client == from && it.price > 0 && !it.is_released;
        let Some(rental) = self.rentals.get_mut(&locker).filter(is_billed) else {
            return;
        };
        // Without shards nothing is challenged, and so nothing paid. The visit has to do.
        if rental.gauge.bytes == 0 && rental.paid_until != self.age {
            rental.paid_until = self.age;
            context.store(Record::Rental(locker, Some(rental.clone())));
        }
        if !context.mesh.is_connected(&from) {
            return;
        }
        let units = rental.gauge.read(context.wall());
        let billed = self.billed.insert(locker, units).unwrap_or(0);
        let agreement = agreement(locker, from);
        let terms = SaleTerms {
            price: PerGib(rental.price).into(),
            smallest_bill: 1,
        };
        context.settlement.sell(agreement, terms);
        let meters = context.settlement.meters_mut();
        if let Some(usage) = meters.served(&agreement, units.saturating_sub(billed)) {
            context.send(from, Bill(usage));
        }
    }

    pub(super) fn on_paid(&mut self, context: &mut Context, paid: Paid) {
        let locker = LockerId(paid.agreement.id.0);
        let Some(mut rental) = self.rentals.get(&locker).cloned() else {
            return;
        };
        // A payment settles a quarter more than it pays. Otherwise forfeited hours would add up
        // over the years, and end the rental of a client that pays all that it should.
        let owed = rental.gauge.read(context.wall());
        let settled = paid.units.saturating_add(paid.units / 4).min(owed);
        rental.gauge.units -= settled;
        let billed = self.billed.entry(locker).or_default();
        *billed = billed.saturating_sub(settled);
        rental.is_uncovered =
            !paid.is_trusted && rental.gauge.bytes > self.allowance(context, locker, &rental);
        if !rental.is_uncovered {
            rental.paid_until += share(self.age.saturating_sub(rental.paid_until), settled, owed);
        }
        context.store(Record::Rental(locker, Some(rental.clone())));
        self.rentals.insert(locker, rental);
    }

    pub(super) fn on_dropped(&mut self, context: &mut Context, locker: LockerId) {
        if let Some(rental) = self.rentals.remove(&locker) {
            self.end_sale(context, locker, rental.client);
            context.store(Record::Rental(locker, None));
        }
    }

    fn end_sale(&mut self, context: &mut Context, locker: LockerId, client: PeerId) {
        self.billed.remove(&locker);
        context
            .settlement
            .meters_mut()
            .end_sale(&agreement(locker, client));
    }

    pub(super) fn tick(&mut self, context: &mut Context) {
        let can_be_paid = !self.terms.is_paused
            && context.mesh.connected().next().is_some()
            && context.settlement.accounts().halted().is_none();
        if let Some(ticked) = self.ticked.take().filter(|_| can_be_paid) {
            self.age += context.now.since(ticked).as_secs();
            context.store(Record::Age(self.age));
            context.emit(Effect::Sweep { age: self.age });
        }
        self.review(context);
    }

    /// Gives or withdraws notice, drops the rentals that have ended, and keeps the clock running.
    fn review(&mut self, context: &mut Context) {
        for (&locker, rental) in &mut self.rentals {
            if rental.pass_on(context, &self.terms) {
                context.store(Record::Rental(locker, Some(rental.clone())));
            }
            if rental.leaves_at.is_some() != self.terms.is_leaving {
                let at = self.age + (NOTICE + HOUR).as_secs();
                rental.leaves_at = self.terms.is_leaving.then_some(at);
                context.store(Record::Rental(locker, Some(rental.clone())));
            }
            // A whole grace begins when the owner takes the promise back.
            if rental.is_kept_forever(&self.terms) && rental.paid_until < self.age {
                rental.paid_until = self.age;
                context.store(Record::Rental(locker, Some(rental.clone())));
            }
            if rental.end(&self.terms).is_some_and(|end| end <= self.age) {
                context.emit(Effect::Drop(locker));
            }
        }
        if self.ticked.is_none() && !self.rentals.is_empty() {
            self.ticked = Some(context.now);
            context.timers.set(Timer::Keeper, context.now + HOUR);
        }
    }

    pub(super) fn age(&self) -> u64 {
        self.age
    }

    pub(super) fn restore_age(&mut self, age: u64) {
        self.age = age;
    }

    pub(super) fn restore(&mut self, locker: LockerId, rental: Option<Rental>) {
        match rental {
            Some(rental) => self.rentals.insert(locker, rental),
            None => self.rentals.remove(&locker),
        };
    }

    /// The bytes that a client keeps for us, and those whose longest grace it has covered.
    fn earned_by(&self, context: &Context, rental: &Rental) -> u64 {
        let hours = u128::from(GRACE_MAX.as_secs() / HOUR.as_secs());
        let per_byte = (u128::from(rental.price) * Credits::NANO.0 * hours) >> 30;
        let covered = context.settlement.cover(&rental.client).0 / per_byte.max(1);
        let covered = u64::try_from(covered).unwrap_or(u64::MAX);
        covered.saturating_add(self.bartered.get(&rental.client).copied().unwrap_or(0))
    }
}
