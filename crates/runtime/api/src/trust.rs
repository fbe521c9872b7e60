//! Whom this device trusts, and who lends to whom. No request can change that:
//! specs/protocol/trust.md.

use crate::{Finding, endpoint::Endpoint};
use pocketmesh_types::{PeerId, text::count};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub const GET_TRUST: Endpoint<(), TrustStatus> =
    Endpoint::get("/v1/trust", "List trusted devices, borrowers and lenders");

/// The most devices that a sentence names.
const NAMED_MAX: usize = 5;

/// The grants between this device and those outside its fleet. Each list is sorted by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TrustStatus {
    /// Includes the devices whose trust is suspended.
    pub trusted: Vec<TrustedDevice>,
    /// The devices that may run native tasks here, or have done so.
    pub borrowers: Vec<Borrower>,
    /// The devices that offer to run this one's native tasks, or have run some.
    pub lenders: Vec<Lender>,
    /// Why the owner's loans are not in force, with the next step.
    pub cannot_lend: Option<String>,
}

/// A device whose results the owner accepts without checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TrustedDevice {
    /// `OWNER/DEVICE` in a closed mesh, and else the short id.
    pub name: String,
    pub peer: PeerId,
    pub is_connected: bool,
    /// How many tasks of others it runs at once, if it has said so.
    pub slots: Option<u16>,
    /// Present if one of its results was wrong. Then it is not trusted until the owner says so again.
    pub suspended: Option<Finding>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Borrower {
    pub name: String,
    pub peer: PeerId,
    pub is_connected: bool,
    /// `None` if the loan has ended.
    pub loan: Option<LoanTerms>,
    /// The core-seconds that the borrower's tasks have used on this device.
    pub lent_seconds: u64,
    /// The bytes that this device keeps for it: sent files, inputs, results and Python packages.
    pub kept_bytes: u64,
}

/// What a borrower's tasks may use, besides the system's programs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoanTerms {
    pub folders: Vec<String>,
    pub network: bool,
    pub gpu: bool,
    pub labels: BTreeSet<String>,
    /// The most bytes that one task may write.
    pub disk: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lender {
    pub name: String,
    pub peer: PeerId,
    pub is_connected: bool,
    /// Only a trusted lender gets tasks.
    pub is_trusted: bool,
    /// The cores that the lender offers. 0 if it is disconnected or paused, or has ended the loan.
    pub cores: u16,
    /// The memory for all tasks together, in bytes.
    pub memory: u64,
    pub labels: BTreeSet<String>,
    /// The core-seconds that the lender reports having given to this device.
    pub lent_seconds: u64,
}

/// The results of a job that rest on the word of one trusted device. No error bound covers them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unchecked {
    pub peer: PeerId,
    pub name: String,
    /// The number of unchecked results, including those of the reduce step.
    pub results: u64,
    /// Whether the device has since lost the owner's trust by a wrong result.
    pub is_suspended: bool,
}

impl Unchecked {
    /// Says whose results were not checked. `None` if there are no such results.
    pub fn sentence(all: &[Self]) -> Option<String> {
        let results = count(all.iter().map(|it| it.results).sum(), "result");
        let names = listed(all.iter().map(|it| &it.name))?;
        let has_ended = all.iter().any(|it| it.is_suspended);
        let trust = if has_ended { "trusted" } else { "trust" };
        Some(format!(
            "not checked: {results} of {names}, whom you {trust}"
        ))
    }
}

/// The names of devices as part of a sentence. `None` if there are none.
pub fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let mut names = Vec::from_iter(names.into_iter().cloned());
    if names.len() > NAMED_MAX {
        let others = names.split_off(NAMED_MAX - 1).len();
        names.push(format!("{others} more"));
    }
    Some(match names.split_last()? {
        (only, []) => only.clone(),
        (last, others) => format!("{} and {last}", others.join(", ")),
    })
}
