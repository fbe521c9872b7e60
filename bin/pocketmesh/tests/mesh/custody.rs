//! A phone hands jobs to a member of its fleet, and a guest to a friend. specs/protocol/custody.md.

use super::{PRIMES, primes_expected, trap::Trap};
use crate::program::{assert_contains, text_of, typed};
use crate::rig::{Testnet, guest, report_in};
use pocketmesh_api::blob::{GET_BLOB, GET_BLOBS};
use pocketmesh_api::custody::{End, LIST_STEPS, SUBMIT_STEPS, SubmitSteps};
use pocketmesh_api::task::{GET_LOGS, LogRange};
use pocketmesh_api::{Client, InputFile, job::DESCRIBE_JOB, status::GET_STATUS};
use pocketmesh_types::BlobId;
use serde_json::Value;
use std::io::{BufRead, BufReader};

const NAS: usize = 0;
const PHONE: usize = 1;
const LAPTOP: usize = 2;

fn fleet() -> Testnet {
    let mesh = Testnet::start(3);
    for (peer, name) in [(PHONE, "phone"), (LAPTOP, "laptop")] {
        let code = text_of(&mesh.json(NAS, &["fleet", "invite", "--name", "nas"])["code"]);
        mesh.ok(peer, &["fleet", "join", &code, "--name", name]);
    }
    mesh
}

fn id_of(mesh: &Testnet, peer: usize) -> String {
    text_of(&mesh.json(peer, &["id"])["peer"])
}

fn client_at_nas(mesh: &Testnet, peer: usize) -> Client {
    let home = mesh.home(peer);
    let client = Client::new(pocketmesh_home::Home::socket_of(&home), home);
    client.at(id_of(mesh, NAS).parse().ok())
}

fn amount(value: &Value) -> u128 {
    text_of(value).parse().expect("an amount")
}

#[test]
fn a_job_runs_once_at_whichever_record_either_side_is_killed() {
    let mesh = fleet();
    let trap = Trap::new(&mesh);
    mesh.kill(NAS);
    let mut nas = trap.start(&mesh, NAS, LAPTOP, 2);
    let mut phone = None;
    let program = guest("primes");
    let run = [
        &typed("run {} --range 0..4 --custodian nas --detach", &[&program])[..],
        &PRIMES,
    ]
    .concat();
    for record in 0.. {
        // The records of both sides count, in their order.
        trap.set(record);
        let first = trap.fit(mesh.command(PHONE, &run)).output().unwrap();
        let has_killed = trap.clear();
        mesh.kill(PHONE);
        if has_killed && first.status.code().is_some() {
            drop(nas);
            nas = trap.start(&mesh, NAS, LAPTOP, 1);
        }
        phone.replace(mesh.restart_beside(PHONE, NAS));
        if !first.status.success() {
            mesh.ok(PHONE, &run);
        }
        mesh.kill(PHONE);
        assert_eq!(mesh.jobs(NAS).len(), record + 1, "at record {record}");
        mesh.wait_for_end(NAS);

        phone.replace(mesh.restart_beside(PHONE, NAS));
        let job = mesh.only_job(PHONE);
        assert_eq!(job["custodian"], "nas");
        assert_eq!(
            mesh.ok(PHONE, &["job", "get", &text_of(&job["id"])[..12]])
                .stdout,
            primes_expected(4)
        );
        if first.status.success() {
            return assert!(record >= 6, "only {record} records");
        }
    }
}

#[test]
fn a_miss_at_a_custodian_is_judged_by_the_folder_of_its_guest() {
    let mesh = fleet();
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("config"), "").unwrap();
    let wasm = wat::parse_str(
        r#"(module
            (import "wasi_snapshot_preview1" "path_filestat_get"
                (func $stat (param i32 i32 i32 i32 i32) (result i32)))
            (memory (export "memory") 1) (data (i32.const 0) "config")
            (func (export "_start") (drop
                (call $stat (i32.const 3) (i32.const 0) (i32.const 0) (i32.const 6) (i32.const 8)))))"#,
    );
    std::fs::write(folder.path().join("a.wasm"), wasm.unwrap()).unwrap();
    let line = typed("run a.wasm --custodian nas --id-only", &[]);
    let submitted = mesh.command(PHONE, &line).current_dir(&folder).output();
    let id = String::from_utf8(submitted.unwrap().stdout).unwrap();
    let watched = mesh.command(PHONE, &["job", "watch", id.trim()]).output();
    let watched = watched.unwrap();
    assert_eq!(watched.status.code(), Some(3), "{watched:?}");
    assert_contains(&String::from_utf8_lossy(&watched.stderr), "`--send config`");
}

#[test]
fn a_member_reaches_only_its_own_jobs_and_runs_no_command() {
    let mesh = fleet();
    let input = mesh.dir().join("input.txt").display().to_string();
    let out = mesh.dir().join("out");
    std::fs::write(&input, "word\n".repeat(400_000)).unwrap();
    let line = "run builtin:filecopy -i {} --custodian nas -o {} -- {input}";
    mesh.ok(PHONE, &typed(line, &[&input, out.to_str().unwrap()]));
    assert!(
        std::fs::read_to_string(out.join("tasks/0/input.txt")).unwrap() == "WORD\n".repeat(400_000)
    );

    let long = typed(
        "run builtin:primes --range 0..100000 --custodian nas --detach",
        &[],
    );
    let id = text_of(&mesh.json(LAPTOP, &[&long[..], &PRIMES].concat())["id"]);
    assert_eq!(mesh.jobs(PHONE).len(), 1);
    let client = client_at_nas(&mesh, PHONE);
    let native = serde_json::json!({ "job": { "name": "x", "native": {}, "args": ["true"] } });
    let refusals = tokio::runtime::Runtime::new().unwrap().block_on(async {
        [
            (
                client
                    .call(pocketmesh_api::job::STOP_JOB, (&id, Default::default()))
                    .await
                    .err(),
                "no job",
            ),
            (
                client
                    .call(pocketmesh_storage_api::storage::GET_STORAGE, ())
                    .await
                    .err(),
                "no such request",
            ),
            (
                client
                    .run(&serde_json::from_value(native).unwrap())
                    .await
                    .err(),
                "no native job",
            ),
        ]
    });
    for (refusal, words) in refusals {
        assert_contains(&refusal.expect(words).to_string(), words);
    }
    mesh.ok(LAPTOP, &["job", "stop", &id]);
    assert_eq!(mesh.wait_for_end(NAS)["state"], "stopped");

    mesh.ok(NAS, &["fleet", "remove", "phone"]);
    assert!(mesh.jobs(PHONE).is_empty());
}

#[test]
fn a_restart_makes_up_for_a_lost_pause_and_leaves_a_resumed_job_alone() {
    let mesh = fleet();
    let long = typed(
        "run builtin:primes --range 0..100000 --custodian nas --detach",
        &[],
    );
    let mut members = [(PHONE, "phone"), (LAPTOP, "laptop")].map(|(peer, name)| {
        let id = text_of(&mesh.json(peer, &["id"])["peer"]);
        let tickets = mesh.home(NAS).join(format!("custody-{id}.json"));
        let job = text_of(&mesh.json(peer, &[&long[..], &PRIMES].concat())["id"]);
        (tickets, name, job)
    });
    // The custodian goes through them in this order.
    members.sort();
    let [(tickets, name, resumed), (lost_tickets, lost_name, lost)] = members;
    let is_paused = |id: &str| {
        let jobs = mesh.jobs(NAS);
        jobs.iter()
            .any(|job| job["id"] == id && job["paused"] == true)
    };

    mesh.ok(NAS, &["fleet", "remove", name]);
    let mark = tickets.with_extension("paused");
    mesh.wait_until("the pause is noted", || mark.exists());
    mesh.ok(NAS, &["job", "resume", &resumed]);

    // Without the tickets, the custodian stores the removal and no pause, as if it had crashed.
    let hidden = mesh.dir().join("hidden");
    std::fs::rename(&lost_tickets, &hidden).unwrap();
    mesh.ok(NAS, &["fleet", "remove", lost_name]);
    assert!(!is_paused(&lost));
    mesh.kill(NAS);
    std::fs::rename(&hidden, &lost_tickets).unwrap();

    let _nas = mesh.restart(NAS);
    mesh.wait_until("the job is paused", || is_paused(&lost));
    assert!(!is_paused(&resumed));
}

#[test]
fn a_guest_needs_both_consents_and_reaches_only_what_is_its_own() {
    let mesh = Testnet::start(3);
    let nas = id_of(&mesh, NAS);
    let input = mesh.dir().join("input.txt").display().to_string();
    let out = mesh.dir().join("out");
    std::fs::write(&input, "word\n".repeat(10_000)).unwrap();
    let line = "run builtin:filecopy -i {} --custodian {} -o {} -- {input}";
    let run = typed(line, &[&input, &nas, out.to_str().unwrap()]);
    let agreed = [&["run", "--yes"], &run[1..]].concat();
    assert_contains(&mesh.fails(PHONE, 1, &agreed), "serves only its fleet");

    let phone = id_of(&mesh, PHONE);
    mesh.ok(NAS, &["custody", &phone, "--yes", "--disk", "1KiB"]);
    assert_contains(&mesh.fails(PHONE, 2, &run), "agree with --yes");
    assert!(
        !mesh
            .command(PHONE, &agreed)
            .output()
            .unwrap()
            .status
            .success()
    );
    assert!(mesh.jobs(NAS).is_empty());
    mesh.ok(NAS, &["custody", &phone, "--yes"]);
    mesh.ok(PHONE, &run);
    let copy = std::fs::read_to_string(out.join("tasks/0/input.txt")).unwrap();
    assert!(copy == "WORD\n".repeat(10_000));
    assert_eq!(report_in(&out)["custodian"], nas);
    assert_contains(&mesh.fails(LAPTOP, 1, &agreed), "serves only its fleet");

    // The custodian has this blob, and a second guest knows its hash and the job's id.
    mesh.ok(NAS, &["custody", "--anybody", "--yes"]);
    let blob = BlobId::of(copy.as_bytes());
    let job = text_of(&mesh.only_job(PHONE)["id"]);
    let [owner, other] = [PHONE, LAPTOP].map(|peer| client_at_nas(&mesh, peer));
    let refusals = tokio::runtime::Runtime::new().unwrap().block_on(async {
        assert!(owner.call(GET_BLOB, blob).await.is_ok());
        let all = LogRange::default();
        assert!(owner.call(GET_LOGS, (&job, all)).await.is_ok());
        [
            (other.call(GET_BLOB, blob).await.err(), "blob"),
            (other.call(GET_BLOBS, &vec![blob]).await.err(), "blob"),
            (other.call(DESCRIBE_JOB, &job).await.err(), "no job"),
            (other.call(GET_LOGS, (&job, all)).await.err(), "no job"),
            (other.call(GET_STATUS, ()).await.err(), "no such request"),
        ]
    });
    for (refusal, words) in refusals {
        assert_contains(&refusal.expect(words).to_string(), words);
    }
    let blob = blob.to_string();
    let line = "run builtin:filecopy -i {} --custodian {} --yes -- {input}";
    let named = mesh.command(LAPTOP, &typed(line, &[&blob, &nas])).output();
    assert!(!named.unwrap().status.success());
    assert_eq!(mesh.jobs(NAS).len(), 1);
}

#[test]
fn guests_stay_within_one_budget_across_a_restart_and_stop_with_the_consent() {
    const BUDGET: u128 = 8_000_000 * 1_000_000_000;
    let mesh = Testnet::start(3);
    let nas = id_of(&mesh, NAS);
    mesh.ok(NAS, &typed("custody --anybody --budget 8000000 --yes", &[]));
    let left = || amount(&mesh.json(PHONE, &["custody"])["offers"][&nas]["budget"]);
    let run = |flags: &'static str| {
        let line = typed("run builtin:primes --yes --custodian {}", &[&nas]);
        [line, typed(flags, &[]), PRIMES.to_vec()].concat()
    };
    let report = mesh.json(PHONE, &run("--range 0..4"));
    assert_eq!(amount(&report["spending"]["budget"]), BUDGET / 2);
    let first = text_of(&report["job"]);
    let cost = || amount(&mesh.json(NAS, &["job", "describe", &first])["spending"]["owed"]);
    mesh.wait_until("the rest is free again", || left() == BUDGET - cost());
    let cost = cost();
    assert!(cost > 0);
    mesh.ok(PHONE, &["job", "rm", &first]);

    let long = run("--range 0..100000 --budget 3000000 --detach");
    let ids = [PHONE, LAPTOP].map(|peer| text_of(&mesh.json(peer, &long)["id"]));
    mesh.kill(NAS);
    let _nas = mesh.restart_beside(NAS, PHONE);
    mesh.wait_until("the custodian is back", || {
        !mesh.json(PHONE, &["custody"])["offers"][&nas].is_null()
    });
    assert_eq!(left(), BUDGET / 4 - cost);
    let raise = ["job", "resume", &ids[0], "--budget", "9000000"];
    for (line, words) in [
        (&long[..], "left for your jobs"),
        (&raise, "another budget"),
    ] {
        let refused = mesh.command(PHONE, line).output().unwrap();
        assert_contains(&String::from_utf8_lossy(&refused.stderr), words);
    }

    mesh.ok(NAS, &["custody", "--anybody", "--remove"]);
    mesh.wait_until("both jobs are paused", || {
        let jobs = mesh.jobs(NAS);
        jobs.len() == 2 && jobs.iter().all(|job| job["paused"] == true)
    });
}

#[test]
fn a_long_job_names_the_custodian_that_is_on_offer() {
    let mesh = Testnet::start(2);
    mesh.ok(NAS, &["custody", "--anybody", "--yes"]);
    mesh.ok(PHONE, &["bootstrap", "add", &mesh.address(NAS)]);
    let job = ["builtin:primes", "--range", "0..1000000"];
    let mut run = mesh.run(PHONE, &job, &PRIMES);
    let mut lines = BufReader::new(run.stderr.take().unwrap()).lines();
    let hint = lines.find(|line| line.as_ref().is_ok_and(|line| line.starts_with("hint")));
    run.kill().unwrap();
    run.wait().unwrap();
    assert_contains(&hint.unwrap().unwrap(), &id_of(&mesh, NAS));
}

/// Writes a job file whose second step reads the result of the first and a file beside it.
fn two_steps(mesh: &Testnet, tasks: u32) -> String {
    let folder = mesh.dir().join("project");
    std::fs::create_dir_all(&folder).expect("a writable folder");
    std::fs::copy(guest("primes"), folder.join("primes.wasm")).expect("a writable folder");
    std::fs::write(folder.join("end.txt"), "end\n").expect("a writable folder");
    let text = format!(
        "[[step]]\nprogram = 'primes.wasm'\nrange = '0..{tasks}'\noutput = 'counts'\n\
         args = ['{{index}}', 0, 100, '--text']\n\
         [[step]]\nprogram = 'builtin:filecopy'\ninput = ['counts/stdout', 'end.txt']\n\
         args = ['{{input}}']\noutput = 'copies'"
    );
    let file = folder.join("job.toml");
    std::fs::write(&file, text).expect("a writable folder");
    file.display().to_string()
}

#[test]
fn detached_steps_run_once_although_their_daemon_is_killed() {
    let mesh = Testnet::start(2);
    let file = two_steps(&mesh, 3);
    let id = text_of(&mesh.json(PHONE, &["job", "submit", &file, "--detach"])["id"]);
    let mut daemon = None;
    for begun in [1, 2] {
        mesh.wait_until("a step has begun", || mesh.jobs(PHONE).len() >= begun);
        mesh.kill(PHONE);
        daemon.replace(mesh.restart_beside(PHONE, NAS));
    }
    let out = mesh.dir().join("out");
    mesh.ok(PHONE, &["job", "watch", &id, "-o", out.to_str().unwrap()]);
    let copies = ["tasks/0/input", "tasks/1/input"].map(|it| std::fs::read(out.join(it)).unwrap());
    assert_eq!(copies.concat(), b"25\n21\n16\nEND\n");
    assert!(report_in(&out)["promise"]["answer_risk"].is_number());
    assert_eq!(mesh.jobs(PHONE).len(), 2);
    mesh.ok(PHONE, &["job", "rm", &id]);
    assert!(mesh.jobs(PHONE).is_empty());

    let file = two_steps(&mesh, 1_000_000);
    let id = text_of(&mesh.json(PHONE, &["job", "submit", &file, "--detach"])["id"]);
    mesh.wait_until("a step has begun", || mesh.jobs(PHONE).len() == 1);
    assert_eq!(mesh.json(PHONE, &["job", "stop", &id])["end"], "stopped");
    assert_eq!(mesh.wait_for_end(PHONE)["state"], "stopped");
    assert_contains(&mesh.fails(PHONE, 1, &["job", "get", &id]), "no result");
}

#[test]
fn the_steps_of_a_guest_read_no_file_of_the_custodian() {
    let mesh = Testnet::start(2);
    mesh.ok(NAS, &["custody", &id_of(&mesh, PHONE), "--yes"]);
    std::fs::write(mesh.home(NAS).join("private.txt"), "private").unwrap();
    // The command line would refuse this file, so the test sends it itself.
    let text = "program = 'builtin:filecopy'\ninput = ['../../private.txt']\nargs = ['{input}']";
    let file = mesh.dir().join("job.toml");
    std::fs::write(&file, text).unwrap();
    let client = client_at_nas(&mesh, PHONE);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let file = std::fs::File::open(file).unwrap();
    let blob = runtime.block_on(client.put_file(&file)).unwrap();
    let submit = |path: &str| {
        let request = SubmitSteps {
            ticket: Default::default(),
            file: "job.toml".into(),
            files: vec![InputFile {
                path: path.into(),
                blob: blob.id,
                len: blob.len,
            }],
            count: 1,
            agreed: true,
            privacy: Default::default(),
        };
        runtime.block_on(client.call(SUBMIT_STEPS, &request))
    };
    submit("../job.toml").unwrap_err();
    submit("job.toml").unwrap();
    let end = || {
        runtime.block_on(client.call(LIST_STEPS, ())).unwrap()[0]
            .end
            .clone()
    };
    mesh.wait_until("the steps have ended", || end().is_some());
    assert!(matches!(end(), Some(End::Failed(why)) if why.contains("only the folder")));
    assert!(mesh.jobs(NAS).is_empty());
}
