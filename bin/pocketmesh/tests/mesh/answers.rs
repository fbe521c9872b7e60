//! Jobs that are checked as a whole, and what the margin and the checks do to a budget.

use crate::program::{assert_contains, text_of, typed};
use crate::rig::{Testnet, guest, report_in};
use serde_json::Value;

const REQUESTER: usize = 1;
const EMPTY: &str = r#"(module (func (export "_start")))"#;

fn mesh_of(peers: usize) -> Testnet {
    let mesh = Testnet::start(peers);
    mesh.wait_until("all peers have met", || {
        mesh.json(REQUESTER, &["status"])["peers"] == peers - 1
    });
    mesh
}

fn empty_program(mesh: &Testnet) -> String {
    super::checks::write(mesh, "empty.wasm", wat::parse_str(EMPTY).expect("valid"))
}

fn risk_of(report: &Value) -> f64 {
    let risk = report["promise"]["answer_risk"].as_f64();
    risk.unwrap_or_else(|| panic!("no bound: {}", report["promise"]))
}

#[test]
fn a_job_that_is_checked_as_a_whole_states_its_risk_and_a_rerun_keeps_it() {
    let mesh = mesh_of(6);
    let program = empty_program(&mesh);
    let line = "run {} --range 0..400 --audit mesh --reduce builtin:wordmerge";
    let said = mesh.ok(REQUESTER, &typed(line, &[&program])).stderr;
    let said = String::from_utf8_lossy(&said);
    assert_contains(
        &said,
        "every result from outside your fleet ran at least twice",
    );
    assert_contains(
        &said,
        "the merged answer: at most 0.9 %; --answer-risk lowers it",
    );

    let line = "run {} --range 0..400 --audit mesh --answer-risk 10%";
    let report = mesh.json(REQUESTER, &typed(line, &[&program]));
    let again = mesh.json(REQUESTER, &["job", "rerun", &text_of(&report["job"])]);
    for report in [report, again] {
        assert!((risk_of(&report) - 0.09).abs() < 1e-9);
        assert_eq!(report["cost"]["ran_once"], 0);
    }
    for wrong in ["1.5", "-1", "1% --replicas 2"] {
        let line = format!("run {{}} --answer-risk={wrong}");
        let said = mesh.fails(REQUESTER, 2, &typed(&line, &[&program]));
        assert_contains(&said, "--answer-risk");
    }
}

#[test]
fn results_that_are_taken_over_add_their_risk_even_after_a_restart() {
    let mesh = mesh_of(6);
    // The tasks with the larger numbers run out of fuel.
    let line =
        "run {} --range 1..41 --audit mesh --answer-risk 1% --fuel 20M --id-only -- 0 2000000 {}";
    let job = mesh.ok(REQUESTER, &typed(line, &[&guest("primes"), "{index}000"]));
    let job = String::from_utf8_lossy(&job.stdout).trim().to_owned();
    let failed = mesh.wait_for_end(REQUESTER)["failed_tasks"].as_u64();
    assert!(failed.is_some_and(|it| (1..40).contains(&it)), "{failed:?}");
    let first = risk_of(&mesh.json(REQUESTER, &["job", "describe", &job]));
    let report = mesh.json(
        REQUESTER,
        &typed("job rerun {} --failed --fuel 10G", &[&job]),
    );
    assert!(first > 0.0 && risk_of(&report) >= first);

    mesh.ok(REQUESTER, &["job", "rm", &job]);
    mesh.kill(REQUESTER);
    let _daemon = mesh.restart(REQUESTER);
    let detail = mesh.json(REQUESTER, &["job", "describe", &text_of(&report["job"])]);
    assert!((risk_of(&detail) - risk_of(&report)).abs() < 1e-9);
}

#[test]
fn the_steps_of_a_job_file_are_checked_as_a_whole_and_share_one_risk() {
    let mesh = mesh_of(6);
    let program = empty_program(&mesh);
    // The last step runs on this device, and adds no risk of its own.
    let steps = format!(
        "program = {program:?}
         [[step]]\nmesh = true\naudit = 'mesh'\nrange = '0..100'\noutput = 'first'
         [[step]]\nmesh = true\naudit = 'mesh'\nrange = '0..100'\noutput = 'second'
         [[step]]\ninput = ['second:']\nanswer_risk = '3%'"
    );
    let file = super::checks::write(&mesh, "steps.toml", steps);
    let said = mesh.ok(REQUESTER, &["job", "submit", &file]).stderr;
    let said = String::from_utf8_lossy(&said);
    let last = said.split("3 of 3").nth(1).expect("a third step");
    assert_contains(last, "any result: at most 1.8 %");

    let first = report_in(&mesh.dir().join("first"));
    assert!((risk_of(&first) - 0.009).abs() < 1e-6);
    assert_eq!(first["cost"]["ran_once"], 0);
    let resumed = mesh.json(REQUESTER, &["job", "submit", &file, "--from", "3"]);
    let again = mesh.json(REQUESTER, &["job", "rerun", &text_of(&resumed["job"])]);
    for report in [resumed, again] {
        assert!((risk_of(&report) - 0.018).abs() < 1e-6);
    }
}

#[test]
fn a_merged_job_that_fits_the_limit_without_its_added_checks_needs_no_consent() {
    let mesh = mesh_of(6);
    // Each run costs up to 1,000 nano-credits, and each task needs about four.
    mesh.ok(REQUESTER, &["config", "set", "jobs.ask_above", "8000000"]);
    let line = "run {} --fuel 1G --per-gib 0 --range 0..6000 --reduce builtin:wordmerge";
    let report = mesh.json(REQUESTER, &typed(line, &[&empty_program(&mesh)]));
    assert_eq!(report["spending"]["budget"], "8000000000000000");
    assert_eq!(report["cost"]["ran_once"], 0);
}

#[test]
fn a_budget_that_lacks_only_the_margin_is_accepted_and_the_job_ends() {
    let mesh = mesh_of(3);
    let program = empty_program(&mesh);
    // A seat reserves 100,000 nano-credits at the asking price, and 125,000 with the margin.
    let line = "run {} --per-gib 0 --range 0..20 --budget {}";
    let report = mesh.json(REQUESTER, &typed(line, &[&program, "110000"]));
    assert_eq!(report["state"], "complete");
    let said = mesh.fails(REQUESTER, 3, &typed(line, &[&program, "90000"]));
    assert_contains(&said, "at a price of 125");
}

#[test]
fn the_owner_is_told_of_a_dear_worker() {
    let mesh = mesh_of(2);
    mesh.ok(0, &["config", "set", "provide.price", "900"]);
    let said = mesh.ok(REQUESTER, &["run", &empty_program(&mesh)]).stderr;
    assert_contains(
        &String::from_utf8_lossy(&said),
        "warning: nobody else took the job",
    );
    let job = text_of(&mesh.only_job(REQUESTER)["id"]);
    let history = mesh.json(REQUESTER, &["job", "history", &job]).to_string();
    assert_contains(&history, "gets 900 nano-credits per gigafuel");
}
