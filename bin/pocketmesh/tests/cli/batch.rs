//! Jobs over many files: their names in arguments and results.

use super::keeping::listed;
use crate::lone::LoneDaemon;
use crate::program::{Place, assert_contains, guest, names, text_of};
use crate::rig::{LIMIT, poll};
use std::fs;

/// Prints its last argument, without a line end.
pub const ECHO: &str = r#"(module
  (import "wasi_snapshot_preview1" "args_sizes_get" (func $sizes (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "args_get" (func $args (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (func (export "_start")
    (drop (call $sizes (i32.const 0) (i32.const 4)))
    (drop (call $args (i32.const 36) (i32.const 101)))
    (i32.store (i32.const 8) (i32.load offset=32 (i32.mul (i32.load (i32.const 0)) (i32.const 4))))
    (i32.store (i32.const 12)
      (i32.sub (i32.add (i32.load (i32.const 4)) (i32.const 100)) (i32.load (i32.const 8))))
    (drop (call $write (i32.const 1) (i32.const 8) (i32.const 1) (i32.const 16)))))"#;

fn start() -> (Place, LoneDaemon) {
    let (place, daemon) = super::splitting::start();
    place.file("echo.wasm", wat::parse_str(ECHO).expect("a module"));
    fs::create_dir(place.path("logs")).expect("a folder");
    place.file("logs/a.csv", "h\n1\n2\n");
    place.file("logs/b", "");
    place.file("logs/ü {index}", "h\n3\n");
    (place, daemon)
}

#[test]
fn a_task_learns_the_name_of_its_file_also_when_it_is_repeated() {
    let (place, _daemon) = start();
    let cli = place.runner(&[]);
    let run = place.runner(&["run", "echo.wasm", "-i", "logs"]);
    assert_eq!(run("-- {input.name};").succeeds(), "a.csv;b;ü {index};");
    let report = run("--json --split lines=2 -- {index}={input.path};").json();
    let job = text_of(&report["job"]);
    for verb in ["get", "rerun"] {
        let paths = "0=logs/a.csv;1=logs/a.csv;2=logs/ü {index};";
        assert_eq!(cli(&format!("job {verb} {job}")).succeeds(), paths);
    }
    assert_eq!(
        cli(&format!("exec --job {job} --task 1")).succeeds(),
        "1=logs/a.csv;"
    );
    assert_eq!(
        cli("exec echo.wasm -i logs/ü* -- {input.name}").succeeds(),
        "ü {index}"
    );
    let long = "n".repeat(200);
    place.file(&long, "x");
    assert_eq!(
        cli(&format!("run echo.wasm -i {long} -- {{input.path}}")).succeeds(),
        long
    );

    // Only jobs that use the names get a profile of their own.
    let others = "-- {name}{{input.name}}";
    assert_eq!(run(others).succeeds(), "{name}{input.name}".repeat(3));
    let plain = run(&format!("--json {others}")).json();
    assert_eq!(
        plain["profile"],
        cli("--json run echo.wasm").json()["profile"]
    );
    assert_ne!(plain["profile"], report["profile"]);
}

#[test]
fn outputs_are_tagged_and_merged_at_once_or_later() {
    let (place, _daemon) = start();
    let cli = place.runner(&[]);
    assert_eq!(
        cli("run echo.wasm --range 7..9 --tag -- x").succeeds(),
        "7\tx\n8\tx\n"
    );
    let run = "run show.wasm -i logs/a.csv --split records=1 --header";
    assert_eq!(
        cli(&format!("{run} --one-header")).succeeds(),
        "h\n1\n#\n2\n#\n"
    );
    let job = text_of(&cli(&format!("{run} --tag --one-header -o out --json")).json()["job"]);
    let both = "input\th\nlogs/a.csv\t1\nlogs/a.csv\t#\nlogs/a.csv\t2\nlogs/a.csv\t#\n";
    assert_eq!(fs::read_to_string(place.path("out/stdout")).unwrap(), both);
    let unfetched = cli(&format!("{run} --id-only"));
    let unfetched = unfetched.succeeds().trim();
    poll(LIMIT, "the job is complete", || {
        listed(&place, unfetched).is_some_and(|job| job["state"] == "complete")
    });
    cli("blob gc").succeeds();
    let tagged = cli(&format!("job get {unfetched} --tag --one-header"));
    assert_eq!(tagged.succeeds(), both);
    assert_eq!(
        cli(&format!("job get {job} --tag --one-header")).succeeds(),
        both
    );
    assert_eq!(cli(&format!("job get {job}")).succeeds(), "h\n1\n#h\n2\n#");
    for flags in ["", " -o none"] {
        let line = format!("-q run echo.wasm --range 0..2 --one-header{flags} -- {{index}}");
        cli(&line).fails(
            1,
            &["task 1 does not begin with the same header", "job get"],
        );
    }
    place.refuses("run echo.wasm --tag --detach", &["job get"]);
    place.refuses("run echo.wasm --named-outputs", &["-o"]);
}

#[test]
fn outputs_are_named_after_their_inputs_and_stay_in_their_folder() {
    let (place, _daemon) = start();
    place.file("c", "x\n");
    let run = place.runner(&["run", &guest("filecopy"), "--named-outputs"]);
    run("-o out -i logs/a.csv -i c -i ./c -i logs/../c --split lines=2 -- {input}").succeeds();
    assert_eq!(names(&place.path("out/outputs")), ["c", "c.3", "logs"]);
    for (path, text) in [
        ("stdout", "2\n1\n1\n1\n1\n"),
        ("outputs/logs/a.csv", "2\n1\n"),
        ("outputs/logs/__/c", "1\n"),
        ("tasks/logs/a.csv/0/input", "H\n1\n"),
        ("tasks/c/input", "X\n"),
    ] {
        assert_eq!(
            fs::read_to_string(place.path("out").join(path)).expect(path),
            text
        );
    }
}

#[test]
fn a_small_job_has_its_name_and_prints_two_lines() {
    let (place, _daemon) = start();
    let cli = place.runner(&[]);
    let said = cli("run echo.wasm --name monday -o out").stderr;
    // A slow machine also says what it is doing, but without a subject.
    let subjects = said
        .lines()
        .filter_map(|line| Some(line.split_once("  ")?.0));
    assert_eq!(Vec::from_iter(subjects), ["job", "done"], "{said}");
    assert_contains(&said, "result in ./out/");
    assert_eq!(cli("--json job list").json()[0]["name"], "monday");
}
