//! What tasks read when `run` splits lines and tables as people save them. specs/guides/text.md.

use super::saved_text::forms;
use crate::lone::LoneDaemon;
use crate::program::{Ended, Place, assert_contains, typed};
use std::fs::{self, File};

/// Prints up to 4 KiB of its input, and then `#`.
const SHOW: &str = r##"(module
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "\40\00\00\00\00\10\00\00" "\10\00\00\00\01\00\00\00" "#")
  (func (export "_start")
    (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 4)))
    (drop (call $write (i32.const 1) (i32.const 0) (i32.const 2) (i32.const 32)))))"##;
const GZIP: &[u8] = b"\x1f\x8b\x08\0\n\n\n";

pub fn start() -> (Place, LoneDaemon) {
    let place = Place::new();
    place.file("show.wasm", wat::parse_str(SHOW).expect("a module"));
    let daemon = LoneDaemon::start(&place);
    (place, daemon)
}

fn show(place: &Place, file: impl AsRef<[u8]>, flags: &str) -> Ended {
    place.file("t.csv", file);
    place.runner(&["-q", "run", "show.wasm", "--yes", "-i", "t.csv"])(flags)
}

#[test]
fn a_table_gives_the_same_parts_however_it_was_saved() {
    let (place, _daemon) = start();
    for form in forms("id;town\n1;Zürich\n2;Graz\n3;Lyon\n") {
        let ended = show(&place, &form, "--split lines=2 --header");
        let parts = "id;town\n1;Zürich\n2;Graz\n#id;town\n3;Lyon\n#";
        assert_eq!((ended.succeeds(), &*ended.stderr), (parts, ""), "{form:?}");
        let ended = show(&place, &form, "--split lines=1");
        assert_eq!(ended.succeeds(), "id;town\n#1;Zürich\n#2;Graz\n#3;Lyon\n#");
    }
    let table = ";\nid;town\n;\n1;Graz\n\"\";\"\"\n;Lyon\n ; \n;;";
    let ended = show(&place, table, "--split records=1 --header");
    assert_eq!(ended.succeeds(), "id;town\n1;Graz\n#id;town\n;Lyon\n#");
}

#[test]
fn a_quoted_cell_stays_whole_and_the_report_has_the_lines_of_the_file() {
    let (place, _daemon) = start();
    let table = "id,note\r\n1,\"two\nlines\"\r\n\r\n2,plain\r\n";
    for flags in ["--split lines=1 --header", "--split records=1 --header"] {
        let parts = "id,note\n1,\"two\nlines\"\n#id,note\n2,plain\n#";
        assert_eq!(show(&place, table, flags).succeeds(), parts);
    }
    let report = show(&place, table, "--split records=1 --header --json").json();
    let line = |task: usize| report["results"][task]["input"]["line"].as_u64();
    assert_eq!([line(0), line(1)], [Some(2), Some(5)], "{report}");
}

#[test]
fn pipes_and_blobs_are_split_like_files() {
    let (place, _daemon) = start();
    let path = place.file("t.csv", "\u{feff}id\r1\r2");
    let line = "run show.wasm --yes -i {} --split records=1 --header";
    let mut piped = place.command(&typed(line, &["-"]));
    let output = piped.stdin(File::open(&path).unwrap()).output().unwrap();
    assert_eq!(Ended::from(output).succeeds(), "id\n1\n#id\n2\n#");
    let blob = pocketmesh_types::BlobId::of(&fs::read(&path).unwrap()).to_string();
    place.ok(&["blob", "add", &path]);
    assert_eq!(place.ok(&typed(line, &[&blob])), "id\n1\n#id\n2\n#");
}

#[test]
fn bytes_that_are_not_split_as_text_do_not_change() {
    let (place, _daemon) = start();
    let file = "\u{feff}a\r\n\nb\rc";
    for flags in ["--split file", "--split bytes=64", "--split raw-lines=1"] {
        assert_eq!(show(&place, file, flags).succeeds().replace('#', ""), file);
    }
}

#[test]
fn what_would_need_a_guess_is_refused_with_file_cause_and_remedy() {
    let (place, _daemon) = start();
    let cases: [(&[u8], &str, &str); 7] = [
        (
            b"Sales;\nid;sum\n1;2\n",
            "line 1 seems to be a title",
            "remove it",
        ),
        (
            b"id\ta\n1\t\"b\n2\tc\n",
            "line 2 is not closed",
            "raw-lines",
        ),
        (b"id,a\n1, \"b\nc\"\n", "lines 2 and 3", "raw-lines"),
        (GZIP, "compressed with gzip", "`gzip -d`"),
        (b"id,a\n1,caf\xe9\n", "line 2 is not UTF-8", "iconv"),
        (b"id,a\n1,\"b\n2,c\n", "line 2 is not closed", "raw-lines"),
        (b"id,a\r\n", "only a header", "leave out --header"),
    ];
    for (file, cause, remedy) in cases {
        show(&place, file, "--split records=1 --header").fails(2, &["t.csv", cause, remedy]);
    }
    show(&place, b"caf\xe9\n", "--split lines=1").fails(2, &["line 1 is not UTF-8", "raw-lines"]);
    let mut piped = place.command(&typed("-q run show.wasm -i - --split lines=1", &[]));
    piped.stdin(File::open(place.file("packed", GZIP)).unwrap());
    Ended::from(piped.output().unwrap()).fails(2, &["standard input", "gzip"]);
}

#[test]
fn pieces_of_a_packed_file_get_a_warning_even_in_a_quiet_run() {
    let (place, _daemon) = start();
    let ended = show(&place, GZIP, "--detach --split bytes=4");
    ended.succeeds();
    assert_contains(&ended.stderr, "warning: t.csv is compressed with gzip");
}

#[test]
fn a_block_ends_at_a_line_or_with_a_header_at_a_record() {
    let (place, _daemon) = start();
    for form in [
        "a\nb\nc\na long line\nd\n",
        "\u{feff}a\r\nb\r\nc\r\na long line\r\nd",
    ] {
        let ended = show(&place, form, "--split block=4");
        assert_eq!(ended.succeeds(), "a\nb\n#c\na long line\n#d\n#");
    }
    let table = "h,i\n1,\"two\nlines\"\n2,b\n3,c\n4,d\n";
    let parts = "h,i\n1,\"two\nlines\"\n#h,i\n2,b\n3,c\n#h,i\n4,d\n#";
    assert_eq!(
        show(&place, table, "--split block=9 --header").succeeds(),
        parts
    );
    let report = show(&place, table, "--split block=9 --header --json").json();
    let lines = [0, 1, 2].map(|task| report["results"][task]["input"]["line"].as_u64());
    assert_eq!(lines, [2, 4, 6].map(Some));
}

#[test]
fn small_texts_share_a_task_but_never_a_line_or_the_header_of_other_columns() {
    let (place, _daemon) = start();
    for (name, text) in [
        ("a", "h\r\n1"),
        ("b", ""),
        ("c", "\u{feff}h\n2\n"),
        ("d", "x\n3\n"),
    ] {
        place.file(name, text);
    }
    let run = place.runner(&["run", "show.wasm", "-i", "[a-d]", "--split"]);
    assert_eq!(run("files=2").succeeds(), "h\n1\nh\n2\n#x\n3\n#");
    assert_eq!(run("files=9 --header").succeeds(), "h\n1\n2\n#x\n3\n#");
    assert_contains(run("files=2 --tag").succeeds(), "a+1\t#\nd\tx\n");
    run("files=2 -- {input.name}").fails(2, &["tar=N"]);
}

#[test]
fn an_archive_has_the_paths_and_the_bytes_of_its_files() {
    let (place, _daemon) = start();
    let long = "n".repeat(200);
    place.file(&long, GZIP);
    place.file("empty", "");
    place.ok(&typed(
        "run show.wasm -i ./empty -i {} --split tar=2 -o out",
        &[&long],
    ));
    let mut tar = std::process::Command::new("tar");
    tar.current_dir(place.path("out")).args(["-xf", "stdout"]);
    assert!(tar.status().unwrap().success());
    for (name, bytes) in [(&*long, GZIP), ("empty", b"")] {
        assert_eq!(fs::read(place.path("out").join(name)).unwrap(), bytes);
    }
}

#[test]
fn a_pattern_may_have_a_colon() {
    let place = Place::new();
    place.file("show.wasm", crate::program::MODULE);
    fs::create_dir(place.path("at 10:30")).unwrap();
    place.file("at 10:30/11:00.txt", "x");
    for (pattern, role) in [
        ("at 10:30/*.txt", "standard input"),
        ("*/11:*", "standard input"),
        ("at 10:30/*.txt:logs", "/in/logs/11:00.txt"),
    ] {
        let found = place.ok(&["run", "show.wasm", "--dry-run", "-i", pattern]);
        assert_contains(&found, &format!("# {role}: at 10:30/11:00.txt"));
    }
}
