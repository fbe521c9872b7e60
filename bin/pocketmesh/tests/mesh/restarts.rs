//! A restart changes nothing that is said about a finished job, except what is marked as not kept.
//! Its story also outlasts a kill in the middle.
//! specs/protocol/jobs.md §2.

use super::checks::plant;
use crate::program::{assert_contains, list, names, text_of, typed};
use crate::rig::{Testnet, guest, report_in};
use serde_json::{Value, json};
use std::fs;

/// The flags of jobs that are checked in different ways, and the regime of each.
const JOBS: [(&str, &str); 4] = [
    ("--mesh --range 0..20", "small"),
    ("--mesh --range 0..2000 --confidence 0.95", "big"),
    ("--mesh --range 0..20 --replicas 2", "replicas"),
    ("--fleet-only --range 0..3", "unknown"),
];

/// Submits a job of `textgen` at peer 1, and returns its id.
fn submit(mesh: &Testnet, flags: &str, bytes: u32) -> String {
    let line = format!("run {{}} --id-only {flags} -- {{index}} {bytes}");
    let mut command = mesh.command(1, &[]);
    let output = command.args(typed(&line, &[&guest("textgen")])).output();
    let id = String::from_utf8(output.expect("it runs").stdout).expect("text");
    id.trim().into()
}

fn describe(mesh: &Testnet, id: &str) -> Value {
    mesh.json(1, &["job", "describe", id])
}

fn story(mesh: &Testnet, id: &str) -> Value {
    mesh.json(1, &["job", "story", id])
}

fn wait_until_paid(mesh: &Testnet, id: &str) {
    mesh.wait_until("the job is paid", || {
        let spending = &describe(mesh, id)["spending"];
        spending["may_follow"] == "0" && spending["paid"] == spending["owed"]
    });
}

/// Fetches the result of a job, and returns its report.
fn fetch(mesh: &Testnet, id: &str) -> Value {
    let out = tempfile::tempdir().expect("a folder");
    let result = out.path().join("result");
    let mut get = mesh.command(1, &["job", "get", id, "-o", &result.to_string_lossy()]);
    // A stopped job has a report too, but another exit code.
    get.output().expect("it runs");
    report_in(&result)
}

/// The details, the story and the report of a job, once it counts as fetched.
fn said_about(mesh: &Testnet, id: &str) -> [Value; 3] {
    let report = fetch(mesh, id);
    // `job get` does not wait for the record `Released`, and the job keeps its space until then.
    mesh.wait_until("the job's space is released", || {
        describe(mesh, id)["summary"]["disk"] == 0
    });
    [describe(mesh, id), story(mesh, id), report]
}

fn assert_same(mesh: &Testnet, id: &str, before: &[Value; 3]) {
    // The details come first: fetching again would hide that the restart has forgotten a release.
    let now = [describe(mesh, id), story(mesh, id), fetch(mesh, id)];
    for (after, mut expected) in now.into_iter().zip(before.clone()) {
        if let Some(fields) = after.get("not_kept") {
            assert_eq!(*fields, json!(["offers"]));
            expected["offers"] = json!([]);
            expected["not_kept"] = fields.clone();
        }
        for (name, value) in expected.as_object().expect("an object") {
            assert_eq!(&after[name], value, "{name}");
        }
        assert!(after == expected, "it has further fields");
    }
}

fn wait_for_compacted(mesh: &Testnet, jobs: usize) {
    mesh.wait_until("the jobs are compacted", || {
        let journal = fs::read(mesh.home(1).join("journal")).expect("read");
        journal.windows(9).filter(|it| it == b"Compacted").count() >= jobs
    });
}

#[test]
fn a_job_keeps_its_figures_if_the_daemon_is_killed_as_it_ends() {
    // With one worker, no result comes late.
    let mesh = Testnet::start(2);
    let jobs = [JOBS[1], JOBS[3], JOBS[0]].map(|(flags, _)| {
        let id = submit(&mesh, flags, 10);
        wait_until_paid(&mesh, &id);
        (said_about(&mesh, &id), id)
    });
    mesh.kill(1);
    let _daemon = mesh.restart(1);
    for (before, id) in &jobs {
        assert_same(&mesh, id, before);
    }
}

#[test]
fn finished_jobs_read_the_same_after_a_restart_and_after_a_checkpoint() {
    let mesh = Testnet::start(3);
    let ids = JOBS.map(|(flags, regime)| {
        let id = submit(&mesh, flags, 10);
        wait_until_paid(&mesh, &id);
        assert_eq!(describe(&mesh, &id)["promise"]["regime"], regime);
        id
    });
    // The last one is small, and stays in the journal.
    wait_for_compacted(&mesh, ids.len() - 1);
    let jobs = ids.map(|id| (said_about(&mesh, &id), id));
    mesh.kill(1);
    let daemon = mesh.restart(1);
    for (before, id) in &jobs {
        assert_same(&mesh, id, before);
    }

    submit(&mesh, "--fleet-only --range 0..2400", 3900);
    mesh.wait_until("a checkpoint is taken", || {
        let names = names(&mesh.home(1));
        names.iter().any(|name| name.starts_with("journal.0"))
    });
    mesh.ok(1, &["ledger", "audit"]);
    drop(daemon);
    let _daemon = mesh.restart(1);
    for (before, id) in &jobs {
        assert_same(&mesh, id, before);
    }
}

fn amount(value: &Value) -> u128 {
    text_of(value).parse().expect("an amount")
}

/// One field of the account that `peer` keeps with `other`.
fn account(mesh: &Testnet, peer: usize, other: &Value, field: &str) -> u128 {
    let wallet = mesh.json(peer, &["wallet", "balance"]);
    let mut accounts = list(&wallet["accounts"]).iter();
    let account = accounts.find(|account| account["peer"] == *other);
    account.map_or(0, |account| amount(&account[field]))
}

fn part_of<'a>(story: &'a Value, peer: &Value) -> &'a Value {
    let mut peers = list(&story["peers"]).iter();
    let part = peers.find(|part| part["peer"] == *peer);
    part.unwrap_or(&Value::Null)
}

#[test]
fn a_story_with_a_cheat_outlasts_a_kill_and_agrees_with_all_accounts() {
    const HONEST: [usize; 2] = [0, 2];
    let mesh = Testnet::start(4);
    let _cheat = plant(&mesh, 3, "wrong");
    let ids = [0, 1, 2, 3].map(|peer| mesh.json(peer, &["wallet", "balance"])["peer"].clone());
    mesh.wait_until("the cheat is connected", || {
        list(&mesh.json(1, &["peers", "list"])).len() == 3
    });
    mesh.wait_for_saved_addresses(1);

    // The job is too long to end by itself, so the kill is always in its middle.
    let id = submit(&mesh, "--mesh --range 0..1000000 --audit own", 10);
    let paid = |peer: usize| account(&mesh, 1, &ids[peer], "done_for_us");
    mesh.wait_until("the cheat is caught, and the others are paid", || {
        let is_caught = part_of(&story(&mesh, &id), &ids[3])["work"]["state"] == "caught";
        is_caught && HONEST.iter().all(|&peer| paid(peer) > 0)
    });
    let before = story(&mesh, &id);
    mesh.kill(1);
    let daemon = mesh.restart(1);
    let fees = |story: &Value, peer: usize| amount(&part_of(story, &ids[peer])["work"]["fees"]);
    mesh.wait_until("a worker earns a second fee", || {
        let told = story(&mesh, &id);
        HONEST
            .iter()
            .any(|&peer| fees(&told, peer) > fees(&before, peer))
    });
    mesh.ok(1, &["job", "stop", &id]);
    wait_until_paid(&mesh, &id);
    wait_for_compacted(&mesh, 1);

    let said = said_about(&mesh, &id);
    let [detail, told, report] = &said;
    for peer in [0, 2, 3] {
        let [then, now] = [&before, told].map(|story| part_of(story, &ids[peer]));
        assert!(now["asked"].is_u64(), "{now}");
        for field in ["found", "asked", "outcome"] {
            assert_eq!(now[field], then[field], "{field}");
        }
        let earned = amount(&now["work"]["owed"]);
        assert_eq!(earned, paid(peer), "{now}");
        mesh.wait_until("the worker has got as much", || {
            account(&mesh, peer, &ids[1], "done_by_us") == earned
        });
    }
    let rows = || list(&detail["workers"]).iter();
    let sum = |field: &str| rows().map(|row| amount(&row[field])).sum::<u128>();
    assert_eq!(sum("owed"), amount(&detail["spending"]["paid"]));
    assert_eq!(sum("owed") - sum("fees"), amount(&report["owed"]));

    let cheat = part_of(told, &ids[3]);
    assert_eq!(cheat["work"]["state"], "caught");
    assert!(cheat["checks"][0]["differed"].as_u64() > Some(0), "{cheat}");
    for honest in HONEST.map(|peer| part_of(told, &ids[peer])) {
        assert!(honest["agreed"].as_u64() > Some(0), "{honest}");
        let mut checks = list(&honest["checks"]).iter();
        assert!(checks.all(|checks| checks["differed"] == 0), "{honest}");
    }

    drop(daemon);
    let _daemon = mesh.restart(1);
    assert_same(&mesh, &id, &said);
    let page = mesh.ok(1, &["job", "story", &id]).stdout;
    assert_contains(&String::from_utf8_lossy(&page), "CAUGHT");
}
