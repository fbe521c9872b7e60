//! The writer and a keeper are killed at the records of a put, a repair and a compaction.

use super::{OWNER, Scene, noise};
use crate::{
    mesh::{credit::agree, trap::Trap},
    program::list,
};
use std::{fs, iter};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Work {
    Put,
    Repair,
    Compaction,
}

/// The records at which a process is killed, one in each round.
#[derive(Clone, Copy)]
struct Schedule {
    first: usize,
    next: fn(usize) -> usize,
}

const EVERY_RECORD: Schedule = Schedule {
    first: 0,
    next: |record| record + 1,
};
/// Each round restarts a daemon and restores the storage, so this takes few: 4, 16, 64 and so on.
const SOME_RECORDS: Schedule = Schedule {
    first: 4,
    next: |record| record * 4,
};

/// The bytes at the keeper that has most.
fn held(scene: &Scene) -> Option<u64> {
    let status: serde_json::Value =
        serde_json::from_slice(&scene.run(OWNER, "--json storage status").stdout).ok()?;
    list(&status["own"]["keepers"])
        .iter()
        .filter_map(|it| it["held"].as_u64())
        .max()
}

/// Has a keeper leave, so that the one spare peer gets its place.
fn leave(scene: &Scene, keeper: usize) {
    scene.ok(keeper, "keep leave");
    scene.run(OWNER, "storage check");
}

fn come_back(scene: &Scene, keeper: usize) {
    scene.wait_until_whole(OWNER);
    scene.ok(keeper, "keep space 4GiB");
}

fn kill_at_records(work: Work, kills_writer: bool, schedule: Schedule) {
    let Schedule { first, next } = schedule;
    let scene = Scene::new(4);
    let mesh = &scene.mesh;
    let trap = Trap::new(mesh);
    let victim = if kills_writer {
        OWNER
    } else {
        scene.keepers(OWNER)[0]
    };
    mesh.kill(victim);
    let mut daemon = trap.start(mesh, victim, scene.newcomer, 5);
    for record in iter::successors(Some(first), |&record| Some(next(record))) {
        // With more data in each round, a repair would outgrow the count.
        if work != Work::Repair || record == first {
            scene.write(&format!("safe/{record}"), &noise(record, 1000));
            scene.write("safe/large", &noise(record, 1 << 20));
            scene.ok(OWNER, "storage put safe");
        }
        scene.wait_until_whole(OWNER);
        if work == Work::Repair && !kills_writer {
            leave(&scene, victim);
            come_back(&scene, victim);
        }
        let leaver = scene.keepers(OWNER)[0];
        if work == Work::Compaction {
            fs::remove_file(scene.path("safe/large")).expect("removed");
            scene.ok(OWNER, "storage put safe --delete");
        }
        scene.write("new/file", &noise(record, 50_000));
        let is_compact = || held(&scene).is_some_and(|bytes| bytes < 1 << 20);

        trap.set(record);
        let mut is_safe = false;
        match work {
            Work::Put => is_safe = scene.run(OWNER, "storage put new").status.success(),
            Work::Repair => leave(&scene, leaver),
            Work::Compaction => {
                mesh.wait_until("it is compacted", || trap.has_killed() || is_compact())
            }
        }
        let has_killed = trap.clear();
        // Another device reads what the keepers have now, without taking over.
        scene.ok(scene.newcomer, "storage recover --at 2999-01-01");
        scene.assert_has(scene.newcomer, "safe");
        if is_safe {
            scene.assert_has(scene.newcomer, "new");
        }
        if !has_killed {
            println!("{work:?}, writer killed: {kills_writer}; {record} records");
            assert!(record > first, "nothing was killed");
            break;
        }
        drop(daemon);
        daemon = trap.start(mesh, victim, scene.newcomer, 5);
        match work {
            Work::Put => drop(scene.ok(OWNER, "storage put new")),
            Work::Repair => come_back(&scene, leaver),
            Work::Compaction => mesh.wait_until("it goes on by itself", is_compact),
        }
    }
    scene.wait_until_whole(OWNER);
    scene.ok(OWNER, "storage check --all");
    mesh.wait_until("all books agree", || agree(mesh, &[0, 1, 2, 3, 4]));
}

fn kill_each_side(work: Work, schedule: Schedule) {
    for kills_writer in [true, false] {
        kill_at_records(work, kills_writer, schedule);
    }
}

#[test]
fn what_was_safe_stays_readable_at_some_records_of_a_put() {
    kill_each_side(Work::Put, SOME_RECORDS);
}

#[test]
fn what_was_safe_stays_readable_at_some_records_of_a_repair() {
    kill_each_side(Work::Repair, SOME_RECORDS);
}

#[test]
fn what_was_safe_stays_readable_at_some_records_of_a_compaction() {
    kill_each_side(Work::Compaction, SOME_RECORDS);
}

#[test]
#[ignore = "takes ten minutes: `just long storage`"]
fn what_was_safe_stays_readable_at_every_record() {
    for work in [Work::Put, Work::Repair, Work::Compaction] {
        kill_each_side(work, EVERY_RECORD);
    }
}

#[test]
fn a_large_file_continues_where_its_put_has_broken_off() {
    let scene = Scene::new(3);
    let bytes = noise(1, 70 << 20);
    scene.write("large/file", &bytes);
    let request = scene.put_request("large/file");
    let client = scene.client(OWNER);
    let start = Box::pin(futures::stream::iter([Ok(bytes[..66 << 20]
        .to_vec()
        .into())]));
    let broken = client.call(
        pocketmesh_storage_api::storage::PUT_STORED,
        (request, start),
    );
    assert!(
        tokio::runtime::Runtime::new()
            .unwrap()
            .block_on(broken)
            .is_err()
    );
    scene.mesh.kill(OWNER);
    let _owner = scene.mesh.restart_beside(OWNER, 1);
    assert!(list(&scene.json(OWNER, "storage ls")).is_empty());
    assert_eq!(scene.json(OWNER, "storage put large")["bytes"], 6 << 20);
    scene.assert_has(OWNER, "large");
}
