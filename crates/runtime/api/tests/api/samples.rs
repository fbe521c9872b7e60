//! Values of the API's types in which every field is set, so that a lost one shows.

use pocketmesh_api::*;
use pocketmesh_types::{
    Auditors, BlobId, Credits, Exit, Fuel, Hash, JobId, JobSpec, NoBidReason, Outcome, Output,
    PeerId, PerGib, Policy, Price, ProfileId, Regime, Service, Unit, UnixTime, job::TaskLimits,
};
use std::collections::BTreeMap;

pub fn peer(n: u8) -> PeerId {
    PeerId([n; 32])
}

/// Jobs 0 and 1 share the first seven digits of their ids; all others differ from the first digit
/// on.
pub fn job_id(n: u8) -> JobId {
    let mut bytes = [n; 32];
    if n < 2 {
        bytes[..4].copy_from_slice(&[0xab, 0xcd, 0xef, 0x10 + n]);
    }
    JobId(Hash(bytes))
}

pub fn summary(n: u8) -> JobSummary {
    JobSummary {
        id: job_id(n),
        name: format!("job {n}"),
        state: JobState::Running,
        tasks: 10,
        done: 4,
        held: 3,
        running: 2,
        voided: 1,
        failed_tasks: 0,
        first_index: 0,
        native: false,
        owed: Credits(0),
        executions: 11,
        own_runs: 2,
        regime: CheckedBy::Audits(Regime::Big),
        created: UnixTime(1_700_000_000_000),
        finished: None,
        message: "running on 3 peers".into(),
        disk: None,
        waits_for: None,
        refused_for: None,
        uploaded: None,
        alone_ms: None,
        native_ms: None,
        paused: false,
        ending: false,
        suspensions: Vec::new(),
        warnings: Vec::new(),
        transfer: None,
        estimate: Some(Estimate {
            task_us: 250_000,
            runs: 8,
            here_ms: 1_250,
            fleet_ms: None,
            mesh_ms: Some(625),
            strangers_ms: 1_250,
        }),
    }
}

pub fn worker() -> WorkerRow {
    WorkerRow {
        peer: peer(2),
        price: Price(100),
        done: 5,
        accepted: 4,
        voided: 1,
        running: 2,
        late: 0,
        owed: Credits(u128::MAX),
        fees: Credits(7),
        state: WorkerState::Caught,
        note: Some("task 3: its output differs from ours".into()),
    }
}

pub fn promise() -> Promise {
    Promise {
        regime: CheckedBy::Audits(Regime::Big),
        error: Some(0.001),
        clique_error: None,
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        saboteurs: 0.2,
        auditors: Some(Auditors::Mesh),
        window: 1_000,
        audits: 101,
        executions: 1.101,
    }
}

pub fn cost() -> Cost {
    let claims = vec![RefutedClaim {
        peer: peer(2),
        task: 3,
        proof: Some("proofs/x.cbor".into()),
    }];
    Cost {
        executions: 21,
        own_runs: 2,
        paid: 20,
        paid_per_result: 2.2,
        all_per_result: 2.3,
        audits: 4,
        checks: 0,
        alone_ms: None,
        windows_final: 2,
        windows_voided: 1,
        refuted: 1,
        ran_once: Some(0),
        reopened: 0,
        workers: 3,
        saboteurs_seen: 1.0 / 3.0,
        since_restart: false,
        claims,
    }
}

pub fn reputation() -> Reputation {
    Reputation {
        peer: peer(2),
        claimed: 100,
        accepted: 90,
        refuted: 1,
        convicted: 1,
        served: 4,
        failed: 2,
        late: 3,
        windows_final: 5,
        windows_voided: 1,
        sent_bytes: 4_096,
        contested: 0,
        seconds: Some(0.25),
        delivers: 0.875,
        turned_away: true,
        proofs: vec!["proofs/x.cbor".into()],
    }
}

pub fn status() -> Status {
    Status {
        peer: peer(1),
        network: "main".into(),
        lacks_mesh: false,
        version: "0.1.0".into(),
        addresses: vec!["/ip4/127.0.0.1/tcp/4001".into()],
        uptime_ms: 5,
        peers: 2,
        reach: Default::default(),
        unreached: None,
        provide: Provide {
            active: true,
            cores: 2,
            memory: 1 << 30,
            price: Price(7),
            floor_per_gib: PerGib(3),
            unpaid: "idle".into(),
            running: 0,
            reason: "idle".into(),
        },
        rules: Rules::default(),
        why: Vec::new(),
        offers: Offers {
            heard: 3,
            bid: 2,
            won: 1,
            not_bid: BTreeMap::from([(NoBidReason::PriceTooLow, 1)]),
        },
        work: Work {
            executed: 9,
            accepted: 8,
            voided: 1,
            waited: 2,
        },
        jobs: JobCounts {
            active: 1,
            finished: 0,
        },
        storage: Storage {
            used: 7,
            needed: 5,
            quota: 9,
            jobs: vec![JobSpace {
                job: job_id(2),
                name: "job 2".into(),
                bytes: 4,
            }],
        },
        damage: Vec::new(),
        set_aside: Vec::new(),
        payments_stopped: None,
        disk_full: None,
        clock_ahead_ms: None,
        clocks: None,
        problems: Vec::new(),
        identity_elsewhere: false,
        is_free: false,
        native: Default::default(),
        services: Default::default(),
        working: Default::default(),
        trust: Default::default(),
    }
}

pub fn detail() -> JobDetail {
    JobDetail {
        summary: summary(2),
        files: Some(3),
        promise: promise(),
        cost: cost(),
        spending: spending(),
        workers: vec![worker()],
        results: None,
        failed: vec![failed()],
        offers: vec![OfferRow {
            attempt: 1,
            bids: 4,
            leases: 2,
            waited_ms: 210,
        }],
        events: vec![JobEvent {
            time: UnixTime(2),
            text: "offered".into(),
        }],
        not_kept: Vec::new(),
        native: None,
        unchecked: Vec::new(),
        retracted: None,
    }
}

pub fn submitted() -> Submitted {
    Submitted {
        notes: Vec::new(),
        id: job_id(0),
        tasks: 10,
        promise: promise(),
        spending: spending(),
    }
}

/// The whole stream of a job.
pub fn updates() -> [Update; 3] {
    let event = JobEvent {
        time: UnixTime(2),
        text: "a line\nwith a break and \"quotes\"".into(),
    };
    let last = JobSummary {
        state: JobState::Complete,
        ..summary(2)
    };
    [
        Update::Progress(summary(2)),
        Update::Event(event),
        Update::Progress(last),
    ]
}

/// The longest list that a task may have, with paths that JSON must escape.
pub fn task_files(index: u64) -> TaskFiles {
    let path = |n: usize| format!("{n:04}{}", "\"".repeat(160));
    let files = (0..4096).map(|n| OutputFile {
        path: path(n),
        blob: BlobId::of(b"f"),
        len: u64::MAX,
        mode: None,
        modified_ns: None,
        is_added: false,
    });
    TaskFiles {
        index,
        files: files.collect(),
        ..TaskFiles::default()
    }
}

pub fn spending() -> Spending {
    Spending {
        max_price: Price(10),
        per_gib: PerGib(20),
        budget: Some(Credits(u128::MAX)),
        owed: Credits(1_234_500),
        paid: Credits(1_000_000),
        levels: Credits(3),
        may_follow: Some(Credits(4)),
        per_result: Some(Credits(123_450)),
        expected: None,
    }
}

pub fn wallet() -> Wallet {
    let none = Credits(0);
    let account = Account {
        peer: peer(2),
        owes_us: Credits(1 << 100),
        owed_by_us: none,
        done_for_us: Credits(5),
        done_by_us: Credits((1 << 100) + 5),
        settled: none,
        reserved_by_us: Credits(7),
        reserved_for_it: none,
    };
    let remarks = vec![JobEvent {
        time: UnixTime(9),
        text: "a payment was not taken".into(),
    }];
    Wallet {
        peer: peer(1),
        accounts: vec![account],
        owed_to_us: account.owes_us,
        owed_by_us: none,
        stopped: Some("the journal could not be synced".into()),
        services: vec![ServiceTurnover {
            service: Service::Relay,
            unit: Unit::Bytes,
            sold: 1 << 30,
            earned: Credits(5_000 * Credits::NANO.0),
            bought: 7,
            spent: Credits(0),
        }],
        relayed: Default::default(),
        remarks,
    }
}

pub fn report(job: JobSummary) -> Report {
    Report {
        job: job.id,
        name: job.name,
        state: JobState::Complete,
        message: "every task has a result".into(),
        requester: peer(1),
        program: BlobId::of(b"p"),
        args: vec!["{index}".into()],
        reduce: None,
        profile: ProfileId(Hash::of(b"det-1")),
        provisional: false,
        promise: promise(),
        cost: cost(),
        spending: spending(),
        tasks: 10,
        done: 10,
        held: 0,
        voided: 1,
        executions: 21,
        fuel: Fuel(12_345),
        owed: Credits(1_234_500),
        created: job.created,
        finished: UnixTime(3),
        stdout: Output::of(b"out"),
        files: 3,
        workers: vec![worker()],
        failed: vec![failed()],
        custodian: None,
        outputs_apart: true,
        results: vec![TaskResult {
            exit_code: Some(0),
            index: 103,
            state: TaskState::Failed,
            stdout: 7,
            input: failed().input,
            trusted: None,
        }],
        not_kept: Vec::new(),
        unchecked: Vec::new(),
        retracted: None,
        working_folder: None,
        returns_since: None,
        has_lookups: false,
    }
}

fn failed() -> FailedTask {
    FailedTask {
        index: 103,
        exit: "trapped".into(),
        stderr: "wasm trap: integer divide by zero in mean\n".into(),
        input: Some(InputPart {
            file: "a.txt".into(),
            line: Some(1_501),
            start: 30_000,
            end: 31_000,
        }),
        device: None,
    }
}

/// A task of the job `id`, whose index is that of the request.
pub fn task(id: JobId, index: u64) -> JobTask {
    let empty = Output::of(b"");
    JobTask {
        job: id,
        is_unresolved: false,
        miss: None,
        spec: JobSpec {
            program: BlobId::of(b"p"),
            program_len: 1,
            name: "job".into(),
            args: vec!["{index}".into()],
            env: vec![("A".into(), "b".into())],
            files: empty,
            inputs: Output::default(),
            input_name: String::new(),
            folder: None,
            tasks: 20,
            first_index: 100,
            check: None,
            stream: false,
            ok_codes: vec![0, 10, 20],
            native: None,
            limits: TaskLimits::default(),
            policy: Policy::default(),
            max_price: Price(10),
            per_gib: PerGib(20),
            budget: Some(Credits(u128::MAX)),
            profile: ProfileId(Hash::of(b"det-1")),
            epoch: UnixTime(1_700_000_000_000),
            nonce: [9; 16],
        },
        task: (index - 100) as u32,
        outcome: Some(Outcome {
            exit: Exit::Code(-7),
            fuel: Fuel(3),
            stdout: Output::of(b"out"),
            stderr: empty,
            files: empty,
            files_bytes: 0,
        }),
        trusted: None,
    }
}
