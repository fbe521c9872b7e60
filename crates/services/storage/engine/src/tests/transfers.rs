//! Each byte crosses a slow line once, whatever breaks.

use super::scene::{BYTES_PER_S, Mode, SECOND, Scene};
use crate::{
    Error,
    client::links::SPARE_BYTES,
    format::block,
    request::{Answer, Ask, FRAMING, Request},
};
use futures::TryStreamExt;
use pocketmesh_io::{Framed, STALL_TIMEOUT};
use pocketmesh_types::Hash;
use tokio::time::{Instant, sleep};

const MB: u64 = 1_000_000;

#[track_caller]
fn assert_about(bytes: u64, useful: u64) {
    assert!(
        (useful..useful * 115 / 100).contains(&bytes),
        "{bytes} bytes for {useful}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_put_sends_each_copy_once_and_a_get_fetches_one() {
    let scene = Scene::new(1).await;
    let bytes = scene.spool("file", 2 * MB).await;
    sleep(100 * SECOND).await;
    let shown = scene.locker.traffic().sent;
    assert!(shown.abs_diff(100 * BYTES_PER_S) < MB / 2, "{shown}");
    assert_eq!(scene.obstacle(), None);
    scene.settle().await;
    assert_about(scene.network.up.take(), 6 * MB);
    assert_eq!(scene.locker.confirm().await, Ok(3));
    scene.assert_has("file", &bytes).await;
    assert_about(scene.network.down.take(), 2 * MB);
}

#[tokio::test(start_paused = true)]
async fn a_keeper_takes_a_whole_block_with_put() {
    let scene = Scene::new(1).await;
    scene.store("file", 1000).await;
    let links = &scene.locker.tenancy().links;
    let keeper = scene.keepers[0].peer();
    let bytes = [7; 100];
    let block = Hash::of(&block::list(&bytes));
    let request = Request {
        locker: links.locker,
        ask: Ask::Put {
            block,
            len: 100,
            spare: 0,
        },
    };
    let mut stream = Framed::new(links.host.open(keeper).await.unwrap(), FRAMING);
    stream.send(&request).await.unwrap();
    assert!(matches!(stream.receive().await, Ok(Answer::Send)));
    stream.write(&bytes).await.unwrap();
    assert!(matches!(stream.receive().await, Ok(Answer::Done)));
    assert_eq!(links.read(keeper, block, 0..1).await.unwrap(), bytes);
}

#[tokio::test(start_paused = true)]
async fn shards_resume_as_soon_as_their_keepers_are_back() {
    let scene = Scene::new(1).await;
    let bytes = scene.spool("file", 2 * MB).await;
    sleep(100 * SECOND).await;
    scene.set_all(Mode::Away);
    sleep(600 * SECOND).await;
    assert!(matches!(scene.obstacle(), Some(Error::KeepersAway { .. })));
    let before = scene.network.up.take();
    scene.set_all(Mode::Current);
    sleep(4 * SECOND).await;
    let at_once = scene.network.up.take();
    assert!(at_once > BYTES_PER_S, "{at_once}");
    scene.settle().await;
    assert_about(before + at_once + scene.network.up.take(), 6 * MB);
    scene.assert_has("file", &bytes).await;
}

#[tokio::test(start_paused = true)]
async fn frozen_keepers_delay_a_read_by_less_than_their_timeout() {
    let scene = Scene::new(1).await;
    let bytes = scene.store("file", 100_000).await;
    for awake in &scene.keepers {
        scene.set_all(Mode::Frozen);
        *awake.mode.lock() = Mode::Current;
        let began = Instant::now();
        scene.assert_has("file", &bytes).await;
        assert!(began.elapsed() < STALL_TIMEOUT / 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_get_that_has_asked_several_keepers_during_a_stall_still_fetches_one_copy() {
    for (needed, seconds) in [(1, 7), (1, 20), (2, 7)] {
        let scene = Scene::new(needed).await;
        let bytes = scene.store("file", 2 * MB).await;
        scene.network.down.take();
        scene.network.down.stall(seconds * SECOND);
        scene.assert_has("file", &bytes).await;
        assert_about(scene.network.down.take(), 2 * MB);
    }
}

#[tokio::test(start_paused = true)]
async fn a_get_fetches_its_start_first_and_stops_when_the_reader_leaves() {
    let scene = Scene::new(1).await;
    let bytes = scene.store("file", 4 * MB).await;
    scene.network.down.take();
    let mut pieces = scene.locker.read(scene.entry("file").slice(7..u64::MAX));
    let first = pieces.try_next().await.unwrap().unwrap();
    assert!(first == bytes[7..1 << 20]);
    drop(pieces);
    sleep(200 * SECOND).await;
    assert_about(scene.network.down.take(), 2 * MB);
}

#[tokio::test(start_paused = true)]
async fn a_keeper_that_has_missed_a_put_is_repaired_without_a_download() {
    let scene = Scene::new(1).await;
    let late = &scene.keepers[0];
    *late.mode.lock() = Mode::Frozen;
    scene.store("file", MB / 2).await;
    assert_eq!(scene.locker.confirm().await, Ok(2));
    *late.mode.lock() = Mode::Current;
    assert!(scene.visit(late, None).await.lacking > 0);
    assert_eq!(scene.visit(late, None).await.lacking, 0);
    assert!(scene.network.down.take() < MB / 10);
    let outbox = scene.locker.tenancy().outbox();
    assert!(outbox.get(scene.shard("file", 0)).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_removed_file_that_did_not_fit_frees_its_room() {
    let scene = Scene::new(1).await;
    scene.store("old", 1000).await;
    // One keeper takes the file, which is too few.
    for keeper in &scene.keepers[1..] {
        *keeper.space.lock() = SPARE_BYTES + MB / 4;
    }
    scene.spool("large", MB / 2).await;
    sleep(100 * SECOND).await;
    assert!(matches!(scene.obstacle(), Some(Error::NoQuorum { .. })));
    assert_eq!(scene.locker.room(), Some(0));
    assert!(*scene.keepers[0].used.lock() > MB / 2);
    scene.remove("large").await;
    scene.store("note", 4).await;
    assert!(*scene.keepers[0].used.lock() < MB / 10);

    let blocks = vec![scene.shard("old", 0), scene.shard("note", 0)];
    let links = &scene.locker.tenancy().links;
    links
        .order(scene.keepers[0].peer(), Ask::Discard { blocks })
        .await
        .unwrap();
    assert!(scene.shard_file("old", 0).exists() && scene.shard_file("note", 0).exists());
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_put_stops_at_once_and_leaves_the_safe_version() {
    let scene = Scene::new(1).await;
    let safe = scene.store("file", 1000).await;
    scene.spool("file", MB).await;
    scene.spool("new", 1000).await;
    sleep(10 * SECOND).await;
    assert_eq!(scene.locker.cancel().await, Ok(2));
    scene.settle().await;
    assert!(scene.network.up.take() < MB);
    assert_eq!(scene.locker.view(|index| index.get("new", None)), Ok(None));
    assert_eq!(scene.locker.confirm().await, Ok(3));
    scene.assert_has("file", &safe).await;
}
