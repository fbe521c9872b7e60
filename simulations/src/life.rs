//! How peers start, crash, leave and return, and the other faults of a phase.

use crate::{
    node::{Link, Sandbox},
    plant::Plant,
    rng::SimRng,
    seen::Observation,
    truth,
    world::{MS, SECOND, Scheduled, World},
};
use pocketmesh_ledger::driver::Embedded;
use pocketmesh_protocol::{Config, Input, Peer, Record};
use pocketmesh_types::{Bytes, Credits, Hash, PerGib, Price, ProfileId};
use std::time::Duration;

/// How long it takes others to notice a peer that vanished without a word, at least and at most.
const NOTICED_AFTER: (u64, u64) = (5 * SECOND, 20 * SECOND);
/// How long a started peer takes to connect to its neighbours, at most.
const CONNECT_WITHIN: u64 = 500 * MS;
/// How long a wall clock stays wrong after a jump.
const CLOCK_WRONG_FOR: u64 = 300 * SECOND;
/// The memory that each device provides, in bytes.
const MEMORY: u64 = 1 << 32;

/// The execution profile of all sandboxes.
pub fn profile() -> ProfileId {
    ProfileId(Hash::of(b"simulated"))
}

/// Restores a peer from a checkpoint of `read`, as a restart does when the disk holds nothing else.
fn from_checkpoint(read: &Peer, config: Config, records: Vec<Record>) -> Peer {
    let jobs = read.jobs().kept(read.settlement());
    let (credit, reputation) = read.checkpoint(&jobs);
    let mut peer = Peer::new(config);
    for content in credit {
        let taken = peer.restore_credit(&pocketmesh_ledger::Record::new(content));
        taken.expect("a checkpoint is consistent with its journal");
    }
    records
        .into_iter()
        .filter_map(|record| read.carried(record, &jobs))
        .for_each(|record| peer.restore(record));
    peer.restore(reputation);
    peer
}

/// How long after its start a peer first learns the size of the mesh. The daemon estimates it in
/// its first housekeeping.
const ESTIMATES_MESH_AFTER: u64 = 2 * SECOND;

impl World {
    /// Starts a peer from what is on its disk.
    pub(crate) fn start(&mut self, at: u32) {
        if self.nodes[at as usize].peer.is_some() || self.nodes[at as usize].away {
            return;
        }
        let wall = self.wall(at);
        let node = &mut self.nodes[at as usize];
        node.incarnation += 1;
        node.started_at = self.now;
        node.armed_deadline = u64::MAX;
        node.sandbox = Sandbox::default();
        let config = self.config(at);
        let mut peer = Box::new(Peer::new(config.clone()));
        let records = self.journal_of(at);
        records
            .iter()
            .for_each(|record| peer.restore(record.clone()));
        let mut effects = self.restore_credit(at, &mut peer);
        // Every restart goes through a checkpoint, to test that a checkpoint loses nothing. If the
        // journal was refused, a checkpoint would hide the damage.
        let is_halted = peer.settlement().accounts().halted().is_some();
        if self.plant.is_none() && self.nodes[at as usize].incarnation > 1 && !is_halted {
            peer = Box::new(from_checkpoint(&peer, config, records));
        }
        if let Some(key) = self.fleet_key(at) {
            peer.own_fleet(key);
        }
        effects.extend(peer.handle(Default::default(), Input::WallClock(wall)));
        let nobody_yet = Input::Mesh {
            peers: 0,
            contacts: vec![Bytes(at.to_le_bytes().to_vec())],
        };
        effects.extend(peer.handle(Default::default(), nobody_yet));
        effects.extend(peer.resume(Default::default()));
        let name = self.nodes[at as usize].id;
        let disk = std::mem::take(&mut self.nodes[at as usize].disk);
        self.observe(&Observation::Started {
            at,
            name,
            disk: &disk,
        });
        let node = &mut self.nodes[at as usize];
        node.disk = disk;
        node.peer = Some(peer);
        let incarnation = node.incarnation;
        self.schedule(
            ESTIMATES_MESH_AFTER,
            Scheduled::EstimateMesh { at, incarnation },
        );
        self.perform(at, effects);
        for edge in 0..self.edges[at as usize].len() {
            let b = self.edges[at as usize][edge];
            let wait = self.rng.churn.below(CONNECT_WITHIN);
            self.schedule(wait, Scheduled::Connect { a: at, b });
        }
    }

    /// The configuration that a peer starts with.
    fn config(&self, at: u32) -> Config {
        let group = &self.plan.peers[usize::from(self.truth.peers[at as usize].group)];
        let node = &self.nodes[at as usize];
        let same = self.plant == Some(Plant::SameRng);
        let (incarnation, name) = if same {
            (0, [0; 32])
        } else {
            (node.incarnation, node.id.0)
        };
        let mut settlement = self.plan.settlement();
        if self.plant == Some(Plant::CreditIgnored) {
            let any = Credits(u128::MAX);
            settlement.driver = Embedded {
                base: any,
                max: any,
                ..settlement.driver
            };
        }
        Config {
            me: node.id,
            profile: profile(),
            ask: Price(group.ask),
            floor_per_gib: PerGib(0),
            slots: group.slots,
            arch: group.arch.into(),
            memory_max: MEMORY,
            task_time_max: Duration::from_secs(self.plan.provide.task_s_max),
            suspends: true,
            seed: Hash::of_parts(
                "simulated dice",
                &[&self.seed.to_le_bytes(), &name, &incarnation.to_le_bytes()],
            )
            .0,
            salt_key: Hash::of_parts("simulated salt", &[&node.id.0]).0,
            settlement,
        }
    }

    /// A peer's network tells it how large the mesh is. The error models the daemon's estimate,
    /// which uses the distance to the twenty nearest peers (specs/discovery.md §2).
    pub(crate) fn estimate_mesh(&mut self, at: u32) {
        let others = self.nodes.len() - 1;
        let error = SimRng::new(self.seed, &format!("mesh as seen by {at}")).log_normal(1.0, 1.7);
        let peers = if others <= 20 {
            others
        } else {
            (others as f64 * error) as usize
        };
        self.handle_input(
            at,
            Input::Mesh {
                peers,
                contacts: vec![Bytes(at.to_le_bytes().to_vec())],
            },
        );
    }

    /// Stops a peer at once. Others notice after a moment, or much later if it left silently.
    pub(crate) fn kill(&mut self, at: u32, silent: bool) {
        let node = &mut self.nodes[at as usize];
        if node.peer.take().is_none() {
            return;
        }
        node.incarnation += 1;
        node.sandbox = Sandbox::default();
        node.disk_idle_at = 0;
        let links = std::mem::take(&mut node.links);
        for Link { peer, epoch, .. } in links {
            let wait = if silent {
                self.rng.churn.between(NOTICED_AFTER.0, NOTICED_AFTER.1)
            } else {
                MS
            };
            self.schedule(
                wait,
                Scheduled::NoticeDisconnect {
                    at: peer,
                    lost: at,
                    epoch,
                },
            );
        }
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
        self.schedule(down, Scheduled::Start { at });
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

    /// Schedules an event after a random time, so that it happens `per_hour` times per hour on
    /// average.
    pub(crate) fn schedule_random(&mut self, per_hour: f64, event: Scheduled) {
        if per_hour > 0.0 {
            let wait = self.rng.faults.exponential(3_600.0 / per_hour);
            self.schedule((wait * SECOND as f64) as u64, event);
        }
    }

    /// Makes a peer leave or return, and schedules the next change.
    pub(crate) fn churn(&mut self, at: u32, leaves: bool) {
        let churn = self.plan.peers[usize::from(self.truth.peers[at as usize].group)].churn;
        let Some(profile) = churn.profile() else {
            return;
        };
        if leaves && !self.faults.no_churn {
            self.nodes[at as usize].away = true;
            if self.rng.churn.chance(profile.silent) {
                self.kill(at, true);
            } else {
                self.handle_input(at, Input::DeviceChanged { slots: 0 });
                let incarnation = self.nodes[at as usize].incarnation;
                self.schedule(SECOND, Scheduled::Departed { at, incarnation });
            }
        } else if !leaves {
            self.nodes[at as usize].away = false;
            self.start(at);
        }
        self.plan_churn(at, leaves);
    }

    /// Schedules the next time that a peer leaves or returns.
    pub(crate) fn plan_churn(&mut self, at: u32, is_away: bool) {
        let churn = self.plan.peers[usize::from(self.truth.peers[at as usize].group)].churn;
        let Some(profile) = churn.profile() else {
            return;
        };
        let median = if is_away {
            profile.absence_s
        } else {
            profile.session_s
        };
        let wait = 2.0 + self.rng.churn.exponential(median / std::f64::consts::LN_2);
        self.schedule(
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
        let seed = self.seed;
        let node = &mut self.nodes[at as usize];
        node.generation += 1;
        node.id = truth::identity_of(seed, at, node.generation);
        node.disk.clear();
        node.credit.clear();
        node.delivered = 0;
        self.schedule(SECOND, Scheduled::Start { at });
    }

    /// Splits the mesh into two random halves, or heals it.
    pub(crate) fn partition(&mut self, heals: bool, phase: u32) {
        if heals {
            self.sides = None;
            for a in 0..self.nodes.len() as u32 {
                for edge in 0..self.edges[a as usize].len() {
                    let b = self.edges[a as usize][edge];
                    if a < b && self.nodes[a as usize].link(b).is_none() {
                        let wait = self.rng.churn.below(CONNECT_WITHIN);
                        self.schedule(wait, Scheduled::Connect { a, b });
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
                self.schedule(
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

    fn break_links_across(&mut self, sides: &[bool]) {
        for a in 0..self.nodes.len() as u32 {
            let across =
                |link: &&Link| a < link.peer && sides[a as usize] != sides[link.peer as usize];
            let cut: Vec<Link> = self.nodes[a as usize]
                .links
                .iter()
                .filter(across)
                .copied()
                .collect();
            for link in cut {
                for (one, other) in [(a, link.peer), (link.peer, a)] {
                    let wait = self.rng.faults.below(NOTICED_AFTER.1);
                    self.schedule(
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
            self.schedule(CLOCK_WRONG_FOR, Scheduled::ClockCorrection { at });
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
        self.handle_input(at, Input::WallClock(wall));
    }
}
