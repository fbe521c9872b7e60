//! Daemons that stop, and start again on their data folders.

use crate::rig::{self, Mesh, guest};
use pocketmesh_api::held::{COLLECT_BLOBS, DESCRIBE_BLOB};
use pocketmesh_api::{CollectBlobs, Input, JobState};
use pocketmesh_api::{job::DESCRIBE_JOB, submit::SUBMIT_JOB};
use pocketmesh_types::BlobId;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_requester_continues_and_repeats_no_final_task() {
    let mut mesh = Mesh::start(3).await;
    let primes = mesh.upload(2, &guest("primes")).await;
    let input = Input::Range { start: 0, end: 120 };
    let job = rig::job(primes, input, &["{index}", "20000000", "40000"]);
    let id = mesh.ask(2, SUBMIT_JOB, &job).await.id.to_string();
    let before = rig::within("ten tasks are final", ten_done(&mesh, &id)).await;
    assert!(before < 120, "the job was too fast to be interrupted");
    let folder = mesh.daemons.pop().expect("the requester").stop().await;
    mesh.daemons.push(rig::start(folder, vec![], false).await);
    let detail = mesh.ask(2, DESCRIBE_JOB, &id).await;
    let restored = detail.summary.done;
    assert!(
        restored >= before,
        "{restored} of {before} final tasks were kept"
    );
    let summary = rig::finish(&mesh.client(2), &id).await;
    assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
    assert_eq!(summary.done, 120, "{}", summary.message);
    // After a restart, executions are counted from zero: two for each task that was not final, and
    // a few hedges.
    let needed = u64::from(2 * (120 - restored));
    assert!(
        summary.executions >= needed && summary.executions <= needed + needed / 10 + 4,
        "{summary:?}"
    );
}

/// Waits for ten final tasks, and returns how many there are.
async fn ten_done(mesh: &Mesh, id: &str) -> u32 {
    loop {
        let summary = mesh.ask(2, DESCRIBE_JOB, id).await.summary;
        if summary.done >= 10 {
            return summary.done;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_inputs_of_a_finished_job_are_unpinned_and_its_outputs_are_not() {
    let mut mesh = Mesh::start(3).await;
    let text: String = (0..2_000)
        .map(|n| format!("word{n} and another\n"))
        .collect();
    let (job, inputs) = crate::word_count(&mesh, 2, &text).await;
    let (summary, stdout) = mesh.run(2, job).await;
    assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
    for restarted in [false, true] {
        if restarted {
            let folder = mesh.daemons.pop().expect("the requester").stop().await;
            mesh.daemons.push(rig::start(folder, vec![], false).await);
        }
        let client = mesh.client(2);
        for blob in inputs {
            assert!(
                !client.call(DESCRIBE_BLOB, blob).await.expect("here").pinned,
                "restarted: {restarted}"
            );
        }
        let result = mesh.ask(2, DESCRIBE_BLOB, BlobId::of(&stdout)).await;
        assert!(result.pinned, "restarted: {restarted}");
        mesh.ask(2, COLLECT_BLOBS, &CollectBlobs::default()).await;
        client
            .call(DESCRIBE_BLOB, inputs[0])
            .await
            .expect_err("nobody keeps it");
        let again = mesh.stdout(2, &summary.id.to_string()).await;
        assert_eq!(again, stdout);
        for program in ["wordcount", "wordmerge"] {
            mesh.upload(2, &guest(program)).await;
        }
        mesh.upload(2, text.as_bytes()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_daemon_rejoins_from_its_saved_peers() {
    let mut mesh = Mesh::start(3).await;
    let folder = mesh.daemons.pop().expect("the last one").stop().await;
    mesh.daemons.push(rig::start(folder, vec![], false).await);
    mesh.all_connected().await;
}
