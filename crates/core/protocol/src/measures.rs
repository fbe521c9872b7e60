//! Measures the speed, bandwidth and uptime of other peers, and the premium that these earn.
//! specs/protocol/factors.md.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{
    Fuel, Instant, PeerId,
    factors::{Factors, Measure, Place},
    rental::{DAY, HOUR},
};
use serde::{Deserialize, Serialize};

/// Peers that are remembered, beyond the connected ones. Those that have never worked go first.
const PEERS_MAX: usize = 2048;
/// With this much watched time, and this much busy time, the sums are halved. So old times fade.
const WATCHED_MAX: Duration = DAY.saturating_mul(4);
const BUSY_MAX: Duration = HOUR;
/// A shorter transfer shows the round trip, not the line.
const TRANSFER_BYTES_MIN: u64 = 1 << 20;
/// Idle connections close. So a worker of the last day is dialled after this time, and has that
/// long to answer.
const DIAL_AFTER: Duration = Duration::from_secs(900);
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// Accepted tasks before speed earns a premium.
const TASKS_MIN: u64 = 20;

/// What the driver reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// What it has saved before the restart. This comes before any connection.
    Restored(Saved),
    /// The estimate for a connected peer.
    Located(PeerId, Place),
    Transferred {
        from: PeerId,
        bytes: u64,
        took: Duration,
    },
}

nest!(Measures: Input);

/// It is not in the journal: without it, all peers are newcomers again, and nothing is lost.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    watched: Duration,
    peers: BTreeMap<PeerId, Sums>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Sums {
    up: Duration,
    work: Work,
    bandwidth: Measure,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Work {
    tasks: u64,
    fuel: u64,
    /// The time in which it had any task of ours.
    busy: Duration,
}

impl Work {
    fn speed(&self) -> Option<Measure> {
        let value = self.fuel.checked_div(self.busy.as_micros() as u64)?;
        (self.tasks > 0).then_some(Measure {
            value,
            observations: self.tasks,
        })
    }
}

#[derive(Debug, Default)]
struct Watched {
    sums: Sums,
    place: Place,
    presence: Presence,
    /// The watched time until which `sums.up` is counted.
    counted: Duration,
    busy_until: Option<Instant>,
    dialled: Option<Instant>,
    lacks_slots: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Presence {
    Connected,
    /// It counts as up since then if it answers our next dial.
    Left(Instant),
    #[default]
    Absent,
}

impl Watched {
    fn up(&self, watched: Duration) -> Duration {
        let is_connected = self.presence == Presence::Connected;
        self.sums.up.saturating_add(if is_connected {
            watched - self.counted
        } else {
            Duration::ZERO
        })
    }
}

/// All uptimes are shares of one time: that in which this peer had any neighbour. The time before
/// we met a peer counts against it, so a new name never has a better uptime than the old one.
#[derive(Debug, Default)]
pub struct Measures {
    peers: BTreeMap<PeerId, Watched>,
    neighbours: usize,
    watched: Duration,
    now: Instant,
    /// The median speed of those with enough tasks, at the last offer.
    usual_speed: u64,
}

impl Measures {
    pub(crate) fn advance(&mut self, now: Instant) {
        let passed = now.since(core::mem::replace(&mut self.now, now));
        if self.neighbours > 0 {
            self.watched += passed;
        }
        if self.watched > WATCHED_MAX {
            for peer in self.peers.values_mut() {
                peer.sums.up /= 2;
                peer.counted /= 2;
            }
            self.watched /= 2;
        }
    }

    pub(crate) fn handle(&mut self, input: Input) {
        match input {
            Input::Restored(Saved { watched, peers }) if self.peers.is_empty() => {
                self.watched = watched.min(WATCHED_MAX);
                self.peers = peers
                    .into_iter()
                    .map(|(peer, sums)| {
                        (
                            peer,
                            Watched {
                                sums,
                                ..Watched::default()
                            },
                        )
                    })
                    .collect();
            }
            Input::Located(peer, place) => self.change(peer, |it| it.place = place),
            Input::Transferred {
                from,
                bytes: bytes @ TRANSFER_BYTES_MIN..,
                took,
            } => self.change(from, |it| {
                // A slow transfer may have shared the line, or waited for its source.
                let Measure {
                    value,
                    observations,
                } = &mut it.sums.bandwidth;
                *value = (*value - *value / 8)
                    .max(bytes.saturating_mul(1000) / (took.as_millis() as u64).max(1));
                *observations = observations.saturating_add(1);
            }),
            _ => {}
        }
    }

    fn change(&mut self, peer: PeerId, change: impl FnOnce(&mut Watched)) {
        self.peers.entry(peer).and_modify(change);
    }

    pub(crate) fn on_connected(&mut self, peer: PeerId) {
        let it = self.peers.entry(peer).or_default();
        match it.presence {
            Presence::Connected => return,
            Presence::Left(left)
                if it
                    .dialled
                    .is_some_and(|at| left < at && self.now.since(at) <= ANSWER_WITHIN) => {}
            _ => it.counted = self.watched,
        }
        it.presence = Presence::Connected;
        self.neighbours += 1;
    }

    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        if let Some(it) = self
            .peers
            .get_mut(&peer)
            .filter(|it| it.presence == Presence::Connected)
        {
            it.sums.up = it.up(self.watched);
            it.counted = self.watched;
            it.presence = Presence::Left(self.now);
            self.neighbours -= 1;
        }
        if self.peers.len() > self.neighbours + PEERS_MAX {
            let absent = self
                .peers
                .iter()
                .filter(|(_, it)| it.presence != Presence::Connected);
            if let Some((&least, _)) =
                absent.min_by_key(|(_, it)| (it.sums.work.tasks > 0, it.sums.up))
            {
                self.peers.remove(&least);
            }
        }
    }

    /// The recent worker whose turn it is to be dialled, if any.
    pub(crate) fn next_contact(&mut self) -> Option<PeerId> {
        let now = self.now;
        let last = |it: &Watched| match it.presence {
            Presence::Connected => now,
            Presence::Left(at) => at.max(it.dialled.unwrap_or(at)),
            Presence::Absent => it.dialled.unwrap_or_default(),
        };
        let recent = self
            .peers
            .iter_mut()
            .filter(|(_, it)| it.busy_until.is_some_and(|at| now.since(at) < DAY));
        let (&peer, it) = recent
            .min_by_key(|(_, it)| last(it))
            .filter(|(_, it)| now.since(last(it)) >= DIAL_AFTER)?;
        if it.dialled == Some(last(it)) {
            it.presence = Presence::Absent;
        }
        it.dialled = Some(now);
        Some(peer)
    }

    /// A worker has finished a task, `took` after the assignment.
    pub(crate) fn on_claimed(&mut self, worker: PeerId, took: Duration) {
        let now = self.now;
        self.change(worker, |it| {
            let work = &mut it.sums.work;
            work.busy = work.busy.saturating_add(
                it.busy_until
                    .replace(now)
                    .map_or(took, |at| took.min(now.since(at))),
            );
        });
    }

    pub(crate) fn on_accepted(&mut self, worker: PeerId, fuel: Fuel) {
        self.change(worker, |it| {
            let work = &mut it.sums.work;
            work.tasks = work.tasks.saturating_add(1);
            work.fuel = work.fuel.saturating_add(fuel.0);
        });
    }

    pub(crate) fn set_lacks_slots(&mut self, worker: PeerId, lacks: bool) {
        self.change(worker, |it| it.lacks_slots = lacks);
    }

    /// Whether tasks have waited at a worker that had stated a slot for each.
    pub(crate) fn lacks_slots(&self, worker: &PeerId) -> bool {
        self.peers.get(worker).is_some_and(|it| it.lacks_slots)
    }

    /// Fixes what the bids for an offer are compared with. Sums are halved here, and not while the
    /// results of a window are accepted, whose time is counted already.
    pub(crate) fn on_offer(&mut self) {
        let mut speeds = Vec::new();
        for work in self
            .peers
            .values_mut()
            .map(|it| &mut it.sums.work)
            .filter(|it| it.tasks >= TASKS_MIN)
        {
            if work.busy > BUSY_MAX {
                work.busy /= 2;
                work.fuel /= 2;
            }
            speeds.extend(work.speed().map(|it| it.value));
        }
        speeds.sort_unstable();
        self.usual_speed = speeds
            .get(speeds.len().saturating_sub(1) / 2)
            .copied()
            .unwrap_or(0);
    }

    pub fn factors(&self, peer: &PeerId) -> Factors {
        let Some(it) = self.peers.get(peer) else {
            return Factors::default();
        };
        let minutes = self.watched.as_secs() / 60;
        let share =
            || (it.up(self.watched).as_millis() * 1000 / self.watched.as_millis()).min(1000) as u64;
        Factors {
            speed: it.sums.work.speed(),
            bandwidth: Some(it.sums.bandwidth).filter(|it| it.observations > 0),
            uptime: (minutes > 0).then(|| Measure {
                value: share(),
                observations: minutes,
            }),
            place: it.place,
        }
    }

    /// In per cent of the usual one, once it has had enough tasks.
    pub(crate) fn relative_speed(&self, peer: &PeerId) -> Option<u64> {
        let speed = self
            .peers
            .get(peer)?
            .sums
            .work
            .speed()
            .filter(|it| it.observations >= TASKS_MIN)?;
        speed
            .value
            .saturating_mul(100)
            .checked_div(self.usual_speed)
    }

    /// In per cent. The steps are coarse, so that noise does not rank equal peers.
    pub fn premium(&self, peer: &PeerId) -> u32 {
        let for_speed = match self.relative_speed(peer) {
            Some(150..) => 5,
            Some(67..) => 2,
            _ => 0,
        };
        let for_uptime = match self.factors(peer).uptime.map(|it| it.value) {
            Some(950..) => 5,
            Some(800..) => 2,
            _ => 0,
        };
        if self.watched < HOUR {
            0
        } else {
            for_speed + for_uptime
        }
    }

    pub fn saved(&self) -> Saved {
        let peers = self.peers.iter().map(|(&peer, it)| {
            (
                peer,
                Sums {
                    up: it.up(self.watched),
                    ..it.sums
                },
            )
        });
        Saved {
            watched: self.watched,
            peers: peers.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEADY: PeerId = PeerId([1; 32]);
    const OTHER: PeerId = PeerId([2; 32]);

    fn after_an_hour_with_both() -> Measures {
        let mut measures = Measures::default();
        [STEADY, OTHER]
            .into_iter()
            .for_each(|peer| measures.on_connected(peer));
        measures.advance(measures.now + HOUR);
        measures
    }

    fn uptime(measures: &Measures, peer: PeerId) -> u64 {
        measures.factors(&peer).uptime.unwrap().value
    }

    #[test]
    fn a_new_name_begins_with_no_uptime_and_our_own_absence_counts_for_nobody() {
        let mut measures = Measures::default();
        measures.handle(Input::Restored(after_an_hour_with_both().saved()));
        measures.advance(measures.now + DAY);
        let renamed = PeerId([3; 32]);
        [STEADY, renamed]
            .into_iter()
            .for_each(|peer| measures.on_connected(peer));
        measures.advance(measures.now + 3 * HOUR);
        assert_eq!(
            [STEADY, OTHER, renamed].map(|it| uptime(&measures, it)),
            [1000, 250, 750]
        );
        assert_eq!([STEADY, renamed].map(|it| measures.premium(&it)), [5, 0]);
    }

    #[test]
    fn a_worker_was_up_only_if_it_answers_the_first_dial() {
        for (dials, expected) in [(1, 1000), (2, 666)] {
            let mut measures = after_an_hour_with_both();
            measures.on_claimed(OTHER, HOUR);
            measures.on_disconnected(OTHER);
            for _ in 0..dials {
                assert_eq!(measures.next_contact(), None);
                measures.advance(measures.now + DIAL_AFTER);
                assert_eq!(measures.next_contact(), Some(OTHER));
            }
            measures.on_connected(OTHER);
            assert_eq!(uptime(&measures, OTHER), expected);
        }
    }

    #[test]
    fn tasks_that_run_together_count_their_time_once_and_only_accepted_fuel() {
        let mut measures = after_an_hour_with_both();
        (0..4).for_each(|_| measures.on_claimed(OTHER, Duration::from_secs(2)));
        assert_eq!(measures.factors(&OTHER).speed, None);
        (0..3).for_each(|_| measures.on_accepted(OTHER, Fuel(1_000_000_000)));
        assert_eq!(
            measures.factors(&OTHER).speed,
            Some(Measure {
                value: 1500,
                observations: 3
            })
        );
    }
}
