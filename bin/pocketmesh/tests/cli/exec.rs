//! `exec`: runs one task on this machine.

use crate::program::{MODULE, Place, assert_contains, guest, names, typed};
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::process::Stdio;

/// Where the compiled programs of a user are.
const CACHE: &str = ".cache/pocketmesh/compiled";

#[test]
fn a_task_has_the_same_digest_every_time() {
    let place = Place::cold();
    let exec = |more: &[&str]| {
        let args = ["exec", &guest("textgen"), "--json"];
        place
            .run(&[&args[..], more, &["--", "{index}", "1000"]].concat())
            .json()
    };
    let first = exec(&[]);
    assert_eq!(first["success"], true);
    assert_eq!(first["exit"], "exit code 0");
    assert_eq!(first["digest"].as_str().map(str::len), Some(64));
    assert!(first["fuel"].as_u64() > Some(1_000), "{first}");
    assert!(first["ns_per_fuel"].as_f64() > Some(0.0), "{first}");
    assert!(first["wall_ms"].as_f64() > Some(0.0), "{first}");
    assert_eq!(first["memory"], 256 << 20);
    assert_eq!(first["files"], serde_json::json!([]));
    for again in [exec(&[]), exec(&["--interpreted"]), exec(&["--in-process"])] {
        for same in ["digest", "fuel", "profile", "stdout"] {
            assert_eq!(first[same], again[same], "{same}");
        }
    }
    assert_ne!(
        first["stdout"]["id"],
        exec(&["--index", "8"])["stdout"]["id"]
    );
    assert_eq!(
        place.names(),
        [".cache"],
        "no data folder is needed, and none is made"
    );
}

#[test]
fn a_program_is_compiled_for_the_first_exec_only() {
    let place = Place::cold();
    let exec = || {
        place.ok(&["exec", &guest("textgen"), "-q", "--", "0", "10"]);
        let entries = fs::read_dir(place.path(CACHE)).unwrap();
        let inode = |entry: fs::DirEntry| entry.metadata().unwrap().ino();
        entries
            .map(|entry| inode(entry.unwrap()))
            .collect::<Vec<_>>()
    };
    let first = exec();
    assert_eq!(first.len(), 2, "the program, and that of the self-test");
    assert_eq!(exec(), first, "the file was not written again");
}

#[test]
fn a_program_that_imports_a_memory_is_not_compiled() {
    let place = Place::cold();
    let wasm = [
        MODULE,
        b"\x01\x04\x01\x60\0\0",
        b"\x02\x0d\x01\x03env\x04heap\x02\0\x01",
    ];
    let program = place.file("a.wasm", wasm.concat());
    place
        .run(&["exec", &program])
        .fails(2, &["imports `env` `heap`"]);
    assert!(names(&place.path(CACHE)).is_empty());
}

#[test]
fn sources_are_joined_into_standard_input() {
    let place = Place::new();
    let one = place.file("one", "b a\n");
    let two = place.file("two", "b\n");
    let ended = place.run(&["exec", &guest("wordcount"), "-i", &one, "-i", &two]);
    let counts: Vec<_> = ended.succeeds().split_whitespace().collect();
    assert_eq!(counts, ["1", "a", "2", "b"]);
    for part in [
        "ended    exit code 0\n",
        "digest   ",
        "fuel     ",
        "profile  ",
        "memory   256 MiB",
        "none under /out",
    ] {
        assert!(ended.stderr.contains(part), "{part:?} in {}", ended.stderr);
    }
    let quiet = place.run(&["exec", &guest("wordcount"), "-q", "-i", &one, "-i", &two]);
    assert_eq!((quiet.succeeds(), &*quiet.stderr), (&*ended.stdout, ""));
}

#[test]
fn a_dash_is_the_commands_standard_input() {
    let place = Place::new();
    let mut command = place.command(&["exec", &guest("wordcount"), "-i", "-"]);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(b"x x\n").unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout)
            .split_whitespace()
            .collect::<Vec<_>>(),
        ["2", "x"]
    );
}

#[test]
fn a_failing_program_is_reported_in_text_and_exit_code() {
    let place = Place::new();
    let ended = place.run(&["exec", &guest("primes")]);
    assert_eq!((ended.code, &*ended.stdout), (1, ""));
    assert_contains(&ended.stderr, "usage: primes");
    assert_contains(&ended.stderr, "exit code 2");
    let starved = place.run(&typed("exec {} --json --fuel 1k -- 0", &[&guest("primes")]));
    assert_eq!(starved.code, 1);
    let account: serde_json::Value = serde_json::from_str(&starved.stdout).unwrap();
    assert_eq!(account["exit"], "out of fuel");
    assert_eq!(account["fuel"], 1_000);
    let textgen = guest("textgen");
    let flood = typed("exec {} --json --output-limit 1KiB -- 0 5000", &[&textgen]);
    let account: serde_json::Value = serde_json::from_str(&place.run(&flood).stdout).unwrap();
    assert_eq!(account["exit"], "wrote more than the output limit");
    assert_eq!(account["stdout"]["len"], 1024);
}

#[test]
fn tasks_that_no_worker_would_run_are_refused() {
    let place = Place::new();
    let module = place.file("a.wasm", MODULE);
    let text = place.file("b.wasm", "text");
    place.refuses("exec none.wasm", &["cannot read the program none.wasm"]);
    place
        .run(&["exec", &text])
        .fails(2, &["is not WebAssembly"]);
    place
        .run(&["exec", &module])
        .fails(2, &["no `_start` function"]);
    let noop = place.runner(&["exec", &guest("noop")]);
    noop("--memory 64KiB").fails(2, &["from the start", "raise the"]);
    noop("--fuel 0").fails(2, &["the fuel limit is out of range"]);
    noop("--env A").fails(2, &["--env", "NAME=VALUE"]);
    noop("-o a.wasm").fails(2, &["cannot put the result into a.wasm"]);
    noop("-- {input}").fails(2, &["`{input}`", "name one with -i SRC"]);
}

#[test]
fn files_are_passed_in_and_collected() {
    let place = Place::new();
    fs::create_dir_all(place.path("data/deep")).unwrap();
    place.file("data/a.txt", "one\ntwo\n");
    place.file("data/deep/b.txt", "three\n");
    let stdin = place.file("c.txt", "four");
    let filecopy = guest("filecopy");
    let args = typed("exec {} -i data:x -i {} -o out", &[&filecopy, &stdin]);
    let ended = place.run(
        &[
            &args[..],
            &["--", "/in/x/a.txt", "/in/x/deep/b.txt", "{input}"],
        ]
        .concat(),
    );
    assert_eq!(ended.succeeds(), "2\n1\n0\n");
    assert_contains(&ended.stderr, "3 files, 18 bytes, in out");
    assert_eq!(names(&place.path("out")), ["a.txt", "b.txt", "input.txt"]);
    assert_eq!(fs::read(place.path("out/b.txt")).unwrap(), b"THREE\n");
    assert_eq!(fs::read(place.path("out/input.txt")).unwrap(), b"FOUR");
    let line = "exec {} --json -i data: -- /in/a.txt";
    let account = place.run(&typed(line, &[&guest("filecopy")])).json();
    assert_eq!(account["files"][0]["path"], "a.txt");
    assert_eq!(account["files"][0]["len"], 8);
    let told = place.run(&["exec", &guest("filecopy"), "-i", "data:", "--", "/in/a.txt"]);
    assert_contains(
        &told.stderr,
        "1 file, 8 bytes, under /out and not kept: -o DIR keeps them",
    );
}

/// Prints its arguments and its environment, each text with a zero at its end.
const ECHO: &str = r#"(module
    (import "wasi_snapshot_preview1" "args_sizes_get" (func $arg_sizes (param i32 i32)
        (result i32)))
    (import "wasi_snapshot_preview1" "args_get" (func $args (param i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "environ_sizes_get" (func $env_sizes (param i32 i32)
        (result i32)))
    (import "wasi_snapshot_preview1" "environ_get" (func $env (param i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
    (memory (export "memory") 1)
    (func $print
        (i32.store (i32.const 8) (i32.const 4096))
        (i32.store (i32.const 12) (i32.load (i32.const 4)))
        (drop (call $write (i32.const 1) (i32.const 8) (i32.const 1) (i32.const 16))))
    (func (export "_start")
        (drop (call $arg_sizes (i32.const 0) (i32.const 4)))
        (drop (call $args (i32.const 1024) (i32.const 4096)))
        (call $print)
        (drop (call $env_sizes (i32.const 0) (i32.const 4)))
        (drop (call $env (i32.const 1024) (i32.const 4096)))
        (call $print)))"#;

/// Makes `result.txt` where it starts, as a C library does for a relative path.
const HERE: &str = r#"(module
    (import "wasi_snapshot_preview1" "path_open"
        (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
    (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
    (memory (export "memory") 1)
    (data (i32.const 64) "result.txt")
    (func (export "_start")
        (call $exit (call $open (i32.const 3) (i32.const 0) (i32.const 64) (i32.const 10)
            (i32.const 1) (i64.const 66) (i64.const 66) (i32.const 0) (i32.const 0)))))"#;

#[test]
fn braces_can_be_meant_and_the_last_of_two_equal_variables_counts() {
    let place = Place::new();
    let echo = place.file("echo.wasm", wat::parse_str(ECHO).unwrap());
    let args = typed(
        "exec {} -q --env A=1 --env B=2 --env A=3 -- {{index}} {index} {{input}} {}",
        &[&echo, "{\"a\":{}}"],
    );
    let ended = place.run(&args);
    let texts: Vec<_> = ended.succeeds().split_terminator('\0').collect();
    let expected = [
        "echo",
        "{index}",
        "0",
        "{input}",
        "{\"a\":{}}",
        "B=2",
        "A=3",
    ];
    assert_eq!(texts, expected);
}

#[test]
fn a_file_that_is_written_where_the_program_starts_is_kept() {
    let place = Place::new();
    let here = place.file("here.wasm", wat::parse_str(HERE).unwrap());
    fs::create_dir(place.path("real")).unwrap();
    std::os::unix::fs::symlink("real", place.path("link")).unwrap();
    for (out, real) in [("out", "out"), ("link", "real")] {
        place.run(&["exec", &here, "-o", out]).succeeds();
        assert_eq!(names(&place.path(real)), ["result.txt"]);
    }
}

#[test]
fn a_killed_task_leaves_nothing_in_the_folder_for_its_files() {
    let place = Place::cold();
    let endless = r#"(module (func (export "_start") (loop $more (br $more))))"#;
    let endless = place.file("endless.wasm", wat::parse_str(endless).unwrap());
    fs::create_dir(place.path("out")).unwrap();
    let mut command = place.command(&["exec", &endless, "-o", "out"]);
    let mut child = command.spawn().unwrap();
    // The program is compiled just before it runs.
    let is_compiled = || fs::read_dir(place.path(CACHE)).is_ok_and(|files| files.count() > 0);
    while !is_compiled() {
        assert_eq!(child.try_wait().unwrap(), None, "it does not end by itself");
        std::thread::yield_now();
    }
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(names(&place.path("out")).is_empty());
}

#[test]
fn a_pipe_is_read_once() {
    let place = Place::new();
    let pipe = place.path("pipe");
    let made = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(made.unwrap().success());
    let feed = || {
        let pipe = pipe.clone();
        std::thread::spawn(move || fs::write(pipe, "one\ntwo\n").unwrap())
    };
    let writer = feed();
    let ended = place.run(&["exec", &guest("wordcount"), "-i", "pipe"]);
    writer.join().unwrap();
    assert_eq!(ended.succeeds().split_whitespace().count(), 4);
    let writer = feed();
    let copy = ["exec", &guest("filecopy"), "-i", "pipe:a.txt", "-o", "out"];
    place.ok(&[&copy[..], &["--", "/in/a.txt"]].concat());
    writer.join().unwrap();
    assert_eq!(fs::read(place.path("out/a.txt")).unwrap(), b"ONE\nTWO\n");
    place
        .run(&["exec", &guest("wordcount"), "-i", "pipe", "-i", "pipe"])
        .fails(2, &["the pipe pipe can be read only once"]);
}
