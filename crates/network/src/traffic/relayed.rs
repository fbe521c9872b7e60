//! Meters relayed bytes, and enforces the limits of this peer as a relay. specs/nat.md §4.

use libp2p::relay::{HOP_PROTOCOL_NAME, STOP_PROTOCOL_NAME};
use parking_lot::Mutex;
use pocketmesh_types::{Direction, PeerId, Prefix, Relayed};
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
    /// For one peer. Peers behind one public prefix count as one.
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

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Prefix(Prefix),
    Peer(PeerId),
}

impl Remote {
    fn owner(self) -> Owner {
        self.prefix.map_or(Owner::Peer(self.peer), Owner::Prefix)
    }
}

/// Our part in a stream of the relay protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Relay,
    Client,
}

/// The relayed bytes of all connections.
#[derive(Debug, Default)]
pub(crate) struct RelayMeter {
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
    unread: BTreeMap<PeerId, Relayed>,
    unread_bytes: u64,
}

/// What counts towards the limits.
#[derive(Debug, Default)]
struct Today {
    began: Option<Instant>,
    unpaid: BTreeMap<PeerId, u64>,
    per_owner: BTreeMap<Owner, u64>,
    total: u64,
}

impl RelayMeter {
    /// Sets the limits. With `None`, all circuits through this peer break.
    pub(crate) fn set_limits(&self, limits: Option<RelayLimits>, now: Instant) {
        let mut state = self.state.lock();
        state.limits = limits;
        if now >= *state.today.began.get_or_insert(now) + DAY {
            state.today = Today::default();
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
        let used = today.per_owner.get(&client.owner()).copied().unwrap_or(0);
        let unpaid = today.unpaid.get(&client.peer).copied().unwrap_or(0);
        let left = limits.per_peer.saturating_sub(used);
        let left = left.min(limits.total.saturating_sub(today.total));
        (left > 0).then(|| left.min(limits.free.saturating_sub(unpaid)))
    }

    /// Sets the relays that we have asked to carry circuits to us.
    pub(crate) fn set_relays(&self, relays: BTreeSet<PeerId>) {
        self.state.lock().relays = relays;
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
                state.today.total += bytes;
                *entry(&mut state.today.unpaid, remote.peer) += bytes;
                *entry(&mut state.today.per_owner, remote.owner()) += bytes;
            }
        }
        state.unread_bytes += bytes;
        if state.unread_bytes >= NOTIFY_BYTES {
            state.unread_bytes = 0;
            self.due.notify_one();
        }
    }

    /// A client has paid for these bytes.
    pub(crate) fn on_paid(&self, client: &PeerId, bytes: u64) {
        if let Some(unpaid) = self.state.lock().today.unpaid.get_mut(client) {
            *unpaid = unpaid.saturating_sub(bytes);
        }
    }

    /// The peers that the next reading will name.
    pub(crate) fn unread_peers(&self) -> Vec<PeerId> {
        self.state.lock().unread.keys().copied().collect()
    }

    /// The bytes since the last call, by peer.
    pub(crate) fn take(&self) -> BTreeMap<PeerId, Relayed> {
        std::mem::take(&mut self.state.lock().unread)
    }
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
}
