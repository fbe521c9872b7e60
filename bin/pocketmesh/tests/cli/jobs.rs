//! Job files, the question before a job, and the ways back to one.

use crate::lone::LoneDaemon;
use crate::program::{Ended, MODULE, Place, guest, list, typed};
use pocketmesh_api::{Client, quote::TRY_JOB};
use pocketmesh_types::BlobId;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

#[test]
fn a_dry_run_prints_a_job_file_and_needs_no_daemon() {
    let place = Place::new();
    place.file("a.wasm", MODULE);
    let file = place.run(&typed("run a.wasm --dry-run --fuel 5G -- {index} 7", &[]));
    assert_eq!(
        file.succeeds(),
        "program = \"a.wasm\"\nfuel = \"5G\"\nargs = [\"{index}\", 7]\n"
    );
    place.file("job.toml", file.stdout);
    place.ok(&["job", "submit", "job.toml", "--dry-run"]);
}

#[test]
fn the_example_runs_from_another_folder_and_can_be_resumed() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let guests = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/guests");
    std::os::unix::fs::symlink(format!("{guests}/wasm"), place.path("wasm")).unwrap();
    fs::create_dir(place.path("a:*")).unwrap();
    let file = place.file(
        "a:*/words.toml",
        fs::read(format!("{guests}/examples/words.toml")).unwrap(),
    );
    place.run(&["job", "submit", &file]).succeeds();
    let read = |path| fs::read_to_string(place.path(path)).expect(path);
    let page = read("a:*/pages/tasks/0/input");
    assert!(!page.is_empty() && read("a:*/counts/stdout").to_uppercase().starts_with(&page));
    place.ok(&["job", "submit", &file, "--from", "3", "-o", "again"]);
    assert_eq!(read("again/tasks/0/input"), page);
    assert_eq!(jobs(&place), 4);
}

#[test]
fn no_step_follows_one_that_failed() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let trap = r#"(module (func (export "_start") unreachable))"#;
    place.file("a.wasm", wat::parse_str(trap).unwrap());
    place.file(
        "job.toml",
        "program = 'a.wasm'\n[[step]]\noutput = 'out'\n[[step]]",
    );
    let ended = place.run(&["job", "submit", "job.toml"]);
    assert_eq!(ended.code, 3, "{ended:?}");
    assert!(ended.stderr.contains("--from 2"), "{ended:?}");
    assert_eq!(jobs(&place), 1);
}

#[test]
fn a_job_above_the_limit_needs_consent_or_a_budget() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.ok(&["config", "set", "jobs.ask_above", "5000"]);
    place.file(
        "a.wasm",
        wat::parse_str(r#"(module (func (export "_start")))"#).unwrap(),
    );
    let run = |more: &str| {
        let line = format!("run a.wasm -q --detach --replicas 2 --fuel 1G --per-gib 0 {more}");
        place.run(&line.split(' ').collect::<Vec<_>>())
    };
    // Each execution costs up to 1,000 nano-credits.
    run("--range 0..3").fails(2, &["may cost 6,00", "--yes"]);
    assert_eq!(jobs(&place), 0);
    run("--range 0..2").succeeds();
    run("--range 0..3 --budget 5000").succeeds();
    run("--range 0..3 --yes").succeeds();
}

#[test]
fn more_time_brings_more_fuel_unless_that_or_the_cost_is_limited() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let empty = r#"(module (func (export "_start")))"#;
    place.file("a.wasm", wat::parse_str(empty).unwrap());
    let fuel = |flags: &str| {
        let report = place.runner(&["--json", "run", "a.wasm"])(flags).json();
        let job = report["job"].as_str().expect("an id");
        let repeated = place.run(&["--json", "exec", "--job", job, "--task", "0"]);
        repeated.json()["fuel_limit"].as_u64().expect("a limit") / 1_000_000_000
    };
    assert_eq!(fuel("--timeout 1m"), 1_000);
    assert_eq!(fuel("--timeout 2h"), 12_000);
    assert_eq!(fuel("--timeout 2h --fuel 5G"), 5);
    assert_eq!(fuel("--timeout 2h --budget 5000000"), 1_000);
    place.ok(&["config", "set", "jobs.ask_above", "5000000"]);
    assert_eq!(fuel("--timeout 2h"), 1_000);
}

#[test]
fn a_task_without_fuel_names_the_flag() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let endless = r#"(module (func (export "_start") (loop (br 0))))"#;
    place.file("a.wasm", wat::parse_str(endless).unwrap());
    let ended = place.run(&["run", "a.wasm", "--fuel", "1M"]);
    assert!(
        ended.stderr.contains("raise the limit with `--fuel`"),
        "{ended:?}"
    );
}

#[test]
fn logs_watch_and_history_lead_back_to_a_job() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let line = "run {} --range 7..9 --id-only -- {index} 1";
    let id = place.run(&typed(line, &[&guest("textgen")]));
    let id = id.succeeds().trim();
    let logs = place.run(&["job", "logs", "-f", id]);
    let result = place.run(&["job", "watch", id]);
    let (first, second) = result.succeeds().split_once('\n').expect("two lines");
    assert_eq!(logs.succeeds(), format!("7| {first}\n8| {second}"));
    assert_eq!(place.ok(&["job", "logs", id, "--task", "8"]), second);
    let history = place.run(&["job", "history", id]);
    assert!(history.succeeds().contains("submitted with 2 tasks"));
    assert!(history.stdout.contains("complete: "), "{history:?}");
}

#[test]
fn an_interrupted_run_leaves_its_job_and_says_how_to_come_back() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let mut run = place.command(&["run", &guest("noop"), "--mesh", "-o", "out"]);
    let mut child = run.stderr(Stdio::piped()).spawn().unwrap();
    let mut said = BufReader::new(child.stderr.take().unwrap())
        .lines()
        .map_while(Result::ok);
    let opening = said.find(|line| line.starts_with("job ")).expect("a job");
    let id = &opening[8..20];
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    let last = said.last().expect("advice");
    assert!(last.contains(&format!("job watch {id} -o out`")), "{last}");
    assert_eq!(Ended::from(child.wait_with_output().unwrap()).code, 130);
    assert_eq!(
        place.run(&["job", "list", "--json"]).json()[0]["state"],
        "waiting"
    );
}

#[tokio::test]
async fn a_trial_costs_what_the_middle_task_uses_and_makes_no_job() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let program = guest("textgen");
    place.run(&["blob", "add", &program]).succeeds();
    let text = place.run(&["exec", &program, "--", "1"]).stdout;
    // Fuel is free, and each byte costs a nano-credit.
    let job = serde_json::json!({
        "name": "textgen",
        "program": BlobId::of(&fs::read(program).unwrap()),
        "args": ["{index}"],
        "input": { "range": { "start": 0, "end": 3 } },
        "verification": { "replicas": 2 },
        "max_price": 0,
        "per_gib": 1 << 30,
    });
    let job = serde_json::from_value(job).unwrap();
    let client = Client::new(place.home().join("api.sock"), place.home());
    let trial = client
        .call(TRY_JOB, &job)
        .await
        .unwrap()
        .expect("a short task");
    assert_eq!(trial.cost.0, 6 * text.len() as u128 * 1_000_000_000);
    assert_eq!(jobs(&place), 0);
}

fn jobs(place: &Place) -> usize {
    list(&place.run(&["job", "list", "--json"]).json()).len()
}
