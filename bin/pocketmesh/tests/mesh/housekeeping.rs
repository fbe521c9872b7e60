//! What a data folder keeps, drops, and takes over from earlier releases.
//! specs/protocol/housekeeping.md.

mod released;

use crate::rig::{BINARY, DAEMON, Killed, LIMIT, Testnet, command, guest, poll};
use pocketmesh_home::{LAYOUT, OLDEST_LAYOUT};
use pocketmesh_io::consent;
use serde_json::Value;
use std::{
    collections::BTreeSet,
    fmt::Display,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures");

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
fn the_folder_of_every_release_is_restored_over_its_upgraded_copy() {
    for version in OLDEST_LAYOUT..=LAYOUT {
        let [scratch, backups] = [version; 2].map(folders_of);
        let folder = Folder(scratch.path().join("peer-1"));
        let _upgraded = folder.start();
        let job = folder.newest()["id"].as_str().expect("an id").to_owned();
        let stdout = folder.stdout_of(&job);
        folder.ok(&["job", "rm", &job]);
        folder.ok(&["stop"]);
        folder.ok(&[
            "data-dir",
            "restore",
            &backups.path().join("peer-1").to_string_lossy(),
        ]);
        let _restored = folder.start();
        assert_eq!(folder.json(&["status"])["damage"][0], Value::Null);
        assert!(folder.stdout_of(&job) == stdout, "version {version}");
        assert_includes(
            &folder.json(&["wallet", "balance"]),
            &said_by(version, "wallet"),
            "wallet",
        );
        folder.ok(&["ledger", "audit"]);
    }
}

#[test]
fn the_folder_of_every_release_comes_up_as_it_was() {
    let versions = (OLDEST_LAYOUT..=LAYOUT).map(|version| (version.to_string(), version));
    // These releases are younger than the fixtures of their versions.
    let releases = [("df2e8502", 9), ("2440a13f", 10), ("26bad121", 11)];
    let releases = releases.map(|(commit, version)| (commit.to_owned(), version));
    for (release, version) in versions.chain(releases) {
        let expected = |name| said_by(&release, name);
        let scratch = folders_of(&release);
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
            assert_includes(
                &folder.json(&["wallet", "balance"]),
                &expected("wallet"),
                "wallet",
            );
            assert_eq!(folder.json(&["status"])["provide"]["price"], 123);
            let mut jobs = folder.json(&["job", "list"]);
            let listed = jobs.as_array_mut().expect("a list");
            listed.retain(|job| !job["name"].to_string().contains("-reduce-"));
            assert_includes(&jobs, &expected("jobs"), "jobs");
            poll(LIMIT, "the known peer is back", || {
                folder.json(&["peers", "list"])[0]["peer"] == known["peer"]
            });
            folder.ok(&["blob", "gc"]);
            folder.ok(&["stop"]);
        }
        let _daemon = folder.start();
        let newest = folder.newest();
        let newest = newest["id"].as_str().expect("an id");
        assert!(folder.stdout_of(newest).len() > 30_000);
        let receipts = scratch.path().join("receipts.cbor");
        let receipts = receipts.to_str().expect("text");
        folder.ok(&["receipts", "export", newest, "-o", receipts]);
        let paid = &folder.json(&["receipts", "verify", receipts])["paid"][0];
        assert!(
            paid["tasks"] == 2 && paid["acknowledged"] == paid["amount"],
            "{paid}"
        );
        folder.ok(&["ledger", "audit"]);
    }
}

#[test]
fn version_1_loses_nothing_to_a_full_disk_a_repeated_upgrade_or_a_checkpoint() {
    let scratch = folders_of(1);
    let folder = Folder(scratch.path().join("peer-1"));
    let read = |name| fs::read(folder.0.join(name)).expect("read");
    let before = ["version", "config.toml", "journal"].map(read);
    let full = Command::new("sh")
        .args([
            "-c",
            r#"ulimit -f 1 && exec "$@""#,
            "sh",
            BINARY,
            "--data-dir",
        ])
        .arg(&folder.0)
        .args(DAEMON)
        .output();
    assert!(!full.expect("it runs").status.success());
    assert!(["version", "config.toml", "journal"].map(read) == before);

    // As if the daemon had been killed after each step, before it noted that.
    drop(folder.start());
    fs::write(folder.0.join("version"), "1\n").expect("written");
    let daemon = folder.start();
    let settings = String::from_utf8(read("config.toml")).expect("text");
    assert!(
        settings.contains("\nkeep_results = \"36500d\""),
        "{settings}"
    );
    assert!(read("journal").starts_with(&before[2]));

    folder.run_texts(2_500);
    folder.wait_for_compaction();
    drop(daemon);
    let _daemon = folder.start();
    assert!(!read("journal").windows(5).any(|name| name == b"Money"));
    folder.ok(&["ledger", "audit"]);
    assert_includes(
        &folder.json(&["wallet", "balance"]),
        &said_by(1, "wallet"),
        "wallet",
    );
    assert_includes(
        &folder.json(&["wallet", "export"]),
        &said_by(1, "history"),
        "history",
    );

    let sums = format!("{FIXTURES}/releases/1/results.sha256");
    let lines = fs::read_to_string(&sums).expect("read");
    let jobs: BTreeSet<_> = lines
        .lines()
        .filter_map(|line| line.split('/').nth(1))
        .collect();
    for job in jobs {
        let result = scratch.path().join(job);
        folder.ok(&["job", "get", job, "-o", result.to_str().expect("text")]);
    }
    let checked = Command::new("sha256sum")
        .args(["--check", "--quiet", &sums])
        .current_dir(&scratch)
        .status();
    assert!(checked.expect("it runs").success());
}

/// The data folders that a release has left.
fn folders_of(release: impl Display) -> tempfile::TempDir {
    unpack(&format!("releases/{release}/folders.tar.gz"))
}

/// What that release said about its folder.
fn said_by(release: impl Display, name: &str) -> Value {
    let text = fs::read(format!("{FIXTURES}/releases/{release}/{name}.json"));
    serde_json::from_slice(&text.expect("run `make-release`")).expect("JSON")
}

/// Unpacks an archive of the fixtures.
pub fn unpack(archive: &str) -> tempfile::TempDir {
    let scratch = tempfile::tempdir().expect("a folder");
    let tar = Command::new("tar")
        .args(["-xzf", &format!("{FIXTURES}/{archive}")])
        .current_dir(&scratch)
        .status();
    assert!(tar.expect("tar runs").success());
    scratch
}

/// Makes an unpacked consent count, as its original would after an upgrade in place. Only the stamp
/// changes, which no copy can share.
pub fn restamp(file: &Path) {
    let stored = fs::read_to_string(file).expect("read");
    let (_stamp, text) = stored.split_once('\n').expect("a consent");
    consent::write(file, text).expect("written");
}

/// Asserts that JSON is as an earlier release wrote it, except that objects may have gained fields.
pub fn assert_includes(now: &Value, then: &Value, path: &str) {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            for (key, then) in then {
                assert!(now.contains_key(key), "{path} has lost `{key}`");
                assert_includes(&now[key], then, &format!("{path}/{key}"));
            }
        }
        // Each new service adds a row.
        (Value::Array(now), Value::Array(then))
            if now.len() == then.len() || path.ends_with("/services") && now.len() > then.len() =>
        {
            for (at, (now, then)) in now.iter().zip(then).enumerate() {
                assert_includes(now, then, &format!("{path}/{at}"));
            }
        }
        _ => assert_eq!(now, then, "{path}"),
    }
}

#[test]
fn an_upgrade_says_why_it_stops_a_running_job() {
    let scratch = folders_of(2);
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
#[ignore = "runs a million tasks: `just long million`"]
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
