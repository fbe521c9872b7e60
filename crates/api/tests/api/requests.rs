//! Every request returns the daemon's answer, and every failure its code and its message.

use crate::fake::{
    Fake, QUOTA, Running, job_id, peer, report, reputation, summary, task, task_files, wallet,
};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::*;
use pocketmesh_types::{
    Auditors, BlobId, Credits, Direction, NoBidReason, PerGib, Policy, Price, Regime, Target, Via,
};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::OwnedFd;

fn code<T: std::fmt::Debug>(reply: Result<T, ClientError>) -> Code {
    match reply {
        Err(ClientError::Failed(failure)) => {
            assert!(
                !failure.message.contains('\n'),
                "one line: {}",
                failure.message
            );
            failure.code
        }
        other => panic!("expected a failure that the daemon explains, got {other:?}"),
    }
}

fn chunks(bytes: Vec<u8>) -> Chunks {
    let chunks: Vec<_> = bytes
        .chunks(50_000)
        .map(|chunk| Ok(Chunk::copy_from_slice(chunk)))
        .collect();
    stream::iter(chunks).boxed()
}

async fn read(chunks: Chunks) -> std::io::Result<Vec<u8>> {
    chunks
        .try_fold(Vec::new(), |mut all, chunk| async move {
            all.extend_from_slice(&chunk);
            Ok(all)
        })
        .await
}

#[tokio::test]
async fn status_and_peers_arrive_unchanged() {
    let running = Running::start();
    let status = running.client.status().await.expect("status");
    assert_eq!(status, running.control.status().await.expect("status"));
    let peers = running.client.peers().await.expect("peers");
    assert_eq!(peers, running.control.peers().await.expect("peers"));
}

#[tokio::test]
async fn wallet_and_receipts_arrive_unchanged() {
    let Running { client, .. } = &Running::start();
    assert_eq!(client.wallet().await.expect("a wallet"), wallet());
    let receipts = client
        .job_receipts(&job_id(0).to_string())
        .await
        .expect("receipts");
    assert_eq!(read(receipts).await.expect("read"), b"receipts");
    assert_eq!(
        code(client.job_receipts(&job_id(9).to_string()).await.map(drop)),
        Code::NotFound
    );
}

#[tokio::test]
async fn connecting_returns_the_peer_or_unreachable() {
    let running = Running::start();
    assert_eq!(
        running
            .client
            .connect("/ip4/10.0.0.2/tcp/4001")
            .await
            .expect("connected")
            .peer,
        peer(2)
    );
    assert_eq!(
        code(running.client.connect("/ip4/127.0.0.1/tcp/1").await),
        Code::Unreachable
    );
}

#[tokio::test]
async fn the_bootstrap_list_is_edited() {
    let Running { client, .. } = &Running::start();
    client
        .bootstrap_add("/ip4/10.0.0.1/tcp/1")
        .await
        .expect("added");
    let two = client
        .bootstrap_add("/ip4/10.0.0.2/tcp/1")
        .await
        .expect("added");
    assert_eq!(client.bootstrap_list().await.expect("listed"), two);
    let one = client
        .bootstrap_rm("/ip4/10.0.0.1/tcp/1")
        .await
        .expect("removed");
    assert_eq!(one.addresses, ["/ip4/10.0.0.2/tcp/1"]);
}

#[tokio::test]
async fn programs_are_checked_and_compiled_once_they_are_uploaded() {
    let Running { client, .. } = &Running::start();
    let programs = JobPrograms {
        check: None,
        program: BlobId::of(b"program"),
        reduce: None,
        limits: Limits::default(),
    };
    assert_eq!(code(client.check_programs(&programs).await), Code::NotFound);
    assert_eq!(
        code(client.compile_programs(&programs).await),
        Code::NotFound
    );
    client
        .put_blob(chunks(b"program".into()))
        .await
        .expect("a blob");
    let checked = client.check_programs(&programs).await;
    assert!(!checked.expect("a program").compiled);
    client.compile_programs(&programs).await.expect("a program");
}

#[tokio::test]
async fn blobs_go_in_and_out_unchanged() {
    let running = Running::start();
    let bytes: Vec<u8> = (0..900_000u32).map(|n| n as u8).collect();
    let blob = running
        .client
        .put_blob(chunks(bytes.clone()))
        .await
        .expect("stored");
    assert_eq!(
        blob,
        Blob {
            id: BlobId::of(&bytes),
            len: 900_000
        }
    );
    assert_eq!(
        read(running.client.get_blob(blob.id).await.expect("there"))
            .await
            .expect("read"),
        bytes
    );
    assert_eq!(
        code(running.client.get_blob(BlobId::of(b"no")).await.map(drop)),
        Code::NotFound
    );
}

#[tokio::test]
async fn blobs_go_in_and_out_as_passed_files() {
    let running = Running::start();
    let client = &running.client;
    let bytes: Vec<u8> = (0..200_000u32).flat_map(u32::to_le_bytes).collect();
    let path = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&path, &bytes).expect("written");
    let read_only = File::open(&path).expect("opened");
    let blob = client.put_file(&read_only).await.expect("stored");
    assert_eq!(blob.id, BlobId::of(&bytes));

    let target = File::create(&path).expect("emptied");
    let missing = client.get_blob_to(BlobId::of(b"no"), &target).await;
    assert_eq!(code(missing), Code::NotFound);
    assert!(matches!(
        client.get_blob_to(blob.id, &target).await,
        Ok(Ok(()))
    ));
    assert_eq!(fs::read(&path).expect("read"), bytes);

    assert!(matches!(
        client.get_blob_to(blob.id, &read_only).await,
        Ok(Err(_))
    ));
    assert!(client.put_file(&target).await.is_err());
}

#[tokio::test]
async fn a_passed_pipe_is_refused() {
    let running = Running::start();
    let (silent, _writer) = std::io::pipe().expect("a pipe");
    let silent = File::from(OwnedFd::from(silent));
    assert_eq!(code(running.client.put_file(&silent).await), Code::Invalid);
}

#[tokio::test]
async fn an_upload_over_the_quota_is_refused_with_the_reason() {
    let running = Running::start();
    assert_eq!(
        code(running.client.put_blob(chunks(vec![7; QUOTA * 40])).await),
        Code::Quota
    );
    assert!(
        running
            .control
            .blobs
            .lock()
            .expect("not poisoned")
            .is_empty()
    );
}

#[tokio::test]
async fn an_interrupted_upload_leaves_nothing() {
    let running = Running::start();
    let broken = stream::iter([
        Ok(Chunk::from_static(b"half")),
        Err(std::io::Error::other("disk on fire")),
    ])
    .boxed();
    assert!(running.client.put_blob(broken).await.is_err());
    assert!(
        running
            .control
            .blobs
            .lock()
            .expect("not poisoned")
            .is_empty()
    );
}

fn job(input: Input) -> SubmitJob {
    SubmitJob {
        name: "primes".into(),
        program: BlobId::of(b"program"),
        args: vec!["{index}".into(), "--slow".into()],
        env: vec![("LANG".into(), "C".into())],
        input,
        files: Vec::new(),
        input_name: String::new(),
        reduce: Some(Reduce {
            program: BlobId::of(b"sum"),
            args: vec![],
            fan_in: Some(3),
            partial: true,
        }),
        check: None,
        ok_codes: vec![0, -1],
        stream: false,
        verification: Policy::Replicas(2),
        max_price: Some(Price(500)),
        per_gib: Some(PerGib(70)),
        budget: Some(Credits(1 << 90)),
        limits: Limits {
            fuel: Some(9),
            ..Limits::default()
        },
        mesh: true,
        fleet_only: false,
        deadline_ms: Some(7_200_000),
    }
}

#[tokio::test]
async fn jobs_arrive_as_they_were_described() {
    let running = Running::start();
    let source = Source {
        name: "a.txt".into(),
        blob: BlobId::of(b"a"),
        len: 1,
    };
    let jobs = [
        job(Input::None),
        job(Input::Range { start: 5, end: 15 }),
        job(Input::Split {
            header: false,
            sources: vec![source.clone()],
            split: Split::Lines(100),
        }),
        job(Input::Split {
            header: false,
            sources: vec![source.clone(), source.clone()],
            split: Split::Bytes(1 << 16),
        }),
        SubmitJob {
            reduce: None,
            max_price: None,
            per_gib: None,
            budget: None,
            verification: Policy::Audited(Target {
                error_ppb: 7,
                saboteurs_ppm: 0,
                by: Auditors::Mesh,
            }),
            files: vec![InputFile {
                path: "data/a b.txt".into(),
                blob: BlobId::of(b"a"),
                len: 1,
            }],
            input_name: "input.txt".into(),
            ..job(Input::Split {
                header: false,
                sources: vec![source],
                split: Split::File,
            })
        },
    ];
    for job in &jobs {
        assert_eq!(running.client.submit(job).await.expect("taken").tasks, 10);
    }
    assert_eq!(
        *running.control.submitted.lock().expect("not poisoned"),
        jobs
    );
}

#[tokio::test]
async fn a_refused_job_says_why() {
    let running = Running::start();
    assert_eq!(
        code(
            running
                .client
                .submit(&job(Input::Range { start: 9, end: 9 }))
                .await
        ),
        Code::EmptyRange
    );
}

#[tokio::test]
async fn jobs_are_listed_described_and_stopped() {
    let Running {
        client, control, ..
    } = &Running::start();
    assert_eq!(
        client.jobs().await.expect("list"),
        (0..3).map(summary).collect::<Vec<_>>()
    );
    let id = job_id(2);
    assert_eq!(
        client.job(&id.to_string()).await.expect("detail"),
        control.job(id).await.expect("detail")
    );
    assert_eq!(
        client
            .job_stop(&id.to_string())
            .await
            .expect("stopped")
            .state,
        JobState::Stopped
    );
    assert_eq!(
        client
            .job_report(&id.to_string(), ResultScope::Final)
            .await
            .expect("report"),
        report(summary(2))
    );
    assert_eq!(
        code(
            client
                .job_report(&job_id(1).to_string(), ResultScope::Final)
                .await
        ),
        Code::NotFinished
    );
}

#[tokio::test]
async fn a_unique_prefix_is_as_good_as_an_id() {
    let Running { client, .. } = &Running::start();
    assert_eq!(
        client.job("020202").await.expect("found").summary.id,
        job_id(2)
    );
    assert_eq!(
        client.job("ABCDEF10").await.expect("found").summary.id,
        job_id(0)
    );
    assert_eq!(code(client.job("abcdef1").await), Code::Ambiguous);
    assert_eq!(code(client.job("02020").await), Code::Invalid);
    assert_eq!(code(client.job("fffffff").await), Code::NotFound);
    assert_eq!(code(client.job(&"f".repeat(64)).await), Code::NotFound);
    for nonsense in ["", "../status", "02020\n", "zzzzzzzz", &"0".repeat(65)] {
        assert_eq!(
            code(client.job(nonsense).await),
            Code::Invalid,
            "{nonsense:?}"
        );
    }
}

#[tokio::test]
async fn every_request_about_an_unknown_job_says_so() {
    let Running { client, .. } = &Running::start();
    let id = "e".repeat(64);
    assert_eq!(code(client.job(&id).await), Code::NotFound);
    assert_eq!(code(client.job_stop(&id).await), Code::NotFound);
    assert_eq!(
        code(client.job_report(&id, ResultScope::Final).await),
        Code::NotFound
    );
    assert_eq!(
        code(client.job_stdout(&id, ResultScope::Final).await.map(drop)),
        Code::NotFound
    );
    assert_eq!(code(client.job_events(&id).await.map(drop)), Code::NotFound);
}

#[tokio::test]
async fn a_task_arrives_with_all_that_it_takes_to_run_it_again() {
    let Running { client, .. } = &Running::start();
    let id = job_id(2).to_string();
    let found = client.job_task(&id, 107).await.expect("a task");
    assert_eq!(found, task(job_id(2), 107));
    for stream in [TaskStream::Input, TaskStream::Stdout, TaskStream::Stderr] {
        let bytes = client.job_task_stream(&id, 107, stream).await;
        let bytes = read(bytes.expect("a stream")).await.expect("its bytes");
        assert_eq!(bytes, format!("{} of 107", stream.name()).into_bytes());
    }
}

#[tokio::test]
async fn a_job_that_has_ended_is_run_again_and_removed() {
    let Running { client, .. } = &Running::start();
    let id = job_id(2).to_string();
    for (failed, tasks) in [(false, 20), (true, 2)] {
        let request = RerunJob {
            failed,
            program: Some(BlobId::of(b"mended")),
            env: vec![("A".into(), "b".into())],
            ..RerunJob::default()
        };
        let submitted = client.job_rerun(&id, &request).await.expect("a new job");
        assert_eq!(submitted.tasks, tasks);
    }
    client.job_fetched(&id).await.expect("noted");
    client.job_remove(&id).await.expect("removed");
    let unknown = "e".repeat(64);
    assert_eq!(code(client.job_remove(&unknown).await), Code::NotFound);
}

#[tokio::test]
async fn the_event_stream_ends_with_the_final_snapshot() {
    let running = Running::start();
    let updates = running
        .client
        .job_events(&job_id(2).to_string())
        .await
        .expect("a stream");
    let updates: Vec<_> = updates.try_collect().await.expect("whole");
    assert!(matches!(&updates[1], Update::Event(event) if event.text.contains('\n')));
    assert!(matches!(&updates[2], Update::Progress(last) if last.state.is_final()));
    assert_eq!(updates.len(), 3);
}

#[tokio::test]
async fn an_output_is_streamed_whole() {
    let running = Running::start();
    let bytes = read(
        running
            .client
            .job_stdout("020202", ResultScope::Final)
            .await
            .expect("a stream"),
    )
    .await
    .expect("read");
    assert_eq!(
        bytes,
        (0..100u8)
            .flat_map(|n| vec![n; 100_000])
            .collect::<Vec<_>>()
    );
}

#[tokio::test]
async fn provisional_results_are_sent_only_on_request() {
    let Running { client, .. } = &Running::start();
    let bytes = read(
        client
            .job_stdout("020202", ResultScope::Provisional)
            .await
            .expect("a stream"),
    )
    .await
    .expect("read");
    assert_eq!(bytes, b"held");
    let bytes = read(
        client
            .job_stdout("020202", ResultScope::SoFar)
            .await
            .expect("a stream"),
    )
    .await
    .expect("read");
    assert_eq!(bytes, b"so far");
}

#[tokio::test]
async fn reputations_arrive_unchanged() {
    let Running { client, .. } = &Running::start();
    assert_eq!(client.reputation().await.expect("a list"), [reputation()]);
}

#[test]
fn a_job_without_a_verification_is_audited_with_the_default_target() {
    let job = |rest: &str| {
        serde_json::from_str::<SubmitJob>(&format!(
            r#"{{ "name": "a", "program": "{}" {rest} }}"#,
            "0".repeat(64)
        ))
    };
    let usual = job("").expect("a job");
    assert_eq!(
        usual.verification,
        Policy::Audited(Target {
            error_ppb: 1_000_000,
            saboteurs_ppm: 200_000,
            by: Auditors::Auto
        })
    );
    let written = job(r#", "verification": { "audits": { "by": "own" } }"#).expect("audits");
    assert_eq!(
        written.verification,
        Policy::Audited(Target {
            by: Auditors::Own,
            ..Target::default()
        })
    );
    assert!(job(r#", "verification": { "audits": { "confidence": 1 } }"#).is_err());
    let json = |verification| {
        let job = SubmitJob {
            verification,
            ..usual.clone()
        };
        serde_json::to_value(job).expect("JSON")["verification"].to_string()
    };
    assert_eq!(json(Policy::Replicas(3)), r#"{"replicas":3}"#);
    assert_eq!(
        json(Policy::default()),
        r#"{"audits":{"by":"auto","error_ppb":1000000,"saboteurs_ppm":200000}}"#
    );
}

#[test]
fn reasons_not_to_bid_have_their_names_in_json() {
    for reason in NoBidReason::ALL {
        let counts = BTreeMap::from([(reason, 1)]);
        let text = serde_json::to_string(&counts).expect("JSON");
        assert_eq!(text, format!(r#"{{"{}":1}}"#, reason.name()));
        let read: BTreeMap<NoBidReason, u64> = serde_json::from_str(&text).expect("counts");
        assert_eq!(read, counts);
    }
}

#[test]
fn regimes_and_sources_have_their_names_in_json() {
    let regimes = [
        (CheckedBy::Replicas, r#""replicas""#),
        (CheckedBy::Audits(Regime::Unknown), r#""unknown""#),
        (CheckedBy::Audits(Regime::Small), r#""small""#),
        (CheckedBy::Audits(Regime::Middle), r#""middle""#),
        (CheckedBy::Audits(Regime::Big), r#""big""#),
    ];
    for (regime, text) in regimes {
        assert_eq!(serde_json::to_string(&regime).expect("JSON"), text);
        assert_eq!(
            serde_json::from_str::<CheckedBy>(text).expect("a regime"),
            regime
        );
    }
    let told = Via::Kademlia { from: None };
    assert_eq!(
        serde_json::to_string(&(told, Direction::Inbound)).expect("JSON"),
        r#"[{"how":"kademlia","from":null},"inbound"]"#
    );
}

#[tokio::test]
async fn an_interrupted_output_is_an_error() {
    let running = Running::with(Fake {
        broken_disk: true,
        ..Fake::default()
    });
    let chunks = running
        .client
        .job_stdout("020202", ResultScope::Final)
        .await
        .expect("a stream");
    assert!(read(chunks).await.is_err());
}

#[tokio::test]
async fn files_are_listed_a_task_at_a_time() {
    let running = Running::start();
    let lists = running
        .client
        .job_files("020202", ResultScope::Final)
        .await
        .expect("a stream");
    let lists: Vec<_> = lists.try_collect().await.expect("whole");
    assert_eq!(lists, [100, 101, 102].map(task_files));
    assert_eq!(
        code(
            running
                .client
                .job_files(&"e".repeat(64), ResultScope::Final)
                .await
                .map(drop)
        ),
        Code::NotFound
    );
}

#[tokio::test]
async fn an_interrupted_list_of_files_is_an_error() {
    let running = Running::with(Fake {
        broken_disk: true,
        ..Fake::default()
    });
    let lists = running
        .client
        .job_files("020202", ResultScope::Final)
        .await
        .expect("a stream");
    assert!(lists.try_collect::<Vec<_>>().await.is_err());
}

#[tokio::test]
async fn the_daemon_answers_stop_and_then_is_gone() {
    let mut running = Running::start();
    running.client.stop().await.expect("answered");
    assert!(*running.control.stopped.lock().expect("not poisoned"));
    running.stop().await;
    assert!(
        !running.socket.exists(),
        "the socket is gone with its daemon"
    );
    let absent = running.client.status().await.expect_err("nobody");
    assert!(matches!(absent, ClientError::NoDaemon(_)), "{absent:?}");
    assert!(
        absent.to_string().starts_with("no daemon is running for "),
        "{absent}"
    );
    assert!(
        absent
            .to_string()
            .contains("start it with `pocketmesh daemon"),
        "{absent}"
    );
}
