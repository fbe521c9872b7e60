//! Follows the device from network to network and through outages, and brings back the peers that
//! were lost on the way. specs/protocol/nat.md §5.

use super::{Action, Situation, redials::Redials};
use crate::{address, config::Participation, discovery::backoff};
use std::{
    net::IpAddr,
    time::{Duration, Instant},
};

/// The pauses of a device without mDNS that announces itself to the local network.
const NEARBY_FIRST: Duration = Duration::from_secs(2);
const NEARBY_LAST: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Roaming {
    pub(super) is_offline: bool,
    pub(super) redials: Redials,
    /// Our addresses on the default routes at the last review.
    routes: Option<Vec<IpAddr>>,
    /// Since when we wait in vain for a sign of life from anybody on the internet.
    unheard_since: Option<Instant>,
    /// The next announcement to the local network, and how many have come before it.
    nearby: Option<(Instant, u32)>,
}

impl Roaming {
    /// Whether the device is in another network than at the last call.
    pub(super) fn has_moved(&mut self, routes: &[IpAddr]) -> bool {
        let before = self.routes.replace(routes.into());
        before.is_some_and(|before| before != routes)
    }

    pub(super) fn on_overdue(&mut self, now: Instant) {
        self.unheard_since.get_or_insert(now);
    }

    pub(super) fn retry(&mut self, now: Instant) {
        self.redials.retry(now);
        self.nearby = None;
    }

    /// Whether an outage has just ended.
    pub(super) fn is_back(&mut self, now: Instant, situation: &Situation<'_>) -> bool {
        let is_offline = self.is_cut_off(now, situation)
            || situation.rules.participation == Participation::Offline;
        std::mem::replace(&mut self.is_offline, is_offline) && !is_offline
    }

    /// Whether our mesh is on the internet, and nobody there answers.
    fn is_cut_off(&mut self, now: Instant, situation: &Situation<'_>) -> bool {
        // A host name may stand for a peer on our own network.
        let mut ips = situation.config.bootstrap.iter().map(address::direct_ip);
        let is_alone = situation.neighbours.is_empty();
        let needs_internet = ips.any(|ip| ip.map_or(is_alone, address::is_public));
        if let Some(silence) = situation.silence {
            self.unheard_since.take_if(|since| *since + silence < now);
        } else if needs_internet {
            self.unheard_since.get_or_insert(now);
        } else {
            self.unheard_since = None;
        }
        self.unheard_since
            .is_some_and(|since| since + situation.patience <= now)
    }

    pub(super) fn review(
        &mut self,
        now: Instant,
        situation: &Situation<'_>,
        actions: &mut Vec<Action>,
    ) {
        // A quarter of the slots stays free, for dials of relays and bootstrap peers.
        let slots = situation.config.limits.connections_pending as usize * 3 / 4;
        let room = slots.saturating_sub(situation.dials.count);
        for peer in self.redials.take_due(now, room, self.is_offline) {
            tracing::debug!(%peer, "dialling a peer that was lost in the middle of work");
            actions.push(Action::Redial(peer));
        }
        actions.extend(self.announce_nearby(now, situation));
    }

    /// A phone cannot ask who is next door: it has no mDNS, and may not hear multicast. But while
    /// it has nobody, it can say where it is, and be dialled.
    fn announce_nearby(&mut self, now: Instant, situation: &Situation<'_>) -> Option<Action> {
        if !situation.lacks_mdns || situation.rules.saves_data || !situation.neighbours.is_empty() {
            self.nearby = None;
            return None;
        }
        let (due, count) = self.nearby.get_or_insert((now + NEARBY_FIRST, 0));
        let mut sockets = situation.listening.clone();
        sockets
            .retain(|it| it.ip.is_ipv4() && it.is_private() && situation.routes.contains(&it.ip));
        if now < *due || sockets.is_empty() {
            return None;
        }
        *count += 1;
        *due = now + backoff(NEARBY_FIRST, *count, NEARBY_LAST);
        tracing::debug!(?sockets, "announcing this device to the local network");
        Some(Action::AnnounceNearby(sockets))
    }
}
