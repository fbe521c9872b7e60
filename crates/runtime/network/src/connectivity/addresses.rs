//! Finds out how others can reach this peer, tells them, and takes on the roles that follow from
//! it. specs/protocol/nat.md §1.

use super::{Action, Situation, homes::needs_introduction};
use crate::{
    address::{self, ADDRESSES_PER_PEER_MAX, Socket},
    config::DhtRole,
    discovery::backoff,
    handle::Reachability,
    nat::{assessment::Evidence, autonat, mapping::Forwarding},
};
use libp2p::Multiaddr;
use pocketmesh_types::Nat;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// Addresses are tested again after this time: a port may have been opened, or a tester may have
/// lied. Each test costs up to 100 kB.
const RETEST: Duration = Duration::from_secs(3600);
/// Neighbours hear of changes no more often. They ban a peer that reports more than once a second.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(1500);
/// They hear of a change this long after it, when all connections know it.
const ANNOUNCE_DELAY: Duration = Duration::from_millis(50);

/// What is known about the way to this peer.
#[derive(Default)]
pub(super) struct Addresses {
    pub(super) evidence: Evidence,
    pub(super) reachability: Reachability,
    /// Whether a member has been connected in another private subnet of this network.
    pub(super) is_in_routed_network: bool,
    /// When the last round of tests began.
    last_round: Option<Instant>,
    /// Rounds since the network changed. Neighbours that keep naming new addresses cause ever
    /// fewer.
    rounds: u32,
    announced: Option<Instant>,
    /// The time of the last change, until the neighbours have heard of it.
    changed: Option<Instant>,
}

impl Addresses {
    /// Forgets all but the last outer address. A device is often back in the network that it left.
    pub(super) fn reset(&mut self) {
        self.evidence = Evidence {
            last_ip: self.evidence.last_ip,
            ..Evidence::default()
        };
        self.is_in_routed_network = false;
        self.test_again();
    }

    fn test_again(&mut self) {
        self.evidence.tested.clear();
        self.last_round = None;
        self.rounds = 0;
    }

    pub(super) fn is_unannounced(&self) -> bool {
        self.changed.is_some()
    }

    pub(super) fn on_tested(&mut self, socket: Socket, has_arrived: bool) {
        tracing::debug!(?socket, has_arrived, "an address was tested");
        self.evidence.tested.insert(socket, has_arrived);
    }

    /// The router has said what it forwards, or has stopped answering. Returns whether that is news.
    pub(super) fn on_forwarding(&mut self, forwarding: Option<Forwarding>) -> bool {
        let is_news = forwarding != self.evidence.router;
        if is_news {
            tracing::debug!(?forwarding, "the router's ports have changed");
            self.evidence.router = forwarding;
            self.test_again();
        }
        is_news
    }

    pub(super) fn review(
        &mut self,
        now: Instant,
        situation: &Situation<'_>,
        actions: &mut Vec<Action>,
    ) {
        let is_due = self
            .announced
            .is_none_or(|at| at + ANNOUNCE_INTERVAL <= now);
        if is_due
            && self
                .changed
                .take_if(|at| *at + ANNOUNCE_DELAY <= now)
                .is_some()
        {
            self.announced = Some(now);
            actions.push(Action::Announce);
        }
        self.gather_evidence(situation);
        let reachability = self.conclude(situation);
        actions.push(self.punch(situation, reachability.nat));
        actions.extend(self.test(now, situation));
        if reachability != self.reachability {
            tracing::debug!(?reachability, "reachability changed");
            self.reachability = reachability;
            self.changed = Some(now);
        }
    }

    fn gather_evidence(&mut self, situation: &Situation<'_>) {
        let config = situation.config;
        let evidence = &mut self.evidence;
        evidence.observations.clone_from(&situation.observations);
        evidence.listening.clone_from(&situation.listening);
        evidence.announced = config.announce.iter().filter_map(Socket::of).collect();
        if !config.is_closed {
            return;
        }
        evidence.last_ip = evidence.outer_ip(true);
        let is_elsewhere = |end: &Socket| {
            let mut own = situation.listening.iter();
            end.is_routed_privately() && !own.any(|own| address::same_subnet(own.ip, end.ip))
        };
        if !self.is_in_routed_network && !config.frugal && situation.ends.iter().any(is_elsewhere) {
            tracing::debug!("a member is in another subnet, so all private addresses are dialled");
            self.is_in_routed_network = true;
        }
    }

    fn punch(&self, situation: &Situation<'_>, nat: Nat) -> Action {
        // A hole in a strict router is unlikely, and the attempts take over 100 kB.
        let saves_data = situation.rules.saves_data;
        let needs_ipv6 = saves_data && nat == Nat::Symmetric;
        // The router may turn out to be strict, and libp2p cannot take an address back.
        let is_early = nat == Nat::Unknown && (saves_data || situation.config.frugal);
        let mut sockets = self.evidence.punchable();
        sockets.retain(|socket| !is_early && (socket.ip.is_ipv6() || !needs_ipv6));
        Action::Punch {
            sockets,
            needs_ipv6,
        }
    }

    fn test(&mut self, now: Instant, situation: &Situation<'_>) -> Option<Action> {
        // A tester may demand 100 kB for each address. And after a move, the neighbours that have
        // not answered yet see our old address.
        if situation.rules.saves_data || situation.is_in_doubt || !situation.has_tester {
            return None;
        }
        let candidates = self.evidence.candidates();
        let is_due = self.last_round.is_none_or(|at| {
            // A test that times out has no result.
            let has_result = |socket| self.evidence.tested.contains_key(socket);
            if candidates.iter().all(has_result) {
                !situation.config.frugal && at + RETEST <= now
            } else {
                at + backoff(autonat::ROUND, self.rounds - 1, RETEST) <= now
            }
        });
        if !is_due || candidates.is_empty() {
            return None;
        }
        let tested = &mut self.evidence.tested;
        tested.retain(|socket, _| candidates.contains(socket));
        self.last_round = Some(now);
        self.rounds += 1;
        Some(Action::Test(candidates))
    }

    fn conclude(&self, situation: &Situation<'_>) -> Reachability {
        let evidence = &self.evidence;
        let nat = evidence.nat();
        let circuits = match evidence.needs_relay() {
            true => &situation.circuits[..],
            false => &[],
        };
        let can_be_met = nat == Nat::Open || needs_introduction(situation.config, nat);
        Reachability {
            nat,
            is_tested: evidence.is_tested(),
            is_behind_two_routers: evidence.is_behind_two_routers(),
            relays: circuits.iter().filter_map(address::relay_of).collect(),
            addresses: advertised(&evidence.public(), circuits, &evidence.listening),
            is_relay: can_be_met && situation.may_relay,
            // A mesh on one local network needs a hash table too.
            serves_dht: situation.serves()
                && situation.config.dht == DhtRole::Server
                && matches!(nat, Nat::Open | Nat::Unknown),
        }
    }
}

/// The addresses for others. An offer has room for only the first few, so the kinds take turns.
fn advertised(
    public: &BTreeSet<Socket>,
    circuits: &[Multiaddr],
    listening: &[Socket],
) -> Vec<Multiaddr> {
    let own = |is_wanted: fn(&Socket) -> bool| {
        let sockets: BTreeSet<_> = listening.iter().copied().filter(is_wanted).collect();
        sockets.into_iter().map(Multiaddr::from).collect()
    };
    // Dialling loopback in vain would delay peers on other machines.
    let is_local = public.is_empty() && circuits.is_empty();
    let public = public.iter().copied().map(Multiaddr::from).collect();
    let kinds: [Vec<Multiaddr>; 3] = [public, circuits.into(), own(Socket::is_private)];
    let turns = (0..ADDRESSES_PER_PEER_MAX)
        .flat_map(|turn| kinds.iter().filter_map(move |kind| kind.get(turn).cloned()));
    let loopback = own(|socket| socket.ip.is_loopback());
    let all = turns.chain(loopback.into_iter().filter(|_| is_local));
    all.take(ADDRESSES_PER_PEER_MAX).collect()
}
