//! A small job lives in the journal: it has no files, and takes one sync.
//! specs/protocol/housekeeping.md §2, specs/protocol/journal.md §3.

use super::keeping::{cause_checkpoint, finish, listed};
use crate::lone::LoneDaemon;
use crate::program::{Place, list, names, text_of, typed};
use crate::rig::{LIMIT, Testnet, poll};
use futures::TryStreamExt;
use pocketmesh_api::{Attached, Builtin, Client, RunJob, Start, Update};
use pocketmesh_types::JobId;
use serde_json::json;
use std::{collections::BTreeSet, fs, time::Instant};

const JOBS: usize = 20;
/// How long a submission waits for its result, and the last records of a job for the next one.
const FOR_RESULT_MS: u128 = 10;
const FOR_NEXT_JOB_MS: u128 = 100;

/// The syncs of the journal so far. All frames of a batch have the same number in `synced`.
fn syncs(place: &Place) -> usize {
    let journal = fs::read(place.home().join("journal")).expect("read");
    let mut frames = &journal[120..];
    let mut batches = BTreeSet::new();
    while let Some(head) = frames.first_chunk::<32>() {
        batches.insert(&head[16..24]);
        let len = u32::from_le_bytes([head[4], head[5], head[6], head[7]]);
        frames = frames.get(len as usize + 64..).unwrap_or_default();
    }
    batches.len()
}

/// The names of all files of blobs.
fn blobs(place: &Place) -> Vec<String> {
    let blobs = place.home().join("blobs");
    let folders = names(&blobs).into_iter();
    Vec::from_iter(folders.flat_map(|folder| names(&blobs.join(folder))))
}

/// Counts one word in one request, as Python does. Returns the job, and the milliseconds until it
/// was acknowledged.
async fn count(client: &Client, word: &str, fetched: Option<JobId>) -> (JobId, u128) {
    let input = json!({ "split": { "sources": [], "split": "file" } });
    let job = json!({ "name": word, "program": Builtin::Wordcount.id(), "input": input });
    let request = RunJob {
        source: Some(Attached(word.into())),
        with_result: true,
        fetched: Vec::from_iter(fetched),
        ..serde_json::from_value(json!({ "job": job })).expect("a request")
    };
    let began = Instant::now();
    let (start, mut running) = client.run(&request).await.expect("answered");
    let took = began.elapsed().as_millis();
    let Start::Submitted { job, .. } = start else {
        panic!("{start:?}")
    };
    loop {
        let update = running.updates().try_next().await.expect("followed");
        if matches!(update.expect("an end"), Update::Progress(now) if now.state.is_final()) {
            break;
        }
    }
    let stdout = running.result().await.expect("a result").stdout;
    assert_eq!(stdout, Some(Attached(format!("      1 {word}\n").into())));
    (job.id, took)
}

#[tokio::test]
async fn a_small_job_takes_one_sync_and_no_file() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    let client = Client::new(place.home().join("api.sock"), place.home());
    let (mut last, _) = count(&client, "first", None).await;

    let began = Instant::now();
    let before = syncs(&place);
    let mut slow = 0;
    for word in (b'a'..)
        .take(JOBS)
        .map(|letter| char::from(letter).to_string())
    {
        let (job, took) = count(&client, &word, Some(last)).await;
        last = job;
        slow += usize::from(took >= FOR_RESULT_MS);
    }
    let synced = syncs(&place) - before;
    // On a slow machine, records stop waiting for each other. So do those of the first job, and
    // the daemon's regular checks may take some along.
    let timeouts = slow + 2 + (began.elapsed().as_millis() / FOR_NEXT_JOB_MS) as usize;
    println!("{JOBS} jobs, of which {slow} were slow, took {synced} syncs");
    assert!((JOBS..=JOBS + timeouts).contains(&synced), "{synced} syncs");
    assert_eq!(blobs(&place), [Builtin::Wordcount.id().to_string()]);

    // The daemon has looked at all earlier jobs by the time that it compacts this one.
    let large = finish(&place, "-- 0 5000");
    assert_eq!(names(&place.home().join("results")), [large]);
}

#[test]
fn the_journal_alone_has_all_of_a_small_job() {
    let place = Place::new();
    let mut daemon = LoneDaemon::start(&place);
    place.file("text", "one two\ntwo\n");
    let line = "--json run builtin:wordcount -i text --split lines=1";
    let id = text_of(&place.run(&typed(line, &[])).json()["job"]);
    let job = |command: &str| place.ok(&typed(&format!("job {command}"), &[&id]));
    let counted = place.ok(&typed(
        "run builtin:wordcount -i text --split lines=1 --tag",
        &[],
    ));

    for has_checkpoint in [false, true] {
        if has_checkpoint {
            place.ok(&["job", "rm", &cause_checkpoint(&place)]);
        }
        // A power cut may take whatever was not synced.
        drop(daemon);
        for name in ["blobs", "results", "index"] {
            let _ = fs::remove_dir_all(place.home().join(name));
        }
        daemon = LoneDaemon::start(&place);
        assert_eq!(listed(&place, &id).expect("listed")["state"], "complete");
        assert_eq!(job("get {} --tag"), counted);
        assert_eq!(job("rerun {}"), job("get {}"));
    }
    place.ok(&["receipts", "export", &id, "-o", "receipts"]);
    place.ok(&["receipts", "verify", "receipts"]);
    place.ok(&["ledger", "audit"]);

    place.ok(&["data-dir", "backup", "copy"]);
    job("rm {}");
    drop(daemon);
    daemon = LoneDaemon::start(&place);
    assert_eq!(listed(&place, &id), None);
    drop(daemon);
    place.ok(&["data-dir", "restore", "copy"]);
    let _daemon = LoneDaemon::start(&place);
    assert_eq!(job("get {} --tag"), counted);
    assert_eq!(job("rerun {}"), job("get {}"));
    assert!(list(&place.run(&["--json", "status"]).json()["damage"]).is_empty());

    place.ok(&["config", "set", "storage.keep_fetched", "1s"]);
    poll(LIMIT, "the job is removed", || {
        // The end of a job makes the daemon look at its folder.
        place.ok(&["run", "builtin:wordcount", "-i", "text"]);
        listed(&place, &id).is_none()
    });
}

#[test]
fn an_acknowledged_job_finds_its_input_in_the_journal_after_a_kill() {
    let mesh = Testnet::start(2);
    mesh.kill(0);
    let text = mesh.dir().join("text").display().to_string();
    fs::write(&text, "word\n").expect("written");
    // Only the other peer may run it.
    let line = "run builtin:wordcount -i {} --replicas 1 --detach";
    let id = text_of(&mesh.json(1, &typed(line, &[&text]))["id"]);
    mesh.kill(1);
    let _requester = mesh.restart(1);
    let _worker = mesh.restart_beside(0, 1);
    assert_eq!(mesh.ok(1, &["job", "watch", &id]).stdout, b"      1 word\n");
}

#[test]
fn a_job_that_continues_after_a_kill_keeps_its_input_from_being_collected() {
    let mesh = Testnet::start(2);
    mesh.kill(0);
    let text = mesh.dir().join("text").display().to_string();
    // Too long for the job's record.
    fs::write(&text, "word\n".repeat(5_000)).expect("written");
    let line = "run builtin:wordcount -i {} --replicas 1 --detach";
    let id = text_of(&mesh.json(1, &typed(line, &[&text]))["id"]);
    mesh.kill(1);
    let _requester = mesh.restart(1);
    mesh.ok(1, &["blob", "gc"]);
    let _worker = mesh.restart_beside(0, 1);
    assert_eq!(mesh.ok(1, &["job", "watch", &id]).stdout, b"   5000 word\n");
}
