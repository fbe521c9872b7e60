//! `data-dir backup` without a mesh: where it may write, what it copies, and what a failure leaves.

use crate::lone::LoneDaemon;
use crate::program::{Place, assert_contains, guest, names, typed};
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

pub fn assert_private(path: &Path) {
    let mode = fs::metadata(path).expect("there").permissions().mode();
    assert_eq!(mode & 0o077, 0, "{}", path.display());
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        assert_private(&entry.path());
    }
}

#[test]
fn a_backup_is_a_private_data_folder_with_the_results_of_a_running_daemon() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    let job = "run {} --range 0..3 -o first -- {index} 100000";
    place.ok(&typed(job, &[&guest("textgen")]));
    fs::create_dir(place.path("copy")).expect("made");
    let backup = place.run(&["--json", "data-dir", "backup", "copy"]).json();
    assert!(backup["bytes"].as_u64() > Some(300_000), "{backup}");
    assert_private(&place.path("copy"));
    // Commands for the copy must not reach the daemon of the original.
    place.run(&["--data-dir", "copy", "stop"]).fails(4, &[]);

    drop(daemon);
    assert_contains(&backup["restore"][1].to_string(), " restore ");
    // A plain copy in the place of the folder works too. specs/protocol/housekeeping.md §5.
    let status = std::process::Command::new("sh")
        .args(["-c", "mv home home.1 && cp -a copy/. home"])
        .current_dir(place.path(""))
        .status();
    assert!(status.expect("a shell").success());
    assert_private(&place.home());
    let _daemon = LoneDaemon::start(&place);
    let jobs = place.run(&["--json", "job", "list"]).json();
    let id = jobs[0]["id"].as_str().expect("a job");
    place.ok(&["job", "get", id, "-o", "second"]);
    let read = |path| fs::read(place.path(path)).expect(path);
    assert!(read("first/stdout") == read("second/stdout"));
}

#[test]
fn a_backup_needs_no_daemon_and_says_how_to_restore() {
    let place = Place::new();
    place.refuses("data-dir backup copy", &["is not initialised"]);
    place.ok(&["init"]);
    let ended = place.run(&["data-dir", "backup", "copy"]);
    assert_contains(ended.succeeds(), "backed up");
    assert_contains(&ended.stderr, "To restore it");
    assert_eq!(place.ok(&["--data-dir", "copy", "id"]), place.ok(&["id"]));
}

#[test]
fn a_backup_goes_neither_into_a_used_folder_nor_into_the_data_folder() {
    let place = Place::new();
    place.ok(&["init"]);
    fs::create_dir(place.path("disk")).expect("made");
    symlink("../disk", place.path("home/blobs")).expect("linked");
    symlink("home", place.path("link")).expect("linked");
    for inside in ["home", "home/copy", "link/copy", "disk/copy"] {
        place.refuses(
            &format!("data-dir backup {inside}"),
            &["inside the data folder"],
        );
    }
    place.ok(&["data-dir", "backup", "copy"]);
    place.refuses("data-dir backup copy", &["is not empty"]);
    place.refuses("data-dir backup none/copy", &["parent folder"]);
}

#[test]
fn a_source_in_place_of_the_destination_leads_to_storage_backup() {
    let place = Place::new();
    place.ok(&["init"]);
    fs::create_dir(place.path("docs")).expect("made");
    place.file("docs/thesis", "mine");
    let advice = ["DIR is the destination", "storage backup`"];
    place.refuses("data-dir backup docs", &advice);
    place.refuses("data-dir backup docs/thesis", &advice);
    assert_eq!(fs::read(place.path("docs/thesis")).expect("kept"), b"mine");
}

#[test]
fn a_failed_backup_leaves_nothing() {
    let place = Place::new();
    place.ok(&["init"]);
    place.file("home/journal", [7; 4096]);
    fs::create_dir(place.path("empty")).expect("made");
    let before = place.names();
    for dir in ["new", "empty"] {
        let ended = place.run(&["--quiet", "data-dir", "backup", dir]);
        ended.fails(1, &["no backup was made", "ledger audit"]);
    }
    assert_eq!(place.names(), before);
    assert!(names(&place.path("empty")).is_empty());
}
