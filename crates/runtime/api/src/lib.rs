//! The local control API, through which tools and the dashboard talk to their owner's daemon.
//!
//! It is JSON over HTTP/1.1 (`specs/protocol/api.md`), on a Unix socket that only its owner can
//! open, and on a [`Loopback`] port that needs a token. Both ends share the types. Each request is
//! declared once, as an [`Endpoint`](endpoint::Endpoint) beside its types. The daemon gives each a
//! handler in an [`Api`], and hands that to [`serve`]; a tool uses a [`Client`].
//!
//! This crate knows nothing about how a mesh works. It touches no file but the socket, and no other
//! machine can reach it.

pub mod attempt;
pub mod blob;
pub mod builtin;
pub mod client;
pub mod config;
pub mod custody;
pub mod earnings;
pub mod endpoint;
pub mod estimate;
pub mod failure;
pub mod files;
pub mod fleet;
pub mod grant;
pub mod grid;
mod headers;
pub mod held;
pub mod job;
pub mod login;
pub mod market;
pub mod mesh;
pub mod native;
pub mod pack;
pub mod peer;
pub mod quote;
pub mod reason;
pub mod records;
mod release;
pub mod report;
pub mod reputation;
pub mod result;
pub mod rules;
pub mod run;
pub mod server;
pub mod socket;
pub mod status;
pub mod story;
pub mod submit;
pub mod support;
pub mod task;
pub mod transfer;
pub mod trust;
pub mod verification;
pub mod wallet;
pub mod why;

pub use blob::{Blob, Chunk, Chunks};
pub use builtin::Builtin;
pub use client::{Client, ClientError, Running};
pub use config::{ChangeSetting, Configuration, Setting};
pub use estimate::Estimate;
pub use failure::{Answer, Code, Failure, Refusal};
pub use files::{InputFile, Origin, OutputFile, TaskFiles};
pub use fleet::{Fleet, FleetChange, FleetCode, FleetMember, InviteDevice};
pub use grant::Grant;
pub use grid::{Grid, GridRange, SeatRow, SeatVerdict, TaskSeats, TaskStage};
pub use headers::only_header;
pub use held::{
    CollectBlobs, CollectedBlobs, FetchBlob, FetchUpdate, HeldBlob, HeldBlobs, PeerBytes,
};
pub use job::{
    JobDetail, JobEvent, JobState, JobSummary, OfferRow, ResultRow, ResumeJob, StopJob, Update,
    WorkerRow, WorkerState,
};
pub use login::{LoginLink, Secret};
pub use market::{BidRow, HeardAuction, HeldAuction, Market};
pub use native::{NativeDevice, NativeStatus};
pub use peer::{Bootstrap, Connect, Connected, Peer};
pub use quote::{Quote, Trial};
pub use reason::{Finding, Reason};
pub use records::{Balance, PaymentSum, ProofFile, RecentPayments};
pub use report::{FailedTask, InputPart, Report, TaskResult, TaskState};
pub use reputation::Reputation;
pub use result::ResultScope;
pub use rules::{RuleCheck, Rules, SetMode};
pub use run::{ATTACHED_BYTES_MAX, Attached, RunJob, RunResult, Start};
pub use server::{Api, Local, Loopback, Tokens, serve};
pub use socket::{BindError, Listener, SOCKET_PATH_BYTES_MAX};
pub use status::{JobCounts, JobSpace, Offers, Provide, Reach, Status, Storage, Work};
pub use submit::{
    CheckedPrograms, Compiling, Input, JobPrograms, Limits, Reduce, Source, Split, Step, SubmitJob,
    Submitted,
};
pub use task::{JobTask, RerunJob, TaskStream};
pub use trust::{TrustStatus, Unchecked};
pub use verification::{Chance, CheckedBy, Cost, Promise, RefutedClaim, Retracted};
pub use wallet::{Account, ServiceTurnover, Spending, Wallet};
pub use why::{Cause, Explanation, Neighbours, Ping, Pong};
