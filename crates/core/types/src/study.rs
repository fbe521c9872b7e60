//! The nouns of studies: what an answer costs its data, and what a researcher gets. specs/protocol/studies.md.

use crate::{DataId, PeerId, StudyId, UnixTime};
use alloc::{string::String, vec::Vec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A loss of privacy: ρ of zero-concentrated differential privacy, in units of 10⁻¹². Losses add up.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct Rho(pub u64);

impl Rho {
    /// The cost of an answer without noise, and the only budget that allows it.
    pub const UNLIMITED: Self = Self(u64::MAX);

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

/// The request to answer one round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spending {
    pub data: DataId,
    pub budget: Rho,
    pub study: StudyId,
    pub researcher: PeerId,
    /// From 1 on.
    pub round: u32,
    pub cost: Rho,
}

/// All that one study has got of one data set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disclosure {
    pub researcher: PeerId,
    pub answers: u32,
    pub last_round: u32,
    pub cost: Rho,
    pub at: UnixTime,
}

/// Why a round may not be answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    #[error("this round was answered before")]
    Answered,
    #[error("the privacy budget of the data is spent")]
    Spent,
}

/// A study's results so far.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StudyReport {
    pub rounds: Vec<StudyRound>,
    /// The metric of the scores: `accuracy` or `mean error` on the test data, or else
    /// `length of the update`.
    pub score: String,
    /// The best score that a constant prediction gets on the test data.
    pub baseline: Option<f64>,
    /// Statistics, or regression coefficients. Empty for a model trained by gradient descent.
    pub table: Vec<Figure>,
    /// Whether the fit converged. Present only for a regression by Newton's method.
    pub converged: Option<bool>,
    /// The counts of empty and clamped cells.
    #[serde(default)]
    pub cells: Vec<Figure>,
    /// The median, minimum and maximum over the runs of a trial.
    #[serde(default)]
    pub spread: Vec<Figure>,
    /// Human-readable reasons to doubt the result.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The privacy budget spent by a data holder that answered every round so far. Absent if the
    /// study adds no noise.
    pub epsilon: Option<f64>,
    pub delta: f64,
    /// The price of all delivered rounds, in nano-credits.
    pub cost: u64,
}

impl StudyReport {
    /// The rounds that have given a sum.
    pub fn sums(&self) -> usize {
        self.rounds.iter().filter(|it| it.failure.is_none()).count()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StudyRound {
    /// The number of data holders that contributed to the round.
    pub holders: u32,
    /// The number of rows or persons at the contributing data holders, including noise.
    pub units: f64,
    pub score: Option<f64>,
    /// Why the round produced no aggregate.
    pub failure: Option<String>,
}

/// One row of a table of statistics.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Figure {
    pub statistic: String,
    pub of: String,
    pub value: f64,
    /// `low` and `high` bound an approximate 95% confidence interval for the value without noise. A
    /// coefficient's interval also includes sampling error. ±10³⁰⁰ means unbounded.
    pub low: f64,
    pub high: f64,
}
