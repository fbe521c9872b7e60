//! A restart changes nothing that is said about a finished job, except what is marked as not kept.
//! specs/protocol/jobs.md §2.

use crate::program::{list, names, text_of, typed};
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
    mesh.ok(1, &["job", "get", id, "-o", &result.to_string_lossy()]);
    report_in(&result)
}

/// The details and the report of a job, once it counts as fetched.
fn said_about(mesh: &Testnet, id: &str) -> [Value; 2] {
    let report = fetch(mesh, id);
    // `job get` does not wait for the record `Released`, and the job keeps its space until then.
    mesh.wait_until("the job's space is released", || {
        describe(mesh, id)["summary"]["disk"] == 0
    });
    [describe(mesh, id), report]
}

fn assert_same(mesh: &Testnet, id: &str, before: &[Value; 2]) {
    // The details come first: fetching again would hide that the restart has forgotten a release.
    let now = [describe(mesh, id), fetch(mesh, id)];
    for (after, mut expected) in now.into_iter().zip(before.clone()) {
        if let Some(fields) = after.get("not_kept") {
            for field in list(fields).iter().map(text_of) {
                assert!(
                    ["workers", "offers", "events"].contains(&&*field),
                    "{field}"
                );
                expected[field] = json!([]);
            }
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
    wait_for_compacted(&mesh, ids.len());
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
