//! Bad input to `run`. Each error is reported before the daemon is asked, with exit code 2, and
//! leaves nothing behind.

use crate::program::{MODULE, Place, names};
use std::fs;

#[test]
fn files_that_are_no_program_are_identified() {
    let place = Place::new();
    let cases: [(&[u8], &str); 6] = [
        (b"", "is empty"),
        (b"hello", "is not WebAssembly: build it for wasm32-wasip1"),
        (b"\x7fELF\x02\x01", "is a native program"),
        (
            b"(module)",
            "is WebAssembly text: convert it to a module with `wat2wasm`",
        ),
        (b"\0asm\x0d\0\x01\0", "is a WebAssembly component"),
        (b"\0asm\x09\0\0\0", "has an unknown WebAssembly version"),
    ];
    for (bytes, part) in cases {
        let program = place.file("program.wasm", bytes);
        place
            .run(&["run", &program, "-o", "out"])
            .fails(2, &["the program", part]);
    }
    place
        .run(&["run", "none.wasm"])
        .fails(2, &["cannot read the program none.wasm", "no such file"]);
    place.refuses("run .", &["cannot read the program ."]);
    assert_eq!(place.names(), ["program.wasm"]);
}

#[test]
fn the_reduce_program_is_checked_too() {
    let place = Place::new();
    let program = place.file("a.wasm", MODULE);
    let text = place.file("b.wasm", "text");
    place
        .run(&["run", &program, "--reduce", &text])
        .fails(2, &["the reduce program", "is not WebAssembly"]);
    place
        .run(&["run", &program, "--reduce", "none"])
        .fails(2, &["cannot read the reduce program none"]);
}

#[test]
fn inputs_that_cannot_be_read_or_are_empty_are_refused() {
    let place = Place::new();
    let program = place.file("a.wasm", MODULE);
    let empty = place.file("empty", "");
    let full = place.file("full", "x");
    fs::create_dir(place.path("folder")).unwrap();
    let run = place.runner(&["run", &program]);
    run("-i none").fails(2, &["cannot read the input none", "no such file"]);
    run("-i folder").fails(2, &["there is no file in the folder folder"]);
    place
        .run(&["run", &program, "-i", &empty])
        .fails(2, &["the input is empty"]);
    place
        .run(&[
            "run", &program, "-i", &empty, "-i", &empty, "--split", "file",
        ])
        .fails(2, &["the input is empty"]);
    run("-i - -i -").fails(2, &["read only once"]);
    run("-i *.txt").fails(2, &["no file matches the pattern *.txt"]);
    // One source with content is enough. Now only the daemon is missing.
    place
        .run(&["run", &program, "-i", &empty, "-i", &full])
        .fails(4, &["no daemon is running"]);
}

#[test]
fn ranges_must_be_valid_and_not_empty() {
    let place = Place::new();
    let program = place.file("a.wasm", MODULE);
    let run = place.runner(&["run", &program]);
    run("--range 5..5").fails(2, &["the range 5..5 is empty"]);
    run("--range 9..3").fails(2, &["the range 9..3 is empty"]);
    run("--range 1-3").fails(2, &["write two whole numbers"]);
    run("--range 0..10000001").fails(2, &["10000001 tasks", "at most 10000000"]);
}

#[test]
fn a_result_needs_a_new_or_empty_folder() {
    let place = Place::new();
    let program = place.file("a.wasm", MODULE);
    fs::create_dir(place.path("full")).unwrap();
    fs::write(place.path("full/thesis"), "x").unwrap();
    let run = place.runner(&["run", &program]);
    run("-o full").fails(2, &["the folder full is not empty"]);
    run("-o no/where").fails(2, &["no/where: create its parent folder first"]);
    run("-o a.wasm").fails(2, &["cannot put the result into a.wasm"]);
    assert_eq!(names(&place.path("full")), ["thesis"]);
    assert_eq!(place.names(), ["a.wasm", "full"]);
}

#[test]
fn control_characters_in_errors_are_escaped() {
    let place = Place::new();
    let ended = place.run(&["run", "evil\u{1b}[2J\nname.wasm"]);
    ended.fails(2, &["evil\\u{1b}[2J name.wasm"]);
}

#[test]
fn arguments_for_the_reduce_program_are_checked() {
    let place = Place::new();
    let program = place.file("a.wasm", MODULE);
    let run = ["run", &program, "--dry-run", "--reduce", &program];
    place
        .run(&[&run[..], &["--reduce-args", "it's"]].concat())
        .fails(2, &["a quote without its counterpart: it's"]);
    place
        .run(&["run", &program, "--reduce-args", "x"])
        .fails(2, &["--reduce"]);
}

#[test]
fn a_header_needs_parts_of_rows() {
    let place = Place::new();
    let program = place.file("a.wasm", MODULE);
    let table = place.file("table.csv", "h\na\nb\n");
    let run = ["run", &program, "--dry-run", "--header", "-i"];
    let job: toml::Table = place
        .run(&[&run[..], &[&*table, "--split", "lines=1"]].concat())
        .succeeds()
        .parse()
        .expect("TOML");
    assert_eq!(job["header"].as_bool(), Some(true));
    assert_eq!(job["split"].as_str(), Some("lines=1"));
    place
        .run(&[&run[..], &[&*table, "--split", "bytes=1"]].concat())
        .fails(2, &["use it with --split records=N"]);
}
