//! Batches of requests, and the files that they read and write.

use super::{JobOptions, Provenance, Unsupported};
use pocketmesh_api::Failure;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The description of a file.
#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct BatchFile {
    pub id: String,
    pub object: String,
    pub bytes: usize,
    pub created_at: u64,
    pub filename: String,
    /// `batch` or `batch_output`.
    pub purpose: String,
    /// Always `processed`.
    pub status: String,
}

/// A request to answer all requests in a file, as one job.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct CreateBatch {
    pub input_file_id: String,
    pub endpoint: Endpoint,
    pub completion_window: CompletionWindow,
    /// Notes of the caller: at most 16 KiB.
    pub metadata: Option<BTreeMap<String, String>>,
    #[serde(default)]
    #[schemars(extend("default" = JobOptions::plain()))]
    pub pocketmesh: JobOptions,
    #[serde(flatten)]
    pub unsupported: Unsupported,
}

/// The kind of all requests in a batch.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) enum Endpoint {
    #[serde(rename = "/v1/chat/completions")]
    Chat,
    #[serde(rename = "/v1/embeddings")]
    Embeddings,
}

/// How long a batch may take.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub(crate) enum CompletionWindow {
    #[serde(rename = "24h")]
    Day,
}

/// The state of a batch.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Batch {
    pub id: String,
    pub object: String,
    pub model: String,
    pub endpoint: Endpoint,
    pub input_file_id: String,
    pub completion_window: CompletionWindow,
    pub status: BatchStatus,
    pub created_at: u64,
    pub expires_at: u64,
    pub completed_at: Option<u64>,
    pub request_counts: RequestCounts,
    /// The file with the answers, if the batch has ended with any.
    pub output_file_id: Option<String>,
    /// The file with the requests that have no answer, if the batch has ended with any.
    pub error_file_id: Option<String>,
    pub errors: Option<BatchErrors>,
    pub metadata: Option<BTreeMap<String, String>>,
    pub pocketmesh: Provenance,
}

/// All but `in_progress` are final.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BatchStatus {
    InProgress,
    Completed,
    Expired,
    Cancelled,
    Failed,
}

#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RequestCounts {
    pub total: u32,
    /// An estimate until the batch has ended.
    pub completed: u32,
    pub failed: u32,
}

/// Why a batch has failed as a whole, or waits for the holders of a shared model.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct BatchErrors {
    pub data: Vec<Failure>,
}
