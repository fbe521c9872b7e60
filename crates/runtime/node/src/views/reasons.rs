//! Turns the states of computing into [`Finding`]s, with the codes of [`pocketmesh_api::reason`].
//!
//! This file says why a job waits. The two sides of an auction have a file each, and so have the
//! limits of debt.

pub(crate) mod debt;
mod fate;
pub(crate) mod requester;
pub mod worker;

use crate::compute::job_notes::of_end;
pub use fate::Fate;
use pocketmesh_api::{Finding, reason::job};
use pocketmesh_blobs::store::Usage;
use pocketmesh_home::Size;
use pocketmesh_protocol::compute::{
    lifecycle::estimate::Bottleneck,
    status::{Refused, WaitReason},
};
use pocketmesh_types::text::{count, span};
use pocketmesh_wire::message::{Needs, Refusal};

pub use pocketmesh_api::reason::{EXPLAIN, NOTHING};

/// What a job waits for.
pub fn of_job(reason: &WaitReason, job: &Needs) -> Finding {
    let finding = of_wait(reason);
    match *reason {
        WaitReason::Refused { refused, .. }
        | WaitReason::Denied {
            refused: Some(refused),
            ..
        }
        | WaitReason::NoTrusted {
            refused: Some(refused),
        }
        | WaitReason::FewWorkers {
            refused: Some(refused),
            ..
        } => {
            let Refused { reason, limit, .. } = refused;
            let why = requester::of_refusal(Refusal { reason, limit }, job);
            Finding {
                text: format!("{}: {}", finding.text, why.text),
                remedy: why.remedy,
                ..finding
            }
        }
        _ => finding,
    }
}

fn of_wait(reason: &WaitReason) -> Finding {
    match *reason {
        WaitReason::Paused => job::JOB_PAUSED.finding(),
        WaitReason::DiskFull => job::DISK_FULL_HERE.finding(),
        WaitReason::IdentityElsewhere => job::IDENTITY_ELSEWHERE.finding(),
        WaitReason::NoPeers => job::NO_PEERS.finding(),
        WaitReason::NoConsent => job::NO_CONSENT.finding(),
        WaitReason::NeedsUnmet => job::NEEDS_UNMET.finding(),
        WaitReason::Queued => job::QUEUED.finding(),
        WaitReason::NoTrusted { .. } => job::NO_TRUSTED.finding(),
        WaitReason::NoMember => job::NO_MEMBER.finding(),
        WaitReason::NoMesh => job::NO_MESH.finding(),
        WaitReason::Turn { left } => job::TURN.saying(format!(
            "other jobs of this device were offered first, and peers accept a limited number \
             of offers a minute: this one is offered in {}",
            span(left)
        )),
        WaitReason::NextOffer => job::NEXT_OFFER.finding(),
        WaitReason::Bids { peers } => job::BIDS.saying(format!(
            "waiting for bids: {} heard the offer",
            count(peers as u64, "neighbour")
        )),
        WaitReason::Refused { refused, peers } if refused.peers >= peers => {
            requester::reason_of(refused.reason).saying("no peer bids")
        }
        WaitReason::Refused { refused, peers } => requester::reason_of(refused.reason)
            .saying(format!("{} of {peers} peers do not bid", refused.peers)),
        WaitReason::NoAnswer { offers } => job::NO_ANSWER.saying(format!(
            "no peer has answered any of {}",
            count(offers as u64, "offer")
        )),
        WaitReason::Distrusted { peers } => job::DISTRUSTED.saying(format!(
            "{} connected, and none may work for this job: each has returned a wrong result, \
             or withheld one",
            count(peers as u64, "peer")
        )),
        WaitReason::Denied { peers, refused } => job::DENIED_HERE.saying(format!(
            "you have denied {}, and {}",
            count(peers as u64, "connected peer"),
            refused.map_or(
                "no other can work for this job",
                |_| "the others do not bid"
            )
        )),
        WaitReason::Unfit { peers } => job::REQUIREMENT.saying(format!(
            "{} connected, and none meets `--require`",
            count(peers as u64, "peer")
        )),
        WaitReason::NoGain(Bottleneck::Checks) => job::CHECKS_TOO_DEAR.finding(),
        WaitReason::NoGain(Bottleneck::Line) => job::UPLOAD_TOO_SLOW.finding(),
        WaitReason::FewWorkers {
            workers,
            seats,
            refused,
        } => job::FEW_WORKERS.saying(format!(
            "{workers} of the {seats} workers that each task needs; {}",
            refused.map_or("waiting for more", |_| "others do not bid")
        )),
        WaitReason::Silent { workers } => job::WORKERS_SILENT.saying(format!(
            "{} stopped answering: if that lasts, the tasks go to others",
            count(workers as u64, "worker")
        )),
        WaitReason::Stalled { workers } => job::STALLED.saying(format!(
            "{} hired, but nothing is computed: files may still be on their way, or other jobs go \
             first there",
            count(workers as u64, "worker")
        )),
        WaitReason::Left(reason) => job::WORKERS_LEFT.saying(format!(
            "all workers have left, and the job will be offered again; the last one {}",
            of_end(reason)
        )),
        WaitReason::Resting { workers } => job::WORKERS_FAIL.saying(format!(
            "{} could not finish most tasks, and may try again after a minute",
            count(workers as u64, "worker")
        )),
        WaitReason::Payments { workers } => job::PAYMENTS.saying(format!(
            "{} will continue when earlier results are paid",
            count(workers as u64, "worker")
        )),
        WaitReason::PaymentsStopped => job::PAYMENTS_STOPPED.finding(),
        WaitReason::Audits { results } => job::AUDITS.saying(format!(
            "{} here, and held until their audits agree",
            count(results as u64, "result")
        )),
        WaitReason::Results { workers } => job::RESULTS.saying(format!(
            "{} finished all tasks that can be given out: the last results are on their way",
            count(workers as u64, "worker")
        )),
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
    job::QUOTA_FULL.saying(text)
}

/// This device has failed in another way than for lack of room.
pub fn of_device(cause: &str) -> Finding {
    job::DEVICE_FAILS.saying(format!("this device fails, and tries again: {cause}"))
}

#[cfg(test)]
pub(crate) mod tests;
