//! How peers start, crash, leave and return, and the other faults of a phase.

use crate::{
    engine::{
        self, MS, SECOND,
        host::{self, Boot},
        network::Link,
    },
    plant::Plant,
    rng::SimRng,
    seen::Observation,
    truth,
    world::{Scheduled, World},
};
use pocketmesh_protocol::{Config, Input};
use pocketmesh_types::{Bytes, Hash, PerGib, Price, ProfileId};
use std::time::Duration;

/// How long it takes others to notice a peer that vanished without a word, at least and at most.
const NOTICED_AFTER: (u64, u64) = (5 * SECOND, 20 * SECOND);
/// How long a started peer takes to connect to its neighbours, at most.
const CONNECT_WITHIN: u64 = 500 * MS;
/// How long a wall clock stays wrong after a jump.
const CLOCK_WRONG_FOR: u64 = 300 * SECOND;
/// The memory that each device provides, in bytes.
const MEMORY: u64 = 1 << 40;

/// The execution profile of all sandboxes.
pub fn profile() -> ProfileId {
    ProfileId(Hash::of(b"simulated"))
}

/// How long after its start a peer first learns the size of the mesh. The daemon estimates it in
/// its first housekeeping.
const ESTIMATES_MESH_AFTER: u64 = 2 * SECOND;

impl World {
    /// Starts a peer from what is on its disk.
    pub(crate) fn start(&mut self, at: u32) {
        if self.core.host(at).is_up() || self.nodes[at as usize].away {
            return;
        }
        host::start(self, at);
        for edge in 0..self.edges[at as usize].len() {
            let b = self.edges[at as usize][edge];
            let wait = self.rng.churn.below(CONNECT_WITHIN);
            self.core.schedule(wait, Scheduled::Connect { a: at, b });
        }
    }

    /// Shows the checkers that a peer starts, and says what it starts with.
    pub(crate) fn prepare_start(&mut self, at: u32) -> Boot {
        let name = self.core.host(at).id;
        let disk = std::mem::take(&mut self.core.host_mut(at).disk);
        self.observe(&Observation::Started {
            at,
            name,
            disk: &disk,
        });
        self.core.host_mut(at).disk = disk;
        let incarnation = self.core.host(at).incarnation;
        self.core.schedule(
            ESTIMATES_MESH_AFTER,
            Scheduled::EstimateMesh { at, incarnation },
        );
        let nobody_yet = Input::Mesh {
            peers: 0,
            contacts: vec![Bytes(at.to_le_bytes().to_vec())],
        };
        let mut inputs = vec![Input::WallClock(self.wall(at)), nobody_yet];
        inputs.extend(self.consent(at));
        inputs.extend(self.grants(at));
        inputs.extend(self.support(at));
        inputs.extend(self.service_inputs(at));
        if self.plant == Some(Plant::ClocksRace) && self.nodes[at as usize].keep_terms.is_some() {
            self.core.host_mut(at).clock_rate = 2;
        }
        Boot {
            config: self.config(at),
            records: self.journal_of(at),
            credit: self.credit_of(at),
            checkpoints: usize::from(self.plant.is_none() && incarnation > 1),
            papers: self.papers(at),
            fleet_key: self.fleet_key(at),
            inputs,
        }
    }

    /// The configuration that a peer starts with.
    fn config(&self, at: u32) -> Config {
        let group = self.group(at);
        let host = self.core.host(at);
        let same = self.plant == Some(Plant::SameRng);
        let (incarnation, name) = if same {
            (0, [0; 32])
        } else {
            (host.incarnation, host.id.0)
        };
        // In a script, the identity alone decides what a peer draws after a start.
        let seed = if self.is_scripted {
            name
        } else {
            let parts: [&[u8]; 3] = [&self.seed.to_le_bytes(), &name, &incarnation.to_le_bytes()];
            Hash::of_parts("simulated dice", &parts).0
        };
        Config {
            me: host.id,
            profile: profile(),
            ask: Price(group.ask),
            floor_per_gib: PerGib(0),
            slots: group.claims_slots.unwrap_or(group.slots),
            memory_max: MEMORY,
            task_time_max: Duration::from_secs(self.plan.provide.task_s_max),
            leases_per_job_max: group.hires_max,
            suspends: true,
            seed,
            salt_key: Hash::of_parts("simulated salt", &[&host.id.0]).0,
            settlement: self.plan.settlement(),
        }
    }

    /// A peer's network tells it how large the mesh is. The error models the daemon's estimate,
    /// which uses the distance to the twenty nearest peers (specs/protocol/discovery.md §2).
    pub(crate) fn estimate_mesh(&mut self, at: u32) {
        let others = self.nodes.len() - 1;
        let error = SimRng::new(self.seed, &format!("mesh as seen by {at}")).log_normal(1.0, 1.7);
        let peers = if others <= 20 {
            others
        } else {
            (others as f64 * error) as usize
        };
        engine::handle_input(
            self,
            at,
            Input::Mesh {
                peers,
                contacts: vec![Bytes(at.to_le_bytes().to_vec())],
            },
        );
    }

    /// Stops a peer at once. Others notice after a moment, or much later if it left silently.
    pub(crate) fn kill(&mut self, at: u32, silent: bool) {
        if !self.core.host(at).is_up() {
            return;
        }
        self.nodes[at as usize].disk_idle_at = 0;
        for Link { peer, epoch, .. } in self.core.host_mut(at).stop() {
            let wait = if silent {
                self.rng.churn.between(NOTICED_AFTER.0, NOTICED_AFTER.1)
            } else {
                MS
            };
            self.core.schedule(
                wait,
                Scheduled::NoticeDisconnect {
                    at: peer,
                    lost: at,
                    epoch,
                },
            );
        }
        self.show_slots(at);
    }

    /// Crashes a peer; it restarts later. Records that were not on disk are lost. The operating
    /// system closes its connections, so others notice at once.
    pub(crate) fn crash(&mut self, at: u32) {
        self.meter.crashes += 1;
        self.kill(at, false);
        let down = self
            .rng
            .faults
            .between(SECOND / 10, self.faults.down_s.max(1) * SECOND);
        self.core.schedule(down, Scheduled::Start { at });
    }

    /// Crashes a random peer, and schedules the next crash of this phase.
    pub(crate) fn crash_random_peer(&mut self, phase: u32) {
        if phase == self.phase && self.faults.crashes_per_hour > 0.0 {
            let at = self.rng.faults.index(self.nodes.len()) as u32;
            self.crash(at);
            self.schedule_random(
                self.faults.crashes_per_hour * self.nodes.len() as f64,
                Scheduled::RandomCrash { phase },
            );
        }
    }

    /// Takes all slots from a random peer for a while, and schedules the next pause of this phase.
    pub(crate) fn pause_random_peer(&mut self, phase: u32) {
        if phase != self.phase {
            return;
        }
        let at = self.rng.faults.index(self.nodes.len()) as u32;
        let longest = Duration::from_secs(self.plan.provide.short_pause_s);
        engine::handle_input(self, at, Input::ShortPause(longest));
        engine::handle_input(self, at, Input::DeviceChanged { slots: 0 });
        let slots = self.config(at).slots;
        let span = self.rng.faults.between(0, self.faults.pause_s * SECOND);
        self.core.answer(at, span, Input::DeviceChanged { slots });
        self.schedule_random(
            self.faults.pauses_per_hour * self.nodes.len() as f64,
            Scheduled::Pause { phase },
        );
    }

    /// Schedules an event after a random time, so that it happens `per_hour` times per hour on
    /// average.
    pub(crate) fn schedule_random(&mut self, per_hour: f64, event: Scheduled) {
        if per_hour > 0.0 {
            let wait = self.rng.faults.exponential(3_600.0 / per_hour);
            self.core.schedule((wait * SECOND as f64) as u64, event);
        }
    }

    /// Makes a peer leave or return, and schedules the next change.
    pub(crate) fn churn(&mut self, at: u32, leaves: bool) {
        let churn = self.group(at).churn;
        let Some(profile) = churn.profile() else {
            return;
        };
        if leaves && !self.faults.no_churn {
            self.nodes[at as usize].away = true;
            self.nodes[at as usize].absences.push(self.core.now);
            if self.rng.churn.chance(profile.silent) {
                self.kill(at, true);
            } else {
                engine::handle_input(self, at, Input::DeviceChanged { slots: 0 });
                let incarnation = self.core.host(at).incarnation;
                self.core
                    .schedule(SECOND, Scheduled::Departed { at, incarnation });
            }
        } else if !leaves {
            if std::mem::take(&mut self.nodes[at as usize].away) {
                self.nodes[at as usize].absences.push(self.core.now);
                if self.group(at).renames {
                    self.take_new_identity(at);
                }
            }
            self.start(at);
        }
        self.plan_churn(at, leaves);
    }

    /// Schedules the next time that a peer leaves or returns.
    pub(crate) fn plan_churn(&mut self, at: u32, is_away: bool) {
        let churn = self.group(at).churn;
        let Some(profile) = churn.profile() else {
            return;
        };
        let median = if is_away {
            profile.absence_s
        } else {
            profile.session_s
        };
        let wait = 2.0 + self.rng.churn.exponential(median / std::f64::consts::LN_2);
        self.core.schedule(
            (wait * SECOND as f64) as u64,
            Scheduled::Churn {
                at,
                leaves: !is_away,
            },
        );
    }

    /// Replaces a peer by a newcomer with a fresh key. Nothing of its old identity is left.
    pub(crate) fn take_new_identity(&mut self, at: u32) {
        self.meter.renamed += 1;
        self.kill(at, false);
        let node = &mut self.nodes[at as usize];
        node.generation += 1;
        node.delivered = 0;
        let host = self.core.host_mut(at);
        host.id = truth::identity_of(self.seed, at, node.generation);
        host.disk.clear();
        host.credit.clear();
        self.core.schedule(SECOND, Scheduled::Start { at });
    }

    /// Splits the mesh into two random halves, or heals it.
    pub(crate) fn partition(&mut self, heals: bool, phase: u32) {
        if heals {
            self.sides = None;
            for a in 0..self.nodes.len() as u32 {
                for edge in 0..self.edges[a as usize].len() {
                    let b = self.edges[a as usize][edge];
                    if a < b && self.core.host(a).link(b).is_none() {
                        let wait = self.rng.churn.below(CONNECT_WITHIN);
                        self.core.schedule(wait, Scheduled::Connect { a, b });
                    }
                }
            }
        } else if phase == self.phase && self.faults.partitions_per_hour > 0.0 {
            if self.sides.is_none() {
                self.meter.partitions += 1;
                let sides: Vec<bool> = (0..self.nodes.len())
                    .map(|_| self.rng.faults.chance(0.5))
                    .collect();
                self.break_links_across(&sides);
                self.sides = Some(sides);
                self.core.schedule(
                    self.faults.partition_s * SECOND,
                    Scheduled::Partition { heals: true, phase },
                );
            }
            self.schedule_random(
                self.faults.partitions_per_hour,
                Scheduled::Partition {
                    heals: false,
                    phase,
                },
            );
        }
    }

    /// Separates a peer from all others, except those that it `reaches`.
    pub(crate) fn cut_off(&mut self, peer: u32, reaches: impl Fn(&Self, u32) -> bool) {
        let all = 0..self.nodes.len() as u32;
        let sides = Vec::from_iter(all.map(|at| at == peer || reaches(self, at)));
        self.break_links_across(&sides);
        self.sides = Some(sides);
    }

    fn break_links_across(&mut self, sides: &[bool]) {
        for a in 0..self.nodes.len() as u32 {
            let across =
                |link: &&Link| a < link.peer && sides[a as usize] != sides[link.peer as usize];
            let cut: Vec<Link> = self
                .core
                .host(a)
                .links
                .iter()
                .filter(across)
                .copied()
                .collect();
            for link in cut {
                for (one, other) in [(a, link.peer), (link.peer, a)] {
                    let wait = self.rng.faults.below(NOTICED_AFTER.1);
                    self.core.schedule(
                        wait,
                        Scheduled::NoticeDisconnect {
                            at: one,
                            lost: other,
                            epoch: link.epoch,
                        },
                    );
                }
            }
        }
    }

    /// Makes a random peer's wall clock jump, and schedules the next jump of this phase.
    pub(crate) fn clock_jump(&mut self, phase: u32) {
        if phase == self.phase && self.faults.clock_jumps_per_hour > 0.0 {
            let at = self.rng.faults.index(self.nodes.len()) as u32;
            let span = self.faults.clock_jump_s as i64 * 1_000;
            let skew = self.rng.faults.below(2 * span as u64 + 1) as i64 - span;
            self.set_clock(at, skew);
            self.core
                .schedule(CLOCK_WRONG_FOR, Scheduled::ClockCorrection { at });
            self.schedule_random(
                self.faults.clock_jumps_per_hour * self.nodes.len() as f64,
                Scheduled::ClockJump { phase },
            );
        }
    }

    /// Sets how far a peer's wall clock is from the true time, and informs the peer.
    pub(crate) fn set_clock(&mut self, at: u32, skew_ms: i64) {
        self.nodes[at as usize].skew_ms = skew_ms;
        let wall = self.wall(at);
        engine::handle_input(self, at, Input::WallClock(wall));
    }
}
