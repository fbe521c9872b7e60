//! How a job's results are checked: the request, the promise to the owner, and the cost.

use pocketmesh_types::{Auditors, PeerId, Policy, Regime, Target};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The JSON form of [`Policy`]. Messages between peers use other names.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Policy", rename_all = "snake_case")]
#[schemars(rename = "Verification", description = "How results are checked.")]
pub(crate) enum PolicyJson {
    #[serde(rename = "audits")]
    Audited(Target),
    Replicas(u8),
}

/// A probability in parts per billion. In JSON, it is a number from 0 to 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "f64", into = "f64")]
pub struct Chance(u32);

/// A number is no probability.
#[derive(Debug, thiserror::Error)]
#[error("a chance is a number from 0 to 1")]
pub struct NoChance;

impl Chance {
    const CERTAIN_PPB: u32 = 1_000_000_000;

    /// `None` if that is more than certain.
    pub fn of_ppb(ppb: u64) -> Option<Self> {
        let ppb = u32::try_from(ppb).ok()?;
        (ppb <= Self::CERTAIN_PPB).then_some(Self(ppb))
    }

    pub fn ppb(self) -> u32 {
        self.0
    }
}

impl TryFrom<f64> for Chance {
    type Error = NoChance;

    fn try_from(chance: f64) -> Result<Self, NoChance> {
        if !(0.0..=1.0).contains(&chance) {
            return Err(NoChance);
        }
        Ok(Self((chance * f64::from(Self::CERTAIN_PPB)).round() as u32))
    }
}

impl From<Chance> for f64 {
    fn from(chance: Chance) -> Self {
        Self::from(chance.0) / Self::from(Chance::CERTAIN_PPB)
    }
}

/// The method by which a job's results are checked: specs/protocol/verification.md §1. In JSON, it
/// is `"replicas"` or the name of the regime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CheckedBy {
    /// A fixed number of peers run each task.
    Replicas,
    #[serde(untagged)]
    Audits(Regime),
}

/// The error rate that a job's owner may rely on, against which saboteurs, and the expected effort.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Promise {
    pub regime: CheckedBy,
    /// Whether audits use the job's checking program. Then the promise holds only if that rejects
    /// every wrong output.
    #[serde(default)]
    pub by_check: bool,
    /// Whether results of trusted devices count without checks. Then there is no bound.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_trust: bool,
    /// The highest expected share of accepted results that are wrong, if saboteurs hold no more
    /// than the assumed share of seats. Absent if there is no promise against a clique.
    pub error: Option<f64>,
    /// The share of wrong results that a clique of the assumed size could get accepted. Present
    /// where checks catch independent faults, but not workers that agree on a wrong result.
    pub clique_error: Option<f64>,
    /// Whether a reduce program merges the outputs. Then one wrong result can change the answer,
    /// unless there is an `answer_risk`.
    #[serde(default)]
    pub merged: bool,
    /// The highest chance that colluders change any result, in the job or in its reduction. Absent
    /// unless the job is checked as a whole, so that one cheat alone changes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer_risk: Option<f64>,
    /// The share of seats that one clique of saboteurs is assumed to hold.
    pub saboteurs: f64,
    /// Who audits: `own` or `mesh`, or `auto` while this is undecided. Absent if there are no
    /// audits.
    pub auditors: Option<Auditors>,
    /// The expected number of results in a window, or 0 if there are no windows.
    pub window: u32,
    /// The expected number of audits in a window.
    pub audits: u32,
    /// The expected number of executions per result: seats and the requester's own executions,
    /// without voids and hedges.
    pub executions: f64,
}

/// The effort that a job has taken so far.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cost {
    /// Executions by workers, including voided ones.
    pub executions: u64,
    /// Executions by the requester itself.
    pub own_runs: u64,
    /// Executions by workers that were accepted, so that they have to be paid.
    pub paid: u64,
    /// Accepted executions and own executions, divided by the number of final results.
    pub paid_per_result: f64,
    /// All executions, divided by the number of final results.
    pub all_per_result: f64,
    /// Results drawn for an audit.
    pub audits: u64,
    /// The number of audited results that the checking program confirmed without rerunning the
    /// task.
    #[serde(default)]
    pub checks: u64,
    /// Audit windows that became final.
    pub windows_final: u32,
    /// Audit windows that were voided.
    pub windows_voided: u32,
    /// Claims that the requester's own execution refuted.
    pub refuted: u32,
    /// Final results that only one device outside the fleet has computed, and that nobody has
    /// checked, with those of the reduction. Absent if release 0.5.0 or an older one ended the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ran_once: Option<u64>,
    /// Final results that had to run again, because only refuted workers had computed them.
    #[serde(default)]
    pub reopened: u64,
    /// Workers that delivered at least one result.
    pub workers: u32,
    /// The fraction of `workers` that had a claim refuted.
    pub saboteurs_seen: f64,
    /// Whether the daemon restarted during the job. If so, these numbers count from the restart.
    pub since_restart: bool,
    /// The estimated milliseconds on this device alone, if it has finished the job with others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alone_ms: Option<u64>,
    /// The first hundred refuted claims.
    pub claims: Vec<RefutedClaim>,
}

/// Results that had been final, and then proved wrong: another outcome has replaced each. If the job
/// ended before that, the task has no result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Retracted {
    pub results: u32,
    /// The values of `{index}` in the first thousand.
    pub tasks: Vec<u64>,
    /// The number of those that had been fetched while the job ran. Whatever was made of them is
    /// wrong.
    pub handed_out: u32,
    /// The values of `{index}` in the first thousand of these.
    pub handed_out_tasks: Vec<u64>,
}

/// A claim that the requester's own execution refuted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefutedClaim {
    pub peer: PeerId,
    /// The value of `{index}` in the task.
    pub task: u64,
    /// The file that proves the fraud to others, if there is one:
    /// `pocketmesh receipts verify-fraud FILE`.
    pub proof: Option<String>,
}
