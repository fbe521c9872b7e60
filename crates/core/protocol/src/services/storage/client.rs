//! The decisions about one locker: when its keepers are visited, when a commit is safe, and, at its
//! custodian, who is replaced. specs/protocol/storage.md §4 and §5.

use super::{
    Contact, Effect, RentTerms, Tab, Timer,
    placement::{Draw, ROOM_MIN},
    tabs::{Found, Tabs},
};
use crate::{
    context::Context,
    fleet::Fleet,
    services::{
        own::{is_own, may_receive},
        retries::{DENIED, backoff},
    },
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{
    Instant, PeerId, Usage, limits,
    rental::{self, Candidate, DAY, Depth, Head, Outline, Place, Set, Visit, Visited},
};

/// A set is repaired when one place in this many has failed. Each repair reads all its data.
const REPAIR_PARTS: usize = 6;

/// A locker of which this device has a key.
///
/// Its writer and its custodian both visit all keepers, and learn there what the other has done.
/// Only the custodian has [`Tab`]s: it challenges, pays, repairs and changes the roster.
#[derive(Debug)]
pub struct Client {
    outline: Outline,
    contacts: BTreeMap<PeerId, Contact>,
    pub(super) tabs: Tabs,
    safe: Option<Head>,
    /// When the last quotes have come, and how many requests for them have brought no remedy.
    quoted_at: Option<Instant>,
    quote_rounds: u32,
    is_requesting_quotes: bool,
    /// The number of acceptable candidates in the last one.
    candidates: usize,
    /// Whether the owner wants the keepers that fail now replaced.
    is_impatient: bool,
}

/// How a locker stands, by its weakest set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Health {
    pub places: usize,
    /// The places whose holder answers, and has all its shards.
    pub whole: usize,
    pub needed: usize,
    /// Seconds for which enough of them keep the data without pay. `None` is without an end.
    pub kept_for: Option<u64>,
}

impl Client {
    pub(super) fn new(tabs: Tabs, outline: Outline) -> Self {
        Self {
            outline,
            contacts: BTreeMap::new(),
            tabs,
            safe: None,
            quoted_at: None,
            quote_rounds: 0,
            is_requesting_quotes: false,
            candidates: 0,
            is_impatient: false,
        }
    }

    pub fn outline(&self) -> &Outline {
        &self.outline
    }

    pub fn contacts(&self) -> &BTreeMap<PeerId, Contact> {
        &self.contacts
    }

    pub fn tab(&self, keeper: &PeerId) -> Option<&Tab> {
        self.tabs.get(keeper)
    }

    /// How many peers would keep the locker, by the last request for quotes.
    pub fn candidates(&self) -> usize {
        self.candidates
    }

    /// Whether a visit or a request for quotes is under way.
    pub fn is_busy(&self) -> bool {
        self.is_requesting_quotes || self.contacts.values().any(Contact::is_in_visit)
    }

    /// Whether a keeper has confirmed all its shards of the safe head. The writer still has the data
    /// of any later one.
    pub fn is_whole(&self, keeper: PeerId) -> bool {
        self.is(keeper, |it| it.is_whole_at(self.safe))
    }

    /// `None` until there is a set.
    pub fn health(&self) -> Option<Health> {
        self.health_without(&BTreeSet::new())
    }

    /// The health if the last reports of these keepers no longer hold.
    pub fn health_without(&self, doubted: &BTreeSet<PeerId>) -> Option<Health> {
        let all: Vec<_> = self
            .sets_in_use()
            .map(|(_, set)| self.health_of(set, doubted))
            .collect();
        let weakest = all
            .iter()
            .min_by_key(|it| it.whole as i64 - it.needed as i64)?;
        let kept_for = all.iter().filter_map(|it| it.kept_for).min();
        Some(Health {
            kept_for,
            ..*weakest
        })
    }

    fn health_of(&self, set: &Set, doubted: &BTreeSet<PeerId>) -> Health {
        let keeps_for = |place: &Place| {
            place
                .holders()
                .filter(|peer| self.is_whole(*peer) && !doubted.contains(peer))
                .filter_map(|peer| self.contacts.get(&peer)?.report())
                .map(|report| report.quote.keeps_for.unwrap_or(u64::MAX))
                .max()
        };
        let mut spans: Vec<_> = set.places.iter().filter_map(keeps_for).collect();
        spans.sort_unstable();
        let kept_for = spans.iter().nth_back(set.needed - 1).copied().unwrap_or(0);
        Health {
            places: set.places.len(),
            whole: spans.len(),
            needed: set.needed,
            kept_for: (kept_for < u64::MAX).then_some(kept_for),
        }
    }

    fn sets_in_use(&self) -> impl Iterator<Item = (usize, &Set)> {
        let Outline { sets, bytes, .. } = &self.outline;
        sets.iter()
            .enumerate()
            .filter(|&(at, _)| bytes[at] > 0 || at + 1 == sets.len())
    }

    fn is_custodian(&self, context: &Context) -> bool {
        self.outline.custodian == context.config.me
    }

    fn is(&self, keeper: PeerId, holds: impl Fn(&Contact) -> bool) -> bool {
        self.contacts.get(&keeper).is_some_and(holds)
    }

    /// Whether something holds for a quorum of the set that takes new packs.
    fn has_quorum(&self, holds: impl Fn(&Contact) -> bool) -> bool {
        let has =
            |set: &Set| set.keepers().filter(|&it| self.is(it, &holds)).count() >= set.quorum();
        self.outline.sets.last().is_some_and(has)
    }

    pub(super) fn on_outlined(&mut self, context: &mut Context, outline: Outline) {
        let holders = rental::holders(&outline.sets);
        for (keeper, _) in self
            .contacts
            .extract_if(.., |peer, _| !holders.contains(peer))
        {
            if context.denied.contains(&keeper) {
                continue;
            }
            // It learns that it is released.
            let farewell = Visit {
                keeper,
                whole_at: 0,
                challenge: None,
                supplies: false,
            };
            context.emit(Effect::Visit(self.tabs.locker, farewell));
        }
        for &keeper in &holders {
            let contact = self.contacts.entry(keeper).or_default();
            let had = |at: usize| self.outline.sets.get(at)?.place_of(keeper);
            let is_new = |(at, set): (usize, &Set)| set.place_of(keeper) != had(at);
            if outline.sets.iter().enumerate().any(is_new) {
                contact.on_new_place();
            }
            contact.visit_now();
        }
        // The tabs of new keepers come before their roster, and a new head must not close them.
        if outline.term != self.outline.term || outline.head == self.outline.head {
            self.tabs.retain(context, outline.term, &holders);
        }
        if outline.term != self.outline.term {
            self.quoted_at = None;
        }
        self.outline = outline;
    }

    /// Takes no word of these payees on arrears. A voucher that we had lost may pay them, and a
    /// keeper that was restored too would not know.
    pub(super) fn refuse_arrears(
        &mut self,
        context: &mut Context,
        terms: RentTerms,
        payees: &BTreeSet<PeerId>,
    ) {
        if !self.is_custodian(context) {
            return;
        }
        for &keeper in payees
            .iter()
            .filter(|peer| self.contacts.contains_key(peer))
        {
            self.tabs
                .inherit_as_paid(context, self.outline.term, keeper, terms.price_max);
        }
    }

    /// A silent keeper may be back. The pause bounds what a flapping keeper costs.
    pub(super) fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        if let Some(contact) = self
            .contacts
            .get_mut(&peer)
            .filter(|it| it.report().is_none())
        {
            let at = context.now + backoff(0);
            contact.visit_by(at);
            context
                .timers
                .set_sooner(Timer::Client(self.tabs.locker), at);
        }
    }

    pub(super) fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        if self.is_custodian(context) && self.contacts.contains_key(&from) {
            self.tabs.on_bill(context, from, bill);
        }
    }

    pub(super) fn check(&mut self, depth: Option<Depth>, replaces: bool) {
        for contact in self.contacts.values_mut() {
            contact.wanted = contact.wanted.max(depth);
            contact.visit_now();
        }
        self.is_impatient |= replaces;
        self.quoted_at = None;
        self.quote_rounds = 0;
    }

    pub(super) fn on_visited(
        &mut self,
        context: &mut Context,
        terms: RentTerms,
        visit: Visit,
        visited: Visited,
    ) {
        let is_custodian = self.is_custodian(context);
        let Some(contact) = self.contacts.get_mut(&visit.keeper) else {
            return;
        };
        contact.end(context.now, visited);
        if is_custodian {
            let report = contact.report();
            let head = report.and_then(|it| it.head).filter(|_| contact.is_whole());
            let found = Found {
                term: self.outline.term,
                price_max: terms.price_max,
                report,
                is_failing: contact.is_failing(),
                whole_at: head.map(|head| head.serial),
            };
            self.tabs.on_visited(context, visit, found);
            let has_failed = report.is_some_and(|report| report.has_passed == Some(false));
            if has_failed || self.owes_proof(visit.keeper) {
                self.contacts.entry(visit.keeper).or_default().visit_now();
            }
            self.tidy_roster(context);
        }
        let head = self.outline.head;
        if self.safe != head && self.has_quorum(|it| it.report().is_some_and(|it| it.head == head))
        {
            self.safe = head;
            if let Some(head) = head {
                context.emit(Effect::Safe(self.tabs.locker, head));
            }
        }
    }

    /// Whether a keeper says that it has taken over a place, and was not challenged since.
    fn owes_proof(&self, keeper: PeerId) -> bool {
        let mut places = self.outline.sets.iter().flat_map(|set| &set.places);
        places.any(|place| place.keeper == keeper && place.before.is_some())
            && self.is(keeper, |it| it.is_whole() && !it.is_proved)
    }

    /// Releases the keepers whose successors have proved themselves. Also signs an inherited
    /// roster, once a quorum has had the chance to show a newer one.
    fn tidy_roster(&self, context: &mut Context) {
        let mut sets = self.outline.sets.clone();
        for place in sets.iter_mut().flat_map(|set| &mut set.places) {
            if self.is(place.keeper, |it| {
                it.is_proved && it.is_whole_at(self.outline.head)
            }) {
                place.before = None;
            }
        }
        let is_inherited = self.outline.roster_term != self.outline.term;
        if sets != self.outline.sets
            || (is_inherited && self.has_quorum(|it| it.report().is_some()))
        {
            context.emit(Effect::Enrol(
                self.tabs.locker,
                self.outline.sets.clone(),
                sets,
            ));
        }
    }

    /// The places of a set whose keepers are to be replaced now.
    fn failed_places(&self, context: &Context, terms: RentTerms, set: &Set) -> Vec<usize> {
        let answers = |peer| self.is(peer, |it| it.report().is_some());
        // Nothing could be rebuilt, and the fault may well be that of our own network.
        if set
            .places
            .iter()
            .filter(|it| it.holders().any(answers))
            .count()
            < set.needed
        {
            return Vec::new();
        }
        let mut failed = Vec::new();
        let mut is_urgent = self.is_impatient;
        for (at, keeper) in set.keepers().enumerate() {
            let Some((tab, contact)) = self.tabs.get(&keeper).zip(self.contacts.get(&keeper))
            else {
                continue;
            };
            let quote = contact.report().map(|it| it.quote).unwrap_or_default();
            let must_go = context.denied.contains(&keeper)
                || tab.is_struck_off()
                || quote.is_leaving
                || quote.price > tab.price.unwrap_or(0);
            let is_overdue = |since| self.is_impatient || since + terms.patience <= context.wall();
            if must_go || (contact.is_failing() && tab.failing_since.is_some_and(is_overdue)) {
                failed.push(at);
                is_urgent |= must_go;
            }
        }
        if !is_urgent && failed.len() < set.places.len() / REPAIR_PARTS {
            failed.clear();
        }
        failed
    }

    /// Whether new packs need a new set.
    pub fn is_full(&self) -> bool {
        let is_full = |it: &Contact| it.report().is_some_and(|it| it.quote.room < ROOM_MIN);
        let last = self.outline.sets.last();
        last.is_none_or(|set| set.keepers().any(|keeper| self.is(keeper, is_full)))
    }

    pub(super) fn on_quotes(
        &mut self,
        context: &mut Context,
        fleet: &Fleet,
        terms: RentTerms,
        mut candidates: Vec<Candidate>,
    ) {
        self.is_requesting_quotes = false;
        self.quoted_at = Some(context.now);
        self.quote_rounds = self.quote_rounds.saturating_add(1);
        let Outline {
            chosen,
            term,
            writer,
            ..
        } = &self.outline;
        candidates.retain(
            |&Candidate {
                 peer,
                 quote,
                 is_relayed,
             }| {
                let is_known = chosen.contains(&peer) || is_own(context, fleet, peer);
                let is_struck_off = self.tabs.get(&peer).is_some_and(Tab::is_struck_off);
                let is_willing =
                    quote.price <= terms.price_max && quote.room >= ROOM_MIN && !quote.is_leaving;
                // A former keeper may be at the end of its grace, and would delete what it gets now.
                let lasts = quote
                    .keeps_for
                    .is_none_or(|left| left >= rental::NOTICE.as_secs());
                is_willing
                    && lasts
                    && peer != *writer
                    && !context.denied.contains(&peer)
                    && !is_struck_off
                    && (is_known || may_receive(context, fleet, peer))
                    && (is_known || (!is_relayed && context.meets(&peer, &terms.require)))
            },
        );
        self.candidates = candidates.len();
        if !self.is_custodian(context) {
            return;
        }
        // A first set waits for all chosen keepers, and a denied one would never come.
        let mut chosen = chosen.clone();
        chosen.retain(|peer| !context.denied.contains(peer));
        let seed = context.secret();
        let draw = Draw {
            context,
            fleet,
            chosen: &chosen,
            candidates: candidates.clone(),
            seed,
        };
        let sets = self.mended(draw, terms);
        self.is_impatient = false;
        if sets == self.outline.sets {
            return;
        }
        for Candidate { peer, quote, .. } in candidates {
            let had = |at: usize| self.outline.sets.get(at)?.place_of(peer);
            if (0..sets.len()).any(|at| sets[at].place_of(peer).is_some() && had(at).is_none()) {
                self.tabs.hire(context, *term, peer, quote.price);
            }
        }
        context.emit(Effect::Enrol(
            self.tabs.locker,
            self.outline.sets.clone(),
            sets,
        ));
    }

    /// The roster with successors for failed keepers, and with a further set if one is called for.
    fn mended(&self, mut draw: Draw<'_>, terms: RentTerms) -> Vec<Set> {
        let mut sets = self.outline.sets.clone();
        for (at, set) in self.sets_in_use() {
            let bytes = self.outline.bytes[at];
            for failed in self.failed_places(draw.context, terms, set) {
                if let Some(keeper) = draw.pick(&sets[at], bytes) {
                    let before = set.places[failed].holders().last();
                    sets[at].places[failed] = Place { keeper, before };
                }
            }
            draw.fill(&mut sets[at], bytes);
            draw.seat_chosen(&mut sets[at], bytes);
        }
        if sets.len() < limits::SETS_MAX
            && let Some(set) = draw.new_set()
        {
            let is_called_for = match sets.last() {
                // The owner would rather wait than have a first set without the chosen keepers.
                None => draw
                    .chosen
                    .iter()
                    .all(|&peer| draw.candidates.iter().any(|it| it.peer == peer)),
                // A writer learns the newest head from a quorum. New keepers would not know it.
                Some(last) => {
                    self.has_quorum(|it| it.report().is_some())
                        && (self.is_full() || set.needed > last.needed)
                }
            };
            sets.extend(is_called_for.then_some(set));
        }
        sets
    }

    /// Begins what is due, and sets the timer for the rest.
    pub(super) fn advance(&mut self, context: &mut Context, terms: RentTerms) {
        let is_due = |contact: &Contact| contact.due().is_some_and(|due| due <= context.now);
        let due = self.contacts.iter().filter(|(_, contact)| is_due(contact));
        for keeper in Vec::from_iter(due.map(|(&keeper, _)| keeper)) {
            self.visit(context, terms, keeper);
        }
        let mut request = self.next_quote_request(context, terms);
        if request.take_if(|at| *at <= context.now).is_some() {
            self.is_requesting_quotes = true;
            context.emit(Effect::RequestQuotes(self.tabs.locker));
        }
        let timer = Timer::Client(self.tabs.locker);
        match self
            .contacts
            .values()
            .filter_map(Contact::due)
            .chain(request)
            .min()
        {
            Some(at) => context.timers.set(timer, at),
            None => context.timers.cancel(timer),
        }
    }

    fn visit(&mut self, context: &mut Context, terms: RentTerms, keeper: PeerId) {
        let is_custodian = self.is_custodian(context);
        let proof = self.owes_proof(keeper).then_some(Depth::Sample);
        let due = self.tabs.due(&keeper, context.wall()).max(proof);
        let contact = self.contacts.entry(keeper).or_default();
        let depth = contact.wanted.max(due.filter(|_| is_custodian));
        contact.begin();
        let visit = Visit {
            keeper,
            whole_at: self.tabs.get(&keeper).map_or(0, |tab| tab.whole_at),
            challenge: depth.map(|depth| self.tabs.challenge(context, is_custodian, keeper, depth)),
            supplies: is_custodian,
        };
        if context.denied.contains(&keeper) {
            self.on_visited(context, terms, visit, Err(DENIED.into()));
        } else {
            context.emit(Effect::Visit(self.tabs.locker, visit));
        }
    }

    fn next_quote_request(&mut self, context: &Context, terms: RentTerms) -> Option<Instant> {
        // The first one, and one that the owner has asked for, should know who answers.
        if self.is_requesting_quotes || (self.quoted_at.is_none() && self.is_busy()) {
            return None;
        }
        let has_failed = |(_, set)| !self.failed_places(context, terms, set).is_empty();
        let is_needed = !self.has_quorum(|it| !it.is_failing())
            || (self.is_custodian(context)
                && (self.is_full() || self.sets_in_use().any(has_failed)));
        if !is_needed {
            self.quote_rounds = 0;
        }
        let pause = if is_needed {
            backoff(self.quote_rounds)
        } else {
            DAY
        };
        Some(self.quoted_at.map_or(context.now, |at| at + pause))
    }
}
