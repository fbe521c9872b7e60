//! When to publish our listing outside the mesh, and to look up those of others.
//! specs/protocol/nat.md §7.
//!
//! A member that returns finds the others at once. But a router lets it in only if they dial it
//! too, so they have to keep looking for it, unless one of them is reachable.

use super::{Action, Outcome, Round, Situation};
use crate::{address, nat::assessment::Evidence};
use pocketmesh_types::{PeerId, rental::HOUR};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::{Duration, Instant},
};

/// The pause between two rounds just after a change, which others may be publishing too.
const OFTEN: Duration = Duration::from_secs(15);
const OFTEN_FOR: Duration = Duration::from_secs(120);
/// The same span after an invitation was made or accepted, while somebody probably waits.
const OFTEN_FOR_INVITATION: Duration = Duration::from_secs(600);
/// Leaves time to notice a change and to publish it, within two minutes.
const STEADILY: Duration = Duration::from_secs(45);
/// For a frugal device.
const SELDOM: Duration = Duration::from_secs(240);
/// While those who return can get in without our help.
const RARELY: Duration = Duration::from_secs(900);
/// A frugal device first gives the addresses that it knows this long.
const CUT_OFF_AFTER: Duration = Duration::from_secs(15);
/// Nodes keep a record for two hours. Source: BEP 44.
const REPUBLISH_EVERY: Duration = HOUR;
/// A listing that keeps changing is published no more often.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(10);
/// The members, and the invitations, that one round looks up. In a larger mesh they take turns.
const KEYS_MAX: usize = 12;
/// The absent members for which a device publishes, unless it is reachable and so of use to all.
const READERS_MAX: usize = 32;
/// A member is looked up again after this fraction of its absence: two minutes after a night, and
/// [`RARELY`] after two and a half days.
const ABSENCE_PER_PAUSE: u32 = 240;

#[derive(Default)]
pub(super) struct Lookups {
    is_running: bool,
    /// Whether the last round had answers. `None` if there was none in this network.
    has_answers: Option<bool>,
    /// When the last round that read records began.
    read: Option<Instant>,
    /// When each key was last looked up.
    asked: BTreeMap<PeerId, Instant>,
    /// Since when each absent member has given no sign of life.
    absent: BTreeMap<PeerId, Instant>,
    /// When the last round that published began, and for whom it did.
    published: Option<Instant>,
    last_readers: Vec<PeerId>,
    /// When our present listing was published for each reader.
    written: BTreeMap<PeerId, Instant>,
    /// Rounds are frequent until then.
    hurried: Option<Instant>,
    /// When we last lost a neighbour.
    lost: Option<Instant>,
    alone_since: Option<Instant>,
    /// The open invitations at the last review.
    invitations: BTreeSet<PeerId>,
    /// Who has invited this device, until it has been let in.
    inviter: Option<PeerId>,
}

impl Lookups {
    /// Whether a first round is about to tell our address.
    pub(super) fn is_awaited(&self) -> bool {
        self.is_running && self.has_answers.is_none()
    }

    pub(super) fn is_silent(&self) -> bool {
        self.has_answers == Some(false)
    }

    /// We may be in another network.
    pub(super) fn retry(&mut self, now: Instant) {
        self.has_answers = None;
        self.read = None;
        self.hurry(now, OFTEN_FOR);
    }

    fn hurry(&mut self, now: Instant, span: Duration) {
        self.hurried = self.hurried.max(Some(now + span));
    }

    pub(super) fn on_lost(&mut self, now: Instant) {
        self.lost = Some(now);
    }

    /// A member has signed a new listing, so it is on.
    pub(super) fn on_listed(&mut self, member: PeerId) {
        self.absent.remove(&member);
    }

    fn is_hurried(&self, now: Instant) -> bool {
        self.hurried.is_some_and(|until| now < until)
    }

    pub(super) fn on_own_listing(&mut self, now: Instant) {
        self.written.clear();
        self.hurry(now, OFTEN_FOR);
    }

    pub(super) fn on_invited(&mut self, inviter: PeerId, now: Instant) {
        self.inviter = Some(inviter);
        self.written.remove(&inviter);
        self.read = None;
        self.hurry(now, OFTEN_FOR_INVITATION);
    }

    /// Returns whether the nodes answer again after a failure.
    pub(super) fn on_outcome(&mut self, outcome: Outcome) -> bool {
        self.is_running = false;
        if outcome.is_unpublished {
            self.written.retain(|it, _| !self.last_readers.contains(it));
        }
        let before = self.has_answers.replace(outcome.has_answers);
        before == Some(false) && outcome.has_answers
    }

    pub(super) fn review(
        &mut self,
        now: Instant,
        situation: &Situation<'_>,
        evidence: &Evidence,
        actions: &mut Vec<Action>,
    ) {
        let lookup = situation.config.lookup.as_ref();
        let Some(lookup) = lookup.filter(|_| !situation.members.is_empty()) else {
            self.written.clear();
            self.has_answers = None;
            return;
        };
        if !lookup.invitations.is_subset(&self.invitations) {
            self.hurry(now, OFTEN_FOR_INVITATION);
        }
        self.invitations.clone_from(&lookup.invitations);
        let is_cut_off = self.is_cut_off(now, situation);
        if situation.config.frugal && !is_cut_off {
            // No round follows, so a failure would be reported for ever.
            self.has_answers.take_if(|has_answers| !*has_answers);
            return;
        }
        if self.is_running {
            return;
        }
        self.note_absences(now, situation);
        let (pause, reason) = self.pause(now, situation, evidence);
        let is_due = self.read.is_none_or(|at| at + pause <= now);
        let keys = match is_due {
            true => self.take_keys(now, situation),
            false => Vec::new(),
        };
        self.last_readers = self.take_readers(now, situation, evidence);
        let reads = is_due && (!keys.is_empty() || self.has_answers != Some(true));
        if reads {
            self.read = Some(now);
        } else if self.last_readers.is_empty() {
            return;
        }
        let round = Round {
            keys,
            readers: self.last_readers.clone(),
            // Other devices of the same invitation write over our reply.
            replies: self.inviter.is_some() && self.has_answers == Some(true),
        };
        tracing::debug!(?round, reason, "looking members up");
        self.is_running = true;
        actions.push(Action::LookUp(round));
    }

    fn is_cut_off(&mut self, now: Instant, situation: &Situation<'_>) -> bool {
        if situation.count(|it| it.is_live) > 0 {
            self.alone_since = None;
            self.inviter = None;
            return false;
        }
        let since = *self.alone_since.get_or_insert(now);
        since + CUT_OFF_AFTER <= now || self.inviter.is_some()
    }

    fn pause(
        &self,
        now: Instant,
        situation: &Situation<'_>,
        evidence: &Evidence,
    ) -> (Duration, &'static str) {
        let is_frugal = situation.config.frugal;
        // Without a neighbour on the internet, only a round shows a new address or an outage.
        let is_at_ease = self.invitations.is_empty() && situation.has_remote_neighbour();
        let has_lost = self.lost.is_some_and(|at| now < at + OFTEN_FOR);
        if self.is_hurried(now) {
            (OFTEN, "our addresses or invitations are new")
        } else if is_at_ease && has_entrance(situation, evidence) {
            (RARELY, "a member here is reachable")
        } else if has_lost {
            (OFTEN, "a member was lost")
        } else if is_frugal {
            (SELDOM, "this frugal device is cut off")
        } else {
            (STEADILY, "a device that returns needs our dial")
        }
    }

    fn note_absences(&mut self, now: Instant, situation: &Situation<'_>) {
        let members = situation.members.iter().copied();
        let absent = members.filter(|&it| it != situation.me && situation.neighbour(it).is_none());
        let since = |member| self.absent.get(&member).copied().unwrap_or(now);
        self.absent = absent.map(|member| (member, since(member))).collect();
    }

    /// Whether a member was looked up recently, for one that has been away so long.
    fn can_wait(&self, key: &PeerId, now: Instant) -> bool {
        let times = self.absent.get(key).zip(self.asked.get(key));
        times.is_some_and(|(&since, &asked)| {
            now < asked + ((now - since) / ABSENCE_PER_PAUSE).min(RARELY)
        })
    }

    /// Those that have waited longest, of the absent members and of the invitations.
    fn take_keys(&mut self, now: Instant, situation: &Situation<'_>) -> Vec<PeerId> {
        let kinds: [Vec<PeerId>; 2] = [
            self.absent.keys().copied().chain(self.inviter).collect(),
            self.invitations.iter().copied().collect(),
        ];
        self.asked
            .retain(|key, _| kinds.iter().any(|kind| kind.contains(key)));
        // A frugal device asks only while it is cut off, so the absence may be its own.
        let asks_all = self.is_hurried(now) || situation.config.frugal;
        let mut keys = Vec::new();
        for mut kind in kinds {
            kind.sort_by_key(|key| (self.asked.get(key).copied(), *key));
            kind.dedup();
            // Without a neighbour on the internet, some question has to show us our own address.
            let first = kind.first().filter(|_| !situation.has_remote_neighbour());
            let is_due =
                |key: &&PeerId| asks_all || first == Some(*key) || !self.can_wait(key, now);
            keys.extend(kind.iter().filter(is_due).take(KEYS_MAX).copied());
        }
        self.asked.extend(keys.iter().map(|&key| (key, now)));
        keys
    }

    /// The invitations and the absent members that lack a fresh record of our listing. A removed
    /// device is not among them, so it learns no later address.
    fn take_readers(
        &mut self,
        now: Instant,
        situation: &Situation<'_>,
        evidence: &Evidence,
    ) -> Vec<PeerId> {
        // The first round in a network publishes nothing, because it may find another address.
        let may_publish = self.has_answers == Some(true)
            && situation.listings.contains_key(&situation.me)
            && self.published.is_none_or(|at| at + PUBLISH_INTERVAL <= now);
        if !may_publish {
            return Vec::new();
        }
        let mut members = Vec::from_iter(self.absent.keys().copied());
        if members.len() > READERS_MAX && !evidence.is_tested() {
            let distance = |member: &PeerId| -> [u8; 32] {
                std::array::from_fn(|at| member.0[at] ^ situation.me.0[at])
            };
            members.sort_by_cached_key(distance);
            members.truncate(READERS_MAX);
        }
        self.written.retain(|_, at| now < *at + REPUBLISH_EVERY);
        // The round for an inviter also carries our reply.
        members.retain(|&member| Some(member) != self.inviter);
        let waiting = self.invitations.iter().copied().chain(self.inviter);
        let all = waiting.chain(members);
        let due = all.filter(|reader| !self.written.contains_key(reader));
        let readers = Vec::from_iter(due.take(KEYS_MAX));
        for &reader in &readers {
            self.written.insert(reader, now);
            self.published = Some(now);
        }
        readers
    }
}

/// Whether this device or a neighbour can be dialled by anybody, in each family that we could be
/// needed for.
fn has_entrance(situation: &Situation<'_>, evidence: &Evidence) -> bool {
    // A phone may be reachable too, but it neither publishes its listing nor passes others on.
    let listings = situation.neighbours.iter().filter(|it| it.is_public);
    let listings = listings.filter_map(|it| situation.listings.get(&it.peer));
    let tested = listings.filter(|it| it.is_tested).flat_map(|it| &it.public);
    let own = evidence.tested_public().map(|it| it.ip);
    let entrances = Vec::from_iter(tested.filter_map(address::ip_of).chain(own));
    let is_served = |route: &IpAddr| entrances.iter().any(|it| it.is_ipv4() == route.is_ipv4());
    let routes = situation.routes.iter();
    routes
        .filter(|&&it| it.is_ipv4() || address::is_public(it))
        .all(is_served)
}
