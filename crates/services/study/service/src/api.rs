//! Studies of this device, and those over its data. specs/protocol/studies.md.
//!
//! No request registers data or joins a study: only the command line does.

use pocketmesh_api::{
    endpoint::{Endpoint, Json, Raw, SUBMIT},
    transfer::Transfer,
};
use pocketmesh_types::{
    PeerId, StudyId, UnixTime,
    study::{Rho, StudyReport},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub const GET_STUDIES: Endpoint<(), Studies> =
    Endpoint::get("/v1/studies", "Show studies, and the budgets of data").within(SUBMIT);
/// The rounds go on without the caller.
pub const RUN_STUDY: Endpoint<Json<StudyId>, ()> = Endpoint::post(
    "/v1/studies/run",
    "Start a study that this device has created",
)
.within(SUBMIT);
pub const FETCH_TERMS: Endpoint<Json<FetchTerms>, Raw> =
    Endpoint::post("/v1/studies/terms", "Fetch the terms of an invitation").within(Duration::MAX);

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FetchTerms {
    pub invitation: String,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Studies {
    pub own: Vec<OwnStudy>,
    pub joined: Vec<JoinedStudy>,
    pub data: Vec<DataSet>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum StudyState {
    /// It waits for `study run`.
    Open,
    Running,
    /// Privacy budgets have no room for another round.
    Spent,
    Over,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct OwnStudy {
    pub id: StudyId,
    pub name: String,
    pub about: String,
    pub invitation: String,
    pub state: StudyState,
    /// The study's current activity, as text.
    pub text: String,
    /// The holders that wait for a round, or work on one.
    pub holders: Vec<PeerId>,
    pub rounds: u32,
    /// The bytes sent and received in the current round. Absent between rounds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transfer: Option<Transfer>,
    pub trouble: Option<String>,
    pub report: StudyReport,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct JoinedStudy {
    pub id: StudyId,
    pub name: String,
    pub researcher: PeerId,
    pub data: String,
    pub state: StudyState,
    /// This device's current activity in the study, as text.
    pub text: String,
    pub answers: u32,
    /// The bytes sent and received in the current round. Absent between rounds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transfer: Option<Transfer>,
    /// A local problem with the study. It is not reported to the researcher.
    pub trouble: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DataSet {
    pub name: String,
    pub path: String,
    /// The column that names a person. Without one, each row is protected by itself.
    pub person: Option<String>,
    /// The privacy budget, as ε. Absent if there is no limit.
    pub budget: Option<f64>,
    /// The spent privacy budget, as ε. Absent after an answer without noise.
    pub spent: Option<f64>,
    /// The spent privacy budget, as ρ of zero-concentrated differential privacy.
    pub spent_rho: Option<Rho>,
    /// More may have been spent, because the journal was lost or has come from a backup.
    #[serde(default)]
    pub spending_unknown: bool,
    /// Other data with some of the same persons or rows. `spent` and `log` include theirs.
    #[serde(default)]
    pub overlaps: Vec<String>,
    /// The oldest first.
    pub log: Vec<DataUse>,
}

/// The answers that this device has sent to one study.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DataUse {
    pub study: StudyId,
    pub name: String,
    pub researcher: PeerId,
    /// The number of answers. Each is a vector of sums, whose length is `numbers`.
    pub answers: u32,
    pub numbers: usize,
    /// The privacy cost of these answers, as ε. Absent if the study adds no noise.
    pub epsilon: Option<f64>,
    pub last: UnixTime,
}
