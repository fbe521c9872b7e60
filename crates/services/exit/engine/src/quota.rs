//! What each client may use of an exit. specs/protocol/exit.md §2.

use crate::{Client, Refusal};
use parking_lot::Mutex;
use pocketmesh_types::{
    Hash, PeerId, Prefix, UnixTime,
    rental::{DAY, HOUR},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

struct Limits {
    /// Open connections: of the client, and of all clients together.
    open: usize,
    all_open: usize,
    new_per_minute: u32,
    destinations_per_hour: usize,
}

/// Enough for a browser with many tabs, and too little for a scan. *Guess*.
const KNOWN: Limits = Limits {
    open: 200,
    all_open: 512,
    new_per_minute: 3000,
    destinations_per_hour: 2000,
};
const STRANGER: Limits = Limits {
    open: 32,
    all_open: 128,
    new_per_minute: 240,
    destinations_per_hour: 100,
};
const STRANGERS_MAX: usize = 1024;
/// What a stranger may leave unpaid in a day, besides a quarter of what it has paid: payments take
/// time, and a download that is cancelled leaves bytes unread.
pub const UNPAID_BYTES_MAX: u64 = 64 << 20;

/// Keys are free, so strangers count by their prefix, and all without one count together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Known(PeerId),
    Strangers(Option<Prefix>),
}

/// A count that begins anew after a span.
#[derive(Default)]
struct Window<T> {
    began: Option<Instant>,
    count: T,
}

impl<T: Default> Window<T> {
    fn at(&mut self, now: Instant, span: Duration) -> &mut T {
        if self.began.is_none_or(|began| now >= began + span) {
            *self = Self {
                began: Some(now),
                count: T::default(),
            };
        }
        &mut self.count
    }
}

/// Bytes in the current day.
#[derive(Default)]
struct Day {
    moved: u64,
    billed: u64,
    paid: u64,
}

#[derive(Default)]
struct Used {
    /// The client of each open connection.
    open: Vec<PeerId>,
    attempts: Window<u32>,
    destinations: Window<BTreeSet<u64>>,
    day: Window<Day>,
}

/// A client that has connections now.
#[derive(Debug, Clone, Copy)]
pub struct Activity {
    pub connections: usize,
    pub since: UnixTime,
}

/// What all clients have used. It is in memory only.
#[derive(Default)]
pub struct Quotas {
    used: BTreeMap<Owner, Used>,
    pub active: BTreeMap<PeerId, Activity>,
}

/// One connection, until it is dropped.
pub struct Permit {
    quotas: Arc<Mutex<Quotas>>,
    peer: PeerId,
    owner: Owner,
}

impl Quotas {
    pub fn on_paid(&mut self, client: &Client, mut bytes: u64) {
        for (owner, used) in &mut self.used {
            // After a change of address, open connections still count under the old prefix.
            if *owner == Owner::Strangers(client.prefix) || used.open.contains(&client.peer) {
                let day = used.day.at(Instant::now(), DAY);
                let settled = bytes.min(day.billed - day.paid);
                day.paid += settled;
                bytes -= settled;
            }
        }
    }
}

impl Permit {
    /// Counts a new connection, unless a limit on connections is reached.
    pub fn take(
        quotas: &Arc<Mutex<Quotas>>,
        client: &Client,
        is_known: bool,
        now: Instant,
    ) -> Result<Self, Refusal> {
        let Quotas { used, active } = &mut *quotas.lock();
        let (owner, limits) = if is_known {
            (Owner::Known(client.peer), KNOWN)
        } else {
            (Owner::Strangers(client.prefix), STRANGER)
        };
        used.retain(|_, usage| {
            !usage.open.is_empty()
                || usage
                    .attempts
                    .began
                    .max(usage.day.began)
                    .is_some_and(|at| now < at + DAY)
        });
        let is_crowded = !is_known && used.len() >= STRANGERS_MAX && !used.contains_key(&owner);
        if is_crowded
            || active
                .values()
                .map(|activity| activity.connections)
                .sum::<usize>()
                >= limits.all_open
        {
            return Err(Refusal::Connections);
        }
        let used = used.entry(owner).or_default();
        let attempts = used.attempts.at(now, Duration::from_secs(60));
        if used.open.len() >= limits.open || *attempts >= limits.new_per_minute {
            return Err(Refusal::Connections);
        }
        *attempts += 1;
        used.open.push(client.peer);
        active
            .entry(client.peer)
            .or_insert(Activity {
                connections: 0,
                since: pocketmesh_io::now(),
            })
            .connections += 1;
        Ok(Self {
            quotas: Arc::clone(quotas),
            peer: client.peer,
            owner,
        })
    }

    /// Whether its client is a member or a named friend.
    pub fn is_known(&self) -> bool {
        matches!(self.owner, Owner::Known(_))
    }

    /// Counts a destination. The limit on new ones stops port scans.
    pub fn go_to(&self, destination: &str, now: Instant) -> Result<(), Refusal> {
        let most = if self.is_known() { KNOWN } else { STRANGER }.destinations_per_hour;
        let mut quotas = self.quotas.lock();
        let seen = quotas
            .used
            .entry(self.owner)
            .or_default()
            .destinations
            .at(now, HOUR);
        let hash = Hash::of(destination.as_bytes()).to_u64();
        if seen.len() >= most && !seen.contains(&hash) {
            return Err(Refusal::Destinations);
        }
        seen.insert(hash);
        Ok(())
    }

    /// Counts bytes, and says whether more may follow.
    pub fn count(
        &self,
        bytes: u64,
        is_billed: bool,
        per_day: u64,
        now: Instant,
    ) -> Result<(), Refusal> {
        let mut quotas = self.quotas.lock();
        let day = quotas.used.entry(self.owner).or_default().day.at(now, DAY);
        day.moved += bytes;
        day.billed += if is_billed { bytes } else { 0 };
        if day.moved >= per_day {
            Err(Refusal::Bytes)
        } else if !self.is_known() && day.billed - day.paid > UNPAID_BYTES_MAX + day.paid / 4 {
            Err(Refusal::Unpaid)
        } else {
            Ok(())
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut quotas = self.quotas.lock();
        if let Some(used) = quotas.used.get_mut(&self.owner)
            && let Some(at) = used.open.iter().position(|peer| *peer == self.peer)
        {
            used.open.swap_remove(at);
        }
        quotas
            .active
            .entry(self.peer)
            .and_modify(|activity| activity.connections -= 1);
        quotas.active.retain(|_, activity| activity.connections > 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stranger(name: u8) -> Client {
        Client {
            peer: PeerId([name; 32]),
            prefix: Some(Prefix::V4([11, 0, 1])),
            is_member: false,
            is_admitted: true,
            is_denied: false,
        }
    }

    #[test]
    fn new_names_bring_no_further_connections() {
        let quotas = Arc::default();
        let now = Instant::now();
        let take = |name| Permit::take(&quotas, &stranger(name), false, now);
        assert_eq!(Vec::from_iter((0..=255).flat_map(take)).len(), 32);
        assert_eq!((0..=255).flat_map(take).count(), 240 - 32);
        assert!(Permit::take(&quotas, &stranger(0), true, now).is_ok());
        assert!(Permit::take(&quotas, &stranger(0), false, now + HOUR).is_ok());
    }

    #[test]
    fn destinations_and_bytes_run_out_and_come_back() {
        let quotas = Arc::default();
        let now = Instant::now();
        let permit = Permit::take(&quotas, &stranger(0), false, now).unwrap();
        assert_eq!(
            (0..200)
                .flat_map(|number| permit.go_to(&number.to_string(), now))
                .count(),
            100
        );
        assert!(
            permit
                .go_to("0", now)
                .and(permit.go_to("new", now + HOUR))
                .is_ok()
        );

        let count = |mib: u64, at| permit.count(mib << 20, true, 100 << 20, at);
        assert_eq!(count(65, now), Err(Refusal::Unpaid));
        quotas.lock().on_paid(&stranger(0), 65 << 20);
        assert_eq!(
            [count(34, now), count(1, now), count(1, now + DAY)],
            [Ok(()), Err(Refusal::Bytes), Ok(())]
        );
    }
}
