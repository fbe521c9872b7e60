//! All messages between peers. specs/protocol/wire.md §4 lists them in a table.

pub mod auction;
pub mod credit;
pub mod fleet;
pub mod holders;
pub mod inquiry;
pub mod lease;
pub mod membership;
pub mod meter;
pub mod native;
pub mod probe;
pub mod verdict;

pub use auction::{Bid, Closing, NoBid, Offer, OfferClosed, Pricing, Standing};
pub use credit::{DebtLimits, Gift};
pub use fleet::{FleetJoin, FleetList};
pub use holders::{FileQuery, FileReply};
pub use inquiry::{Inquiry, Quote};
pub use lease::{
    Assign, Assigned, Decline, DeclineReason, EndReason, Heartbeat, Lease, LeaseEnd, LeaseReport,
    Piece, ReturnReason, ReturnTasks,
};
pub use membership::{Card, MeshDigest, MeshSightings, MeshStatements, Sighting, Turn};
pub use meter::Bill;
pub use native::{
    HeldTask, NativeConsent, NativeForget, NativeLease, NativeOffer, NativeProgress, NativeReport,
    NativeStop, NativeTerms, Recall, TaskProgress,
};
pub use probe::{Needs, Probe, ProbeReply, Refusal};
pub use verdict::{Claim, ClaimAck, Claimed, Commit, Committed, Reveal, Verdicts, Void};

use crate::{
    cbor::{self, DecodeError},
    statement::{PAYMENT_BYTES_MAX, Payment, STATEMENTS_MAX},
};
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use pocketmesh_types::{Bytes, JobSpec, limits};
use serde::{Deserialize, Serialize};

/// Optional fields, by name. Unknown ones are kept and ignored.
pub type Ext = BTreeMap<String, Bytes>;

/// A list is too long, or a number is out of its range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} is out of bounds")]
pub struct BoundError {
    pub what: &'static str,
}

pub(crate) fn bounded(what: &'static str, holds: bool) -> Result<(), BoundError> {
    if holds {
        Ok(())
    } else {
        Err(BoundError { what })
    }
}

macro_rules! messages {
    ($($(#[$doc:meta])* $name:ident, $text:literal, sealed: $sealed:literal, max: $max:expr;)*) => {
        /// The kind of a message. Its name is part of the signed bytes.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Kind {
            $($(#[$doc])* #[serde(rename = $text)] $name,)*
        }

        impl Kind {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name in the encoding and in the signed bytes.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// Whether messages of this kind must be signed.
            pub fn is_sealed(self) -> bool {
                match self { $(Self::$name => $sealed,)* }
            }

            /// The longest body, in bytes.
            pub fn bytes_max(self) -> usize {
                match self { $(Self::$name => $max,)* }
            }
        }

        /// Any message.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Message {
            $($(#[$doc])* $name($name),)*
        }

        impl Message {
            /// The kind of this message.
            pub fn kind(&self) -> Kind {
                match self { $(Self::$name(_) => Kind::$name,)* }
            }

            /// The encoded body.
            pub fn encode_body(&self) -> Vec<u8> {
                match self { $(Self::$name(content) => cbor::encode(content),)* }
            }

            /// Decodes a body of this kind.
            pub fn decode_body(kind: Kind, body: &[u8]) -> Result<Self, DecodeError> {
                let max = kind.bytes_max();
                match kind { $(Kind::$name => cbor::decode(body, max).map(Self::$name),)* }
            }

            /// Checks all bounds that the encoding does not enforce.
            pub fn check(&self) -> Result<(), BoundError> {
                match self { $(Self::$name(content) => Check::check(content),)* }
            }
        }

        $(impl From<$name> for Message {
            fn from(content: $name) -> Self {
                Self::$name(content)
            }
        })*
    };
}

messages! {
    /// The job: what to compute, and on which terms. It travels inside a lease.
    JobSpec, "job", sealed: true, max: limits::OFFER_BYTES_MAX;
    /// Gossiped: a job needs workers.
    Offer, "offer", sealed: true, max: limits::OFFER_BYTES_MAX;
    /// Gossiped: an auction is closed.
    OfferClosed, "offer-closed", sealed: true, max: limits::BID_BYTES_MAX;
    /// A worker's sealed price for an offer.
    Bid, "bid", sealed: true, max: limits::BID_BYTES_MAX;
    /// A worker does not bid for an offer, and says why.
    NoBid, "no-bid", sealed: false, max: limits::BID_BYTES_MAX;
    /// The result of an auction, which every bidder can verify.
    Closing, "closing", sealed: true, max: limits::MESSAGE_BYTES_TARGET;
    /// The right to work on a job at a price.
    Lease, "lease", sealed: true, max: limits::MESSAGE_BYTES_TARGET;
    /// The worker rejects a lease or gives it up.
    Decline, "decline", sealed: false, max: limits::BID_BYTES_MAX;
    /// Tasks for a lease.
    Assign, "assign", sealed: false, max: limits::MESSAGE_BYTES_MAX;
    /// The worker returns tasks that it has not finished.
    ReturnTasks, "return-tasks", sealed: false, max: limits::MESSAGE_BYTES_TARGET;
    /// The worker is alive and holds these leases.
    Heartbeat, "heartbeat", sealed: false, max: limits::MESSAGE_BYTES_TARGET;
    /// Commitments to outcomes that are not revealed yet.
    Commit, "commit", sealed: true, max: limits::MESSAGE_BYTES_TARGET;
    /// The requester asks for committed outcomes.
    Reveal, "reveal", sealed: false, max: limits::MESSAGE_BYTES_TARGET;
    /// Signed outcomes.
    Claim, "claim", sealed: true, max: 2 * limits::MESSAGE_BYTES_TARGET;
    /// The requester has received a claim.
    ClaimAck, "claim-ack", sealed: false, max: limits::BID_BYTES_MAX;
    /// Accepted results, and what the requester owes for them.
    Verdicts, "verdicts", sealed: true, max: limits::MESSAGE_BYTES_TARGET;
    /// The requester refutes a claim, with evidence.
    Void, "void", sealed: true, max: 2 * limits::BID_BYTES_MAX;
    /// The requester ends a lease.
    LeaseEnd, "lease-end", sealed: false, max: limits::BID_BYTES_MAX;
    /// Statements about payment, each with its own signature.
    Payment, "payment", sealed: false, max: PAYMENT_BYTES_MAX;
    /// An invited device wants to join a fleet.
    FleetJoin, "fleet-join", sealed: false, max: limits::BID_BYTES_MAX;
    /// The members of a fleet, with the signature of its owner.
    FleetList, "fleet-list", sealed: false, max: 2 * limits::BID_BYTES_MAX;
    /// Asks a neighbour whether it is there, and whether it would bid for a job.
    Probe, "probe", sealed: false, max: limits::BID_BYTES_MAX;
    /// The answer to a probe.
    ProbeReply, "probe-reply", sealed: false, max: limits::BID_BYTES_MAX;
    /// Standard output of a task that still runs.
    Piece, "piece", sealed: false, max: 2 * limits::INLINE_BYTES_MAX;
    /// The payee of a service asks its client to pay.
    Bill, "bill", sealed: false, max: limits::BID_BYTES_MAX;
    /// A member says whether it runs the receiver's native tasks.
    NativeConsent, "native-consent", sealed: false, max: limits::BID_BYTES_MAX;
    /// A lease of a native job, for a member or a lender that has consented.
    NativeLease, "native-lease", sealed: true, max: limits::MESSAGE_BYTES_TARGET;
    /// A worker tells a project how much of its work was a gift.
    Gift, "gift", sealed: false, max: limits::BID_BYTES_MAX;
    /// A payee tells a client which limits of debt it has reached.
    DebtLimits, "debt-limits", sealed: false, max: limits::BID_BYTES_MAX;
    /// Which statements about a closed mesh the sender has.
    MeshDigest, "mesh-digest", sealed: false, max: limits::BID_BYTES_MAX;
    /// Statements about a closed mesh, each with its own signature.
    MeshStatements, "mesh-statements", sealed: false, max: limits::MESSAGE_BYTES_TARGET;
    /// When members of a closed mesh were last seen, and what they gave.
    MeshSightings, "mesh-sightings", sealed: false, max: limits::MESSAGE_BYTES_MAX - (64 << 10);
    /// Asks one worker for its price.
    Inquiry, "inquiry", sealed: false, max: limits::OFFER_BYTES_MAX;
    /// The answer to an inquiry.
    Quote, "quote", sealed: false, max: limits::BID_BYTES_MAX;
    /// What a member or a lender has for the receiver's native tasks.
    NativeOffer, "native-offer", sealed: false, max: limits::BID_BYTES_MAX;
    /// The native tasks that a worker holds, with their checkpoints.
    NativeReport, "native-report", sealed: false, max: 2 * limits::MESSAGE_BYTES_TARGET;
    /// The requester takes native tasks back.
    Recall, "recall", sealed: false, max: limits::MESSAGE_BYTES_TARGET;
    /// Asks a neighbour whether it has the largest file of a job.
    FileQuery, "file-query", sealed: false, max: limits::BID_BYTES_MAX;
    /// The answer to that.
    FileReply, "file-reply", sealed: false, max: limits::BID_BYTES_MAX;
    /// The requester asks the native tasks of a lease to end, and wants what they have.
    NativeStop, "native-stop", sealed: false, max: limits::BID_BYTES_MAX;
    /// What native tasks have written and used so far.
    NativeProgress, "native-progress", sealed: false, max: 4 * limits::MESSAGE_BYTES_TARGET;
    /// A borrower asks its lender to delete its data, or the lender answers.
    NativeForget, "native-forget", sealed: false, max: limits::BID_BYTES_MAX;
}

impl Kind {
    /// Whether it is part of the base, whose bytes are the same in every release. Any other kind
    /// passes only between peers with an equal protocol number. specs/protocol/network.md §9.
    pub fn is_of_base(self) -> bool {
        matches!(
            self,
            Self::Payment
                | Self::Bill
                | Self::Gift
                | Self::DebtLimits
                | Self::FleetJoin
                | Self::FleetList
                | Self::MeshDigest
                | Self::MeshStatements
                | Self::MeshSightings
        )
    }
}

/// Checks the bounds of one kind of message. Every opened envelope has passed this check.
trait Check {
    fn check(&self) -> Result<(), BoundError>;
}

impl Check for Payment {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of statements",
            self.statements.len() <= STATEMENTS_MAX,
        )?;
        let fits = |statement: &Bytes| statement.len() <= limits::STATEMENT_BYTES_MAX;
        bounded(
            "the length of a statement",
            self.statements.iter().all(fits),
        )
    }
}

impl Check for JobSpec {
    fn check(&self) -> Result<(), BoundError> {
        bounded("the kind of job", !self.is_native())?;
        Self::check(self).map_err(|_| BoundError { what: "the job" })
    }
}
