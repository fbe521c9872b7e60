//! A job in one request.

use crate::rig::{self, Mesh, guest};
use futures::StreamExt;
use pocketmesh_api::submit::COMPILE_PROGRAMS;
use pocketmesh_api::{
    ATTACHED_BYTES_MAX, Attached, ClientError, Input, JobState, ResultScope, RunJob, Source, Split,
    Start, Update,
};
use pocketmesh_api::{held::LIST_BLOBS, job::LIST_JOBS, result::GET_REPORT};
use pocketmesh_types::{BlobId, Credits, Output, Policy};

const TEXT: &[u8] = b"word word\n";

fn request() -> RunJob {
    let source = Source {
        name: "text".into(),
        blob: BlobId::of(TEXT),
        len: TEXT.len() as u64,
        files: Vec::new(),
    };
    let input = Input::Split {
        sources: vec![source],
        split: Split::File,
        header: false,
    };
    RunJob {
        origins: Vec::new(),
        job: rig::job(BlobId::of(&guest("wordcount")), input, &[]),
        source: Some(Attached(TEXT.into())),
        only_if_compiled: false,
        agreed: false,
        with_result: true,
        ticket: None,
        fetched: Vec::new(),
        with_receipts: false,
    }
}

async fn is_last(update: Result<Update, ClientError>) -> bool {
    matches!(update, Ok(Update::Progress(job)) if job.state.is_final())
}

/// The report of so long an output takes its hash from the stream that has followed it.
#[tokio::test(flavor = "multi_thread")]
async fn the_report_has_the_hash_of_a_long_followed_output() {
    let mesh = Mesh::start(1).await;
    let bytes: Vec<u8> = (0..68 << 20).map(|at: u32| (at % 251) as u8).collect();
    let source = Source {
        name: "bytes".into(),
        blob: mesh.upload(0, &bytes).await,
        len: bytes.len() as u64,
        files: Vec::new(),
    };
    let input = Input::Split {
        sources: vec![source],
        split: Split::Bytes(4 << 20),
        header: false,
    };
    let mut job = rig::job(mesh.upload(0, &guest("kernels")).await, input, &["data"]);
    job.mesh = false;
    let (job, stdout) = mesh.run(0, job).await;
    assert_eq!(stdout.len(), bytes.len());
    let client = mesh.client(0);
    let report = client
        .call(GET_REPORT, (&job.id.to_string(), ResultScope::Final))
        .await;
    assert_eq!(report.expect("a report").stdout, Output::of(&stdout));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_request_brings_the_result_once_the_program_is_compiled() {
    let mesh = Mesh::start(1).await;
    let client = mesh.client(0);
    let mut request = request();
    request.only_if_compiled = true;
    request.job.mesh = false;
    let (start, _) = client.run(&request).await.expect("an answer");
    assert_eq!(start, Start::NotCompiled);
    assert!(client.call(LIST_JOBS, ()).await.expect("a list").is_empty());

    mesh.upload(0, &guest("wordcount")).await;
    mesh.ask(0, COMPILE_PROGRAMS, &request.job.programs()).await;
    let (_, mut running) = client.run(&request).await.expect("an answer");
    assert!(running.updates().any(is_last).await);
    let result = running.result().await.expect("a result");
    let stdout = result.stdout.expect("a short output").0;
    assert!(String::from_utf8_lossy(&stdout).contains("word"));
    assert_eq!(BlobId::of(&stdout), result.report.stdout.id);
    assert_eq!(result.receipts, None);

    request.source = Some(Attached(vec![0; ATTACHED_BYTES_MAX as usize + 1]));
    assert!(client.run(&request).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_with_receipts_comes_when_its_worker_is_paid() {
    let mesh = Mesh::start(2).await;
    mesh.upload(0, &guest("wordcount")).await;
    let mut request = request();
    request.job.verification = Policy::Replicas(1);
    request.with_receipts = true;
    let (_, mut running) = mesh.client(0).run(&request).await.expect("an answer");
    assert!(running.updates().any(is_last).await);
    let result = running.result().await.expect("a result");
    assert!(result.report.spending.paid > Credits(0));
    assert!(result.receipts.is_some_and(|file| !file.0.is_empty()));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_job_of_up_to_100_tasks_gets_its_result_with_receipts() {
    let mesh = Mesh::start(1).await;
    mesh.upload(0, &guest("wordcount")).await;
    for (tasks, has_result) in [(100, true), (101, false)] {
        let mut request = request();
        request.job.mesh = false;
        request.job.input = Input::Range {
            start: 0,
            end: tasks,
        };
        request.source = None;
        request.with_receipts = true;
        let (_, mut running) = mesh.client(0).run(&request).await.expect("an answer");
        assert!(running.updates().any(is_last).await);
        assert_eq!(running.result().await.is_some(), has_result, "{tasks}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attached_input_survives_the_loss_of_its_unsynced_files() {
    let mut mesh = Mesh::start(1).await;
    let program = mesh.upload(0, &guest("wordcount")).await;
    let mut request = request();
    request.job.verification = Policy::Replicas(1);
    let Ok((Start::Submitted { job, .. }, _)) = mesh.client(0).run(&request).await else {
        panic!("the job is not submitted");
    };
    let held = mesh.ask(0, LIST_BLOBS, ()).await;
    let folder = mesh.daemons.pop().expect("the requester").stop().await;
    for blob in held.blobs.iter().filter(|blob| blob.id != program) {
        let id = blob.id.to_string();
        let path = folder.path().join(format!("peer/blobs/{}/{id}", &id[..2]));
        assert!(path.exists());
        std::fs::write(path, []).expect("emptied");
    }
    mesh.daemons.push(rig::start(folder, vec![], false).await);
    let other = tempfile::tempdir().expect("a folder");
    mesh.daemons
        .push(rig::start(other, mesh.addresses(), false).await);
    let summary = rig::finish(&mesh.client(0), &job.id.to_string()).await;
    assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
}
