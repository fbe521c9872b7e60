//! What a data folder keeps, drops, and takes over from earlier releases. specs/housekeeping.md.

use crate::rig::{DAEMON, Killed, LIMIT, Testnet, command, guest, poll};
use pocketmesh_node::home::{LAYOUT, OLDEST_LAYOUT};
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/releases");

/// A data folder, with or without a daemon.
struct Folder(PathBuf);

impl Folder {
    fn command(&self, args: &[&str]) -> Command {
        let mut command = command();
        command.arg("--data-dir").arg(&self.0).args(args);
        command
    }

    fn ok(&self, args: &[&str]) -> Vec<u8> {
        let output = self.command(args).output().expect("it runs");
        assert!(
            output.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        output.stdout
    }

    fn json(&self, args: &[&str]) -> Value {
        serde_json::from_slice(&self.ok(&[&["--json"], args].concat())).expect("JSON")
    }

    fn start(&self) -> Killed {
        Testnet::started(self.command(&DAEMON))
    }

    /// Runs a job whose tasks leave 4 kB each in the journal, and returns its id.
    fn run_texts(&self, tasks: u32) -> String {
        let range = format!("0..{tasks}");
        self.ok(&[
            "run",
            &guest("textgen"),
            "--detach",
            "--range",
            &range,
            "--",
            "{index}",
            "3900",
        ]);
        poll(LIMIT, "the job has ended", || {
            self.newest()["state"] == "complete"
        });
        self.newest()["id"].as_str().expect("an id").into()
    }

    fn newest(&self) -> Value {
        self.json(&["job", "list"])[0].clone()
    }

    fn stdout_of(&self, job: &str) -> Vec<u8> {
        let scratch = tempfile::tempdir().expect("a folder");
        let result = scratch.path().join("result");
        self.ok(&["job", "get", job, "-o", result.to_str().expect("text")]);
        fs::read(result.join("stdout")).expect("read")
    }

    fn wait_for_compaction(&self) {
        poll(LIMIT, "the journal is short", || {
            mebibytes(&self.0.join("journal")) <= 1
        });
    }
}

fn mebibytes(path: &Path) -> u64 {
    let output = Command::new("du")
        .arg("-sm")
        .arg(path)
        .output()
        .expect("du runs");
    let text = String::from_utf8_lossy(&output.stdout);
    text.split('\t')
        .next()
        .and_then(|size| size.parse().ok())
        .expect("a size")
}

#[test]
fn results_outlive_their_records_and_a_loss_is_noticed() {
    let scratch = tempfile::tempdir().expect("a folder");
    let folder = Folder(scratch.path().join("peer"));
    let mut daemon = folder.start();
    let small = folder.run_texts(10);
    // Otherwise the checkpoint that the large job causes may keep the results of the small one.
    poll(LIMIT, "the small job is compacted", || {
        let journal = fs::read(folder.0.join("journal")).expect("read");
        journal.windows(9).any(|name| name == b"Compacted")
    });
    let large = folder.run_texts(5_000);
    folder.wait_for_compaction();
    let stdout = folder.stdout_of(&large);
    assert!(stdout.len() > 5_000 * 3_000);

    drop(daemon);
    fs::remove_dir_all(folder.0.join("results").join(small)).expect("removed");
    let left_over = folder.0.join("results").join("ab".repeat(32));
    fs::create_dir(&left_over).expect("made");
    daemon = folder.start();
    assert!(!left_over.exists());
    assert!(folder.stdout_of(&large) == stdout);
    let small = &folder.json(&["job", "list"])[1];
    assert!(
        small["message"]
            .to_string()
            .contains("the disk has lost 10 results"),
        "{small}"
    );
    folder.ok(&["ledger", "audit"]);
    drop(daemon);
}

#[test]
fn the_quota_holds_for_the_whole_folder_and_costs_no_unfetched_result() {
    let scratch = tempfile::tempdir().expect("a folder");
    let folder = Folder(scratch.path().join("peer"));
    let _daemon = folder.start();
    let job = folder.run_texts(6_000);
    let path = folder.0.join("config.toml");
    let settings = fs::read_to_string(&path).expect("read");
    fs::write(
        path,
        settings.replace("[storage]", "[storage]\nquota = \"2 MiB\""),
    )
    .expect("saved");
    let is_stopped = || {
        folder
            .json(&["status"])
            .to_string()
            .contains("has used up its quota")
    };
    poll(LIMIT, "work has stopped", is_stopped);

    assert!(folder.stdout_of(&job).len() > 6_000 * 3_000);
    poll(LIMIT, "the fetched job has made room", || !is_stopped());
    assert!(mebibytes(&folder.0) <= 2 + 16);
    assert_eq!(folder.newest(), Value::Null);
    let log = fs::read_to_string(folder.0.join("daemon.log")).expect("a log");
    assert!(log.contains("has used up its quota"), "{log}");
}

#[test]
fn the_folder_of_every_release_comes_up_as_it_was() {
    for version in OLDEST_LAYOUT..=LAYOUT {
        let release = format!("{RELEASES}/{version}");
        let expected = |name: &str| -> Value {
            let text = fs::read(format!("{release}/{name}.json")).expect("run `make-release`");
            serde_json::from_slice(&text).expect("JSON")
        };
        let scratch = unpack(version);
        let [neighbour, folder] =
            ["peer-0", "peer-1"].map(|name| Folder(scratch.path().join(name)));
        let known = expected("neighbour");
        let address = known["address"].as_str().expect("an address");
        let _neighbour =
            Testnet::started(neighbour.command(&["daemon", "--no-mdns", "--listen", address]));

        // The first start upgrades the folder, and the second one is an ordinary restart.
        for version in [version, LAYOUT] {
            assert_eq!(folder.json(&["upgrade", "check"])["version"], version);
            let _daemon = folder.start();
            assert_eq!(folder.json(&["wallet", "balance"]), expected("wallet"));
            assert_eq!(folder.json(&["status"])["provide"]["price"], 123);
            let jobs = folder.json(&["job", "list"]);
            for key in ["id", "state", "done"] {
                assert_eq!(
                    [&jobs[0][key], &jobs[1][key]],
                    [&expected("jobs")[0][key], &expected("jobs")[1][key]]
                );
            }
            poll(LIMIT, "the known peer is back", || {
                folder.json(&["peers", "list"])[0]["peer"] == known["peer"]
            });
            folder.ok(&["blob", "gc"]);
            folder.ok(&["stop"]);
        }
        let _daemon = folder.start();
        assert!(
            folder
                .stdout_of(folder.newest()["id"].as_str().expect("an id"))
                .len()
                > 30_000
        );
    }
}

/// The data folders that a release has left.
fn unpack(version: u32) -> tempfile::TempDir {
    let scratch = tempfile::tempdir().expect("a folder");
    let archive = format!("{RELEASES}/{version}/folders.tar.gz");
    let tar = Command::new("tar")
        .args(["-xzf", &archive])
        .current_dir(&scratch)
        .status();
    assert!(tar.expect("tar runs").success());
    scratch
}

#[test]
fn an_upgrade_says_why_it_stops_a_running_job() {
    let scratch = unpack(OLDEST_LAYOUT);
    let folder = Folder(scratch.path().join("peer-1"));
    assert!(folder.json(&["upgrade", "check"])["stops"][0].is_null());

    // As if the old daemon had died just before its first job ended.
    let path = folder.0.join("journal");
    let journal = fs::read(&path).expect("read");
    let end = journal.windows(6).position(|bytes| bytes == b"Closed");
    fs::write(path, &journal[..end.expect("a job has ended")]).expect("written");
    fs::remove_dir_all(folder.0.join("index")).expect("removed");

    let check = folder.json(&["upgrade", "check"]);
    let _daemon = folder.start();
    poll(LIMIT, "the job has stopped", || {
        folder.newest()["state"] == "stopped"
    });
    let job = folder.newest();
    assert_eq!(check["stops"][0], job["id"]);
    assert!(job["message"].to_string().contains("an upgrade"), "{job}");
}

#[test]
#[ignore = "runs a million tasks: `just million`"]
fn a_start_after_a_million_tasks() {
    let net = Testnet::start(3);
    let folder = Folder(net.home(2));
    net.ok(
        2,
        &[
            "run",
            &guest("primes"),
            "--detach",
            "--range",
            "0..1000000",
            "--",
            "{index}",
            "2",
            "1",
        ],
    );
    poll(10 * LIMIT, "the job has ended", || {
        folder.newest()["state"] == "complete"
    });
    folder.wait_for_compaction();
    net.kill(2);
    let began = Instant::now();
    let _daemon = folder.start();
    assert_eq!(folder.newest()["done"], 1_000_000);
    println!("the start took {:.2?}", began.elapsed());
    for part in ["", "results", "journal", "index"] {
        println!("./{part}: {} MiB", mebibytes(&folder.0.join(part)));
    }
}
