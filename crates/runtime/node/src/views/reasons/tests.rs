//! Checks that the declared reasons are what the daemon says.

use super::*;
use crate::device::words::of_rule;
use pocketmesh_api::{
    Reason,
    reason::{self, line},
};
use pocketmesh_device::Reason as Rule;
use pocketmesh_ledger::record::Debtor;
use pocketmesh_protocol::compute::LeaseEnded;
use pocketmesh_types::{
    BlobId, Hash, JobId, NoBidReason, PerGib, Price, ProfileId, Service, UnixTime,
    factors::Requirements, job::TaskLimits, limits,
};
use pocketmesh_wire::message::Standing;
use std::{collections::BTreeSet, time::Duration};

/// The job of the examples.
pub fn needs() -> Needs {
    let name = Hash([0; 32]);
    Needs {
        job: JobId(name),
        program: BlobId(name),
        profile: ProfileId(name),
        limits: TaskLimits {
            memory: 1 << 30,
            ..TaskLimits::default()
        },
        ceiling: Price(1_000),
        per_gib: PerGib(25_000),
        expires: UnixTime(0) + limits::OFFER_LIFE,
    }
}

fn refusal(reason: NoBidReason) -> Refusal {
    let limit = match reason {
        NoBidReason::PriceTooLow => Some(1_200),
        NoBidReason::BytesPriceTooLow => Some(30_000),
        NoBidReason::MemoryTooLarge => Some(64 << 20),
        NoBidReason::TimeTooLong => Some(60_000),
        NoBidReason::Expired => Some(7_200_000),
        _ => None,
    };
    Refusal { reason, limit }
}

fn fates() -> impl Iterator<Item = Fate> {
    let standings = [
        Standing::Won,
        Standing::TooDear,
        Standing::NotDrawn,
        Standing::AboveCeiling,
        Standing::Late,
        Standing::SecondBid,
        Standing::Distrusted,
    ];
    let others = [
        Fate::Open,
        Fate::Unanswered,
        Fate::Rigged,
        Fate::NoRoom,
        Fate::NoProgram,
        Fate::Unpaid,
    ];
    let refusals = NoBidReason::ALL.map(refusal).map(Fate::Refused);
    refusals
        .into_iter()
        .chain(standings.map(Fate::Ranked))
        .chain(others)
}

fn waits() -> [WaitReason; 27] {
    [
        WaitReason::Paused,
        WaitReason::DiskFull,
        WaitReason::IdentityElsewhere,
        WaitReason::NoPeers,
        WaitReason::NoMember,
        WaitReason::NoMesh,
        WaitReason::NoConsent,
        WaitReason::NeedsUnmet,
        WaitReason::NoTrusted { refused: None },
        WaitReason::Turn {
            left: Duration::from_secs(42),
        },
        WaitReason::NextOffer,
        WaitReason::Bids { peers: 3 },
        WaitReason::NoAnswer { offers: 3 },
        WaitReason::Distrusted { peers: 2 },
        WaitReason::Denied {
            peers: 2,
            refused: None,
        },
        WaitReason::Unfit { peers: 2 },
        WaitReason::NoGain(Bottleneck::Checks),
        WaitReason::NoGain(Bottleneck::Line),
        WaitReason::FewWorkers {
            workers: 1,
            seats: 2,
            refused: None,
        },
        WaitReason::Silent { workers: 2 },
        WaitReason::Stalled { workers: 2 },
        WaitReason::Left(LeaseEnded::Disconnected),
        WaitReason::Resting { workers: 2 },
        WaitReason::Payments { workers: 2 },
        WaitReason::PaymentsStopped,
        WaitReason::Audits { results: 50 },
        WaitReason::Results { workers: 2 },
    ]
}

/// The tables that have examples.
fn tables() -> impl Iterator<Item = Vec<Finding>> {
    let tables = [
        reason::job::ALL,
        reason::neighbour::ALL,
        reason::device::ALL,
        reason::offer::ALL,
        reason::debt::ALL,
    ];
    tables
        .into_iter()
        .map(|table| table.iter().copied().map(Reason::finding).collect())
}

/// What the daemon says in the situations of these tables.
fn examples() -> [Vec<Finding>; 5] {
    let usage = Usage {
        blobs: 9,
        used_bytes: 1 << 30,
        pinned_bytes: 900 << 20,
        quota_bytes: 1 << 30,
    };
    let cause = "Too many open files (os error 24)";
    let waits = waits().map(|wait| of_job(&wait, &needs()));
    let require: Requirements = "country=DE".parse().expect("valid");
    let unmet = require.unmet(&Default::default());
    let theirs = fates()
        .filter(|&fate| fate != Fate::Rigged)
        .map(|fate| requester::of_fate(fate, &needs()));
    [
        [&[of_quota(&usage), of_device(cause)][..], &waits].concat(),
        theirs.chain(unmet.as_ref().map(requester::unfit)).collect(),
        Rule::ALL.map(of_rule).into(),
        fates().map(worker::of_fate).collect(),
        [Debtor::Us, Debtor::Them]
            .map(|debtor| debt::finding(debtor, Some(Service::Relay), "PEER"))
            .into(),
    ]
}

#[test]
fn no_sentence_and_no_code_stands_for_two_causes() {
    for table in examples() {
        let codes: BTreeSet<_> = table.iter().map(|finding| &finding.code).collect();
        let sentences: BTreeSet<_> = table.iter().map(|finding| &finding.text).collect();
        assert_eq!([codes.len(), sentences.len()], [table.len(); 2]);
    }
}

#[test]
fn the_declared_examples_are_what_people_read() {
    for (table, examples) in tables().zip(examples()) {
        for example in examples {
            assert!(table.contains(&example), "{example:?}");
        }
    }
}

#[test]
fn rules_and_refusals_have_their_names_as_codes() {
    for rule in Rule::ALL {
        assert_eq!(of_rule(rule).code, rule.name());
    }
    for reason in NoBidReason::ALL {
        assert_eq!(worker::of_refusal(reason).code, reason.name());
        assert_eq!(requester::reason_of(reason).code(), reason.name());
    }
}

#[test]
fn a_job_with_some_of_its_workers_says_why_the_others_are_missing() {
    let refused = Refused {
        reason: NoBidReason::Busy,
        peers: 2,
        limit: None,
    };
    let few = WaitReason::FewWorkers {
        workers: 1,
        seats: 2,
        refused: Some(refused),
    };
    assert_eq!(
        of_job(&few, &needs()).text,
        "1 of the 2 workers that each task needs; others do not bid: they are busy with other jobs"
    );
    assert_eq!(
        line(&of_job(
            &WaitReason::Refused { refused, peers: 3 },
            &needs()
        )),
        "2 of 3 peers do not bid: they are busy with other jobs: wait, or connect to more peers"
    );
}
