//! Puts a real folder through random life, and backs it up with the real code in paused time.
//! Every listed snapshot must restore equal to a plain copy, and retention must keep its promises.
//! A plain `get` that reports no problem must give the last of them.
//! If the folder changes during a run, there is a copy of each of its states.
//!
//! `SNAPSHOTS` sets the number of histories, and `SNAPSHOTS_FROM` the first seed.
#![cfg(test)]
#![cfg(target_os = "linux")]

mod copy;
mod device;
mod folder;
mod keepers;
mod model;
mod programs;
mod rules;
mod steps;
mod store;
mod truth;
mod world;

use crate::histories::setting;
use programs::Sqlite;
use std::{collections::BTreeMap, thread};
use world::World;

const SHORT_FORM: u64 = 20;

/// Histories without one of these would prove too little.
const EVENTS: [&str; 26] = [
    "brought back",
    "cancelled snapshot",
    "checked database",
    "checked repository",
    "compaction",
    "commit in a run",
    "database changed in a run",
    "deleted file by its name",
    "folder changed in a run",
    "hold",
    "kept by a former choice",
    "kill in a run",
    "kill in an upload",
    "merge",
    "new chain",
    "plain get",
    "plain get that fails",
    "power cut in a restore",
    "pruned in a restore",
    "restore",
    "restore after months",
    "series continued",
    "spared for a restore",
    "sweep",
    "thinning",
    "unread path",
];

/// How often each event has occurred.
#[derive(Debug, Default)]
struct Tally(BTreeMap<&'static str, u64>);

impl Tally {
    fn note(&mut self, event: &'static str, has_occurred: bool) {
        assert!(EVENTS.contains(&event), "{event}");
        *self.0.entry(event).or_default() += u64::from(has_occurred);
    }
}

/// Makes modes count for this thread, even if it is root's.
fn drop_capabilities() {
    let mut sets = rustix::thread::capabilities(None).unwrap();
    sets.effective = rustix::thread::CapabilitySet::empty();
    rustix::thread::set_capabilities(None, sets).unwrap();
}

fn runtime() -> tokio::runtime::Runtime {
    pocketmesh_io::simulate_on_this_thread();
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        // A kill can then fall between any two polls of the daemon's tasks.
        .event_interval(1)
        .build()
        .unwrap()
}

fn passes(seed: u64, sqlite: &Sqlite, tally: &mut Tally) -> bool {
    let mut taken = Vec::new();
    let live = || {
        drop_capabilities();
        runtime().block_on(async {
            let mut world = World::new(seed, sqlite, tally).await;
            for step in steps::draw(seed) {
                taken.push(step);
                world.take(step).await;
            }
            world.end().await;
        });
    };
    let has_passed = thread::scope(|scope| scope.spawn(live).join().is_ok());
    if !has_passed {
        println!("SNAPSHOTS=1 SNAPSHOTS_FROM={seed} fails after {taken:?}");
    }
    has_passed
}

#[test]
fn every_listed_snapshot_restores_equal_to_its_copy_and_every_promised_one_is_listed() {
    let first = setting("SNAPSHOTS_FROM", 0);
    let histories = setting("SNAPSHOTS", SHORT_FORM);
    let sqlite = Sqlite::start();
    let mut tally = Tally::default();
    let seeds = first..first + histories;
    let failed = Vec::from_iter(seeds.filter(|&seed| !passes(seed, &sqlite, &mut tally)));
    println!("{histories} histories: {:#?}", tally.0);
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
    if histories >= SHORT_FORM {
        for event in EVENTS {
            assert!(tally.0.get(event) > Some(&0), "no {event} has occurred");
        }
    }
}

#[test]
fn a_large_file_that_changes_during_its_upload_is_sent_again_from_a_copy() {
    let sqlite = Sqlite::start();
    let mut tally = Tally::default();
    runtime().block_on(async {
        let world = World::new(0, &sqlite, &mut tally).await;
        world.put_changing_file().await;
        world.end().await;
    });
}
