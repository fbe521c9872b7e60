//! The working folder: what a program finds there, what it leaves, and what is recorded.

use crate::files_script::{
    APPEND, CREATE, DIRECTORY, FINE, NOENT, PERM, READ, ROOT, Script, TRUNCATE, WRITE, names, value,
};
use crate::rig::{ENGINE, load, with_files};
use pocketmesh_sandbox::{Contents, Executed, Task};
use pocketmesh_types::{Exit, Lookups, TaskFolder};

fn in_folder(returns: &[&str]) -> (Task, Contents) {
    let (mut task, contents) = with_files(&[("data/a", b"a"), ("kit/b", b"b"), ("log", b"1")]);
    task.folder = Some(TaskFolder {
        left_out: vec!["kit".into()],
        returns: returns.iter().map(|&path| path.into()).collect(),
        ok_codes: Vec::new(),
        records_lookups: true,
    });
    (task, contents)
}

fn run(script: &Script, returns: &[&str]) -> Executed {
    let (task, contents) = in_folder(returns);
    script.run_with(task, contents)
}

fn write(script: &mut Script, path: &str, text: &str) {
    script.open(path, CREATE | TRUNCATE, WRITE, value(4));
    script.write(4, text, FINE);
    script.close(4, FINE);
}

fn files(run: &Executed) -> Vec<(&str, &str)> {
    let files = run.written.files.iter();
    files
        .map(|file| (&*file.path, str::from_utf8(&file.bytes).expect("text")))
        .collect()
}

#[test]
fn a_changed_file_is_a_copy_and_only_changes_are_collected() {
    let mut script = Script::default();
    script.open_at(ROOT, "log", 0, WRITE, APPEND, value(4));
    script.write(4, "2", value(1));
    script.open("data/a", 0, READ | WRITE, value(5));
    script.read(5, 9, value(1));
    script.open("in/log", 0, READ, value(6));
    script.read(6, 9, value(1));
    let ran = run(&script, &[]);
    assert_eq!(ran.written.stderr, b"a1");
    assert_eq!(files(&ran), [("log", "12")]);
}

#[test]
fn returned_paths_keep_their_names_and_have_their_directories() {
    let mut script = Script::default();
    for path in ["out/a", "out/b", "tmp/c", "tmp/d", "x/y/z"] {
        write(&mut script, path, "new");
    }
    let ran = run(&script, &["out/a", "tmp/c", "x/y/z", "data"]);
    let paths = Vec::from_iter(files(&ran).into_iter().map(|(path, _)| path));
    assert_eq!(paths, ["b", "data/a", "out/a", "tmp/c", "x/y/z"]);
}

#[test]
fn a_success_without_the_files_of_a_local_run_fails() {
    let mut moves = Script::default();
    moves.rename("data", "moved", FINE);
    let mut clashes = Script::default();
    write(&mut clashes, "same", "one");
    write(&mut clashes, "out/same", "two");
    for (script, returns, why) in [
        (Script::default(), &["x"][..], "has not written \"x\""),
        (moves, &[], "removed or moved \"data/a\""),
        (clashes, &[], "both \"same\" and \"out/same\""),
    ] {
        let (task, contents) = in_folder(returns);
        let ran = ENGINE.run(&load(&ENGINE, &script.wasm()), task, contents);
        let ran = ran.expect("an outcome");
        assert_eq!(ran.outcome.exit, Exit::Code(125), "{why}");
        assert!(String::from_utf8_lossy(&ran.written.stderr).contains(why));
    }
}

#[test]
fn misses_and_listings_are_recorded() {
    let mut script = Script::default();
    script.open(".", DIRECTORY, READ, value(4));
    script.readdir(4, 4096, 0, FINE);
    script.close(4, FINE);
    script.open("data", DIRECTORY, READ, value(4));
    script.open_at(4, "./none/../b", 0, READ, 0, NOENT);
    script.open_at(ROOT, "appended", CREATE, WRITE, APPEND, value(5));
    script.close(4, FINE);
    script.stat("../above", PERM);
    script.unlink("stale", NOENT);
    script.open("absent/new", CREATE | TRUNCATE, WRITE, NOENT);
    // None of these would end otherwise if the owner had the path.
    script.stat("made", NOENT);
    script.mkdir("made", FINE);
    script.unlink("replaced", NOENT);
    write(&mut script, "replaced", "");
    script.stat("in/kit/__init__.so", NOENT);
    let ran = run(&script, &[]);
    assert_eq!(names(&ran.written.stderr), [".", "..", "data", "log"]);
    let text = "opened\tappended\nopened\tdata/b\ntested\t../above\ntested\tabsent\n\
                removed\tstale\nlisted\t.\tdata\tlog\n";
    assert_eq!(files(&ran)[0], (Lookups::FILE, text));
}

#[test]
fn a_hidden_entry_has_a_name_but_is_never_read_or_returned_unnoticed() {
    let list = b"9\tdata/.env\nfolder\t.git\n1\t../above\n1\tlog\n";
    let (mut task, contents) =
        with_files(&[(".hidden-names/1", list), ("data/a", b"a"), ("log", b"1")]);
    task.folder = in_folder(&["data"]).0.folder;
    let mut script = Script::default();
    script.open(".", DIRECTORY, READ, value(4));
    script.readdir(4, 4096, 0, FINE);
    script.stat("in/.hidden-names", NOENT);
    script.open("data/.env", 0, READ, value(5));
    script.open("log", 0, READ, value(6));
    let ran = script.run_with(task, contents);
    let text = "opened\tdata/.env\ntested\tin/.hidden-names\nlisted\t.\t.git\tdata\tlog\n";
    assert_eq!(files(&ran), [(Lookups::FILE, text), ("data/a", "a")]);
}

#[test]
fn a_full_record_says_so_and_no_program_writes_its_own() {
    let mut forges = Script::default();
    write(&mut forges, Lookups::FILE, "forged");
    assert_eq!(files(&run(&forges, &[])), []);

    let mut searches = Script::default();
    for number in 0..300 {
        searches.stat(format!("{number}{}", "/x".repeat(1000)), NOENT);
    }
    let ran = run(&searches, &[]);
    let (_, text) = files(&ran)[0];
    assert!(text.len() <= Lookups::BYTES_MAX && Lookups::from_text(text).is_incomplete);
}
