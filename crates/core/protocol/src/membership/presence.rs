//! When the members of a closed mesh were last seen, and what they gave then.
//! specs/protocol/membership.md §6.
//!
//! Neighbours tell each other only about themselves. They pass on what they know of others only when
//! an owner wants to see it, so an idle member's traffic does not grow with the mesh.

use super::members::Members;
use crate::{context::Context, effect::Reply, input::CommandId};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{cmp::Reverse, time::Duration};
use pocketmesh_types::{Instant, PeerId, Service, UnixTime, limits};
use pocketmesh_wire::message::{Card, MeshSightings, Sighting, Turn};

/// The neighbours that one survey asks.
const ASKED_MAX: usize = 4;
/// The shortest time between two surveys. A neighbour gets a full answer twice as often.
const SURVEY_INTERVAL: Duration = Duration::from_secs(20);
/// A neighbour's word that a member is connected to it counts until the next survey has ended.
const ONLINE_FOR: Duration = Duration::from_secs(25);
/// A larger step of our clock means that it has been set, or that the device has slept.
const CLOCK_STEP_MS: u64 = 10_000;

#[derive(Debug, Default)]
pub struct Presence {
    own: Option<Card>,
    others: BTreeMap<PeerId, Sighting>,
    surveyed: Option<Instant>,
    /// The neighbours whose answers are missing, and the command that waits for them.
    asked: BTreeSet<PeerId>,
    waiting: Option<CommandId>,
    /// When each neighbour last got a full answer.
    answered: BTreeMap<PeerId, Instant>,
    /// When a neighbour last said that each member was connected to it.
    online: BTreeMap<PeerId, Instant>,
    /// The neighbours whose clocks are far off, and how many milliseconds they are ahead of ours.
    far_clocks: BTreeMap<PeerId, i64>,
    /// How far our wall clock was ahead of the monotonic one, when we last looked.
    own_clock: i64,
}

impl Presence {
    /// The last sighting of each member, this device included. A connected one is seen now.
    pub fn all<'a>(&'a self, context: &'a Context) -> impl Iterator<Item = Sighting> + 'a {
        let others = self.others.values().cloned().map(|mut sighting| {
            if context.mesh.is_connected(&sighting.peer) {
                sighting.at = context.wall();
            }
            sighting
        });
        others.chain(self.own(context))
    }

    fn own(&self, context: &Context) -> Option<Sighting> {
        Some(Sighting {
            peer: context.config.me,
            at: context.wall(),
            card: self.own.clone()?,
        })
    }

    /// The members that are connected to a neighbour, by its recent word, and not to us.
    pub fn online_elsewhere(&self, context: &Context) -> Vec<PeerId> {
        let recent = self.online.iter();
        let recent = recent.filter(|(_, at)| context.now.since(**at) < ONLINE_FOR);
        let peers = recent.map(|(peer, _)| *peer);
        peers.filter(|it| !context.mesh.is_connected(it)).collect()
    }

    /// How far a neighbour's clock is ahead of ours, if they could not work for each other.
    pub fn clock_ahead_ms(&self, peer: &PeerId) -> Option<i64> {
        self.far_clocks.get(peer).copied()
    }

    /// If our clock has been set, a difference may be gone. A question shows that to both sides.
    pub fn on_wall_clock(&mut self, context: &mut Context) {
        let clock = ahead(context.wall(), UnixTime(context.now.0 / 1000));
        if core::mem::replace(&mut self.own_clock, clock).abs_diff(clock) > CLOCK_STEP_MS {
            for peer in core::mem::take(&mut self.far_clocks).into_keys() {
                self.ask(context, peer);
            }
        }
    }

    fn ask(&self, context: &mut Context, peer: PeerId) {
        let sightings = self.own(context).into_iter().collect();
        send(context, peer, sightings, Turn::Question);
    }

    pub fn set_card(&mut self, context: &mut Context, card: Card) {
        if self.own.as_ref() != Some(&card) {
            self.own = Some(card);
            for peer in Vec::from_iter(context.mesh.connected().copied()) {
                self.on_connected(context, peer);
            }
        }
    }

    pub fn on_connected(&self, context: &mut Context, peer: PeerId) {
        let sightings = self.own(context).into_iter().collect();
        send(context, peer, sightings, Turn::News);
    }

    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        if let Some(sighting) = self.others.get_mut(&peer) {
            sighting.at = context.wall();
        }
        self.answered.remove(&peer);
        self.online.remove(&peer);
        self.far_clocks.remove(&peer);
        self.on_answered(context, peer);
    }

    /// Takes what `from` says. A member's own word counts more than what others say about it.
    pub fn learn(
        &mut self,
        context: &Context,
        members: &Members,
        from: PeerId,
        sightings: Vec<Sighting>,
    ) {
        for mut sighting in sightings {
            let peer = sighting.peer;
            sighting.at = sighting.at.min(context.wall());
            let known = self.others.get(&peer);
            let is_news = !context.mesh.is_connected(&peer)
                && known.is_none_or(|known| known.at < sighting.at);
            if peer != context.config.me
                && members.get(&peer).is_some()
                && (peer == from || is_news)
            {
                self.others.insert(peer, sighting);
            }
        }
    }

    pub fn on_message(
        &mut self,
        context: &mut Context,
        members: &Members,
        from: PeerId,
        message: MeshSightings,
    ) {
        let mut sightings = message.sightings;
        if let Some(theirs) = sightings.iter().find(|it| it.peer == from).map(|it| it.at) {
            let ahead = ahead(theirs, context.wall());
            match u128::from(ahead.unsigned_abs()) > limits::CLOCK_SKEW.as_millis() {
                true => self.far_clocks.insert(from, ahead),
                false => self.far_clocks.remove(&from),
            };
            for sighting in &mut sightings {
                let peer = sighting.peer;
                if sighting.at >= theirs
                    && peer != context.config.me
                    && members.get(&peer).is_some()
                {
                    self.online.insert(peer, context.now);
                }
                // Its clock may be wrong, but not its idea of how long ago that was.
                let age = theirs.0.saturating_sub(sighting.at.0);
                sighting.at = UnixTime(context.wall().0.saturating_sub(age));
            }
        }
        self.learn(context, members, from, sightings);
        match message.turn {
            Turn::News => {}
            Turn::Question => self.answer(context, from),
            Turn::Answer => self.on_answered(context, from),
        }
    }

    fn answer(&mut self, context: &mut Context, to: PeerId) {
        let mut sightings = Vec::new();
        let last = self.answered.get(&to);
        if last.is_none_or(|last| context.now.since(*last) >= SURVEY_INTERVAL / 2) {
            self.answered.insert(to, context.now);
            sightings.extend(self.all(context));
            sightings.sort_by_key(|sighting| Reverse(sighting.at));
            sightings.truncate(MeshSightings::MAX);
        } else {
            sightings.extend(self.own(context));
        }
        send(context, to, sightings, Turn::Answer);
    }

    /// Asks some neighbours, unless that was just done. A command that still waits gets its reply.
    pub fn survey(&mut self, context: &mut Context, command: CommandId) {
        self.asked.clear();
        self.reply_if_answered(context);
        self.waiting = Some(command);
        let is_due = |last| context.now.since(last) >= SURVEY_INTERVAL;
        if self.surveyed.is_none_or(is_due) {
            self.surveyed = Some(context.now);
            self.online.clear();
            let mut neighbours = Vec::from_iter(context.mesh.connected().copied());
            // Relays have the most neighbours.
            neighbours.sort_by_key(|peer| !self.is_relay(peer));
            for &peer in neighbours.iter().take(ASKED_MAX) {
                self.asked.insert(peer);
                self.ask(context, peer);
            }
        }
        self.reply_if_answered(context);
    }

    fn is_relay(&self, peer: &PeerId) -> bool {
        let seen = self.others.get(peer).into_iter();
        let mut services = seen.flat_map(|sighting| &sighting.card.services);
        services.any(|service| service == Service::Relay.name())
    }

    fn on_answered(&mut self, context: &mut Context, peer: PeerId) {
        self.asked.remove(&peer);
        self.reply_if_answered(context);
    }

    fn reply_if_answered(&mut self, context: &mut Context) {
        if let Some(command) = self.waiting.take_if(|_| self.asked.is_empty()) {
            context.reply(command, Reply::MeshUpdated);
        }
    }
}

/// How many milliseconds one time is ahead of another.
fn ahead(one: UnixTime, other: UnixTime) -> i64 {
    let signed = |time: UnixTime| i64::try_from(time.0).unwrap_or(i64::MAX);
    signed(one) - signed(other)
}

fn send(context: &mut Context, to: PeerId, sightings: Vec<Sighting>, turn: Turn) {
    context.send(to, MeshSightings { sightings, turn });
}
