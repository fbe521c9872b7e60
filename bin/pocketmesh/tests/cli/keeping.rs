//! Results go only by the stated rules: not for their number, and not by a wrong clock.
//! specs/protocol/housekeeping.md §6.

use crate::harness::terminal;
use crate::lone::LoneDaemon;
use crate::program::{Ended, Place, assert_contains, guest, list, names, typed};
use crate::rig::{DAEMON, Killed, LIMIT, Testnet, poll};
use pocketmesh_types::BlobId;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

/// Submits a job of `textgen` with these flags and arguments, and returns its id.
pub fn submit(place: &Place, line: &str) -> String {
    let line = format!("run {{}} --id-only {line}");
    let id = place.ok(&typed(&line, &[&guest("textgen")]));
    id.trim().into()
}

/// The job's row in `job list`.
pub fn listed(place: &Place, id: &str) -> Option<Value> {
    let jobs = place.run(&["--json", "job", "list"]).json();
    list(&jobs).iter().find(|job| job["id"] == id).cloned()
}

/// Runs such a job, and returns when its results are safe in files of their own.
pub fn finish(place: &Place, line: &str) -> String {
    let id = submit(place, line);
    let manifest = place.home().join("results").join(&id).join("manifest");
    poll(LIMIT, "the results are synced", || manifest.exists());
    poll(LIMIT, "the job is complete", || {
        listed(place, &id).is_some_and(|job| job["state"] == "complete")
    });
    id
}

/// Runs a job that is large enough for a checkpoint, waits for that, and returns the job's id.
pub fn cause_checkpoint(place: &Place) -> String {
    let segments = || {
        let names = names(&place.home());
        names
            .iter()
            .filter(|it| it.starts_with("journal.0"))
            .count()
    };
    let before = segments();
    let id = finish(place, "--range 0..2400 -- {index} 3900");
    poll(LIMIT, "a checkpoint is taken", || segments() > before);
    id
}

/// Submits a job that nobody takes. While it waits, the daemon looks at its folder every two
/// seconds.
pub fn keep_busy(place: &Place) -> String {
    submit(place, "--mesh --deadline 1h -- 0")
}

fn wait_for_removal(place: &Place, id: &str) {
    poll(LIMIT, "the job is removed", || listed(place, id).is_none());
}

/// The wall clock of a daemon, which libfaketime reads from a file.
struct Clock<'a> {
    place: &'a Place,
    library: PathBuf,
}

impl<'a> Clock<'a> {
    /// The daemon sees a change at once, but opens the file whenever it looks at any clock.
    const READ_EACH_TIME: (&'static str, &'static str) = ("FAKETIME_NO_CACHE", "1");
    const READ_EACH_SECOND: (&'static str, &'static str) = ("FAKETIME_CACHE_DURATION", "1");

    fn find(place: &'a Place) -> Option<Self> {
        let folders = fs::read_dir("/usr/lib").ok()?.flatten();
        let mut libraries = folders.map(|it| it.path().join("faketime/libfaketimeMT.so.1"));
        let library = libraries.find(|library| library.exists())?;
        Some(Self { place, library })
    }

    fn set(&self, offset: &str) {
        // The daemon must never read half of the file.
        let next = self.place.file("clock.next", offset);
        fs::rename(next, self.place.path("clock")).expect("renamed");
    }

    fn start_daemon(&self, reading: (&str, &str)) -> Killed {
        let mut command = self.place.command(&DAEMON);
        command
            .env("LD_PRELOAD", &self.library)
            .env("FAKETIME_TIMESTAMP_FILE", self.place.path("clock"))
            .envs([reading])
            .env("DONT_FAKE_MONOTONIC", "1")
            .stderr(Stdio::null());
        Testnet::started(command)
    }
}

/// Leaves this many results unfetched through two checkpoints, a clock that jumps 40 days ahead and
/// back, and a start at the wrong time. Then fetches one in `step`. Returns how long
/// `job list` took with all of them.
fn outlive_checkpoints_and_a_wrong_clock(count: usize, step: usize) -> Option<Duration> {
    let place = Place::new();
    let Some(clock) = Clock::find(&place) else {
        crate::skip::because("needs libfaketime");
        return None;
    };
    place.ok(&["init"]);
    place.ok(&["config", "set", "storage.keep_fetched", "1s"]);
    clock.set("+0d");
    let daemon = clock.start_daemon(Clock::READ_EACH_SECOND);
    let ids: Vec<String> = (0..count)
        .map(|number| submit(&place, &format!("-- {} 100", number % 2)))
        .collect();
    let waiting = keep_busy(&place);
    for offset in ["+40d", "+0d"] {
        clock.set(offset);
        // Its removal shows that the daemon has applied its rules at this time.
        let large = cause_checkpoint(&place);
        place.ok(&["job", "get", &large]);
        wait_for_removal(&place, &large);
    }
    let job = listed(&place, &waiting).expect("listed");
    assert_eq!(job["state"], "waiting", "its deadline has not passed");

    drop(daemon);
    clock.set("+40d");
    let _daemon = clock.start_daemon(Clock::READ_EACH_TIME);
    let texts = ["0", "1"].map(|index| place.ok(&["run", &guest("textgen"), "--", index, "100"]));
    clock.set("+0d");
    let waiting = keep_busy(&place);
    let began = Instant::now();
    let table = place.ok(&["job", "list"]);
    let took = began.elapsed();
    assert!(table.matches("complete").count() >= count);
    for (id, text) in ids.iter().zip(texts.iter().cycle()).step_by(step) {
        assert_eq!(&place.ok(&["job", "get", id]), text);
    }
    let job = listed(&place, &waiting).expect("listed");
    assert_eq!(job["state"], "waiting", "the clock was just set back");
    place.ok(&["ledger", "audit"]);
    Some(took)
}

#[test]
fn unfetched_results_outlive_checkpoints_and_a_wrong_clock() {
    outlive_checkpoints_and_a_wrong_clock(260, 13);
}

#[test]
#[ignore = "a long form: `just long unfetched`"]
fn two_thousand_unfetched_results_stay() {
    let took = outlive_checkpoints_and_a_wrong_clock(2_000, 1).expect("libfaketime");
    println!("`job list` took {took:.2?}");
}

#[test]
fn each_removal_is_logged_with_its_rule_and_spares_foreign_files() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    let [old, fetched, removed] =
        [1, 2, 3].map(|index| finish(&place, &format!("-- {index} 5000")));
    let foreign = [
        "notes".into(),
        "journal.txt".into(),
        "results/notes".into(),
        format!("results/{old}/notes"),
        format!("results/{removed}/photos/1"),
        format!("results/{}/notes", "ab".repeat(32)),
        "blobs/notes".into(),
        "blobs/incoming/1".into(),
        "blobs/partial/notes.data".into(),
        "batches/notes.json".into(),
        "claims/notes".into(),
    ];
    let document = format!("batches/file-{}", "0a".repeat(11));
    for name in foreign.iter().chain([&document]) {
        let path = place.home().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("made");
        fs::write(path, "mine").expect("written");
    }
    place.ok(&["job", "get", &fetched]);
    place.ok(&["job", "rm", &removed]);
    keep_busy(&place);
    place.ok(&["config", "set", "storage.keep_fetched", "1s"]);
    wait_for_removal(&place, &fetched);
    assert!(listed(&place, &old).is_some());
    place.ok(&["config", "set", "storage.keep_results", "1s"]);
    wait_for_removal(&place, &old);

    let rules = [
        (&removed, "its owner has asked"),
        (&fetched, "storage.keep_fetched"),
        (&old, "storage.keep_results"),
        (&document, "storage.keep_results"),
    ];
    poll(LIMIT, "the log has each removal", || {
        let log = fs::read_to_string(place.home().join("daemon.log")).expect("a log");
        let is_logged =
            |what: &str, rule| (log.lines()).any(|line| line.contains(what) && line.contains(rule));
        rules.iter().all(|&(what, rule)| is_logged(what, rule))
    });
    assert!(!place.home().join(document).exists());

    drop(daemon);
    let _daemon = LoneDaemon::start(&place);
    place.ok(&["blob", "gc"]);
    assert!(!place.home().join(format!("results/{old}/batches")).exists());
    for name in foreign {
        assert!(place.home().join(&name).exists(), "{name}");
    }
    let status = place.run(&["--json", "status"]).json();
    assert!(list(&status["damage"]).is_empty(), "{status}");
}

#[test]
fn an_input_that_is_collected_before_its_job_is_accepted_is_uploaded_again() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    // Only a job that may cost something asks.
    place.ok(&["config", "set", "network", "main"]);
    place.ok(&["config", "set", "jobs.ask_above", "1"]);
    let text = "word\n".repeat(10_000);
    let blob = BlobId::of(text.as_bytes()).to_string();
    let values = [&*guest("wordcount"), &*place.file("text", &text)];
    let waiting = place.command(&typed("run {} -i {}", &values));
    let ended = terminal::answer_later(waiting, "[y/N]", || {
        // Another job takes the upload for its own, and ends.
        let other = place.run(&typed("--json run {} --yes -i {}", &values));
        place.ok(&["job", "rm", other.json()["job"].as_str().expect("an id")]);
        poll(LIMIT, "the input is collected", || {
            place.ok(&["blob", "gc"]);
            !place.ok(&["--json", "blob", "ls"]).contains(&blob)
        });
        "y\n"
    });
    let ended = Ended::from(ended.expect("a terminal"));
    ended.succeeds();
    assert_contains(&ended.stderr, "10000");
}
