//! What a daemon does not do again for each job of its past. specs/protocol/housekeeping.md §2, §3.

use super::keeping::{finish, keep_busy};
use crate::lone::LoneDaemon;
use crate::program::{Place, list, names};
use crate::rig::{LIMIT, poll};
use std::fs;

const MIB: u64 = 1 << 20;
const QUOTA: u64 = 200 * MIB;

/// Starts a daemon that counts its space every two seconds, with so many entries in `results/`.
fn counting(place: &Place, entries: usize) -> LoneDaemon {
    place.ok(&["init"]);
    set_quota(place, QUOTA);
    fs::create_dir(place.home().join("results")).expect("made");
    for number in 0..entries {
        place.file(&format!("home/results/{number}"), "");
    }
    // The first 16 MiB are free.
    fill(place, "ballast", 17);
    let daemon = LoneDaemon::start(place);
    keep_busy(place);
    poll(LIMIT, "the folder is counted", || counted(place) >= MIB);
    daemon
}

fn set_quota(place: &Place, bytes: u64) {
    let size = format!("{}MiB", bytes / MIB);
    place.ok(&["config", "set", "storage.quota", &size]);
}

/// Writes bytes that no file system can compress.
fn fill(place: &Place, name: &str, mebibytes: u64) {
    let mut bytes = vec![0; usize::try_from(mebibytes * MIB).expect("small")];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    place.file(&format!("home/{name}"), bytes);
}

/// The bytes that the daemon has counted against the quota. Blobs get the rest.
fn counted(place: &Place) -> u64 {
    let status = place.run(&["--json", "status"]).json();
    QUOTA - status["storage"]["quota"].as_u64().expect("a number")
}

#[test]
fn the_count_of_space_follows_the_daemons_own_results_without_a_walk() {
    let place = Place::new();
    let _daemon = counting(&place, 10_000);
    // Only a walk finds this.
    fill(&place, "results/0", 40);
    let before = counted(&place);
    let id = finish(&place, "--range 0..600 -- {index} 3900");
    // The journal has the same 2.2 MiB.
    poll(LIMIT, "the results count", || {
        counted(&place) >= before + 4 * MIB
    });
    let with_results = counted(&place);
    place.ok(&["job", "rm", &id]);
    poll(LIMIT, "they are gone from the count", || {
        counted(&place) <= with_results - MIB
    });
    assert!(with_results < 40 * MIB, "{with_results} bytes");

    // A folder that seems full is walked at once.
    let is_full = || place.run(&["--json", "status"]).json()["disk_full"].is_string();
    set_quota(&place, MIB);
    poll(LIMIT, "work has stopped", is_full);
    set_quota(&place, QUOTA);
    poll(LIMIT, "the walk has found the file", || {
        !is_full() && (40 * MIB..QUOTA / 2).contains(&counted(&place))
    });
}

#[test]
fn files_that_others_add_to_the_results_or_remove_are_counted_in_time() {
    let place = Place::new();
    let _daemon = counting(&place, 50);
    fill(&place, "results/0", 20);
    poll(LIMIT, "the file counts", || counted(&place) >= 20 * MIB);
    fs::remove_file(place.home().join("results/0")).expect("removed");
    poll(LIMIT, "it is gone", || counted(&place) < 20 * MIB);
}

#[test]
fn a_start_writes_nothing_for_finished_jobs() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    let ids = [1, 2, 3].map(|index| finish(&place, &format!("--range 0..3 -- {index} 3000")));
    let [unfetched, fetched, removed] = &ids;
    let output = place.ok(&["job", "get", fetched]);
    place.ok(&["job", "rm", removed]);
    let results = place.home().join("results");
    poll(LIMIT, "the results are removed", || {
        names(&results.join(removed)).is_empty()
    });
    drop(daemon);

    // A file that is written again, even for a moment, changes the time of its folder.
    let times = || {
        let folders = ids.iter().map(|id| fs::metadata(results.join(id)));
        Vec::from_iter(folders.map(|it| it.and_then(|it| it.modified()).expect("a time")))
    };
    let before = times();
    let _daemon = LoneDaemon::start(&place);
    assert_eq!(times(), before);
    let jobs = place.run(&["--json", "job", "list"]).json();
    let listed = Vec::from_iter(list(&jobs).iter().map(|job| &job["id"]));
    assert_eq!(listed, [fetched, unfetched]);
    assert_eq!(place.ok(&["job", "get", fetched]), output);
}
