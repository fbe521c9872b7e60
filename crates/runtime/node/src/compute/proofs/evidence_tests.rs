//! Proofs from a real execution: a wrong claim is proved, a right one is not, and no byte can be
//! changed.

use super::*;
use pocketmesh_home::{SandboxBackend, SandboxExecutor};
use pocketmesh_local::{self as local, Blobs, LocalTask, run, task_of};
use pocketmesh_protocol::{Run, RunId};
use pocketmesh_types::{
    Exit, Fuel, LeaseId, Output, Policy, Price, ProfileId, UnixTime, job::TaskLimits,
};
use pocketmesh_wire::Key;
use std::sync::Arc;

const SETTINGS: Sandbox = Sandbox {
    executor: SandboxExecutor::InProcess,
    backend: SandboxBackend::Compiled,
};

fn guest(name: &str) -> Vec<u8> {
    std::fs::read(format!(
        "{}/../../guests/wasm/{name}.wasm",
        env!("CARGO_MANIFEST_DIR")
    ))
    .expect("a guest")
}

fn profile() -> ProfileId {
    run(
        LocalTask {
            program: local::Module::Bytes(guest("noop")),
            name: "noop".into(),
            ..LocalTask::default()
        },
        SETTINGS,
    )
    .expect("it runs")
    .profile
}

/// Stores a program that counts words and `text`, and returns a job whose task 0 reads this text.
fn job(store: &Store, text: &[u8], profile: ProfileId) -> (JobSpec, TaskInput) {
    let program = guest("wordcount");
    store.put(&program).expect("stored");
    store.put(text).expect("stored");
    let job = JobSpec {
        program: BlobId::of(&program),
        program_len: program.len() as u64,
        name: "count".into(),
        args: vec![],
        env: vec![],
        files: Output::of(b""),
        inputs: Output::default(),
        input_name: String::new(),
        folder: None,
        tasks: 3,
        first_index: 0,
        check: None,
        stream: false,
        ok_codes: Vec::new(),
        native: None,
        limits: TaskLimits {
            memory: 64 << 20,
            ..TaskLimits::default()
        },
        policy: Policy::Replicas(1),
        max_price: Price(1),
        per_gib: pocketmesh_types::PerGib(0),
        budget: None,
        profile,
        epoch: UnixTime(7),
        nonce: [9; 16],
    };
    (job, TaskInput::Blob(BlobId::of(text), text.len() as u64))
}

/// The true outcome of task 0.
fn truth(store: &Store, job: &JobSpec, input: &TaskInput) -> Outcome {
    let mut blobs = Blobs::default();
    blobs.keep(store.get(job.program, 1 << 20).expect("the program"));
    let TaskInput::Blob(id, len) = *input else {
        panic!("a blob")
    };
    let id_of_job = JobId(envelope::id(&job.clone().into()));
    let task = task_of(
        Run::of_task(RunId(0), job, &id_of_job, 0, input.clone()),
        store.get(id, len).expect("the input").into(),
        Arc::default(),
    );
    local::execute(task, blobs, SETTINGS.into(), job.profile)
        .expect("it runs")
        .outcome
}

fn proof(
    store: &Store,
    (job, input): (JobSpec, TaskInput),
    claimed: Outcome,
    stated: Outcome,
) -> Vec<u8> {
    let worker = Key::from_seed(&[1; 32]);
    let requester = Key::from_seed(&[2; 32]);
    let id = JobId(envelope::id(&job.clone().into()));
    let row = |task, outcome| Claimed {
        task,
        input: input.id(),
        outcome,
        salt: None,
    };
    let claim = Message::from(Claim {
        job: id,
        lease: LeaseId::default(),
        profile: job.profile,
        results: vec![row(2, stated), row(0, claimed)],
    });
    let void = Void {
        job: id,
        lease: LeaseId::default(),
        task: 0,
        claim: ClaimId(envelope::id(&claim)),
        input: input.clone(),
        outcome: stated,
    };
    let claim = Envelope::seal(&claim, vec![b"attached".to_vec().into()], &worker)
        .without_attachments()
        .encode();
    let void = Envelope::seal(&void.into(), vec![], &requester).encode();
    Proof::gather(
        store,
        Parts {
            job,
            claim,
            void,
            task: 0,
            input,
        },
    )
    .encode()
}

fn wrong(outcome: Outcome) -> Outcome {
    Outcome {
        fuel: Fuel(outcome.fuel.0 + 1),
        ..outcome
    }
}

#[test]
fn a_wrong_claim_is_proved_and_a_right_one_is_not() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = Store::open(folder.path(), 1 << 30).expect("a store");
    let made = job(
        &store,
        &b"some words and some more\n".repeat(400),
        profile(),
    );
    let right = truth(&store, &made.0, &made.1);
    let verdict = |claimed, stated| {
        let evidence = read(&proof(&store, made.clone(), claimed, stated)).expect("a proof");
        assert_eq!(evidence.task, 0);
        assert_eq!(evidence.claimed, claimed);
        assert_eq!(evidence.left_out.len(), 0);
        verify(&evidence, vec![], SETTINGS)
    };
    assert_eq!(
        verdict(wrong(right), right),
        Verdict::Fraud {
            outcome: right,
            requester_agrees: true
        }
    );
    assert_eq!(verdict(right, wrong(right)), Verdict::Right);
    let both = verdict(wrong(right), wrong(wrong(right)));
    assert_eq!(
        both,
        Verdict::Fraud {
            outcome: right,
            requester_agrees: false
        }
    );
    let same = read(&proof(&store, made.clone(), right, right)).expect_err("no dispute");
    assert_eq!(same, Rejected::NoDispute(0));
}

#[test]
fn a_proof_that_this_machine_cannot_replay_is_undecided() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = Store::open(folder.path(), 1 << 30).expect("a store");
    let mut made = job(&store, &b"words\n".repeat(1000), profile());
    let right = truth(&store, &made.0, &made.1);
    made.0.profile = ProfileId(pocketmesh_types::Hash([3; 32]));
    let evidence = read(&proof(&store, made, wrong(right), right)).expect("a proof");
    assert!(
        matches!(verify(&evidence, vec![], SETTINGS), Verdict::Undecided(why) if why.contains("profile"))
    );

    let (job, input) = job(&store, &b"words\n".repeat(1000), profile());
    let elsewhere = tempfile::tempdir().expect("a folder");
    let empty = Store::open(elsewhere.path(), 1 << 30).expect("a store");
    let evidence = read(&proof(&empty, (job, input), wrong(right), right)).expect("a proof");
    assert_eq!(evidence.left_out, ["the program", "the task's input"]);
    let reason = "needs the program";
    assert!(
        matches!(verify(&evidence, vec![], SETTINGS), Verdict::Undecided(why) if why.contains(reason))
    );
}

#[test]
fn no_byte_of_a_proof_can_be_changed() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = Store::open(folder.path(), 1 << 30).expect("a store");
    let made = job(&store, &b"some words\n".repeat(500), ProfileId::default());
    let empty = Output::of(b"");
    let outcome = Outcome {
        exit: Exit::Code(0),
        fuel: Fuel(7),
        stdout: empty,
        stderr: empty,
        files: empty,
        files_bytes: 0,
    };
    let bytes = proof(&store, made, wrong(outcome), outcome);
    assert!(read(&bytes).is_ok());
    let program = guest("wordcount");
    let at = bytes
        .windows(64)
        .position(|window| window == &program[..64])
        .expect("the program is in it");
    // Changes every byte outside the program and the input, and some of theirs.
    let input = bytes
        .windows(11)
        .position(|window| window == b"some words\n")
        .expect("the input is in it");
    let all = (0..bytes.len()).filter(|place| {
        let inside =
            (at..at + program.len()).contains(place) || (input..input + 5_500).contains(place);
        !inside || place % 997 == 0
    });
    let mut reasons = std::collections::BTreeSet::new();
    for place in all {
        for flip in [1, 0x80] {
            let mut changed = bytes.clone();
            changed[place] ^= flip;
            let rejected = read(&changed).expect_err("a changed byte");
            reasons.insert(rejected.to_string());
        }
    }
    assert!(
        reasons
            .iter()
            .any(|reason| reason.contains("the program in it")),
        "{reasons:?}"
    );
    assert!(
        reasons
            .iter()
            .any(|reason| reason.contains("the input in it")),
        "{reasons:?}"
    );
    assert!(
        reasons.iter().any(|reason| reason.contains("signature")),
        "{reasons:?}"
    );
    assert!(
        reasons.iter().any(|reason| reason.contains("another job")),
        "{reasons:?}"
    );
    assert!(matches!(
        read(&bytes[..bytes.len() - 1]),
        Err(Rejected::Form(_))
    ));
    assert!(matches!(
        read(&[&bytes[..], b"x"].concat()),
        Err(Rejected::Form(_))
    ));
}
