//! Audits on real processes: saboteurs of every kind are caught with proofs, and a requester that
//! is killed within an audit window continues with the same draws.

use crate::interface::{assert_kept, shape};
use crate::program::{list, text_of, typed};
use crate::rig::{Testnet, assert_succeeded, command, guest, report_in};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

fn demo(folder: &Path, args: &[&str]) -> Value {
    let mut demo = command();
    demo.args(["--json", "demo", "--out"])
        .arg(folder)
        .arg("--dir")
        .arg(folder.join("net"))
        .args(args);
    let output = demo.output().expect("the demo runs");
    assert_succeeded(&output);
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn verify(proof: &Path) -> (Option<i32>, Value) {
    let output = command()
        .args(["--json", "receipts", "verify-fraud"])
        .arg(proof)
        .output()
        .expect("it runs");
    (
        output.status.code(),
        serde_json::from_slice(&output.stdout).unwrap_or_default(),
    )
}

#[test]
fn three_saboteurs_of_seven_are_caught_with_proofs_and_the_picture_is_right() {
    catch_three_saboteurs(7);
}

#[test]
#[ignore = "takes minutes: `just long saboteurs`"]
fn three_saboteurs_of_ten_are_caught_with_proofs_and_the_picture_is_right() {
    catch_three_saboteurs(10);
}

/// The demo repeats its job until each saboteur has cheated, so more peers need more rounds.
fn catch_three_saboteurs(peers: usize) {
    let _turn = Testnet::turn();
    let folder = tempfile::tempdir().expect("a folder");
    // The demo itself fails if a pixel is wrong or an honest peer is blamed.
    let options = format!("--peers {peers} --saboteurs 3 --sleepers 1 --colluders 2");
    let told = demo(folder.path(), &typed(&options, &[]));
    let peers = told["peers"].as_array().expect("peers");
    let kinds: Vec<&str> = peers
        .iter()
        .filter_map(|peer| peer["sabotage"].as_str())
        .collect();
    assert_eq!(kinds, ["sleeper:5", "clique:testnet", "clique:testnet"]);
    for peer in peers {
        let is_saboteur = peer["saboteur"] == true;
        assert_eq!(peer["proved"] == true, is_saboteur, "{peer}");
        assert_eq!(
            peer["work"]["voided"].as_u64().unwrap_or(0) > 0,
            is_saboteur,
            "{peer}"
        );
    }
    let png = fs::read(folder.path().join("mandelbrot.png")).expect("a picture");
    assert!(png.starts_with(b"\x89PNG"));
    for job in told["jobs"].as_array().expect("jobs") {
        let paid = &job["cost"]["paid_per_result"];
        let all = &job["cost"]["all_per_result"];
        println!("{paid} executions per paid result, {all} in total");
        // One execution by a worker and one by the requester. Voided results and hedges add only to
        // the second figure. On a busy machine the job outgrows its requester, and the remaining
        // tasks get a second worker and audits.
        let most = if job["cost"]["audits"] == 0 { 2.5 } else { 3.5 };
        assert!(
            (1.9..most).contains(&paid.as_f64().expect("a number")),
            "{job}"
        );
        assert!(all.as_f64() >= Some(1.9), "{job}");
    }

    let proofs: Vec<PathBuf> = fs::read_dir(folder.path().join("net/peer-1/proofs"))
        .expect("proofs")
        .map(|entry| entry.expect("an entry").path())
        .collect();
    let mut named = BTreeSet::new();
    for proof in &proofs {
        let (code, verdict) = verify(proof);
        assert_eq!(code, Some(0), "{verdict}");
        assert_eq!(verdict["verdict"], "fraud", "{verdict}");
        named.insert(verdict["worker"].as_str().expect("a name").to_owned());
    }
    let mut listing = command();
    listing.args(["--json", "receipts", "list-fraud", "--data-dir"]);
    let listed = listing.arg(folder.path().join("net/peer-1")).output();
    let listed: Value = serde_json::from_slice(&listed.expect("it runs").stdout).expect("JSON");
    let verdict = verify(&proofs[0]).1;
    let printed = json!({ "demo": told, "list-fraud": listed, "verify-fraud": verdict });
    assert_kept("demo", &shape(&printed));
    let saboteurs = peers.iter().filter(|peer| peer["saboteur"] == true);
    assert_eq!(
        named,
        saboteurs
            .map(|peer| peer["peer"].as_str().expect("a name").to_owned())
            .collect()
    );

    // Change one byte in the middle of the program.
    let mut bytes = fs::read(&proofs[0]).expect("a proof");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    let changed = folder.path().join("changed.cbor");
    fs::write(&changed, bytes).expect("written");
    assert_eq!(verify(&changed).0, Some(2));
}

/// Large enough that each of three workers gets more than one window.
const TASKS: u64 = 3_600;

#[test]
fn a_requester_killed_in_an_audit_window_keeps_its_draws() {
    let mesh = Testnet::start(4);
    mesh.wait_for_saved_addresses(1);
    let range = format!("0..{TASKS}");
    let program = guest("primes");
    let args = typed(
        "--json run {} --range {} --audit own --detach",
        &[&program, &range],
    );
    let submitted = mesh.ok(1, &[&args[..], &["--", "{index}", "2000", "100"]].concat());
    let promise: Value = serde_json::from_slice(&submitted.stdout).expect("JSON");
    assert_eq!(promise["promise"]["auditors"], "own", "{promise}");
    // There are results, but they are not final yet.
    mesh.wait_until("results are held", || {
        let job = mesh.only_job(1);
        job["held"].as_u64() >= Some(400) || job["finished"].is_u64()
    });
    mesh.kill(1);
    let before = records(&mesh, 1);
    assert!(
        !before.iter().any(|record| record.get("Closed").is_some()),
        "the job was too small to be interrupted"
    );
    let daemon = mesh.restart(1);
    let job = mesh.wait_for_end(1);
    assert_eq!(job["state"], "complete", "{job}");
    assert_eq!(job["regime"], "big", "{job}");
    let out = mesh.dir().join("out");
    let id = text_of(&job["id"]);
    mesh.ok(1, &["job", "get", &id, "-o", &out.to_string_lossy()]);
    assert_eq!(
        fs::read(out.join("stdout")).expect("a result"),
        primes(TASKS as usize)
    );
    let report = report_in(&out);
    assert_eq!(report["cost"]["since_restart"], true);
    assert_eq!(report["provisional"], false);
    mesh.ok(1, &["stop"]);
    drop(daemon);
    let after = records(&mesh, 1);
    assert!(after.starts_with(&before), "what is in the journal stays");
    check_draws(&after);
}

/// The journal records of a peer that does not run.
fn records(mesh: &Testnet, peer: usize) -> Vec<Value> {
    // A child that was being started when its daemon was killed holds the lock for a moment longer.
    let is_free = || {
        mesh.command(peer, &["ledger", "show"])
            .output()
            .is_ok_and(|output| output.status.success())
    };
    mesh.wait_until("nobody uses the folder", is_free);
    let shown = mesh.ok(peer, &["ledger", "show"]).stdout;
    let lines = String::from_utf8(shown).expect("text");
    lines
        .lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect()
}

/// Asserts that no result is drawn twice, that every final window was closed before, and that every
/// task is in a final window.
fn check_draws(records: &[Value]) {
    let mut held: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    let (mut drawn, mut last, mut finals) = (
        BTreeMap::<u64, BTreeSet<u64>>::new(),
        BTreeSet::new(),
        BTreeSet::new(),
    );
    let mut closed = BTreeSet::new();
    let number = |task: &Value| task.as_u64().expect("a task");
    let tasks_of = |record: &Value| -> BTreeSet<u64> {
        let rows = list(&record["tasks"]).iter();
        rows.map(|row| number(&row["task"])).collect()
    };
    for record in records {
        if let Some(delivered) = record.get("Delivered") {
            let tasks = tasks_of(delivered);
            let window = delivered["window"].as_u64().expect("a window");
            assert!(
                !closed.contains(&window),
                "window {window} takes no more after its last draw"
            );
            // The latest record of a task counts.
            held.values_mut()
                .for_each(|others| others.retain(|task| !tasks.contains(task)));
            held.entry(window).or_default().extend(tasks);
        } else if let Some(draw) = record.get("Drawn") {
            let window = draw["window"].as_u64().expect("a window");
            let audits: BTreeSet<u64> = list(&draw["audits"]).iter().map(number).collect();
            assert!(
                audits.is_subset(&held[&window]),
                "only what is in the window is drawn"
            );
            assert!(
                !closed.contains(&window),
                "window {window} is drawn from after its last draw"
            );
            let of_window = drawn.entry(window).or_default();
            assert!(audits.is_disjoint(of_window), "a result is drawn twice");
            of_window.extend(audits);
            if draw["fills"] != true {
                closed.insert(window);
            }
        } else if let Some(done) = record.get("WindowFinal") {
            let window = done["window"].as_u64().expect("a window");
            assert!(
                closed.contains(&window) && !drawn[&window].is_empty(),
                "window {window} is final without a draw"
            );
            assert!(last.insert(window), "window {window} is final twice");
            finals.extend(held.remove(&window).unwrap_or_default());
        } else if let Some(decided) = record.get("Final") {
            finals.extend(tasks_of(decided));
        }
    }
    println!("{} windows drawn, {} final", drawn.len(), last.len());
    assert!(
        !drawn.is_empty() && finals.len() as u64 == TASKS,
        "{} of {TASKS} tasks are final",
        finals.len()
    );
}

/// The guest's output: the number of primes in 100 numbers from 2,000 + 100 × task.
fn primes(tasks: usize) -> Vec<u8> {
    let is_prime = |n: u32| {
        n > 1
            && (2..n)
                .take_while(|d| d * d <= n)
                .all(|d| !n.is_multiple_of(d))
    };
    let count = |task: u32| {
        (0..100)
            .filter(|n| is_prime(2_000 + task * 100 + n))
            .count() as u32
    };
    (0..tasks as u32)
        .flat_map(|task| count(task).to_le_bytes())
        .collect()
}

#[test]
fn a_provisional_result_is_marked_and_the_job_continues_until_it_is_final() {
    let mesh = Testnet::start(4);
    let range = format!("0..{TASKS}");
    let out = mesh.dir().join("out");
    let args = [
        &guest("primes"),
        "--range",
        &range,
        "--provisional",
        "-o",
        &out.to_string_lossy(),
    ];
    let output = mesh
        .run(1, &args, &["--", "{index}", "2000", "100"])
        .wait_with_output()
        .expect("run ends");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    let report = report_in(&out);
    // If the last audits were faster than the command, the result is final. The exit code says
    // which of the two was fetched.
    let is_final = report["provisional"] == false;
    assert_eq!(
        output.status.code(),
        Some(if is_final { 0 } else { 3 }),
        "{said}"
    );
    assert!(is_final || said.contains("PROVISIONAL"), "{said}");
    let checks = said.lines().rfind(|line| line.starts_with("checks"));
    assert!(
        said.contains("tasks in ") && checks.is_some_and(|line| line.contains("up to 0.1 % wrong")),
        "{said}"
    );
    assert_eq!(
        fs::read(out.join("stdout")).expect("a result"),
        primes(TASKS as usize)
    );
    let job = mesh.wait_for_end(1);
    assert_eq!(job["state"], "complete", "{job}");
    assert_eq!(job["held"], 0, "{job}");
    // The reputation afterwards: no failures, and the windows of all workers.
    let seen = mesh.json(1, &["reputation", "list"]);
    let windows: u64 = list(&seen)
        .iter()
        .filter_map(|peer| peer["windows_final"].as_u64())
        .sum();
    assert!(
        windows > 0 && list(&seen).iter().all(|peer| peer["refuted"] == 0),
        "{seen}"
    );
}

#[test]
fn cross_checks_alone_never_make_a_job_ask_for_consent() {
    let mesh = Testnet::start(6);
    mesh.wait_until("all peers have met", || {
        mesh.json(1, &["status"])["peers"] == 5
    });
    mesh.ok(1, &["config", "set", "jobs.ask_above", "200000"]);
    let empty = wat::parse_str(r#"(module (func (export "_start")))"#).unwrap();
    let program = super::checks::write(&mesh, "empty.wasm", empty);
    // Each run costs up to 1,000 nano-credits, and each of 100 tasks needs 2.8 runs.
    let run = |range| ["run", &program, "--fuel=1G", "--per-gib=0", range];
    assert!(mesh.fails(1, 2, &run("--range=0..300")).contains("--yes"));
    mesh.ok(1, &run("--range=0..100"));
    let job = mesh.only_job(1);
    let detail = mesh.json(1, &["job", "describe", job["id"].as_str().unwrap()]);
    assert_eq!(detail["spending"]["budget"], "200000000000000");
}
