//! A task's output reaches its requester before it is final. specs/protocol/leases.md §6.

use crate::rig::{self, LIMIT, Mesh};
use futures::StreamExt;
use pocketmesh_api::{Chunks, Input, SubmitJob};
use pocketmesh_api::{job::STOP_JOB, result::FOLLOW_PROVISIONAL, submit::SUBMIT_JOB};
use pocketmesh_types::{Policy, limits::PROVISIONAL_BYTES_MAX};
use tokio::time::timeout;

/// A job that writes `len` bytes, which begin with "hello", and then runs `rest`.
async fn job(mesh: &Mesh, len: usize, rest: &str) -> SubmitJob {
    let text = format!(
        r#"(module
            (import "wasi_snapshot_preview1" "fd_write"
                (func $write (param i32 i32 i32 i32) (result i32)))
            (memory (export "memory") 8)
            (data (i32.const 16) "hello")
            (func (export "_start")
                (i32.store (i32.const 0) (i32.const 16))
                (i32.store (i32.const 4) (i32.const {len}))
                (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))
                {rest}))"#
    );
    let program = mesh
        .upload(0, &wat::parse_str(text).expect("a module"))
        .await;
    SubmitJob {
        stream: true,
        verification: Policy::default(),
        ..rig::job(program, Input::None, &[])
    }
}

async fn follow(mesh: &Mesh, job: &SubmitJob) -> (String, Chunks) {
    let id = mesh.ask(0, SUBMIT_JOB, job).await.id.to_string();
    let output = mesh.ask(0, FOLLOW_PROVISIONAL, &id).await;
    (id, output)
}

/// `None` if the stream breaks off.
async fn next(output: &mut Chunks) -> Option<Vec<u8>> {
    let item = timeout(LIMIT, output.next()).await.expect("in time");
    item.expect("no regular end").ok().map(Vec::from)
}

#[tokio::test(flavor = "multi_thread")]
async fn output_arrives_while_the_task_runs_here_or_at_a_stranger() {
    let mesh = Mesh::start(2).await;
    let mut job = job(&mesh, 5, "(loop (br 0))").await;
    for at_stranger in [false, true] {
        job.mesh = at_stranger;
        let (id, mut output) = follow(&mesh, &job).await;
        assert_eq!(next(&mut output).await.expect("bytes"), b"hello");
        mesh.ask(0, STOP_JOB, (&id, Default::default())).await;
        assert_eq!(next(&mut output).await, None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_final_output_completes_the_stream() {
    let mesh = Mesh::start(2).await;
    let mut expected = b"hello".to_vec();
    expected.resize(PROVISIONAL_BYTES_MAX + 100, 0);
    let (_, output) = follow(&mesh, &job(&mesh, expected.len(), "").await).await;
    assert!(timeout(LIMIT, rig::joined(output)).await == Ok(expected));
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_output_is_retracted() {
    let mesh = Mesh::start_with(2, |number| number == 1).await;
    let mut job = job(&mesh, 5, "").await;
    // The task stays open until a second worker comes.
    job.verification = Policy::Replicas(2);
    let (id, mut output) = follow(&mesh, &job).await;
    assert_ne!(next(&mut output).await.expect("bytes"), b"hello");
    let folder = tempfile::tempdir().expect("a folder");
    let _honest = rig::start(folder, mesh.addresses(), false).await;
    assert_eq!(next(&mut output).await, None);
    let again = mesh.ask(0, FOLLOW_PROVISIONAL, &id).await;
    assert_eq!(rig::joined(again).await, b"hello");
}
