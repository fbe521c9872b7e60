//! Why a job waits, and why a worker does not bid, in sentences for their owners.
//!
//! Each cause has a code for scripts and a sentence of its own, which says what can be done about
//! it. specs/jobs.md §11 lists them all.

use crate::{clock::wall, home::Size};
use pocketmesh_blobs::store::Usage;
use pocketmesh_protocol::{
    effect::LeaseEnded,
    status::{Refused, WaitReason},
};
use pocketmesh_types::{
    JobSpec, NoBidReason,
    text::{count, span},
};
use pocketmesh_wire::message::{DeclineReason, EndReason};
use std::time::Duration;

/// The code of the one reason that the protocol does not know: there is no room for the job's data.
pub const QUOTA_FULL: &str = "quota_full";

/// The code of a reason why a job waits. Scripts may rely on these names.
pub fn code(reason: &WaitReason) -> &'static str {
    match reason {
        WaitReason::DiskFull => "disk_full_here",
        WaitReason::IdentityElsewhere => "identity_elsewhere",
        WaitReason::NoPeers => "no_peers",
        WaitReason::Turn { .. } => "turn",
        WaitReason::NextOffer => "next_offer",
        WaitReason::Bids { .. } => "bids",
        WaitReason::Refused { refused, .. } => refused.reason.name(),
        WaitReason::NoAnswer { .. } => "no_answer",
        WaitReason::Distrusted { .. } => "distrusted",
        WaitReason::FewWorkers { .. } => "few_workers",
        WaitReason::Silent { .. } => "workers_silent",
        WaitReason::Left(_) => "workers_left",
        WaitReason::Resting { .. } => "workers_fail",
        WaitReason::Payments { .. } => "payments",
        WaitReason::PaymentsStopped => "payments_stopped",
        WaitReason::Audits { .. } => "audits",
        WaitReason::Results { .. } => "results",
    }
}

/// What a job waits for.
pub fn of_job(reason: &WaitReason, job: &JobSpec) -> String {
    match reason {
        WaitReason::DiskFull => {
            "this device's disk is full: free some space, and the job continues by itself".into()
        }
        WaitReason::IdentityElsewhere => {
            "another device uses the identity of this one, and gets its messages: stop that \
             device, and create a peer of its own there with `pocketmesh init`"
                .into()
        }
        WaitReason::NoPeers => {
            "no peer is connected: `pocketmesh peers connect ADDRESS` or `bootstrap add ADDRESS`"
                .into()
        }
        WaitReason::Turn { left } => format!(
            "other jobs of this device were offered first, and peers accept a limited number of \
             offers a minute: this one is offered in {}",
            span(*left)
        ),
        WaitReason::NextOffer => "about to be offered".into(),
        WaitReason::Bids { peers } => format!(
            "waiting for bids: {} heard the offer",
            count(*peers as u64, "neighbour")
        ),
        WaitReason::Refused { refused, peers } if refused.peers >= *peers => {
            format!("no peer bids: {}", why(refused, job))
        }
        WaitReason::Refused { refused, peers } => format!(
            "{} of {peers} peers do not bid: {}",
            refused.peers,
            why(refused, job)
        ),
        WaitReason::NoAnswer { offers } => format!(
            "no peer has answered any of {}: `pocketmesh status` on the other devices says what \
             keeps them from bidding",
            count(*offers as u64, "offer")
        ),
        WaitReason::Distrusted { peers } => format!(
            "{} connected, and none may work for this job: each has returned a wrong result, or \
             withheld one",
            count(*peers as u64, "peer")
        ),
        WaitReason::FewWorkers {
            workers,
            seats,
            refused,
        } => few(*workers, *seats, *refused, job),
        WaitReason::Silent { workers } => format!(
            "{} stopped answering: if that lasts, the tasks go to others",
            count(*workers as u64, "worker")
        ),
        WaitReason::Left(reason) => format!(
            "all workers have left, and the job will be offered again; the last one {}",
            of_end(*reason)
        ),
        WaitReason::Resting { workers } => format!(
            "{} could not finish most tasks, and may try again after a minute: `pocketmesh job \
             describe` shows more",
            count(*workers as u64, "worker")
        ),
        WaitReason::Payments { workers } => format!(
            "{} will continue when earlier results are paid",
            count(*workers as u64, "worker")
        ),
        WaitReason::PaymentsStopped => {
            "the workers wait to be paid, but this device makes no payments: `pocketmesh status` \
             says why"
                .into()
        }
        WaitReason::Audits { results } => format!(
            "{} here, and held until their audits agree",
            count(*results as u64, "result")
        ),
        WaitReason::Results { workers } => format!(
            "{} finished all tasks that can be given out: the last results are on their way",
            count(*workers as u64, "worker")
        ),
    }
}

/// Why a job waits for room in the blob store.
pub fn of_quota(usage: &Usage) -> String {
    format!(
        "the storage quota of this device is full: {} of {} are still needed, and an output does \
         not fit; fetch or remove results (`pocketmesh job list --wide`), or raise `quota`",
        Size(usage.pinned_bytes),
        Size(usage.quota_bytes),
    )
}

fn few(workers: usize, seats: usize, refused: Option<Refused>, job: &JobSpec) -> String {
    let others = match refused {
        Some(refused) => format!("others do not bid: {}", why(&refused, job)),
        None => "waiting for more".into(),
    };
    format!("{workers} of the {seats} workers that each task needs; {others}")
}

/// Why peers do not bid for a job.
fn why(refused: &Refused, job: &JobSpec) -> String {
    let limit = refused.limit.unwrap_or_default();
    match refused.reason {
        NoBidReason::Paused => "their owners do not let them work now".into(),
        NoBidReason::DiskFull => "their disks are full".into(),
        NoBidReason::JournalFailed => {
            "their journals have failed, so that nobody could pay them".into()
        }
        NoBidReason::OtherProfile => {
            "they run programs in another way: use the same version of pocketmesh on all devices"
                .into()
        }
        NoBidReason::PriceTooLow => format!(
            "they ask at least {limit} nano-credits per gigafuel, and the job pays up to {}: raise \
             `--max-price`",
            job.max_price.0
        ),
        NoBidReason::BytesPriceTooLow => format!(
            "they ask at least {limit} nano-credits per GiB, and the job pays {}: raise \
             `--per-gib`",
            job.per_gib.0
        ),
        NoBidReason::MemoryTooLarge => format!(
            "a task may use {} of memory, and they allow at most {}: lower `--memory`",
            Size(job.limits.memory),
            Size(limit)
        ),
        NoBidReason::TimeTooLong => format!(
            "a task may take {}, and they allow strangers at most {}: lower `--timeout`",
            span(Duration::from_millis(job.limits.wall_ms)),
            span(Duration::from_millis(limit))
        ),
        NoBidReason::Expired => format!(
            "the offer is out of date by their clocks, which differ from this device's by {}: \
             correct the clock that is wrong",
            span(Duration::from_millis(limit.abs_diff(wall().0)))
        ),
        NoBidReason::NoCredit => {
            "they have no trust left for this device: it has to work for them first".into()
        }
        NoBidReason::Unjust => {
            "they say that this device has rejected a correct result of theirs".into()
        }
        NoBidReason::ProgramsRefused => {
            "they could not compile the last programs of this device, and try none for ten minutes"
                .into()
        }
        NoBidReason::Silent => {
            "they got no answer to earlier bids, and try again within ten minutes".into()
        }
        NoBidReason::Unreachable => "they cannot connect to this device".into(),
        NoBidReason::Busy => "they are busy with other jobs".into(),
        NoBidReason::NotDrawn => "others were drawn to bid".into(),
    }
}

/// How a worker's lease ended, after the worker's name.
pub fn of_end(reason: LeaseEnded) -> &'static str {
    match reason {
        LeaseEnded::Ended(EndReason::JobDone) => "served its lease to the end",
        LeaseEnded::Ended(EndReason::JobStopped) => "was told that the job is stopped",
        LeaseEnded::Ended(EndReason::Silent) => "did not answer in time: its tasks go to others",
        LeaseEnded::Ended(EndReason::Refuted) => "is excluded: all its open claims are void",
        LeaseEnded::Ended(EndReason::Unknown) => "no longer has a lease",
        LeaseEnded::Disconnected => "disconnected: its tasks go to others",
        LeaseEnded::Declined(reason) => match reason {
            DeclineReason::Busy => "gave up its lease for other work",
            DeclineReason::DevicePaused => "stopped: its device may not work now",
            DeclineReason::NotAsOffered => "declined its lease: it differs from the offer",
            DeclineReason::ProgramUnavailable => {
                "could not fetch the program or its files from this device"
            }
            DeclineReason::NoRoom => "has no room for the program or its files in its quota",
            DeclineReason::ProgramRefused => "cannot run the program",
            DeclineReason::NoCredit => "has no trust left for this device, or was not paid in time",
            DeclineReason::Unjust => "says that this device has rejected a correct result",
            DeclineReason::DearerThanOffered => {
                "gave up its lease: the tasks need far more fuel than the offer said, or it runs \
                 them far more slowly than others"
            }
            DeclineReason::Unknown => "was restarted, and no longer knows its lease",
        },
    }
}

/// Why this device did not bid for offers of others.
pub fn of_worker(reason: NoBidReason) -> &'static str {
    match reason {
        NoBidReason::Paused => "this device was paused or switched off: see `status --why`",
        NoBidReason::DiskFull => "this device's disk was full",
        NoBidReason::JournalFailed => "this device's journal has failed, so nobody could pay it",
        NoBidReason::OtherProfile => {
            "the jobs need another way to run programs: use the newest version of pocketmesh"
        }
        NoBidReason::PriceTooLow => "they paid less for fuel than `price` in [provide]",
        NoBidReason::BytesPriceTooLow => {
            "they paid less for data than `floor_per_gib` in [provide]"
        }
        NoBidReason::MemoryTooLarge => {
            "a task could use more memory than it gets here: `memory` divided by `cores` in \
             [provide]"
        }
        NoBidReason::TimeTooLong => {
            "a stranger's task could take longer than `max_task_time` in [provide]"
        }
        NoBidReason::Expired => "they were out of date by this device's clock",
        NoBidReason::NoCredit => "the requesters owe this device too much: `unpaid` in [provide]",
        NoBidReason::Unjust => "the requesters have rejected correct results of this device",
        NoBidReason::ProgramsRefused => {
            "the requesters had sent several programs that could not be compiled"
        }
        NoBidReason::Silent => "the requesters had not answered earlier bids",
        NoBidReason::Unreachable => "this device could not connect to the requesters",
        NoBidReason::Busy => "all cores were promised to others",
        NoBidReason::NotDrawn => "others were drawn to bid",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pins::tests::job;
    use pocketmesh_types::{PerGib, Price, job::TaskLimits, limits};
    use std::collections::BTreeSet;

    /// The page that lists all reasons.
    const PAGE: &str = include_str!("../../../specs/jobs.md");

    fn spec() -> JobSpec {
        JobSpec {
            limits: TaskLimits {
                memory: 1 << 30,
                ..TaskLimits::default()
            },
            max_price: Price(1_000),
            per_gib: PerGib(25_000),
            ..job(1)
        }
    }

    fn refused(reason: NoBidReason) -> Refused {
        let limit = match reason {
            NoBidReason::PriceTooLow => Some(1_200),
            NoBidReason::BytesPriceTooLow => Some(30_000),
            NoBidReason::MemoryTooLarge => Some(64 << 20),
            NoBidReason::TimeTooLong => Some(limits::DEFAULT_TASK_WALL_MS / 10),
            NoBidReason::Expired => Some(wall().0 + 7_230_000),
            _ => None,
        };
        Refused {
            reason,
            peers: 2,
            limit,
        }
    }

    fn reasons() -> Vec<WaitReason> {
        let refusals = NoBidReason::ALL.map(|reason| WaitReason::Refused {
            refused: refused(reason),
            peers: 2,
        });
        let others = [
            WaitReason::DiskFull,
            WaitReason::IdentityElsewhere,
            WaitReason::NoPeers,
            WaitReason::Turn {
                left: Duration::from_secs(42),
            },
            WaitReason::NextOffer,
            WaitReason::Bids { peers: 3 },
            WaitReason::NoAnswer { offers: 3 },
            WaitReason::Distrusted { peers: 2 },
            WaitReason::FewWorkers {
                workers: 1,
                seats: 2,
                refused: None,
            },
            WaitReason::Silent { workers: 2 },
            WaitReason::Left(LeaseEnded::Disconnected),
            WaitReason::Resting { workers: 2 },
            WaitReason::Payments { workers: 2 },
            WaitReason::PaymentsStopped,
            WaitReason::Audits { results: 50 },
            WaitReason::Results { workers: 2 },
        ];
        refusals.into_iter().chain(others).collect()
    }

    #[test]
    fn no_sentence_and_no_code_stands_for_two_causes() {
        let reasons = reasons();
        let codes: BTreeSet<&str> = reasons.iter().map(code).collect();
        let sentences: BTreeSet<String> = reasons
            .iter()
            .map(|reason| of_job(reason, &spec()))
            .collect();
        let to_workers: BTreeSet<&str> = NoBidReason::ALL.map(of_worker).into();
        assert_eq!(codes.len(), reasons.len());
        assert_eq!(sentences.len(), reasons.len());
        assert_eq!(to_workers.len(), NoBidReason::ALL.len());
    }

    #[test]
    fn the_specification_lists_every_reason_as_people_read_it() {
        for reason in reasons() {
            let row = format!("| `{}` | {} |", code(&reason), of_job(&reason, &spec()));
            assert!(
                PAGE.contains(&row),
                "specs/jobs.md §11 lacks this row: {row}"
            );
        }
        for reason in NoBidReason::ALL {
            let row = format!("| `{}` | {} |", reason.name(), of_worker(reason));
            assert!(
                PAGE.contains(&row),
                "specs/jobs.md §11 lacks this row: {row}"
            );
        }
    }

    #[test]
    fn the_specification_lists_what_the_protocol_does_not_know() {
        let usage = Usage {
            blobs: 9,
            used_bytes: 1 << 30,
            pinned_bytes: 900 << 20,
            quota_bytes: 1 << 30,
        };
        let row = format!("| `{QUOTA_FULL}` | {} |", of_quota(&usage));
        assert!(
            PAGE.contains(&row),
            "specs/jobs.md §11 lacks this row: {row}"
        );
        assert!(reasons().iter().all(|reason| code(reason) != QUOTA_FULL));
    }

    #[test]
    fn a_job_with_some_of_its_workers_says_why_the_others_are_missing() {
        let wait = WaitReason::FewWorkers {
            workers: 1,
            seats: 2,
            refused: Some(refused(NoBidReason::Busy)),
        };
        assert_eq!(
            of_job(&wait, &spec()),
            "1 of the 2 workers that each task needs; others do not bid: they are busy with other \
             jobs"
        );
        let some = WaitReason::Refused {
            refused: refused(NoBidReason::DiskFull),
            peers: 3,
        };
        assert_eq!(
            of_job(&some, &spec()),
            "2 of 3 peers do not bid: their disks are full"
        );
    }
}
