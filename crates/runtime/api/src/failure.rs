//! Why a request failed: a code for programs, and a sentence for people.

use pocketmesh_types::JobId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The answer to a request.
pub type Answer<T> = Result<T, Failure>;

/// The error of a failed request, sent as `{ "error": { "code": …, "message": … } }`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub code: Code,
    /// For people: one line, lower case, which says what to do next if anything can be done.
    pub message: String,
}

/// The body of the response to a failed request.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    error: ProblemDetail,
}

/// A failure, with the further fields that OpenAI's clients expect.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct ProblemDetail {
    #[serde(flatten)]
    failure: Failure,
    /// `invalid_request_error` or `server_error`.
    #[serde(default)]
    r#type: String,
    /// Always `null`: the message names the parameter.
    param: Option<String>,
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let kind = match failure.code.http_status() {
            ..500 => "invalid_request_error",
            _ => "server_error",
        };
        Self {
            error: ProblemDetail {
                failure,
                r#type: kind.into(),
                param: None,
            },
        }
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        problem.error.failure
    }
}

/// The kinds of failure. Scripts may rely on their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Code {
    /// The request is malformed, or a value in it is out of range.
    Invalid,
    /// The program is not a WebAssembly core module, or does not validate.
    BadProgram,
    /// The program imports a memory, a table or a global, which no peer provides.
    UnknownImport,
    /// The input is empty, so there are no tasks.
    EmptyInput,
    /// The range is empty, so there are no tasks.
    EmptyRange,
    /// A prompt has more tokens than the model's context.
    ContextLengthExceeded,
    /// The request has no valid token, or a login has no valid code.
    Unauthorized,
    /// The request's host, origin, token or cost is not allowed.
    Forbidden,
    /// The body has a wrong `Content-Type`.
    MediaType,
    /// There is no such job, blob, address or request.
    NotFound,
    /// The id prefix matches more than one job.
    Ambiguous,
    /// The job has no result yet.
    NotFinished,
    /// The job ended without a result.
    NoResult,
    /// The request body or a blob is larger than allowed.
    TooLarge,
    /// The storage quota or the disk is used up.
    Quota,
    /// The other peer could not be reached.
    Unreachable,
    /// The provisional text of a streamed answer was wrong.
    Retracted,
    /// The request did not arrive in time.
    Timeout,
    /// The daemon has reached one of its limits, or is stopping.
    Busy,
    /// A fault of the daemon.
    Internal,
    /// A code that only a newer daemon knows.
    #[serde(other)]
    Unknown,
}

impl Code {
    /// The HTTP status of a response with this code.
    pub fn http_status(self) -> u16 {
        match self {
            Self::Invalid
            | Self::BadProgram
            | Self::UnknownImport
            | Self::ContextLengthExceeded
            | Self::EmptyInput
            | Self::EmptyRange => 400,
            Self::Unauthorized => 401,
            Self::Forbidden => 403,
            Self::NotFound => 404,
            Self::Timeout => 408,
            Self::Ambiguous | Self::NotFinished | Self::NoResult => 409,
            Self::TooLarge => 413,
            Self::MediaType => 415,
            Self::Unreachable => 424,
            Self::Retracted => 502,
            Self::Busy => 503,
            Self::Quota => 507,
            Self::Internal | Self::Unknown => 500,
        }
    }

    /// Whether the request can never succeed as it is, so that the person has to change it.
    pub fn is_bad_input(self) -> bool {
        matches!(self.http_status(), 400 | 404 | 413) || self == Self::Ambiguous
    }
}

impl Failure {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }

    /// A fault of the daemon.
    pub fn internal(fault: impl std::fmt::Display) -> Self {
        Self::new(Code::Internal, format!("the daemon failed: {fault}"))
    }

    /// The failure for a part of a request that does not parse. The parser's error may quote the
    /// request, so it is cut to one short line.
    pub fn malformed(part: &str, error: impl std::fmt::Display) -> Self {
        let why = error.to_string().replace(char::is_control, " ");
        Self::new(
            Code::Invalid,
            format!("the {part} cannot be understood: {why:.400}"),
        )
    }

    /// The failure for a job id that this peer does not know.
    pub fn no_job(id: &JobId) -> Self {
        Self::new(
            Code::NotFound,
            format!("no job {id} here: `pocketmesh job list` shows the jobs of this peer"),
        )
    }
}

/// Why the daemon refused to accept a job. A refused job leaves nothing behind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The bytes do not start as a WebAssembly core module does, or they do not validate.
    #[error("{what} is not a program the mesh can run: {why}")]
    BadProgram {
        /// "the program" or "the reduce program".
        what: &'static str,
        /// The engine's reason, on one line.
        why: String,
    },
    /// The program imports a function that the execution profile does not have.
    #[error(
        "{what} imports `{module}` `{name}`, which no peer provides: build it for wasm32-wasip1 \
         (WASI preview 1 commands only)"
    )]
    UnknownImport {
        /// "the program" or "the reduce program".
        what: &'static str,
        module: String,
        name: String,
    },
    #[error("the input is empty: name one with content, so that there is a task to run")]
    EmptyInput,
    /// `start >= end`.
    #[error(
        "the range {start}..{end} is empty: it runs from the first number up to, not including, \
         the second"
    )]
    EmptyRange {
        start: u64,
        /// One past the last index.
        end: u64,
    },
    /// The job would have more tasks, or more parts, than a job may have.
    #[error("the job would have {tasks} tasks; at most {max} are allowed: give each more work")]
    TooManyTasks { tasks: u64, max: u64 },
    /// A part is larger than a blob may be.
    #[error("a part of the input has {len} bytes; at most {max} are allowed: split it more finely")]
    PartTooLarge { len: u64, max: u64 },
    /// A blob that the request names is neither on this peer nor on a connected one.
    #[error("the blob {0} is neither on this peer nor on one that is connected: upload it first")]
    NoBlob(pocketmesh_types::BlobId),
    #[error(
        "the blob {blob} has {actual} bytes and not {stated}: did the file change while it was \
         uploaded?"
    )]
    BlobLength {
        blob: pocketmesh_types::BlobId,
        /// The blob's true length in bytes.
        actual: u64,
        /// The length that the request gives.
        stated: u64,
    },
    #[error("the input files cannot be placed under /in: {0}")]
    Files(#[from] pocketmesh_types::tree::TreeError),
    #[error(
        "the files under /in take {bytes} bytes of memory, and a task may use {memory} for them \
         and itself: raise the memory limit (--memory)"
    )]
    FilesMemory {
        bytes: u64,
        /// The task's memory limit, in bytes.
        memory: u64,
    },
    /// The job has an `input_name`, but no input that is split.
    #[error(
        "tasks without an input cannot find it as /in/{0}: give the job an input that is split, or \
         no `{{input}}`"
    )]
    NoInput(String),
    #[error(
        "a task with several files has no `{{input.name}}` or `{{input.path}}`: with --split \
         tar=N, it finds the paths in its archive"
    )]
    SeveralNames,
    #[error(
        "the paths of the input files are too long to be passed on: start the job in a folder \
         that is nearer to them, or make several jobs"
    )]
    LongPaths,
    #[error(
        "/in/{0} is both one of the input files and each task's own input: choose another path for \
         the file"
    )]
    InputTaken(String),
    #[error("{0}; change that and submit the job again")]
    Bounds(#[from] pocketmesh_types::job::Invalid),
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let code = match refusal {
            Refusal::BadProgram { .. } => Code::BadProgram,
            Refusal::UnknownImport { .. } => Code::UnknownImport,
            Refusal::EmptyInput => Code::EmptyInput,
            Refusal::EmptyRange { .. } => Code::EmptyRange,
            Refusal::NoBlob(_) => Code::NotFound,
            Refusal::TooManyTasks { .. }
            | Refusal::PartTooLarge { .. }
            | Refusal::BlobLength { .. }
            | Refusal::Files(_)
            | Refusal::FilesMemory { .. }
            | Refusal::NoInput(_)
            | Refusal::SeveralNames
            | Refusal::LongPaths
            | Refusal::InputTaken(_)
            | Refusal::Bounds(_) => Code::Invalid,
        };
        Self::new(code, refusal.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::tree::TreeError;

    #[test]
    fn a_code_of_a_newer_daemon_is_still_readable() {
        let failure: Failure =
            serde_json::from_str(r#"{"code":"moon_phase","message":"wait"}"#).expect("readable");
        assert_eq!(failure, Failure::new(Code::Unknown, "wait"));
    }

    #[test]
    fn every_refusal_is_bad_input_with_a_one_line_message() {
        let refusals = [
            Refusal::EmptyInput,
            Refusal::EmptyRange { start: 3, end: 3 },
            Refusal::UnknownImport {
                what: "the program",
                module: "env".into(),
                name: "gpu".into(),
            },
            Refusal::TooManyTasks {
                tasks: 11_000_000,
                max: 10_000_000,
            },
            Refusal::Files(TreeError::Path("a\n".into())),
            Refusal::FilesMemory {
                bytes: 2,
                memory: 1,
            },
            Refusal::NoInput("input".into()),
            Refusal::InputTaken("input".into()),
        ];
        for refusal in refusals {
            assert!(
                Failure::from(refusal.clone()).code.is_bad_input(),
                "{refusal}"
            );
            assert!(!refusal.to_string().contains('\n'));
        }
    }
}
