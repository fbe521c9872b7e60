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

#[derive(Default)]
pub(super) struct Lookups {
    is_running: bool,
    /// Whether the last round had answers. `None` if there was none in this network.
    has_answers: Option<bool>,
    /// When the last round that read records began.
    read: Option<Instant>,
    /// When each key was last looked up.
    asked: BTreeMap<PeerId, Instant>,
    published: Option<Instant>,
    is_published: bool,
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

    pub(super) fn on_own_listing(&mut self, now: Instant) {
        self.is_published = false;
        self.hurry(now, OFTEN_FOR);
    }

    pub(super) fn on_invited(&mut self, inviter: PeerId, now: Instant) {
        self.inviter = Some(inviter);
        self.is_published = false;
        self.read = None;
        self.hurry(now, OFTEN_FOR_INVITATION);
    }

    /// Returns whether the nodes answer again after a failure.
    pub(super) fn on_outcome(&mut self, outcome: Outcome) -> bool {
        self.is_running = false;
        self.is_published &= !outcome.is_unpublished;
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
            self.is_published = false;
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
        let (pause, reason) = self.pause(now, situation, evidence);
        let is_due = self.read.is_none_or(|at| at + pause <= now);
        let keys = match is_due {
            true => self.take_keys(now, situation),
            false => Vec::new(),
        };
        let publishes = self.take_turn_to_publish(now, situation);
        let reads = is_due && (!keys.is_empty() || self.has_answers != Some(true));
        if reads {
            self.read = Some(now);
        } else if !publishes {
            return;
        }
        let round = Round {
            keys,
            publishes,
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
        if self.hurried.is_some_and(|until| now < until) {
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

    /// Those that have waited longest, of the absent members and of the invitations.
    fn take_keys(&mut self, now: Instant, situation: &Situation<'_>) -> Vec<PeerId> {
        let members = situation.members.iter().copied();
        let absent = members.filter(|&it| it != situation.me && situation.neighbour(it).is_none());
        let kinds: [Vec<PeerId>; 2] = [
            absent.chain(self.inviter).collect(),
            self.invitations.iter().copied().collect(),
        ];
        self.asked
            .retain(|key, _| kinds.iter().any(|kind| kind.contains(key)));
        let mut keys = Vec::new();
        for mut kind in kinds {
            kind.sort_by_key(|key| (self.asked.get(key).copied(), *key));
            kind.dedup();
            keys.extend(kind.into_iter().take(KEYS_MAX));
        }
        self.asked.extend(keys.iter().map(|&key| (key, now)));
        keys
    }

    /// The first round in a network publishes nothing, because it may find another address.
    fn take_turn_to_publish(&mut self, now: Instant, situation: &Situation<'_>) -> bool {
        let pause = match self.is_published {
            true => REPUBLISH_EVERY,
            false => PUBLISH_INTERVAL,
        };
        let is_due = self.has_answers == Some(true)
            && situation.listings.contains_key(&situation.me)
            && self.published.is_none_or(|at| at + pause <= now);
        if is_due {
            self.published = Some(now);
            self.is_published = true;
        }
        is_due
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
