//! The ground truth: what each peer really is, and the correct outcome of each task.
//!
//! Checkers compare what they observe with it. Peers never see it.

use crate::{
    rng::SimRng,
    scenario::{Behaviour, CheckPolicy},
};
use pocketmesh_protocol::{Executed, Run, RunId};
use pocketmesh_types::{
    BlobId, Bytes, Exit, Fuel, Hash, JobId, JobSpec, Outcome, Output, PeerId, Prefix, Route,
    TaskIndex, TaskInput, Work, limits,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The fuel that a peer of speed 1 burns per millisecond.
pub const FUEL_PER_MS: u64 = 1_000_000;

/// The prefix of the relays.
const RELAY: Prefix = Prefix::V4([11, 0, 0]);

/// The facts about a peer.
#[derive(Debug, Clone)]
pub struct PeerFacts {
    /// The index of its group in the scenario.
    pub group: u16,
    pub behaviour: Behaviour,
    pub prefix: Option<Prefix>,
    /// Whether all its connections go through a relay.
    pub is_relayed: bool,
    /// Whether that relay is nobody's bootstrap peer.
    pub has_other_relay: bool,
    /// Whether it returns under a new identity after a refutation.
    pub whitewash: bool,
}

/// The share that a volunteer is to give.
#[derive(Debug, Clone, Copy)]
pub struct Pledge {
    pub project: u32,
    /// In percent.
    pub share: u8,
}

/// The facts about a job.
#[derive(Debug, Clone)]
pub struct JobFacts {
    pub id: JobId,
    pub requester: u32,
    pub job: JobSpec,
    pub policy: CheckPolicy,
    /// The median fuel of a task.
    pub fuel: Fuel,
    /// Its 99th percentile, if tasks differ.
    pub fuel_p99: Option<Fuel>,
    /// The input of a task, in bytes.
    pub input_bytes: u64,
    /// The standard output of a task, in bytes.
    pub output_bytes: u64,
    /// When it was submitted, in microseconds.
    pub at: u64,
}

impl JobFacts {
    /// What a task is paid for.
    pub fn work(&self, task: TaskIndex) -> Work {
        // Checkers ask for every result, and a seed costs a hash.
        let fuel = match self.fuel_p99 {
            Some(_) => self.fuel_of(&self.seed(task)),
            None => self.fuel,
        };
        Work {
            fuel,
            bytes: self.input_bytes + output_len(self),
        }
    }

    /// The fuel of the task with this seed.
    pub fn fuel_of(&self, seed: &[u8; 32]) -> Fuel {
        let Some(p99) = self.fuel_p99 else {
            return self.fuel;
        };
        let drawn = SimRng::of_task(seed).log_normal(self.fuel.0 as f64, p99.0 as f64);
        Fuel(drawn as u64).clamp(Fuel(1), self.job.limits.fuel)
    }

    /// The input of a task. It has no content.
    pub fn input(&self, task: TaskIndex) -> TaskInput {
        match self.input_bytes {
            len if len > limits::INLINE_BYTES_MAX as u64 => {
                TaskInput::Blob(BlobId::of(&self.seed(task)), len)
            }
            len => TaskInput::Inline(Bytes(vec![0; len as usize])),
        }
    }

    fn seed(&self, task: TaskIndex) -> [u8; 32] {
        Run::of_task(RunId(0), &self.job, &self.id, task, TaskInput::None).seed
    }
}

/// The facts about a run.
#[derive(Debug, Default)]
pub struct Truth {
    pub peers: Vec<PeerFacts>,
    /// All jobs that were submitted. Their number is their index.
    pub jobs: Vec<JobFacts>,
    numbers: BTreeMap<JobId, u32>,
    /// The numbers of the jobs that are levels of reductions, by name.
    levels: BTreeMap<String, u32>,
    /// What each volunteer's owner has set.
    pub pledges: BTreeMap<u32, Pledge>,
    /// The peers that take new keys at regular times.
    pub key_changers: BTreeSet<u32>,
    /// Whether peers are restored from backups.
    pub has_restores: bool,
}

/// The identity of a peer. Its last four bytes are the peer's index.
pub fn identity_of(seed: u64, index: u32, generation: u32) -> PeerId {
    let parts: [&[u8]; 3] = [
        &seed.to_le_bytes(),
        &index.to_le_bytes(),
        &generation.to_le_bytes(),
    ];
    let mut bytes = Hash::of_parts("pocketmesh simulated peer", &parts).0;
    bytes[28..].copy_from_slice(&index.to_le_bytes());
    PeerId(bytes)
}

/// The name of a job.
pub fn id_of(job: &JobSpec) -> JobId {
    JobId(pocketmesh_wire::envelope::id(&job.clone().into()))
}

/// The index of the peer that has, or had, this identity.
pub fn index_of(peer: &PeerId) -> u32 {
    u32::from_le_bytes([peer.0[28], peer.0[29], peer.0[30], peer.0[31]])
}

impl Truth {
    /// Whether the connection of two peers goes through the relay.
    pub fn are_relayed(&self, a: u32, b: u32) -> bool {
        self.peers[a as usize].is_relayed || self.peers[b as usize].is_relayed
    }

    /// The prefix from which another peer sees this one come.
    pub fn prefix(&self, of: u32, seen_by: u32) -> Option<Prefix> {
        let relay = self.are_relayed(of, seen_by).then_some(RELAY);
        relay.or(self.peers[of as usize].prefix)
    }

    /// What a daemon would know about the address of this peer.
    pub fn route(&self, of: u32, seen_by: u32) -> Route {
        let [peer, other] = [of, seen_by].map(|at| &self.peers[at as usize]);
        if !self.are_relayed(of, seen_by) {
            return Route::Direct(peer.prefix);
        }
        Route::Relayed {
            relay: Some(RELAY),
            is_bootstrap: !peer.has_other_relay && !other.has_other_relay,
            reported: peer.prefix,
        }
    }

    /// Adds a job; returns its number.
    pub fn add_job(&mut self, facts: JobFacts) -> u32 {
        let number = self.jobs.len() as u32;
        self.numbers.insert(facts.id, number);
        self.jobs.push(facts);
        number
    }

    /// Adds a level of a job's reduction. Its tasks are like those of the job.
    pub fn add_level(&mut self, id: JobId, level: &JobSpec, of: &JobId, at: u64) {
        let Some(parent) = self.job(of) else {
            return;
        };
        let facts = JobFacts {
            id,
            job: level.clone(),
            input_bytes: 0,
            at,
            ..parent.clone()
        };
        let number = self.add_job(facts);
        self.levels.insert(level.name.clone(), number);
    }

    /// The number of the job that a run belongs to. Submitted jobs are named by their number, and
    /// so are the runs that merge all their outputs.
    pub fn number_named(&self, name: &str) -> u32 {
        let number = name.trim_suffix("-reduce").parse().ok();
        let number = number.or_else(|| self.levels.get(name).copied());
        number.expect("every job has a number")
    }

    /// The facts about a job.
    pub fn job(&self, id: &JobId) -> Option<&JobFacts> {
        self.numbers
            .get(id)
            .map(|&number| &self.jobs[number as usize])
    }

    /// The number of a job.
    pub fn number_of(&self, id: &JobId) -> Option<u32> {
        self.numbers.get(id).copied()
    }

    /// The facts about the peer with this identity.
    pub fn peer(&self, peer: &PeerId) -> &PeerFacts {
        &self.peers[index_of(peer) as usize]
    }

    /// Whether a peer follows the protocol.
    pub fn is_honest(&self, index: u32) -> bool {
        self.peers
            .get(index as usize)
            .is_some_and(|who| !who.behaviour.may_lie())
    }

    /// The correct outcome of a task.
    pub fn correct_outcome(&self, facts: &JobFacts, task: TaskIndex) -> Outcome {
        result(facts, &facts.seed(task), 0).outcome
    }
}

/// The result of an execution. Its output begins with the first bytes of the seed, changed by
/// `twist` if it is wrong.
pub fn result(facts: &JobFacts, seed: &[u8; 32], twist: u64) -> Executed {
    let mut head = [0; 8];
    head.copy_from_slice(&seed[..8]);
    let content = (u64::from_le_bytes(head) ^ twist).to_le_bytes();
    let empty = Output {
        id: empty_id(),
        len: 0,
    };
    let stdout = Output {
        id: BlobId(Hash::of(&content)),
        len: output_len(facts),
    };
    let outcome = Outcome {
        exit: Exit::Code(0),
        fuel: facts.fuel_of(seed),
        stdout,
        stderr: empty,
        files: empty,
        files_bytes: 0,
    };
    let inline = if is_large(facts) {
        Vec::new()
    } else {
        vec![Bytes(content.to_vec())]
    };
    // All programs take the same time for their fuel.
    Executed {
        outcome,
        inline,
        took: Duration::from_nanos(outcome.fuel.0),
    }
}

fn is_large(facts: &JobFacts) -> bool {
    facts.output_bytes > limits::INLINE_BYTES_MAX as u64
}

/// Outputs that are sent inline always have eight bytes, whatever the scenario says.
fn output_len(facts: &JobFacts) -> u64 {
    if is_large(facts) {
        facts.output_bytes
    } else {
        8
    }
}

fn empty_id() -> BlobId {
    static EMPTY: std::sync::OnceLock<BlobId> = std::sync::OnceLock::new();
    *EMPTY.get_or_init(|| BlobId::of(b""))
}
