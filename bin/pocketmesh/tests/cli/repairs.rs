//! `job rerun` after its owner has repaired a program, a script or a shared file.

use crate::lone::LoneDaemon;
use crate::program::{Ended, Place, assert_contains, guest, text_of};
use std::fs;

/// Runs the command that a job with failed tasks has suggested.
fn follow_hint(place: &Place, failed: &Ended) -> Ended {
    let (_, hint) = failed
        .stderr
        .split_once("after a fix: `")
        .expect(&failed.stderr);
    let words = shlex::split(hint.trim_end().trim_end_matches('`')).expect("a command");
    place.run(&Vec::from_iter(words[1..].iter().map(String::as_str)))
}

#[test]
fn a_changed_file_is_noticed_after_a_restart_and_taken_only_on_request() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    place.file("list", "a\n");
    let run = place.runner(&["--json", "run", &guest("filecopy")]);
    let job = text_of(&run("-i list:shared -- /in/shared").json()["job"]);
    drop(daemon);
    let _daemon = LoneDaemon::start(&place);
    let rerun = place.runner(&["job", "rerun", &job]);
    assert_eq!(rerun("-q").stderr, "");
    place.file("list", "a\nb\n");
    rerun("-q").fails(2, &["/list; add --changed", "--unchanged"]);
    assert_eq!(rerun("--unchanged").succeeds(), "1\n");
    assert_eq!(rerun("--changed").succeeds(), "2\n");
    place.file("other", "a\nb\nc\n");
    let replaced = rerun("-q -i other:shared");
    assert_eq!((replaced.succeeds(), &*replaced.stderr), ("3\n", ""));
    rerun("-i other").fails(2, &["SRC:DST"]);
    assert_contains(&run("-q -- /in/absent").stderr, "partial: ");
    rerun(&format!(
        "-i {}:shared",
        place.home().join("config.toml").display()
    ))
    .fails(2, &["private data folder"]);
}

#[test]
fn the_hint_after_a_failure_takes_a_rebuilt_program() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.file("p.wasm", fs::read(guest("filecopy")).unwrap());
    place.file("a", "x\n");
    let failed =
        place.runner(&["run", "p.wasm"])("--range 0..2 -i a:0 -o out --tag -- /in/{index}");
    place.file("p.wasm", wat::parse_str(super::batch::ECHO).unwrap());
    follow_hint(&place, &failed).succeeds();
    let stdout = fs::read_to_string(place.path("out-2/stdout")).unwrap();
    assert_eq!(stdout, "0\t1\n1\t/in/1\n");
}

#[test]
fn a_repaired_script_runs_for_the_failed_tasks_with_the_modules_that_it_needs_now() {
    let place = super::scripts::place_with_python();
    let _daemon = LoneDaemon::start(&place);
    let cli = place.runner(&[]);
    place.file("task.py", "import sys\nprint(6 // int(sys.argv[1]))");
    let failed = cli("run task.py --range 0..3 -- {index}");
    let job = text_of(&cli("--json job list").json()[0]["id"]);
    place.file("words.py", "A = 'copy'\nB = 'edited'");
    place.file("fix.py", "import words\nprint(words.A)");
    let copy = cli(&format!("job rerun {job} fix.py --failed"));
    assert_eq!(copy.succeeds(), "copy\n6\n3\n");
    place.file("task.py", "import words\nprint(words.B)");
    assert_eq!(follow_hint(&place, &failed).succeeds(), "edited\n6\n3\n");

    let other = text_of(&cli("--json run builtin:wordcount").json()["job"]);
    cli(&format!("job rerun {other} fix.py")).fails(2, &["no Python script"]);
}

#[test]
fn only_the_failed_tasks_of_a_large_job_run_again() {
    // It fails if its name and its argument take more than eight bytes: from task 100,000 on.
    const PICKY: &str = r#"(module
        (import "wasi_snapshot_preview1" "args_sizes_get" (func $sizes (param i32 i32) (result i32)))
        (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
        (memory (export "memory") 1)
        (func (export "_start")
            (drop (call $sizes (i32.const 0) (i32.const 4)))
            (call $exit (i32.gt_u (i32.load (i32.const 4)) (i32.const 8)))))"#;
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.file("a.wasm", wat::parse_str(PICKY).unwrap());
    // The successes fill exactly ten batches.
    let failed = place.runner(&["run", "a.wasm"])("--name a --range 79520..100003 -- {index}");
    assert_contains(&failed.stderr, "partial: 3 tasks failed");
    place.file(
        "a.wasm",
        wat::parse_str(PICKY.replace("const 8", "const 9")).unwrap(),
    );
    follow_hint(&place, &failed).succeeds();
    let job = &place.run(&["job", "list", "--json"]).json()[0];
    assert_eq!(job["done"], 20_483);
    assert_eq!(job["own_runs"], 3);
}
