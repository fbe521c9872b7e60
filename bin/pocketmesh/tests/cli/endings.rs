//! What a job says about its end, before and after a restart.

use crate::lone::LoneDaemon;
use crate::program::{Place, assert_contains, guest, text_of, typed};
use crate::text::module;
use serde_json::Value;

/// Writes `stuck.wasm`, which says this on standard error and then never ends.
fn write_stuck(place: &Place, said: &str) {
    let len = said.len();
    let said = said.escape_default();
    let text = module(&format!(
        r#"(memory (export "memory") 1) (data (i32.const 16) "{said}")
        (func (export "_start")
            (i32.store (i32.const 0) (i32.const 16)) (i32.store (i32.const 4) (i32.const {len}))
            (drop (call $fd_write (i32.const 2) (i32.const 0) (i32.const 1) (i32.const 8)))
            (loop $more (br $more)))"#
    ));
    place.file("stuck.wasm", wat::parse_str(text).expect("well-formed"));
}

/// The id and the details of the only job.
fn only_job(place: &Place) -> (String, Value) {
    let id = text_of(&place.run(&["--json", "job", "list"]).json()[0]["id"]);
    let detail = place.run(&["--json", "job", "describe", &id]).json();
    (id, detail)
}

#[test]
fn a_task_that_timed_out_keeps_its_reason_and_its_standard_error() {
    let place = Place::new();
    write_stuck(&place, &("earlier\n".repeat(1_000) + "row 17"));
    let daemon = LoneDaemon::start(&place);
    let ran = place.run(&typed("run stuck.wasm --timeout 200ms -o out", &[]));
    assert_contains(&ran.stderr, "    row 17\n");
    let saved = std::fs::read_to_string(place.path("out/tasks/0/stderr")).expect("a file");
    assert!(saved.ends_with("earlier\nrow 17\n"), "{saved}");
    let (id, before) = only_job(&place);
    assert_contains(&text_of(&before["failed"][0]["exit"]), "its time limit");
    drop(daemon);
    let _daemon = LoneDaemon::start(&place);
    assert_eq!(only_job(&place).1["failed"], before["failed"]);
    let logs = place.run(&["job", "logs", &id]).stderr;
    assert_contains(&logs, "0| row 17\n0| it took longer than its time limit");
}

#[test]
fn exec_shows_what_a_task_said_before_it_timed_out() {
    let place = Place::new();
    write_stuck(&place, "row 17");
    for flags in [&[][..], &["--in-process"]] {
        let line = typed("exec stuck.wasm --timeout 200ms", &[]);
        let ran = place.run(&[&line[..], flags].concat());
        assert_contains(&ran.stderr, "row 17\nerror: no outcome");
    }
}

#[test]
fn a_reduce_program_that_timed_out_says_so() {
    let place = Place::new();
    write_stuck(&place, "");
    let _daemon = LoneDaemon::start(&place);
    let line = "run {} --reduce stuck.wasm --timeout 500ms";
    let ran = place.run(&typed(line, &[&guest("wordcount")]));
    assert_contains(&ran.stderr, "the reduce program failed: it took longer");
}

#[test]
fn a_job_remembers_what_it_waited_for_at_its_deadline() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    let ran = place.run(&typed("run {} --mesh --deadline 1s", &[&guest("noop")]));
    assert_contains(&ran.stderr, "the deadline passed; no peer is connected");
    let before = only_job(&place).1;
    place.ok(&["stop"]);
    drop(daemon);
    let _daemon = LoneDaemon::start(&place);
    let after = only_job(&place).1;
    assert_eq!(after["summary"]["message"], before["summary"]["message"]);
}

#[test]
fn a_job_that_ran_here_has_no_error_bound_and_a_final_cost() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    for replicas in ["1", "2"] {
        let line = "--json run {} --range 0..3 --replicas {}";
        let report = place
            .run(&typed(line, &[&guest("wordcount"), replicas]))
            .json();
        assert_eq!(report["promise"]["error"], 0.0);
        assert!(report["promise"]["clique_error"].is_null());
        assert_eq!(report["spending"]["may_follow"], "0");
    }
    let said = place.run(&["-v", "run", &guest("wordcount")]).stderr;
    let is_about_errors = |line: &&str| line.contains("wrong results");
    assert_eq!(said.lines().filter(is_about_errors).count(), 1, "{said}");
}

#[test]
fn a_job_blames_the_disk_if_a_larger_quota_would_not_help() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    // The outputs are too long to be part of their results, and so many that the job never ends.
    let line = "run --id-only {} --range 0..10000000 -- {index} 5000";
    place.ok(&typed(line, &[&guest("textgen")]));
    place.ok(&["config", "set", "storage.keep_free", "1000000GiB"]);
    let waits_for = || place.run(&["--json", "job", "list"]).json()[0]["waits_for"].clone();
    crate::rig::poll(crate::rig::LIMIT, "the job waits", || {
        let code = waits_for();
        assert_ne!(code, "quota_full");
        code == "disk_full_here"
    });
}
