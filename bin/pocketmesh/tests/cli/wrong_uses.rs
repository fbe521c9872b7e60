//! Wrong uses of `run`, `job` and `daemon`, with what each is told: `wrong_uses.txt`.
//!
//! In that file, `>` begins a line of `job.toml`, and `$` a command. Its exit code and its message
//! follow. To add a case, write the command, run with `UPDATE_SNAPSHOTS=1`, and read the result: it
//! has to be one sentence that says what to do.

use crate::lone::{LoneDaemon, assert_snapshot};
use crate::program::Place;
use std::fs;

#[test]
fn each_wrong_use_gets_one_sentence() {
    let place = place();
    let _daemon = LoneDaemon::start(&place);
    let names = names(&place);
    let mut transcript = Vec::new();
    for case in include_str!("wrong_uses.txt").split("\n\n") {
        let given: Vec<_> = case
            .lines()
            .filter(|line| line.starts_with(['>', '$']))
            .collect();
        let (command, file) = given.split_last().expect("a command");
        let file: Vec<_> = file.iter().map(|line| &line[2..]).collect();
        place.file("job.toml", file.join("\n"));
        let value_of = |word: &'static str| {
            names
                .iter()
                .find(|(name, _)| *name == word)
                .map_or(word, |(_, value)| value.as_str())
        };
        let args: Vec<&str> = command.split(' ').skip(1).map(value_of).collect();
        let ended = place.run(&[&["--quiet"], &args[..]].concat());
        ended.fails(ended.code.max(1), &[]);
        let said = names.iter().fold(ended.stderr, |said, (name, value)| {
            said.replace(value, name)
        });
        assert!(!said.contains(". "), "one sentence: {said}");
        transcript.push(format!("{}\n[{}] {said}", given.join("\n"), ended.code));
    }
    assert_snapshot("tests/cli/wrong_uses.txt", &transcript.join("\n"));
}

/// The files that the cases name.
fn place() -> Place {
    let place = Place::new();
    for (name, text) in [
        ("a.wasm", r#"(module (func (export "_start")))"#),
        ("library.wasm", "(module)"),
        (
            "web.wasm",
            r#"(module (import "env" "f" (memory 1)) (func (export "_start")))"#,
        ),
    ] {
        place.file(name, wat::parse_str(text).expect("well-formed"));
    }
    place.file("cut.wasm", b"\0asm\x01\0\0\0\x01");
    place.file("native", "\x7fELF");
    place.file("text", "a\nb\n");
    place.file("empty", "");
    fs::create_dir(place.path("full")).expect("made");
    place.file("full/thesis", "x");
    for folder in ["home", "idle", "typo"] {
        place.run(&["init", "--data-dir", folder]).succeeds();
    }
    std::os::unix::fs::symlink("home/identity.key", place.path("link")).expect("a link");
    place.file("typo/config.toml", "network = main");
    place.ok(&["config", "set", "jobs.ask_above", "100000000"]);
    place
}

/// Submits three jobs. Returns names for all that differs from run to run.
fn names(place: &Place) -> Vec<(&'static str, String)> {
    let submit =
        |flag| place.run(&["run", "a.wasm", "--id-only", flag]).succeeds()[..12].to_owned();
    let done = submit("--yes");
    place.run(&["job", "watch", &done]).succeeds();
    let stopped = submit("--mesh");
    place.run(&["job", "stop", &stopped]).succeeds();
    assert_eq!(place.run(&["job", "watch", &stopped]).code, 1);
    let pid = fs::read_to_string(place.home().join("lock")).expect("a lock");
    let mut names = vec![
        ("", place.path("").display().to_string()),
        ("process PID", format!("process {}", pid.trim())),
    ];
    for (name, id) in [
        ("DONE", done),
        ("STOPPED", stopped),
        ("WAITING", submit("--mesh")),
    ] {
        names.extend([(name, id.clone()), (name, id[..8].into())]);
    }
    names
}
