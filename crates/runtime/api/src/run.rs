//! A job in one request, from its input to its result: specs/protocol/api.md §4.

use crate::endpoint::{Endpoint, Json, Lines, SUBMIT};
use crate::{Origin, Quote, Report, SubmitJob, Submitted, Update, client::ANSWER_BYTES_MAX};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

/// [`Client::run`](crate::Client::run) takes the answer apart. The job continues if that is
/// dropped.
pub const RUN_JOB: Endpoint<Json<RunJob>, Lines<RunLine, ANSWER_BYTES_MAX>> =
    Endpoint::post("/v1/run", "Quote, submit and follow a job")
        .within(SUBMIT)
        .waiting();

/// The most bytes that travel within JSON. More are faster as raw bytes in a request of their own.
/// *Guess*.
pub const ATTACHED_BYTES_MAX: u64 = 16 << 10;

/// A request to quote, submit and follow a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RunJob {
    pub job: SubmitJob,
    /// A small source of the job's input, which then needs no upload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Attached>,
    /// Kept with the job, so that a client can notice which of its files have changed since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub origins: Vec<Origin>,
    /// Whether to submit nothing unless the programs are here, and compiled.
    #[serde(default)]
    pub only_if_compiled: bool,
    /// Whether the owner agrees to a ceiling above `jobs.ask_above`.
    #[serde(default)]
    pub agreed: bool,
    /// Whether the answer ends with the result.
    #[serde(default)]
    pub with_result: bool,
    /// Whether the result waits for the last payments, and includes the receipts. Then only a job
    /// of at most 100 tasks has one in its answer.
    #[serde(default)]
    pub with_receipts: bool,
    /// For a custodian: a random number. A request that repeats it starts no second job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket: Option<pocketmesh_types::Hash>,
    /// Earlier jobs whose results the client has received. If this job is submitted, the daemon
    /// marks them as fetched, which saves a request for each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fetched: Vec<pocketmesh_types::JobId>,
}

/// Whether a job was submitted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Start {
    /// Not submitted: a program is missing, or not compiled.
    NotCompiled,
    /// Not submitted: the owner has to accept this quote first.
    NotAgreed(Quote),
    /// Submitted, with this quote.
    Submitted { quote: Quote, job: Box<Submitted> },
}

/// The result of a job that has ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunResult {
    pub report: Report,
    /// Absent if it is too long to be attached.
    pub stdout: Option<Attached>,
    /// The job's receipts. Absent unless they were requested and are small enough.
    pub receipts: Option<Attached>,
}

/// A line of the answer: one start, then the updates, then at most one result.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RunLine {
    Start(Start),
    Update(Box<Update>),
    Result(Box<RunResult>),
}

/// At most 16 KiB, as two hexadecimal digits for each byte.
#[derive(Debug, Clone, PartialEq, Eq, JsonSchema)]
pub struct Attached(#[schemars(with = "String")] pub Vec<u8>);

impl Serialize for Attached {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&hex::encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Attached {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let digits = String::deserialize(deserializer)?;
        if digits.len() as u64 > 2 * ATTACHED_BYTES_MAX {
            return Err(D::Error::custom(
                "too many bytes are attached: upload them as a blob",
            ));
        }
        hex::decode(digits).map(Self).map_err(D::Error::custom)
    }
}
