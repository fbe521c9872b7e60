//! The vocabulary of the mesh: ids, time, credits, jobs, outcomes and limits.
//!
//! Every other crate imports this one, and it imports none of ours. It holds plain values and the
//! few rules that belong to a single value. It reads no clock, draws no random numbers, opens no
//! file and uses no network.
#![no_std]
extern crate alloc;

pub mod answers;
pub mod bytes;
pub mod connection;
pub mod credits;
pub mod exclusion;
pub mod factors;
pub mod fairness;
pub mod folder;
pub mod gossip;
pub mod id;
pub mod job;
pub mod limits;
pub mod lookups;
pub mod merkle;
pub mod mode;
pub mod native;
pub mod no_bid;
pub mod outcome;
pub mod parts;
pub mod payment;
pub mod peer;
pub mod placeholder;
pub mod range_set;
pub mod rental;
pub mod service;
pub mod site;
pub mod size;
pub mod span;
pub mod study;
pub mod text;
pub mod time;
pub mod tree;
pub mod working_folder;

pub use bytes::Bytes;
pub use connection::{Direction, Nat, Prefix, Relayed, Route, Via};
pub use credits::{Credits, Fuel, PerGib, Price, Tariff, Work};
pub use exclusion::Exclusion;
pub use folder::Folder;
pub use gossip::Acceptance;
pub use id::{
    AgreementId, BlobId, ClaimId, DataId, Hash, JobId, LeaseId, LockerId, NetworkId, OfferId,
    ProfileId, ReceiptId, StudyId, VoucherId,
};
pub use job::{Auditors, JobSpec, Policy, Regime, Target, TaskIndex, TaskInput};
pub use lookups::Lookups;
pub use native::{Checkpoint, Native, NativeNeeds, PythonEnvironment, Resources, Sent};
pub use no_bid::NoBidReason;
pub use outcome::{Exit, Outcome, Output};
pub use payment::{Charge, Lane, PaymentAck, Receipt, Signed, Statement, TaskCharge, Voucher};
pub use peer::PeerId;
pub use placeholder::Placeholder;
pub use range_set::RangeSet;
pub use service::{Service, Unit, UnitPrice, Usage};
pub use time::{Instant, UnixTime};
pub use tree::Tree;
pub use working_folder::{FolderPlan, TaskFolder, WorkingFolder};
