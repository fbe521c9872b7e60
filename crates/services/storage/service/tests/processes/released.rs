//! Every release restores what earlier ones have stored. `fixtures/make-storage` made the data.

use super::tree;
use crate::rig::{self, DAEMON, Testnet, assert_succeeded};
use serde_json::Value;
use std::{fs::File, process::Command, time::Duration};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures");

#[test]
fn files_of_format_1_come_back_from_their_words_and_two_shards_of_parity() {
    assert_restores("storage-1.tar.gz", &[]);
}

#[test]
fn compressed_files_and_snapshots_of_format_2_come_back_too() {
    assert_restores("storage-2.tar.gz", &["earlier", "files"]);
}

#[test]
fn files_and_snapshots_of_release_2440a13f_come_back() {
    assert_restores("storage-2440a13f.tar.gz", &["earlier", "files"]);
}

#[test]
fn files_of_format_3_that_only_snapshots_have_come_back() {
    assert_restores("storage-3.tar.gz", &["earlier", "files"]);
}

#[test]
fn files_and_snapshots_of_release_26bad121_come_back() {
    assert_restores("storage-26bad121.tar.gz", &["earlier", "files"]);
}

/// `originals` are the folders with what each snapshot holds, the oldest first.
fn assert_restores(archive: &str, originals: &[&str]) {
    let _turn = Testnet::turn();
    let dir = tempfile::tempdir().expect("a folder");
    let path = |name: &str| dir.path().join(name);
    let fixture = format!("{FIXTURES}/{archive}");
    assert_succeeded(
        &Command::new("tar")
            .args(["--no-same-owner", "-xpf", &fixture])
            .current_dir(&dir)
            .output()
            .expect("it runs"),
    );
    let command = |peer: &str, args: &[&str]| {
        let mut command = rig::command();
        command
            .current_dir(&dir)
            .args(["--data-dir", peer])
            .args(args);
        command
    };
    let ok = |peer: &str, args: &[&str]| {
        let output = command(peer, args)
            .stdin(File::open(path("words")).expect("the words"))
            .output()
            .expect("it runs");
        assert_succeeded(&output);
        output.stdout
    };
    let json = |peer, args: &[&str]| -> Value {
        serde_json::from_slice(&ok(peer, &[&["--json"], args].concat())).expect("JSON")
    };
    let _first = Testnet::started(command("keeper-a", &DAEMON));
    let status = json("keeper-a", &["status"]);
    let join = [
        "--network",
        "fixture",
        "--bootstrap",
        status["addresses"][0].as_str().expect("an address"),
    ];
    let _others = ["keeper-b", "writer", "new"]
        .map(|peer| Testnet::started(command(peer, &[&DAEMON[..], &join].concat())));

    // The writer has a file that no keeper has got yet.
    assert_eq!(
        ok("writer", &["storage", "get", "unsent", "-"]),
        b"only in the spool\n"
    );
    rig::poll(
        Duration::from_secs(120),
        "the new device has joined",
        || json("new", &["status"])["peers"].as_u64() > Some(0),
    );
    ok("new", &["storage", "restore"]);
    ok("new", &["storage", "get", "files", "restored"]);
    assert_eq!(tree(&path("restored")), tree(&path("files")));

    let snapshots = json("new", &["storage", "snapshots"]);
    assert_eq!(snapshots.as_array().expect("a list").len(), originals.len());
    for (at, original) in originals.iter().enumerate() {
        let id = snapshots[at]["id"].as_str().expect("an id");
        ok("new", &["storage", "get", "files", id, "--snapshot", id]);
        assert_eq!(tree(&path(id)), tree(&path(original)));
    }
}
