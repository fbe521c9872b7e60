//! Every reason as a [`Finding`]: a code for scripts, a sentence, and the next step.
//!
//! This file says why a job waits. The two sides of an auction have a file each, and so have the
//! limits of debt. A test writes all of them into specs/reasons.md.

pub(crate) mod debt;
pub(crate) mod requester;
pub mod worker;

use crate::{compute::job_notes::of_end, home::Size};
use pocketmesh_api::Finding;
use pocketmesh_blobs::store::Usage;
use pocketmesh_protocol::compute::status::{Refused, WaitReason};
use pocketmesh_types::text::{count, span};
use pocketmesh_wire::message::{Needs, Refusal, Standing};

/// The next step if all is well, or if the reason passes by itself.
pub const NOTHING: &str = "nothing to do";
const ASK_WORKERS: &str = "run `pocketmesh status --why` on them, or connect to more peers";
const CONNECT: &str = "`pocketmesh peers connect ADDRESS` or `bootstrap add ADDRESS`";
/// The next step if only the neighbours know more.
pub const EXPLAIN: &str = "`pocketmesh job explain` asks each neighbour";

/// What became of one offer at one worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Open,
    /// The worker did not bid.
    Refused(Refusal),
    /// The requester has answered the bid.
    Ranked(Standing),
    Unanswered,
    /// The answer does not follow from the disclosed bids.
    Rigged,
    /// The worker won, and gave up because its quota is full.
    NoRoom,
    /// The worker won, and could not fetch or compile the program.
    NoProgram,
    /// The worker won, and gave up because it was not paid.
    Unpaid,
}

impl Fate {
    /// The name that scripts rely on, the same on both sides.
    fn code(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Refused(refusal) => refusal.reason.name(),
            Self::Ranked(Standing::Won) => "won",
            Self::Ranked(Standing::TooDear) => "outbid",
            Self::Ranked(Standing::NotDrawn) => "lost_draw",
            Self::Ranked(Standing::AboveCeiling) => "above_ceiling",
            Self::Ranked(Standing::Late) => "late",
            Self::Ranked(Standing::SamePrefix) => "same_prefix",
            Self::Ranked(Standing::SecondBid) => "second_bid",
            Self::Ranked(Standing::Distrusted) => "distrusted",
            Self::Unanswered => "unanswered",
            Self::Rigged => "rigged",
            Self::NoRoom => "no_room",
            Self::NoProgram => "no_program",
            Self::Unpaid => "unpaid",
        }
    }
}

/// A finding on one line: its sentence, and the next step if there is anything to do.
pub fn line(Finding { text, remedy, .. }: &Finding) -> String {
    if remedy == NOTHING {
        text.clone()
    } else {
        format!("{text}: {remedy}")
    }
}

/// The code of a reason why a job waits. Scripts may rely on these names.
fn code(reason: &WaitReason) -> &'static str {
    match reason {
        WaitReason::Paused => "job_paused",
        WaitReason::DiskFull => "disk_full_here",
        WaitReason::IdentityElsewhere => "identity_elsewhere",
        WaitReason::NoPeers => "no_peers",
        WaitReason::NoMember => "no_member",
        WaitReason::NoConsent => "no_consent",
        WaitReason::Turn { .. } => "turn",
        WaitReason::NextOffer => "next_offer",
        WaitReason::Bids { .. } => "bids",
        WaitReason::Refused { refused, .. } => refused.reason.name(),
        WaitReason::NoAnswer { .. } => "no_answer",
        WaitReason::Distrusted { .. } => "distrusted",
        WaitReason::Denied { .. } => "denied_here",
        WaitReason::Unfit { .. } => "requirement",
        WaitReason::FewWorkers { .. } => "few_workers",
        WaitReason::Silent { .. } => "workers_silent",
        WaitReason::Stalled { .. } => "stalled",
        WaitReason::Left(_) => "workers_left",
        WaitReason::Resting { .. } => "workers_fail",
        WaitReason::Payments { .. } => "payments",
        WaitReason::PaymentsStopped => "payments_stopped",
        WaitReason::Audits { .. } => "audits",
        WaitReason::Results { .. } => "results",
    }
}

/// What a job waits for.
pub fn of_job(reason: &WaitReason, job: &Needs) -> Finding {
    let finding = Finding::new(code(reason), text_of(reason), remedy_of(reason));
    match *reason {
        WaitReason::Refused { refused, .. }
        | WaitReason::Denied {
            refused: Some(refused),
            ..
        }
        | WaitReason::FewWorkers {
            refused: Some(refused),
            ..
        } => {
            let Refused { reason, limit, .. } = refused;
            let why = requester::of_refusal(Refusal { reason, limit }, job);
            Finding {
                code: finding.code,
                text: format!("{}: {}", finding.text, why.text),
                remedy: why.remedy,
            }
        }
        _ => finding,
    }
}

fn text_of(reason: &WaitReason) -> String {
    match *reason {
        WaitReason::Paused => "the job is paused".into(),
        WaitReason::DiskFull => "this device's disk is full".into(),
        WaitReason::IdentityElsewhere => {
            "another device uses the identity of this one, and gets its messages".into()
        }
        WaitReason::NoPeers => "no peer is connected".into(),
        WaitReason::NoConsent => {
            "no device that is connected and may work allows your native tasks".into()
        }
        WaitReason::NoMember => "the job may not leave your fleet, and no member takes it".into(),
        WaitReason::Turn { left } => format!(
            "other jobs of this device were offered first, and peers accept a limited number \
             of offers a minute: this one is offered in {}",
            span(left)
        ),
        WaitReason::NextOffer => "about to be offered".into(),
        WaitReason::Bids { peers } => format!(
            "waiting for bids: {} heard the offer",
            count(peers as u64, "neighbour")
        ),
        WaitReason::Refused { refused, peers } if refused.peers >= peers => "no peer bids".into(),
        WaitReason::Refused { refused, peers } => {
            format!("{} of {peers} peers do not bid", refused.peers)
        }
        WaitReason::NoAnswer { offers } => format!(
            "no peer has answered any of {}",
            count(offers as u64, "offer")
        ),
        WaitReason::Distrusted { peers } => format!(
            "{} connected, and none may work for this job: each has returned a wrong result, \
             or withheld one",
            count(peers as u64, "peer")
        ),
        WaitReason::Denied { peers, refused } => format!(
            "you have denied {}, and {}",
            count(peers as u64, "connected peer"),
            refused.map_or(
                "no other can work for this job",
                |_| "the others do not bid"
            )
        ),
        WaitReason::Unfit { peers } => format!(
            "{} connected, and none meets `--require`",
            count(peers as u64, "peer")
        ),
        WaitReason::FewWorkers {
            workers,
            seats,
            refused,
        } => format!(
            "{workers} of the {seats} workers that each task needs; {}",
            refused.map_or("waiting for more", |_| "others do not bid")
        ),
        WaitReason::Silent { workers } => format!(
            "{} stopped answering: if that lasts, the tasks go to others",
            count(workers as u64, "worker")
        ),
        WaitReason::Stalled { workers } => format!(
            "{} hired, but nothing is computed: files may still be on their way, or other jobs go \
             first there",
            count(workers as u64, "worker")
        ),
        WaitReason::Left(reason) => format!(
            "all workers have left, and the job will be offered again; the last one {}",
            of_end(reason)
        ),
        WaitReason::Resting { workers } => format!(
            "{} could not finish most tasks, and may try again after a minute",
            count(workers as u64, "worker")
        ),
        WaitReason::Payments { workers } => format!(
            "{} will continue when earlier results are paid",
            count(workers as u64, "worker")
        ),
        WaitReason::PaymentsStopped => {
            "the workers wait to be paid, but this device makes no payments".into()
        }
        WaitReason::Audits { results } => format!(
            "{} here, and held until their audits agree",
            count(results as u64, "result")
        ),
        WaitReason::Results { workers } => format!(
            "{} finished all tasks that can be given out: the last results are on their way",
            count(workers as u64, "worker")
        ),
    }
}

fn remedy_of(reason: &WaitReason) -> &'static str {
    match reason {
        WaitReason::Paused => "`pocketmesh job resume` continues it",
        WaitReason::Stalled { .. } => ASK_WORKERS,
        WaitReason::Silent { .. } => "`pocketmesh doctor` checks this device's connection",
        WaitReason::DiskFull => "free some space, and the job continues by itself",
        WaitReason::IdentityElsewhere => {
            "stop that device, and create a peer of its own there with `pocketmesh init`"
        }
        WaitReason::NoPeers | WaitReason::Distrusted { .. } => CONNECT,
        WaitReason::NoConsent => {
            "run `pocketmesh native allow NAME` on one; `pocketmesh native list` shows them"
        }
        WaitReason::Denied { .. } => "see `pocketmesh deny list`, or connect to more peers",
        WaitReason::NoMember => "`pocketmesh fleet list` shows which members are connected",
        WaitReason::Refused { .. }
        | WaitReason::NoAnswer { .. }
        | WaitReason::Unfit { .. }
        | WaitReason::FewWorkers { .. }
        | WaitReason::Left(_) => EXPLAIN,
        WaitReason::Resting { .. } => "`pocketmesh job describe` shows more",
        WaitReason::PaymentsStopped => "`pocketmesh status` says why",
        WaitReason::Turn { .. }
        | WaitReason::NextOffer
        | WaitReason::Bids { .. }
        | WaitReason::Payments { .. }
        | WaitReason::Audits { .. }
        | WaitReason::Results { .. } => NOTHING,
    }
}

/// Why a job waits for room in the blob store, which the protocol does not know.
pub fn of_quota(usage: &Usage) -> Finding {
    let text = format!(
        "the storage quota of this device is full: {} of {} are still needed, and an output does \
         not fit",
        Size(usage.pinned_bytes),
        Size(usage.quota_bytes),
    );
    let remedy = "fetch or remove results (`pocketmesh job list --wide`), or allow more with \
        `pocketmesh config set storage.quota SIZE`";
    Finding::new("quota_full", text, remedy)
}

#[cfg(test)]
pub(crate) mod tests;
