//! Whole daemons fetch the inputs of tasks while earlier tasks run.

use crate::rig::{self, Mesh, guest};
use pocketmesh_api::{Input, JobState, Source, Split, status::GET_STATUS};

const TASKS: usize = 24;
/// Longer than one part of the exchange. Sending it takes far less time than running a task.
const INPUT_BYTES: usize = 300_000;

/// Busy cores may cause this many waits. Without prefetching, every task would wait.
const WAITED_MAX: u64 = TASKS as u64 * 2 / 3;

#[tokio::test(flavor = "multi_thread")]
async fn cores_hardly_wait_for_inputs_after_the_first() {
    let mesh = Mesh::start(3).await;
    let primes = mesh.upload(0, &guest("primes")).await;
    let bytes: Vec<u8> = (0..TASKS * INPUT_BYTES)
        .map(|at| (at / INPUT_BYTES + at % 251) as u8)
        .collect();
    let source = Source {
        name: "inputs".into(),
        blob: mesh.upload(0, &bytes).await,
        len: bytes.len() as u64,
        files: Vec::new(),
    };
    let input = Input::Split {
        header: false,
        sources: vec![source],
        split: Split::Bytes(INPUT_BYTES as u64),
    };
    // The tasks do not read their input, but they start only when it is complete.
    let job = rig::job(primes, input, &["{index}", "20000000", "400000"]);
    let (summary, _) = mesh.run(0, job).await;
    assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
    assert_eq!(summary.done as usize, TASKS, "{}", summary.message);
    for worker in 1..3 {
        let work = mesh.ask(worker, GET_STATUS, ()).await.work;
        assert!(
            work.executed >= TASKS as u64,
            "both work on all of it: {work:?}"
        );
        assert!(
            work.waited <= WAITED_MAX,
            "most inputs arrive before they are needed: {work:?}"
        );
    }
}
