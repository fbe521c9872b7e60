//! What can be measured: the works, their sizes, and the policies that verify their results.

use serde::de::{IntoDeserializer, value};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// One experiment, which needs a fresh mesh.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Work {
    /// Many tasks that do almost nothing.
    Noop,
    /// Jobs of one such task, one after the other.
    Latency,
    /// Integer tasks of equal length.
    Primes,
    /// The same numbers in a hundred times as many tasks.
    PrimesFine,
    /// Floating-point tasks of unequal length, with the SIMD program that we ship.
    Mandel,
    /// The same picture with the scalar kernel that the other systems run.
    MandelScalar,
    /// Tasks with large inputs and outputs.
    Data,
    /// `Primes`, while one worker is killed.
    Failure,
    /// `Primes`, while one worker freezes with its connections open.
    Stall,
    /// `PrimesFine`, while one worker always lies.
    Liar,
    /// `Noop`, and then a job a hundred times as large.
    Growth,
    /// The way from an offer to a lease, when every worker bids.
    Auction,
    /// No job at all.
    Idle,
}

impl Work {
    /// How many workers to start. A work with a faulty worker needs others that replace it, and a
    /// peer with fewer than eight neighbours is not idle: it looks for more.
    pub fn workers(self, wanted: u16) -> u16 {
        match self {
            Self::Failure | Self::Stall | Self::Liar => wanted.max(4),
            Self::Idle => wanted.max(8),
            _ => wanted,
        }
    }

    /// How many of the workers must be saboteurs.
    pub fn saboteurs(self) -> u16 {
        u16::from(self == Self::Liar)
    }
}

impl FromStr for Work {
    type Err = value::Error;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::deserialize(name.into_deserializer())
    }
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The numbers of tasks. None may be zero.
#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    pub noop: u32,
    pub latency: u32,
    /// Of `primes` and `mandel`; at most 200, which is the whole picture.
    pub cpu: u32,
    pub data: u32,
    /// How long `idle` watches.
    pub idle: Duration,
}

/// Who runs the tasks, and how the requester verifies them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policy {
    /// `run --mesh`: workers run the tasks, with the default audits.
    Audits,
    /// `run --mesh --replicas K`.
    Replicas(u8),
    /// A plain `run`: the requester finishes alone what it can within a minute.
    Local,
}

impl Policy {
    pub(crate) fn flags(self) -> Vec<String> {
        match self {
            Self::Audits => vec!["--mesh".into()],
            Self::Replicas(count) => vec!["--mesh".into(), format!("--replicas={count}")],
            Self::Local => Vec::new(),
        }
    }

    /// The executions of each task that the user asked for. Audits count as overhead.
    pub(crate) fn redundancy(self) -> f64 {
        match self {
            Self::Replicas(count) => count.into(),
            Self::Audits | Self::Local => 1.0,
        }
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Audits => f.write_str("audits"),
            Self::Replicas(count) => write!(f, "{count} replicas"),
            Self::Local => f.write_str("local"),
        }
    }
}
