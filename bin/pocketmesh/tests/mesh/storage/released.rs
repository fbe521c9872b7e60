//! Every release restores what earlier ones have stored. `fixtures/make-storage` made the data.

use super::tree;
use crate::rig::{self, DAEMON, Testnet, assert_succeeded};
use std::{fs::File, process::Command, time::Duration};

#[test]
fn files_of_format_1_come_back_from_their_words_and_two_shards_of_parity() {
    let _turn = Testnet::turn();
    let dir = tempfile::tempdir().unwrap();
    let path = |name| dir.path().join(name);
    let fixture = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/fixtures/storage-1.tar.gz"
    );
    assert_succeeded(
        &Command::new("tar")
            .args(["--no-same-owner", "-xpf", fixture])
            .current_dir(&dir)
            .output()
            .unwrap(),
    );
    let command = |peer: &str, args: &[&str]| {
        let mut command = rig::command();
        command
            .current_dir(&dir)
            .args(["--data-dir", peer])
            .args(args);
        command
    };
    let ok = |peer, args: &[&str]| {
        let output = command(peer, args)
            .stdin(File::open(path("words")).unwrap())
            .output()
            .unwrap();
        assert_succeeded(&output);
        output.stdout
    };
    let _first = Testnet::started(command("keeper-a", &DAEMON));
    let status: serde_json::Value =
        serde_json::from_slice(&ok("keeper-a", &["--json", "status"])).unwrap();
    let join = [
        "--network",
        "fixture",
        "--bootstrap",
        status["addresses"][0].as_str().unwrap(),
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
        || {
            let status: serde_json::Value =
                serde_json::from_slice(&ok("new", &["--json", "status"])).unwrap();
            status["peers"].as_u64() > Some(0)
        },
    );
    ok("new", &["storage", "restore"]);
    ok("new", &["storage", "get", "files", "restored"]);
    assert_eq!(tree(&path("restored")), tree(&path("files")));
}
