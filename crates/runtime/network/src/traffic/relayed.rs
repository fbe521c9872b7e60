//! Meters relayed bytes, and enforces the limits of this peer as a relay. specs/protocol/nat.md §4.

use libp2p::relay::{HOP_PROTOCOL_NAME, STOP_PROTOCOL_NAME};
use parking_lot::Mutex;
use pocketmesh_types::{Direction, PeerId, Prefix, Relayed, UnixTime};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use tokio::sync::Notify;

/// The limits apply to periods of this length.
const DAY: Duration = Duration::from_secs(24 * 3600);
/// Entries of each table. Beyond that the smallest is forgotten.
const CLIENTS_MAX: usize = 4096;
/// The caller is notified after this many bytes, so that they are paid before a client has to wait.
const NOTIFY_BYTES: u64 = 1 << 20;

/// What a relay carries in a day, in bytes to and from its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RelayLimits {
    /// For one peer, beyond what it has paid for.
    pub free: u64,
    /// For one peer. Once half of the total is used, peers behind one public prefix count as one.
    pub per_peer: u64,
    /// For all peers together.
    pub total: u64,
}

/// The other end of a direct connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Remote {
    pub(super) peer: PeerId,
    pub(super) prefix: Option<Prefix>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Owner {
    Prefix(Prefix),
    Peer(PeerId),
}

/// Our part in a stream of the relay protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Relay,
    Client,
}

/// The relayed bytes of all connections.
#[derive(Debug, Default)]
pub struct RelayMeter {
    state: Mutex<State>,
    /// Fires when it is time to [`take`](Self::take) a reading.
    pub(crate) due: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// `None` while this peer is no relay.
    limits: Option<RelayLimits>,
    today: Today,
    /// The relays that may open circuits to us at our expense.
    relays: BTreeSet<PeerId>,
    /// The peers for which we do not relay, and which do not relay for us.
    denied: BTreeSet<PeerId>,
    /// The only peers for which we relay. `None` if the owner has no such list.
    allowed: Option<BTreeSet<PeerId>>,
    /// Our connections through relays, by a number that is never used again.
    circuits: BTreeMap<u64, Circuit>,
    next_circuit: u64,
    unread: BTreeMap<PeerId, Relayed>,
    unread_bytes: u64,
}

/// One of our connections through a relay.
#[derive(Debug)]
struct Circuit {
    relay: PeerId,
    /// The other end. Until the handshake is over, we have only the relay's word for it.
    peer: PeerId,
    /// Its bytes so far. `None` once we have accepted it: then they go into the readings.
    unaccepted: Option<u64>,
}

/// What counts towards the limits.
#[derive(Debug, Default)]
struct Today {
    ends: Option<Instant>,
    unpaid: BTreeMap<PeerId, Unpaid>,
    per_owner: BTreeMap<Owner, u64>,
    total: u64,
}

impl Today {
    fn left(&self, owner: Owner, limits: &RelayLimits) -> u64 {
        let used = self.per_owner.get(&owner).copied().unwrap_or(0);
        limits.per_peer.saturating_sub(used)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Unpaid {
    bytes: u64,
    has_paid: bool,
}

/// The counts of a relay's current day, in a form that outlasts its process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayDay {
    ends: UnixTime,
    unpaid: Vec<(PeerId, u64)>,
    per_owner: Vec<(Owner, u64)>,
    total: u64,
}

impl RelayMeter {
    /// The counts of the current day, or `None` if nothing was relayed in it. `wall` is the time of
    /// the wall clock.
    pub fn day(&self, wall: UnixTime) -> Option<RelayDay> {
        let today = &self.state.lock().today;
        let left = today.ends?.saturating_duration_since(Instant::now());
        // A restart ends all agreements, so nobody could pay what is under way. A client that does
        // pay must not lose its free share by that.
        let unpaid = today.unpaid.iter().filter(|(_, unpaid)| !unpaid.has_paid);
        (today.total > 0).then(|| RelayDay {
            ends: wall + left,
            unpaid: unpaid.map(|(peer, unpaid)| (*peer, unpaid.bytes)).collect(),
            per_owner: today.per_owner.clone().into_iter().collect(),
            total: today.total,
        })
    }

    /// Goes on with the day of an earlier process, unless that is over.
    pub fn resume(&self, day: RelayDay, wall: UnixTime) {
        // If the clock was set back, the day still lasts no longer than a day.
        let left = Duration::from_millis(day.ends.0.saturating_sub(wall.0)).min(DAY);
        if left.is_zero() {
            return;
        }
        let today = &mut self.state.lock().today;
        today.ends = Some(Instant::now() + left);
        add(&mut today.total, day.total);
        for (peer, bytes) in day.unpaid {
            add(&mut entry(&mut today.unpaid, peer).bytes, bytes);
        }
        for (owner, bytes) in day.per_owner {
            add(entry(&mut today.per_owner, owner), bytes);
        }
    }

    /// Sets the limits. With `None`, all circuits through this peer break.
    pub(crate) fn set_limits(&self, limits: Option<RelayLimits>, now: Instant) {
        let mut state = self.state.lock();
        state.limits = limits;
        if now >= *state.today.ends.get_or_insert(now + DAY) {
            state.today = Today {
                ends: Some(now + DAY),
                ..Today::default()
            };
        }
    }

    /// Whether this peer is a relay, and has something left to give today.
    pub(crate) fn is_open(&self) -> bool {
        let state = self.state.lock();
        state
            .limits
            .is_some_and(|limits| state.today.total < limits.total)
    }

    /// The bytes that we may still carry for a client before it pays. `None` if a payment would not
    /// help.
    pub(super) fn allowance(&self, client: Remote) -> Option<u64> {
        let State { limits, today, .. } = &*self.state.lock();
        let limits = limits.as_ref()?;
        let unpaid = today
            .unpaid
            .get(&client.peer)
            .map_or(0, |unpaid| unpaid.bytes);
        let mut left = today.left(Owner::Peer(client.peer), limits);
        if let Some(prefix) = client.prefix {
            let spare = (limits.total / 2).saturating_sub(today.total);
            left = left.min(today.left(Owner::Prefix(prefix), limits).max(spare));
        }
        let left = left.min(limits.total.saturating_sub(today.total));
        (left > 0).then(|| left.min(limits.free.saturating_sub(unpaid)))
    }

    /// The rest of the day, if we have carried bytes for a client and have reached a limit.
    pub(crate) fn exhausted_for(&self, peer: PeerId, prefix: Option<Prefix>) -> Option<Duration> {
        let allowance = self.allowance(Remote { peer, prefix }).unwrap_or(0);
        let State { limits, today, .. } = &*self.state.lock();
        let is_client = limits.is_some() && today.per_owner.contains_key(&Owner::Peer(peer));
        let ends = today.ends.filter(|_| is_client && allowance == 0)?;
        Some(ends.saturating_duration_since(Instant::now()))
    }

    /// Sets the relays that we have asked to carry circuits to us.
    pub(crate) fn set_relays(&self, relays: BTreeSet<PeerId>) {
        self.state.lock().relays = relays;
    }

    /// Sets the peers whose streams of the relay protocol fail from their next byte on.
    pub(crate) fn set_denied(&self, peers: BTreeSet<PeerId>) {
        self.state.lock().denied = peers;
    }

    pub(crate) fn is_denied(&self, peer: &PeerId) -> bool {
        self.state.lock().denied.contains(peer)
    }

    pub(crate) fn set_allowed(&self, peers: Option<BTreeSet<PeerId>>) {
        self.state.lock().allowed = peers;
    }

    /// Whether the owner's lists keep us from relaying for a peer. One that is merely not allowed
    /// may still relay for us.
    pub(crate) fn refuses_client(&self, peer: &PeerId) -> bool {
        let state = self.state.lock();
        let allowed = state.allowed.as_ref();
        state.denied.contains(peer) || allowed.is_some_and(|peers| !peers.contains(peer))
    }

    /// Our role in a new stream of `protocol`. A client opens `hop` to its relay, and the relay
    /// opens `stop` to the other client.
    pub(super) fn on_stream(
        &self,
        peer: PeerId,
        protocol: &[u8],
        direction: Direction,
    ) -> Option<Role> {
        let is_hop = protocol == HOP_PROTOCOL_NAME.as_ref().as_bytes();
        let is_stop = protocol == STOP_PROTOCOL_NAME.as_ref().as_bytes();
        let mut state = self.state.lock();
        let role = match direction {
            Direction::Inbound if is_hop => Role::Relay,
            Direction::Outbound if is_stop => Role::Relay,
            Direction::Outbound if is_hop => Role::Client,
            Direction::Inbound if is_stop && state.relays.contains(&peer) => Role::Client,
            // Without a role, its stream would pass unchecked.
            Direction::Inbound if is_stop && state.denied.contains(&peer) => Role::Client,
            _ => return None,
        };
        entry(&mut state.unread, peer).streams += u64::from(role == Role::Client);
        Some(role)
    }

    pub(super) fn count(&self, remote: Remote, role: Role, bytes: u64) {
        let state = &mut *self.state.lock();
        let unread = entry(&mut state.unread, remote.peer);
        match role {
            Role::Client => unread.for_us += bytes,
            Role::Relay => {
                unread.by_us += bytes;
                add(&mut state.today.total, bytes);
                add(
                    &mut entry(&mut state.today.unpaid, remote.peer).bytes,
                    bytes,
                );
                let prefix = remote.prefix.map(Owner::Prefix);
                for owner in prefix.into_iter().chain([Owner::Peer(remote.peer)]) {
                    add(entry(&mut state.today.per_owner, owner), bytes);
                }
            }
        }
        state.unread_bytes += bytes;
        if state.unread_bytes >= NOTIFY_BYTES {
            state.unread_bytes = 0;
            self.due.notify_one();
        }
    }

    /// Notes a new connection with `peer` through `relay`. Returns its number.
    pub(super) fn open_circuit(&self, relay: PeerId, peer: PeerId) -> u64 {
        let state = &mut *self.state.lock();
        state.next_circuit += 1;
        let circuit = Circuit {
            relay,
            peer,
            unaccepted: Some(0),
        };
        state.circuits.insert(state.next_circuit, circuit);
        state.next_circuit
    }

    pub(super) fn count_circuit(&self, number: u64, bytes: u64) {
        let state = &mut *self.state.lock();
        let Some(circuit) = state.circuits.get_mut(&number) else {
            return;
        };
        match &mut circuit.unaccepted {
            Some(unaccepted) => *unaccepted += bytes,
            None => entry(&mut state.unread, circuit.relay).accepted += bytes,
        }
    }

    /// We accept the connection that `peer` has with us through `relay`, and will pay for it from
    /// its first byte. That does not hold for a later one, which anybody can open in that name.
    pub(crate) fn accept(&self, relay: PeerId, peer: PeerId) {
        let state = &mut *self.state.lock();
        for circuit in state.circuits.values_mut() {
            if (circuit.relay, circuit.peer) == (relay, peer) {
                entry(&mut state.unread, relay).accepted += circuit.unaccepted.take().unwrap_or(0);
            }
        }
    }

    pub(super) fn close_circuit(&self, number: u64) {
        self.state.lock().circuits.remove(&number);
    }

    /// A client has paid for these bytes, which no longer count towards its
    /// [free share](RelayLimits::free).
    pub fn on_paid(&self, client: &PeerId, bytes: u64) {
        if let Some(unpaid) = self.state.lock().today.unpaid.get_mut(client) {
            unpaid.bytes = unpaid.bytes.saturating_sub(bytes);
            unpaid.has_paid = true;
        }
    }

    /// The peers that the next reading will name.
    pub(crate) fn unread_peers(&self) -> Vec<PeerId> {
        self.state.lock().unread.keys().copied().collect()
    }

    /// The bytes since the last call, for each client and each relay of ours.
    pub fn take(&self) -> BTreeMap<PeerId, Relayed> {
        std::mem::take(&mut self.state.lock().unread)
    }
}

/// Counts from a file can have any size.
fn add(count: &mut u64, bytes: u64) {
    *count = count.saturating_add(bytes);
}

fn entry<K: Ord + Copy, V: Ord + Default>(table: &mut BTreeMap<K, V>, key: K) -> &mut V {
    if table.len() >= CLIENTS_MAX
        && !table.contains_key(&key)
        && let Some((&smallest, _)) = table.iter().min_by_key(|(_, bytes)| *bytes)
    {
        table.remove(&smallest);
    }
    table.entry(key).or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: RelayLimits = RelayLimits {
        free: 10,
        per_peer: 25,
        total: 40,
    };

    /// Lets a peer take all that it gets without paying.
    fn drain(meter: &RelayMeter, name: u8, network: u8) -> Option<u64> {
        let client = Remote {
            peer: PeerId([name; 32]),
            prefix: Some(Prefix::V4([network; 3])),
        };
        let allowance = meter.allowance(client)?;
        meter.count(client, Role::Relay, allowance);
        Some(allowance)
    }

    #[test]
    fn each_limit_holds_until_the_next_day() {
        let meter = RelayMeter::default();
        let now = Instant::now();
        assert_eq!(drain(&meter, 1, 1), None);
        meter.set_limits(Some(LIMITS), now);
        assert_eq!(drain(&meter, 1, 1), Some(10));
        assert_eq!(drain(&meter, 1, 1), Some(0));
        meter.on_paid(&PeerId([1; 32]), 1_000);
        assert_eq!(drain(&meter, 1, 1), Some(10));
        assert_eq!(
            drain(&meter, 2, 1),
            Some(5),
            "a new name in the same prefix"
        );
        assert_eq!(drain(&meter, 3, 1), None);
        assert_eq!(drain(&meter, 4, 2), Some(10));
        assert_eq!(drain(&meter, 5, 3), Some(5));
        assert!(!meter.is_open());
        meter.set_limits(Some(LIMITS), now + DAY);
        assert_eq!(drain(&meter, 1, 1), Some(10));
    }

    #[test]
    fn a_prefix_may_use_half_of_the_day_of_an_idle_relay() {
        let meter = RelayMeter::default();
        let limits = RelayLimits {
            free: u64::MAX,
            per_peer: 25,
            total: 120,
        };
        meter.set_limits(Some(limits), Instant::now());
        let taken = [1, 1, 2, 3, 4].map(|name| drain(&meter, name, 1));
        assert_eq!(taken, [Some(25), None, Some(25), Some(10), None]);
        assert_eq!(drain(&meter, 5, 2), Some(25));
    }

    #[test]
    fn the_counts_of_a_day_outlast_a_restart_but_not_the_day() {
        let meter = RelayMeter::default();
        meter.set_limits(Some(LIMITS), Instant::now());
        assert_eq!(meter.day(UnixTime(0)), None);
        drain(&meter, 1, 1);
        drain(&meter, 2, 1);
        meter.on_paid(&PeerId([2; 32]), 1);
        let day = meter.day(UnixTime(0)).expect("it has relayed");
        let restarted_at = |wall| {
            let meter = RelayMeter::default();
            meter.set_limits(Some(LIMITS), Instant::now());
            meter.resume(day.clone(), wall);
            [(1, 1), (2, 1), (3, 2), (4, 3)].map(|(name, network)| drain(&meter, name, network))
        };
        // The free share of 1 is used up, 2 gets the rest of their prefix, and 4 that of the day.
        let hour = Duration::from_secs(3600);
        assert_eq!(restarted_at(UnixTime(0) + hour), [0, 5, 10, 5].map(Some));
        assert_eq!(restarted_at(UnixTime(0) + DAY), [10; 4].map(Some));
    }

    #[test]
    fn a_circuit_is_paid_from_its_first_byte_but_only_if_it_is_accepted() {
        let meter = RelayMeter::default();
        let [relay, friend, stranger] = [1, 2, 3].map(|name| PeerId([name; 32]));
        let accepted = meter.open_circuit(relay, friend);
        let refused = meter.open_circuit(relay, stranger);
        meter.count_circuit(accepted, 1);
        meter.accept(relay, friend);
        let forged = meter.open_circuit(relay, friend);
        for (circuit, bytes) in [(accepted, 2), (refused, 4), (forged, 8)] {
            meter.count_circuit(circuit, bytes);
        }
        assert_eq!(meter.take()[&relay].accepted, 3);
    }
}
