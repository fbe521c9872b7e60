//! A merged answer is that of one run over all outputs, or the job fails and keeps them.
//! specs/protocol/jobs.md §9.

use crate::lone::LoneDaemon;
use crate::program::{Ended, Place, assert_contains, list, text_of};
use crate::rig::report_in;
use pocketmesh_types::PeerId;
use serde_json::{Value, json};

/// A program that prints `len` bytes: `text`, and then zeros.
fn printer(text: &str, len: u32) -> Vec<u8> {
    let module = format!(
        r#"(module
          (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
          (memory (export "memory") 150)
          (data (i32.const 16) "{text}")
          (func (export "_start")
            (i32.store (i32.const 0) (i32.const 16))
            (i32.store (i32.const 4) (i32.const {len}))
            (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"#
    );
    wat::parse_str(module).expect("valid")
}

/// Prints a `#` for each MiB of its input. A second run over that would print nothing.
const MEASURE: &str = r##"(module
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 2)
  (func (export "_start") (local $len i32)
    (i32.store (i32.const 0) (i32.const 16))
    (i32.store (i32.const 4) (i32.const 65536))
    (loop $next
      (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
      (local.set $len (i32.add (local.get $len) (i32.load (i32.const 8))))
      (br_if $next (i32.load (i32.const 8))))
    (memory.fill (i32.const 16) (i32.const 35) (i32.const 1024))
    (i32.store (i32.const 4) (i32.shr_u (local.get $len) (i32.const 20)))
    (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8)))))"##;

/// The id of the job, whose reduction must have failed.
fn failed_job(place: &Place, ran: &Ended) -> String {
    assert_eq!((ran.code, &*ran.stdout), (1, ""), "{ran:?}");
    let jobs = place.run(&["--json", "job", "list"]).json();
    let id = text_of(&list(&jobs)[0]["id"]);
    assert_contains(&ran.stderr, &format!("job rerun {}", &id[..6]));
    id
}

#[test]
fn the_reduce_program_reads_large_outputs_once_unless_a_tree_is_asked_for() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.file("print.wasm", printer("", 6 << 20));
    place.file("measure.wasm", wat::parse_str(MEASURE).expect("valid"));
    let run = place.runner(&["run", "print.wasm", "--reduce", "measure.wasm"]);
    assert_eq!(run("--range 0..3").succeeds(), "#".repeat(18));
    let jobs = place.run(&["--json", "job", "list"]).json();
    let id = text_of(&list(&jobs)[0]["id"]);
    assert_eq!(place.ok(&["job", "rerun", &id, "--fan-in", "2"]), "");
}

#[test]
fn a_rerun_only_merges_the_outputs_that_were_too_large() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.file("print.wasm", printer("1 a\\n", 4));
    let run = place.runner(&["run", "print.wasm", "--reduce", "builtin:wordmerge"]);
    // Results are taken over in batches of 2,048.
    for tasks in [3, 2048, 2049] {
        let id = failed_job(
            &place,
            &run(&format!("--range 0..{tasks} --output-limit 5")),
        );
        place.ok(&["blob", "gc"]);
        let rerun = place.runner(&["job", "rerun", &id, "--failed"]);
        let merged = rerun("--output-limit 1KiB");
        assert_eq!(merged.succeeds(), format!("{tasks:>7} a\n"));
        let jobs = place.run(&["--json", "job", "list"]).json();
        assert_eq!(list(&jobs)[0]["own_runs"], 0);
    }
}

#[test]
fn a_reduce_program_whose_files_would_be_lost_fails() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.file("print.wasm", printer("", 1));
    place.file("note", "text");
    let line = "print.wasm -i note: --reduce builtin:filecopy --reduce-args /in/note";
    let ran = place.runner(&["run"])(line);
    failed_job(&place, &ran);
    assert_contains(&ran.stderr, "it wrote files");
}

#[test]
fn no_step_builds_on_a_result_that_is_partial_unchecked_or_that_of_cheats() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.file("print.wasm", printer("", 1));
    let steps = "program = 'print.wasm'\n[[step]]\noutput = 'a'\n[[step]]\noutput = 'b'\n[[step]]";
    place.file("job.toml", steps);
    place.ok(&["job", "submit", "job.toml"]);
    let mut sound = report_in(&place.path("a"));
    let workers = [1, 2].map(|byte| PeerId([byte; 32]));
    sound["promise"]["answer_risk"] = json!(0.1);
    sound["workers"] = json!(workers.map(|peer| json!({
        "peer": peer, "price": 1, "done": 1, "accepted": 1, "voided": 0, "running": 0,
        "late": 0, "owed": "0", "state": "finished",
    })));
    let resume = |folder: &str, field: &str, value: Value| {
        let mut changed = sound.clone();
        *changed.pointer_mut(field).expect(field) = value;
        place.file("a/report.json", sound.to_string());
        place.file(&format!("{folder}/report.json"), changed.to_string());
        place.run(&["job", "submit", "job.toml", "--from", "3"])
    };
    resume("a", "/state", json!("partial")).fails(2, &["step 1 has no complete result"]);
    resume("a", "/cost/ran_once", json!(1)).fails(2, &["not checked as a whole", "--from 1"]);
    let claims = workers.map(|peer| json!({ "peer": peer, "task": 0 }));
    resume("b", "/cost/claims", json!(claims)).fails(1, &["caught cheating", "--from 1"]);
    let with_one_cheat = resume("b", "/cost/claims", json!(claims[..1]));
    with_one_cheat.succeeds();
    assert_contains(&with_one_cheat.stderr, "any result: at most 10 %");
}

#[test]
fn the_outputs_of_a_job_that_ran_out_of_time_are_not_merged() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.file("print.wasm", printer("", 1));
    place.file("answer.wasm", printer("42", 2));
    let run = place.runner(&["run", "print.wasm", "--reduce", "answer.wasm"]);
    let ran = run("--mesh --deadline 1ms");
    assert_eq!((ran.code, &*ran.stdout), (3, ""), "{ran:?}");
    assert_contains(&ran.stderr, "the outputs are not merged");
}
