//! `data-dir restore` without a mesh: what it refuses, what it keeps, and what a failure leaves.

use super::backup::assert_private;
use crate::lone::LoneDaemon;
use crate::program::{Place, assert_contains, guest, list, names, typed};
use crate::rig::BINARY;
use serde_json::json;
use std::{fs, process::Command};

/// A peer whose daemon has run, and its backup `copy`.
fn backed_up() -> Place {
    let place = Place::new();
    drop(LoneDaemon::start(&place));
    place.ok(&["data-dir", "backup", "copy"]);
    place
}

fn read(place: &Place, name: &str) -> String {
    fs::read_to_string(place.path(name)).expect(name)
}

#[test]
fn a_restore_takes_jobs_back_and_can_be_undone() {
    let place = backed_up();
    let daemon = LoneDaemon::start(&place);
    place.ok(&typed(
        "run {} --range 0..1 -- {index} 10",
        &[&guest("textgen")],
    ));
    place
        .run(&["--quiet", "data-dir", "restore", "copy"])
        .fails(1, &["is in use", "stop` first"]);
    drop(daemon);
    for (backup, jobs) in [("copy", 0), ("home/before-restore-1", 1)] {
        place.ok(&["data-dir", "restore", backup]);
        assert_private(&place.path("home/blobs"));
        let _daemon = LoneDaemon::start(&place);
        assert_eq!(
            list(&place.run(&["--json", "job", "list"]).json()).len(),
            jobs
        );
        assert!(place.run(&["--json", "status"]).json()["payments_stopped"].is_null());
    }
}

#[test]
fn what_the_owner_has_withdrawn_since_the_backup_stays_withdrawn() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    for line in [
        "fleet invite",
        "provide always",
        "data-dir backup copy",
        "fleet leave",
        "provide never",
        "config set provide.private true",
    ] {
        place.ok(&typed(line, &[]));
    }
    place.ok(&["deny", "add", &guest("textgen")]);
    drop(daemon);
    let settings = read(&place, "home/config.toml");
    let report = place.run(&["--json", "data-dir", "restore", "copy"]).json();
    assert_contains(&report["differing_settings"].to_string(), "deny.programs");
    assert_eq!(read(&place, "home/config.toml"), settings);
    assert_contains(&read(&place, "home/device.json"), "never");
    let _daemon = LoneDaemon::start(&place);
    assert_eq!(
        place.run(&["--json", "fleet", "list"]).json()["members"],
        json!([])
    );
}

#[test]
fn a_damaged_folder_is_restored_and_paused_if_its_settings_are_unknown() {
    let place = backed_up();
    let id = place.ok(&["id"]);
    for name in [
        "identity.key",
        "journal",
        "version",
        "network",
        "config.toml",
    ] {
        place.file(&format!("home/{name}"), [b'?'; 32]);
        let report = place.run(&["--json", "data-dir", "restore", "copy"]).json();
        assert_eq!(report["is_paused"], name == "config.toml", "{name}");
        assert_eq!(report["had_journal"], name != "journal", "{name}");
        assert_eq!(place.ok(&["id"]), id);
        place.ok(&["ledger", "audit"]);
    }
    assert_contains(&read(&place, "home/device.json"), "never");
}

#[test]
fn a_new_folder_gets_the_peer_and_is_told_what_is_missing() {
    let place = backed_up();
    let ended = place.run(&["--data-dir", "new", "data-dir", "restore", "copy"]);
    assert_contains(ended.succeeds(), "restored");
    assert_contains(&ended.stderr, "pocketmesh storage recover");
    assert!(!place.path("new/before-restore-1").exists());
    assert_eq!(place.ok(&["--data-dir", "new", "id"]), place.ok(&["id"]));
}

#[test]
fn folders_that_do_not_go_together_are_left_alone() {
    let place = backed_up();
    place.ok(&["--data-dir", "other", "init"]);
    fs::create_dir_all(place.path("thesis/results")).expect("made");
    let all = || ["home", "copy", "other", "thesis"].map(|name| names(&place.path(name)));
    let before = all();
    for (line, error) in [
        ("data-dir restore other", "another peer"),
        ("data-dir restore copy --data-dir other", "another peer"),
        (
            "data-dir restore copy --data-dir thesis",
            "neither empty nor",
        ),
        (
            "data-dir restore copy --data-dir copy/inner",
            "a part of that backup",
        ),
        ("data-dir restore home", "a part of that backup"),
        ("data-dir restore thesis", "not a complete backup"),
        ("data-dir restore none", "not a complete backup"),
    ] {
        place.refuses(&format!("--quiet {line}"), &[error]);
    }
    place.file("copy/journal", [7; 4096]);
    place
        .run(&["--quiet", "data-dir", "restore", "copy"])
        .fails(1, &["another backup"]);
    assert_eq!(all(), before);
}

#[test]
fn a_full_disk_changes_nothing() {
    let place = backed_up();
    place.file("copy/large", vec![7; 1 << 20]);
    let before = names(&place.home());
    let output = Command::new("sh")
        .args([
            "-c",
            "ulimit -f 100; \"$0\" --data-dir home data-dir restore copy",
            BINARY,
        ])
        .current_dir(place.path(""))
        .output()
        .expect("a shell");
    assert_contains(
        &String::from_utf8_lossy(&output.stderr),
        "nothing was restored",
    );
    assert_eq!(names(&place.home()), before);
}
