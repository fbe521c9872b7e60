//! The writer sends one copy, and keepers pass it on. If they cannot, it sends the others too.

use super::scene::{BYTES_PER_S, Mode, SECOND, Scene};
use crate::{
    Entry, Error,
    client::links::{Fault, Links, passing},
    request::{Ask, Gather},
};
use pocketmesh_types::{
    Hash,
    rental::{Depth, HOUR, Place, Refusal},
};
use std::{fs, time::Duration};
use tokio::time::{Instant, sleep};

const MB: u64 = 1_000_000;

async fn among_friends(needed: usize) -> Scene {
    let scene = Scene::new(needed).await;
    let friends = scene.keepers.iter().map(|it| it.peer());
    scene.network.known.lock().extend(friends);
    scene
}

/// Asserts how many copies of `len` bytes the writer has sent since the last call.
#[track_caller]
fn assert_sent(scene: &Scene, copies: u64, len: u64) {
    let sent = scene.network.up.take();
    let expected = copies * len..copies * len + len * 3 / 10;
    assert!(
        expected.contains(&sent),
        "{sent} bytes for {copies} × {len}"
    );
}

/// Reads every byte at every keeper.
async fn assert_whole(scene: &Scene) {
    for keeper in &scene.keepers {
        let report = scene.visit(keeper, Some(Depth::EveryByte)).await;
        assert_eq!((report.has_passed, report.lacking), (Some(true), 0));
    }
}

async fn time_to_store(scene: &Scene, len: u64) -> Duration {
    let began = Instant::now();
    scene.store("file", len).await;
    began.elapsed()
}

/// Waits until a keeper has passed on this many bytes, and returns its place.
async fn source_after(scene: &Scene, bytes: u64) -> usize {
    let began = Instant::now();
    loop {
        if let Some(place) = scene
            .keepers
            .iter()
            .position(|it| it.uplink.bytes() > bytes)
        {
            return place;
        }
        assert!(began.elapsed() < HOUR);
        sleep(SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_writer_sends_one_copy_with_every_code() {
    for needed in [1, 2, 6] {
        let scene = among_friends(needed).await;
        scene.store("file", MB).await;
        assert_sent(&scene, 1, MB);
        assert_eq!(scene.locker.confirm().await, Ok(3 * needed));
        assert_whole(&scene).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_commit_is_sent_once_even_to_strangers() {
    for needed in [1, 6] {
        let scene = Scene::new(needed).await;
        let many = scene.locker.change(None, |index| {
            let paths = (0..15_000_u32).map(|it| Hash::of(&it.to_be_bytes()).to_string());
            let changes = paths.map(|path| index.change(path, Some(Entry::default())));
            Ok::<_, Error>(changes.collect())
        });
        many.await.unwrap();
        scene.settle().await;
        assert_eq!(scene.locker.confirm().await, Ok(3 * needed));
        let commits = scene.locker.tenancy().state().commits.clone();
        assert_sent(&scene, 1, commits.iter().map(|(_, len)| len).sum());
    }
}

#[tokio::test(start_paused = true)]
async fn the_keepers_take_turns_as_the_source() {
    let scene = among_friends(1).await;
    for path in ["a", "b", "c"] {
        scene.store(path, MB / 4).await;
    }
    assert!(scene.keepers.iter().all(|it| it.uplink.bytes() > MB / 2));
}

#[tokio::test(start_paused = true)]
async fn a_writer_on_a_faster_line_soon_stops_waiting_for_its_keepers() {
    let scene = among_friends(1).await;
    let strangers = Scene::new(1).await;
    for it in [&scene, &strangers] {
        it.network.up.set_rate(5 * BYTES_PER_S);
    }
    let direct = time_to_store(&strangers, 2 * MB).await;
    let time = time_to_store(&scene, 2 * MB).await;
    assert!(time < direct * 3 / 2, "{time:?} for {direct:?}");
    assert_eq!(scene.locker.confirm().await, Ok(3));
}

#[tokio::test(start_paused = true)]
async fn a_stranger_lends_its_shard_but_gets_no_key() {
    for (strangers, copies) in [(1, 1), (2, 2), (3, 3)] {
        let scene = among_friends(1).await;
        for keeper in &scene.keepers[..strangers] {
            scene.network.known.lock().remove(&keeper.peer());
        }
        scene.store("file", MB).await;
        assert_sent(&scene, copies, MB);
    }
}

#[tokio::test(start_paused = true)]
async fn keepers_that_cannot_reach_each_other_get_uploads() {
    let scene = among_friends(1).await;
    scene.set_all(Mode::Secluded);
    let time = time_to_store(&scene, MB).await;
    assert!(time.as_secs() < 3 * MB / BYTES_PER_S + 10, "{time:?}");
    assert_sent(&scene, 3, MB);
    assert_whole(&scene).await;
}

#[tokio::test(start_paused = true)]
async fn progress_follows_the_keepers_and_uploads_go_on_where_they_have_stalled() {
    let scene = among_friends(1).await;
    scene.spool("file", 2 * MB).await;
    let source = source_after(&scene, 5 * MB / 2).await;
    let traffic = scene.locker.traffic();
    assert!(
        traffic.sent.abs_diff(9 * MB / 2) < MB / 5,
        "{}",
        traffic.sent
    );
    assert!(traffic.uploads.idle() < 2 * SECOND);
    scene.keepers[source].uplink.stall(HOUR);
    scene.settle().await;
    assert!(scene.network.up.take() < 4 * MB);
    assert_whole(&scene).await;
}

#[tokio::test(start_paused = true)]
async fn no_keeper_holds_up_the_others_by_freezing() {
    for place in 0..3 {
        let scene = among_friends(1).await;
        scene.spool("file", MB).await;
        sleep(10 * SECOND).await;
        *scene.keepers[place].mode.lock() = Mode::Frozen;
        scene.settle().await;
        assert_eq!(scene.locker.confirm().await, Ok(2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_stops_the_keepers_and_frees_their_room() {
    let scene = among_friends(1).await;
    scene.spool("file", 2 * MB).await;
    let source = source_after(&scene, MB / 2).await;
    assert_eq!(scene.locker.cancel().await, Ok(1));
    scene.settle().await;
    sleep(HOUR).await;
    assert!(scene.keepers[source].uplink.bytes() < MB);
    assert!(scene.keepers.iter().all(|it| *it.used.lock() < MB / 10));
}

#[tokio::test(start_paused = true)]
async fn a_keeper_that_has_slept_catches_up_from_the_others_unless_they_lie() {
    for (needed, is_lie) in [(1, false), (2, false), (1, true)] {
        let scene = among_friends(needed).await;
        let late = &scene.keepers[0];
        *late.mode.lock() = Mode::Away;
        scene.store("file", MB).await;
        assert_sent(&scene, 1, MB);
        if is_lie {
            for place in [1, 2] {
                fs::write(scene.shard_file("file", place), vec![0; MB as usize]).unwrap();
            }
        }
        *late.mode.lock() = Mode::Current;
        assert!(scene.visit(late, None).await.lacking > 0);
        assert_sent(&scene, is_lie.into(), MB);
        assert!(scene.network.down.take() < MB / 10);
        let report = scene.visit(late, Some(Depth::EveryByte)).await;
        assert_eq!((report.has_passed, report.lacking), (Some(true), 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_successor_copies_from_its_predecessor_without_a_key() {
    let scene = Scene::new(1).await;
    scene.store("file", MB).await;
    let before = scene.locker.tenancy().outline().sets;
    let mut sets = before.clone();
    sets[0].places[0] = Place {
        keeper: scene.spare.peer(),
        before: Some(scene.keepers[0].peer()),
    };
    scene.locker.tenancy().enrol(before, sets).await.unwrap();
    scene.locker.tenancy().survey().await;
    scene.network.up.take();
    assert!(scene.visit(&scene.spare, None).await.lacking > 0);
    assert_eq!(scene.visit(&scene.spare, None).await.lacking, 0);
    assert_sent(&scene, 0, MB);
}

#[track_caller]
fn assert_refused<T>(outcome: Result<T, Fault>, expected: Refusal) {
    match outcome.err() {
        Some(Fault::Refused(refusal)) => assert_eq!(refusal, expected),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_client_lends_within_the_roster_and_for_one_read() {
    let scene = among_friends(1).await;
    scene.store("file", 1000).await;
    let writer = &scene.locker.tenancy().links;
    let borrower = Links::new(scene.keepers[1].clone(), writer.locker, None);
    let source = scene.keepers[0].peer();
    let block = scene.shard("file", 0);
    let asks = |to| {
        let copy = passing::copy(to, Hash::default(), 1024, 0);
        [
            Ask::Lend { block, to },
            Ask::Meet { keepers: vec![to] },
            Ask::Gather(copy),
        ]
    };
    for ask in asks(scene.spare.peer()) {
        assert_refused(writer.order(source, ask).await, Refusal::NotAdmitted);
    }
    let to = scene.keepers[1].peer();
    for ask in asks(to) {
        assert_refused(borrower.order(source, ask).await, Refusal::NotAdmitted);
    }
    let read = || borrower.read(source, block, 0..1);
    assert_refused(read().await, Refusal::NotAdmitted);
    writer.order(source, Ask::Lend { block, to }).await.unwrap();
    assert_eq!(read().await.unwrap().len(), 1024);
    assert_refused(read().await, Refusal::NotAdmitted);
}

#[tokio::test(start_paused = true)]
async fn a_keeper_stores_nothing_but_the_block_that_was_named() {
    let scene = among_friends(2).await;
    scene.store("file", 10_000).await;
    let tenancy = scene.locker.tenancy();
    let id = scene.entry("file").extents[0].0;
    let pack = tenancy.state().packs[&id].clone();
    let sources = [0, 1]
        .map(|place| (place, scene.keepers[place].peer()))
        .into();
    fs::remove_file(scene.shard_file("file", 5)).unwrap();
    let is_stored = async |alter: fn(&mut Gather)| {
        let mut gather = passing::recipe(&pack, 5, &sources, &tenancy.mask);
        alter(&mut gather);
        let passing = passing::Passing {
            keeper: scene.keepers[5].peer(),
            gather,
            upload_time: HOUR,
            on_progress: &drop::<u64>,
        };
        let is_done = passing.run(&tenancy.links).await;
        assert_eq!(is_done, scene.shard_file("file", 5).exists());
        is_done
    };
    assert!(!is_stored(|it| it.sources.reverse()).await);
    assert!(!is_stored(|it| it.sources.clear()).await);
    assert!(!is_stored(|it| it.len += 64).await);
    assert!(!is_stored(|it| it.code = None).await);
    assert!(!is_stored(|it| it.code.as_mut().unwrap().from = vec![0, 99]).await);
    assert!(is_stored(|_| ()).await);
}
