//! What a requester knows about its job besides the [`JobSpec`](pocketmesh_types::JobSpec). It is
//! submitted and stored with the job. Workers do not learn of it.

use alloc::{collections::BTreeSet, string::String, vec::Vec};
use core::num::NonZeroU32;
use pocketmesh_types::{
    BlobId, Output, PeerId, Policy, Prefix, UnixTime, bytes, factors::Requirements,
};
use serde::{Deserialize, Serialize};

/// What the owner wants of a job besides its result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JobOptions {
    /// The number of its tasks that this device itself runs at once. With 0, it leaves all of them
    /// to others, and runs only what it checks.
    pub own_slots: u16,
    /// Whether only this device and its fleet may run tasks, however long they need.
    pub fleet_only: bool,
    pub trust: TrustOptions,
    /// What a stranger must meet to be hired.
    pub require: Requirements,
    /// Set if one wrong result would spoil the owner's answer, so that each needs a check. An
    /// audited job whose outputs are merged gets the default, unless it assumes no saboteurs.
    pub answer_risk: Option<AnswerRisk>,
    /// When the job ends at the latest, with the results that it has by then.
    pub deadline: Option<UnixTime>,
    /// Where the owner has its program and files: a blob that only the driver reads. May be empty.
    pub origins: Output,
    /// Whether the job is submitted paused, so that it can take over further results first.
    pub paused: bool,
}

/// Where the tasks of a job may run, and what follows their failures. specs/protocol/native.md §6.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Placement {
    /// How often a native task that has failed runs again.
    pub retries: u16,
    /// The devices that get none of its native tasks.
    pub excluded: BTreeSet<PeerId>,
    /// The job ends when so many of its final results are failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_failures: Option<NonZeroU32>,
}

impl Placement {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The greatest chance that colluders change any result of a job or of its reduction, in parts
/// per billion. specs/protocol/cross-checks.md §4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswerRisk(pub u32);

impl AnswerRisk {
    /// 1 %. Each result then needs about three checks.
    pub const DEFAULT: Self = Self(10_000_000);

    /// The risk that a job with this policy gets, if its owner has `asked` for one or not.
    pub fn of(policy: Policy, asked: Option<Self>, is_merged: bool) -> Option<Self> {
        let assumes_saboteurs = policy.target()?.saboteurs_ppm > 0;
        asked.or((is_merged && assumes_saboteurs).then_some(Self::DEFAULT))
    }

    /// The part for the job's own tasks, as a share of one: all but a tenth.
    pub fn of_tasks(self) -> f64 {
        0.9 * f64::from(self.0) / 1e9
    }

    /// The risk of a level of the job's reduction, from 1. All levels share the last tenth.
    pub fn of_level(self, number: u32) -> Self {
        Self((self.0 / 10).checked_shr(number).unwrap_or(0))
    }
}

/// Whom the owner of a job trusts, and how far. specs/protocol/trust.md.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TrustOptions {
    /// Whether nobody else outside the fleet may run tasks. A native job needs this to reach
    /// lenders.
    pub only: bool,
    /// Whether their results are checked like those of strangers.
    pub checks: bool,
    /// Whether each worker counts as a group by itself, whatever its address.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub assumes_independent: bool,
}

impl TrustOptions {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The prefix by which a peer with this one is grouped.
    pub fn group_by(self, prefix: Option<Prefix>) -> Option<Prefix> {
        prefix.filter(|_| !self.assumes_independent)
    }
}

/// How the outputs of a job are to be merged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReduceSpec {
    /// A WASI preview 1 command. It reads consecutive outputs, joined, on its standard input.
    pub program: BlobId,
    /// In bytes.
    pub program_len: u64,
    /// The arguments after the program's name.
    pub args: Vec<String>,
    pub fan_in: FanIn,
    /// Whether outputs are merged even if some of the tasks failed, or have no result.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub partial: bool,
}

/// How many outputs one run of the reduce program reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FanIn {
    /// As many as their sizes allow, if the driver knows that the program can merge its own
    /// outputs. Otherwise all of them.
    Sizes,
    Count(u32),
    /// All of them, in a single run on this device.
    All,
}

/// Describes the inputs of a job's tasks. The inputs themselves are in the job's
/// [table](pocketmesh_types::parts), which only the driver reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Inputs {
    /// Tasks have no input; they differ only in their index.
    #[default]
    None,
    /// One input for each task, in the job's table.
    Cut {
        /// The sum of all lengths, in bytes.
        bytes: u64,
        /// The greatest length, in bytes.
        #[serde(default, skip_serializing_if = "bytes::is_zero")]
        longest: u64,
        /// The names of the files from which they were cut: a blob that only the driver reads.
        /// Empty if nobody has to know them.
        #[serde(default, skip_serializing_if = "Output::is_empty")]
        names: Output,
    },
}

impl Inputs {
    /// The sum of the lengths of all inputs, in bytes.
    pub fn bytes(self) -> u64 {
        match self {
            Self::None => 0,
            Self::Cut { bytes, .. } => bytes,
        }
    }

    /// The length of the longest input, in bytes.
    pub fn longest(self) -> u64 {
        match self {
            Self::None => 0,
            Self::Cut { longest, .. } => longest,
        }
    }

    /// The blob with the names of the files that they were cut from. Empty if there is none.
    pub fn names(self) -> Output {
        match self {
            Self::None => Output::default(),
            Self::Cut { names, .. } => names,
        }
    }
}
