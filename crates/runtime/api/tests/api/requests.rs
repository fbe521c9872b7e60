//! What a caller gives reaches the handler unchanged, and so does the way back: an answer, a stream
//! or a failure.

use crate::rig::{Running, chunks, code, read};
use crate::samples::*;
use futures::{StreamExt, TryStreamExt, future, stream};
use pocketmesh_api::endpoint::{ClientInput, ClientOutput, Endpoint, Json, Output};
use pocketmesh_api::fleet::{CHANGE_FLEET, GET_FLEET, INVITE_DEVICE};
use pocketmesh_api::job::{DESCRIBE_JOB, FOLLOW_JOB, LIST_JOBS, REMOVE_JOB, STOP_JOB, StopJob};
use pocketmesh_api::peer::{ADD_BOOTSTRAP, CONNECT, LIST_BOOTSTRAP, LIST_PEERS, REMOVE_BOOTSTRAP};
use pocketmesh_api::result::{GET_RECEIPTS, GET_REPORT, GET_STDOUT, LIST_FILES, MARK_FETCHED};
use pocketmesh_api::status::{GET_STATUS, STOP_DAEMON};
use pocketmesh_api::task::{DESCRIBE_TASK, GET_TASK_STREAM, RERUN_JOB};
use pocketmesh_api::*;
use pocketmesh_api::{held::FETCH_BLOB, reputation::LIST_REPUTATIONS};
use pocketmesh_api::{submit::SUBMIT_JOB, wallet::GET_WALLET};
use pocketmesh_types::{
    Auditors, BlobId, Credits, Direction, NoBidReason, PerGib, Policy, Price, Regime, Target,
    UnixTime, Via,
};
use std::{collections::BTreeMap, fmt::Debug, io};

/// A prefix of `job_id(2)`.
const JOB: &str = "020202";

/// Asserts that `given` reaches the handler as `read`, and that its answer reaches the caller.
async fn crosses<I, O>(
    endpoint: Endpoint<I, O>,
    given: I::Given<'_>,
    read: I::Read,
    answer: Answer<O>,
) where
    I: endpoint::Input<Read: PartialEq + Debug + Sync> + ClientInput,
    O: Output<Served = O> + ClientOutput<Received = O> + Clone + PartialEq + Debug + Send + Sync,
{
    let served = answer.clone();
    let running = Running::with(|api| {
        api.route(endpoint.clone(), move |input| {
            assert_eq!(input, read);
            future::ready(served.clone())
        });
    });
    match running.client.call(endpoint, given).await {
        Err(ClientError::Failed(failure)) => assert_eq!(Err(failure), answer),
        reply => assert_eq!(Ok(reply.expect("an answer")), answer),
    }
}

/// The same for a request that has only a body.
async fn body_crosses<T, O>(endpoint: Endpoint<Json<T>, O>, body: T, answer: Answer<O>)
where
    T: serde::Serialize + Clone + PartialEq + Debug + Sync + 'static,
    Json<T>: endpoint::Input<Read = T>,
    O: Output<Served = O> + ClientOutput<Received = O> + Clone + PartialEq + Debug + Send + Sync,
{
    crosses(endpoint, &body, body.clone(), answer).await;
}

#[tokio::test]
async fn status_wallet_and_reputations_arrive_unchanged() {
    let running = Running::start();
    assert_eq!(running.ask(GET_STATUS, ()).await, status());
    assert_eq!(running.ask(GET_WALLET, ()).await, wallet());
    crosses(LIST_REPUTATIONS, (), (), Ok(vec![reputation()])).await;
}

#[tokio::test]
async fn requests_for_peers_arrive_unchanged() {
    let address = "/ip4/192.0.2.1/tcp/4001";
    let listed = Peer {
        peer: peer(2),
        address: address.into(),
        direction: Direction::Outbound,
        via: Via::Kademlia {
            from: Some(peer(3)),
        },
        rtt_ms: Some(0.25),
        agent: None,
        since: UnixTime(1),
        factors: Default::default(),
        premium: Default::default(),
    };
    crosses(LIST_PEERS, (), (), Ok(vec![listed])).await;
    let nobody = Failure::new(Code::Unreachable, "nobody answers");
    for answer in [Ok(Connected { peer: peer(2) }), Err(nobody)] {
        body_crosses(CONNECT, Connect::to(address), answer).await;
    }
    let list = Bootstrap {
        addresses: vec![address.into()],
    };
    crosses(LIST_BOOTSTRAP, (), (), Ok(list.clone())).await;
    body_crosses(ADD_BOOTSTRAP, Connect::to(address), Ok(list)).await;
    body_crosses(
        REMOVE_BOOTSTRAP,
        Connect::to(address),
        Ok(Bootstrap::default()),
    )
    .await;
}

#[tokio::test]
async fn requests_for_the_fleet_arrive_unchanged() {
    let expires = UnixTime(1_700_000_000_000);
    let member = FleetMember {
        name: "desktop".into(),
        peer: peer(1),
        is_owner: true,
        is_here: true,
        is_connected: false,
        is_removed: false,
    };
    let fleet = Fleet {
        members: vec![member],
        expires: Some(expires),
    };
    crosses(GET_FLEET, (), (), Ok(fleet.clone())).await;
    let code = String::from("abc");
    let name = Some("desktop".into());
    let invited = FleetCode {
        code: code.clone(),
        expires,
    };
    body_crosses(INVITE_DEVICE, InviteDevice { name }, Ok(invited)).await;
    for change in [
        FleetChange::Join { code, name: None },
        FleetChange::Remove("phone".into()),
    ] {
        body_crosses(CHANGE_FLEET, change, Ok(fleet.clone())).await;
    }
    let refused = Failure::new(Code::Invalid, "it owns the fleet");
    body_crosses(CHANGE_FLEET, FleetChange::Leave, Err(refused)).await;
}

#[tokio::test]
async fn a_fetch_reports_its_progress_and_its_end() {
    let id = BlobId::of(b"far away");
    let progress = FetchUpdate::Progress {
        transfer: pocketmesh_api::transfer::Transfer::default(),
        len: 0,
        held: 0,
        received: 0,
    };
    let done = FetchUpdate::Done {
        blob: HeldBlob {
            id,
            len: 5,
            held: 5,
            kept: false,
            pinned: false,
            role: None,
        },
        from: vec![PeerBytes {
            peer: peer(2),
            bytes: 5,
        }],
        liars: vec![peer(9)],
    };
    let failed = FetchUpdate::Failed(Failure::new(Code::NotFound, "nobody has it"));
    for (from, last) in [(vec![peer(2)], done), (Vec::new(), failed)] {
        let request = FetchBlob { from };
        let expected = (id, request.clone());
        let sent = [progress.clone(), last];
        let served = sent.clone();
        let running = Running::with(|api| {
            api.route(FETCH_BLOB, move |input| {
                assert_eq!(input, expected);
                future::ok(stream::iter(served.clone()).map(Ok).boxed())
            });
        });
        let updates = running.ask(FETCH_BLOB, (id, &request)).await;
        assert_eq!(updates.try_collect::<Vec<_>>().await.expect("whole"), sent);
    }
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
        folder: None,
        reduce: Some(Reduce {
            program: BlobId::of(b"sum"),
            args: vec![],
            fan_in: Some(3),
            partial: true,
        }),
        check: None,
        ok_codes: vec![0, -1],
        native: None,
        retries: None,
        exclude: Vec::new(),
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
        fleet_only: None,
        trusted_only: false,
        check_trusted: false,
        assume_independent: false,
        answer_risk: None,
        step: None,
        deadline_ms: Some(7_200_000),
        max_failures: None,
        require: Default::default(),
    }
}

#[tokio::test]
async fn jobs_arrive_as_they_were_described() {
    let source = Source {
        name: "a.txt".into(),
        blob: BlobId::of(b"a"),
        len: 1,
        files: Vec::new(),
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
            folder: None,
            ..job(Input::Split {
                header: false,
                sources: vec![source],
                split: Split::File,
            })
        },
    ];
    for job in jobs {
        body_crosses(SUBMIT_JOB, job, Ok(submitted())).await;
    }
}

#[tokio::test]
async fn jobs_are_listed_described_and_stopped() {
    let running = Running::start();
    assert_eq!(running.ask(LIST_JOBS, ()).await, [0, 1, 2].map(summary));
    let id = job_id(2);
    crosses(DESCRIBE_JOB, &id.to_string(), id, Ok(detail())).await;
    let stopped = JobSummary {
        state: JobState::Stopped,
        ..summary(2)
    };
    let how = StopJob { now: true };
    crosses(STOP_JOB, (JOB, how), (id, how), Ok(stopped)).await;
    let scope = ResultScope::Final;
    let early = Failure::new(Code::NotFinished, "the job is still running");
    for answer in [Ok(report(summary(2))), Err(early)] {
        crosses(GET_REPORT, (JOB, scope), (id, scope), answer).await;
    }
}

#[tokio::test]
async fn a_unique_prefix_is_as_good_as_an_id() {
    crosses(REMOVE_JOB, JOB, job_id(2), Ok(())).await;
    crosses(REMOVE_JOB, "ABCDEF10", job_id(0), Ok(())).await;
    let Running { client, .. } = &Running::with(|api| api.route(REMOVE_JOB, async |_| Ok(())));
    assert_eq!(
        code(client.call(REMOVE_JOB, "abcdef1").await),
        Code::Ambiguous
    );
    assert_eq!(
        code(client.call(REMOVE_JOB, "fffffff").await),
        Code::NotFound
    );
    for nonsense in [
        "",
        "02020",
        "../status",
        "02020\n",
        "zzzzzzzz",
        &"0".repeat(65),
    ] {
        let refused = client.call(REMOVE_JOB, nonsense).await;
        assert_eq!(code(refused), Code::Invalid, "{nonsense:?}");
    }
}

#[tokio::test]
async fn no_parameter_can_change_the_rest_of_a_path() {
    const NAMED: Endpoint<endpoint::Path<records::ProofPath>, Option<String>> =
        Endpoint::get("/v1/named/{name}", "");
    for name in ["about", "../status", "a b+c%2F?d=e#f", "{name}", "Köln"] {
        crosses(NAMED, name.into(), name.into(), Ok(None)).await;
    }
}

#[tokio::test]
async fn a_task_arrives_with_all_that_it_takes_to_run_it_again() {
    let id = job_id(2);
    crosses(DESCRIBE_TASK, (JOB, 107), (id, 107), Ok(task(id, 107))).await;
    let Running { client, .. } = &Running::with(|api| {
        api.route(GET_TASK_STREAM, async |((_, index), stream)| {
            Ok(chunks(format!("{stream:?} of {index}")))
        });
    });
    for stream in [TaskStream::Input, TaskStream::Stdout, TaskStream::Stderr] {
        let bytes = client.call(GET_TASK_STREAM, ((JOB, 107), stream)).await;
        let bytes = read(bytes.expect("a stream")).await.expect("its bytes");
        assert_eq!(bytes, format!("{stream:?} of 107").into_bytes());
    }
}

#[tokio::test]
async fn a_job_that_has_ended_is_run_again_and_released() {
    let id = job_id(2);
    for failed in [false, true] {
        let request = RerunJob {
            failed,
            program: Some(BlobId::of(b"mended")),
            env: vec![("A".into(), "b".into())],
            ..RerunJob::default()
        };
        crosses(
            RERUN_JOB,
            (JOB, &request),
            (id, request.clone()),
            Ok(submitted()),
        )
        .await;
    }
    crosses(MARK_FETCHED, JOB, id, Ok(())).await;
}

#[tokio::test]
async fn the_event_stream_ends_with_the_final_snapshot() {
    let Running { client, .. } = &Running::with(|api| {
        api.route(FOLLOW_JOB, async |_| {
            Ok(stream::iter(updates()).map(Ok).boxed())
        });
    });
    let received = client.call(FOLLOW_JOB, JOB).await.expect("a stream");
    assert_eq!(
        received.try_collect::<Vec<_>>().await.expect("whole"),
        updates()
    );
}

#[tokio::test]
async fn outputs_and_receipts_are_streamed_whole_and_by_their_scope() {
    fn output(scope: ResultScope) -> Vec<u8> {
        match scope {
            ResultScope::Final => (0..100u8).flat_map(|n| vec![n; 100_000]).collect(),
            ResultScope::Provisional => b"held".into(),
            ResultScope::SoFar => b"so far".into(),
        }
    }
    let Running { client, .. } = &Running::with(|api| {
        api.route(GET_STDOUT, async |(_, scope)| Ok(chunks(output(scope))));
        api.route(GET_RECEIPTS, async |_| Ok(chunks("receipts")));
    });
    for scope in [
        ResultScope::Final,
        ResultScope::Provisional,
        ResultScope::SoFar,
    ] {
        let bytes = client
            .call(GET_STDOUT, (JOB, scope))
            .await
            .expect("a stream");
        assert!(
            read(bytes).await.expect("read") == output(scope),
            "{scope:?}"
        );
    }
    let receipts = client.call(GET_RECEIPTS, JOB).await.expect("a stream");
    assert_eq!(read(receipts).await.expect("read"), b"receipts");
}

#[tokio::test]
async fn files_are_listed_a_task_at_a_time() {
    let Running { client, .. } = &Running::with(|api| {
        api.route(LIST_FILES, async |_| {
            Ok(stream::iter(100..103).map(task_files).map(Ok).boxed())
        });
    });
    let lists = client.call(LIST_FILES, (JOB, ResultScope::Final)).await;
    let lists: Vec<_> = lists.expect("a stream").try_collect().await.expect("whole");
    assert_eq!(lists, [100, 101, 102].map(task_files));
}

#[tokio::test]
async fn an_interrupted_stream_is_an_error() {
    fn bad_sector<T: Send + 'static>() -> endpoint::Items<T> {
        stream::iter([Err(io::Error::other("bad sector"))]).boxed()
    }
    let Running { client, .. } = &Running::with(|api| {
        api.route(GET_STDOUT, async |_| {
            Ok(chunks(vec![7; 5_000_000]).chain(bad_sector()).boxed())
        });
        api.route(LIST_FILES, async |_| {
            let lists = stream::iter(100..102).map(task_files).map(Ok);
            Ok(lists.chain(bad_sector()).boxed())
        });
    });
    let bytes = client.call(GET_STDOUT, (JOB, ResultScope::Final)).await;
    assert!(read(bytes.expect("a stream")).await.is_err());
    let lists = client.call(LIST_FILES, (JOB, ResultScope::Final)).await;
    let lists = lists.expect("a stream").try_collect::<Vec<_>>();
    assert!(lists.await.is_err());
}

#[tokio::test]
async fn a_request_without_a_handler_is_not_found_within_the_daemon_too() {
    let mut api = Api::default();
    let before = api.local();
    api.route(GET_WALLET, async |()| Ok(wallet()));
    assert_eq!(api.local().call(GET_WALLET, ()).await, Ok(wallet()));
    let missing = before.call(GET_WALLET, ()).await.expect_err("no handler");
    assert_eq!(missing.code, Code::NotFound);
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
async fn the_daemon_answers_stop_and_then_is_gone() {
    let mut running = Running::start();
    running.ask(STOP_DAEMON, ()).await;
    assert!(running.daemon.is_stopped());
    running.stop().await;
    assert!(
        !running.socket.exists(),
        "the socket is gone with its daemon"
    );
    let absent = running
        .client
        .call(GET_STATUS, ())
        .await
        .expect_err("nobody");
    assert!(matches!(absent, ClientError::NoDaemon(_)), "{absent:?}");
    let said = absent.to_string();
    assert!(said.starts_with("no daemon is running for "), "{said}");
    assert!(said.contains("start it with `pocketmesh daemon"), "{said}");
}
