//! Help, versions, completions, and errors in the command line itself.

use crate::lone::LoneDaemon;
use crate::program::Place;
use std::fs;

#[test]
fn every_command_has_help() {
    let place = Place::new();
    let overview = place.run(&["--help"]);
    let commands = [
        "init",
        "daemon",
        "stop",
        "id",
        "version",
        "status",
        "provide",
        "peers",
        "bootstrap",
        "fleet",
        "run",
        "exec",
        "doctor",
        "job",
        "testnet",
        "demo",
        "completions",
        "wallet",
        "receipts",
        "ledger",
    ];
    for command in commands {
        assert!(overview.succeeds().contains(command), "{command}");
        let help = place.ok(&[command, "--help"]);
        assert!(help.contains("Usage: pocketmesh"), "{command}");
    }
    for [command, inner] in [
        ["peers", "list"],
        ["peers", "connect"],
        ["bootstrap", "add"],
        ["bootstrap", "rm"],
        ["bootstrap", "list"],
        ["fleet", "invite"],
        ["fleet", "join"],
        ["job", "list"],
        ["job", "describe"],
        ["job", "get"],
        ["job", "stop"],
        ["job", "rerun"],
        ["job", "rm"],
        ["receipts", "verify-fraud"],
        ["receipts", "list-fraud"],
        ["reputation", "list"],
        ["reputation", "show"],
        ["ledger", "show"],
        ["ledger", "audit"],
        ["wallet", "balance"],
        ["wallet", "history"],
        ["wallet", "export"],
        ["receipts", "list"],
        ["receipts", "verify"],
        ["receipts", "export"],
    ] {
        place.run(&[command, inner, "--help"]).succeeds();
    }
}

#[test]
fn run_has_the_flags_that_scripts_rely_on() {
    let help = Place::new().run(&["run", "--help"]);
    let flags = [
        "-i",
        "--input",
        "--split",
        "--header",
        "--range",
        "--reduce",
        "--reduce-args",
        "-o",
        "--confidence",
        "--assume-saboteurs",
        "--audit",
        "--replicas",
        "--provisional",
        "--max-price",
        "--per-gib",
        "--budget",
        "--deadline",
        "--memory",
        "--fuel",
        "--timeout",
        "--output-limit",
        "--env",
        "SRC[:DST]",
        "--detach",
        "--id-only",
        "--dry-run",
        "--json",
        "--data-dir",
        "[ARGS]",
    ];
    for flag in flags {
        assert!(help.succeeds().contains(flag), "{flag}");
    }
}

#[test]
fn the_help_of_run_begins_with_examples_that_work() {
    let place = super::scripts::place_with_python();
    place.file("task.py", "print(input())");
    place.file("book.txt", "to be or\nnot to be\n".repeat(1000));
    fs::create_dir(place.path("letters")).unwrap();
    place.file("letters/first.txt", "dear reader");
    let _daemon = LoneDaemon::start(&place);
    let help = place.run(&["run", "--help"]);
    let (beginning, _) = help.succeeds().split_once("Usage:").unwrap();
    let beginning = beginning.replace("\\\n", "");
    let examples = Vec::from_iter(
        beginning
            .lines()
            .filter_map(|line| line.strip_prefix("  pocketmesh ")),
    );
    assert_eq!(examples.len(), 5, "{beginning}");
    for example in examples {
        let words = shlex::split(example).unwrap();
        place.ok(&Vec::from_iter(words.iter().map(String::as_str)));
    }
    let counts = fs::read_to_string(place.path("counts/stdout")).unwrap();
    assert!(counts.contains("reader"), "{counts}");
}

#[test]
fn flags_for_tests_are_hidden() {
    let help = Place::new().run(&["daemon", "--help"]);
    assert!(!help.succeeds().contains("sabotage"));
    assert!(!Place::new().ok(&["--help"]).contains("executor"));
}

#[test]
fn without_a_command_the_help_is_shown_and_the_exit_code_is_2() {
    let place = Place::new();
    let output = place
        .command(&[])
        .env_remove("POCKETMESH_HOME")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("Usage: pocketmesh"));
    place.run(&["job"]).fails(2, &["add one of", "describe"]);
}

#[test]
fn usage_errors_are_one_line_and_exit_with_2() {
    let place = Place::new();
    place.run(&["rum"]).fails(2, &["rum", "--help"]);
    place.refuses("run", &["PROGRAM", "pocketmesh run --help"]);
    place.refuses("run a.wasm --replikas 3", &["--replikas"]);
    place.refuses("run a.wasm --replicas 0", &["--replicas", "1 to 16"]);
    place.refuses("run a.wasm --replicas 17", &["--replicas"]);
    place.refuses("run a.wasm --confidence 1", &["--confidence", "below 1"]);
    place.refuses("run a.wasm --confidence 0.5", &["at least 0.9"]);
    place.refuses("run a.wasm --assume-saboteurs 50%", &["at most 49%"]);
    place.refuses("run a.wasm --audit nobody", &["own, mesh or auto"]);
    let run = place.runner(&["run", "a.wasm"]);
    run("--replicas 3 --audit own").fails(2, &["cannot be used with"]);
    run("--provisional --detach").fails(2, &["cannot be used with"]);
    place.refuses(
        "testnet --peers 5 --saboteurs 1 --sleepers 2",
        &["more than the 1 --saboteurs"],
    );
    place.refuses("run a.wasm --budget lots", &["--budget", "nano-credits"]);
    place.refuses("receipts verify nowhere", &["the receipts nowhere"]);
    place.refuses("receipts verify-fraud nowhere", &["the proof nowhere"]);
    run("--split lines=0").fails(2, &["--split", "cannot be empty"]);
    place.refuses("run a.wasm --split lines=5", &["--input"]);
    place.refuses("run a.wasm --memory much", &["`much` is not a size"]);
    place.refuses("run a.wasm --timeout 5", &["--timeout", "unit"]);
    place.refuses("run a.wasm --deadline soon", &["--deadline", "2h"]);
    place.refuses("run a.wasm --fuel 1e9", &["--fuel"]);
    place.refuses("run a.wasm -i x --range 0..5", &["cannot be used with"]);
    place.run(&["job", "describe"]).fails(2, &["<JOB>"]);
    place.refuses("testnet --peers 1", &["--peers"]);
    place.refuses("testnet --peers 3 --saboteurs 3", &["honest"]);
    place.run(&["demo", "--peers", "4"]).fails(2, &["--peers"]);
    place.refuses("demo --out nowhere", &["nowhere does not exist"]);
    place.run(&["completions", "tcsh2"]).fails(2, &["tcsh2"]);
    assert!(
        place.names().is_empty(),
        "nothing is left behind: {:?}",
        place.names()
    );
}

#[test]
fn the_version_is_shown() {
    let place = Place::new();
    let version = concat!("pocketmesh ", env!("CARGO_PKG_VERSION"), "\n");
    assert_eq!(place.ok(&["version"]), version);
    assert_eq!(place.ok(&["--version"]), version);
    assert_eq!(
        place.run(&["version", "--json"]).json()["version"],
        env!("CARGO_PKG_VERSION")
    );
}

#[test]
fn the_python_package_has_the_version_of_the_binary() {
    let manifest = include_str!("../../../../crates/python/pyproject.toml");
    let line = concat!("version = \"", env!("CARGO_PKG_VERSION"), "\"");
    assert!(manifest.lines().any(|it| it == line), "it needs {line}");
    let client = include_str!("../../../../crates/python/src/pocketmesh/_transport.py");
    let line = concat!("_VERSION = \"", env!("CARGO_PKG_VERSION"), "\"");
    assert!(client.lines().any(|it| it == line), "it needs {line}");
}

#[test]
#[cfg(not(feature = "chain"))]
fn a_binary_without_tokens_names_the_feature() {
    let place = Place::new();
    for line in ["chain devnet", "wallet deposit 5", "wallet history --chain"] {
        place.refuses(line, &["--features chain"]);
    }
    place.refuses("job deposit", &["there is no command"]);
}

#[test]
fn every_shell_has_completions() {
    let place = Place::new();
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = place.ok(&["completions", shell]);
        assert!(script.contains("pocketmesh"), "{shell}");
    }
}

#[test]
fn inner_commands_have_manual_pages_too() {
    let place = Place::new();
    place.run(&["man", "man1"]).succeeds();
    let page = fs::read_to_string(place.path("man1/pocketmesh-job-logs.1")).unwrap();
    assert!(page.contains(r"\-\-follow"), "{page}");
}

#[test]
fn a_closed_pipe_is_no_failure() {
    use std::process::Stdio;
    let place = Place::new();
    let mut child = place
        .command(&["completions", "bash"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "", "silent");
    assert!(output.status.success());
}
