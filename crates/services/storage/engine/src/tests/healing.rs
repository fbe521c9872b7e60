//! "Safe" rests on the keepers' word, and no check or repair makes things worse.

use super::scene::{Mode, SECOND, Scene};
use crate::{Error, format::block::GROUP_BYTES};
use futures::future::join_all;
use pocketmesh_types::rental::{Depth, HOUR, Place};
use std::{fs, path::Path};
use tokio::time::sleep;

fn flip(file: &Path, at: u64) {
    let mut bytes = fs::read(file).unwrap();
    bytes[at as usize] ^= 1;
    fs::write(file, bytes).unwrap();
}

/// Reads every byte at all keepers at once. Returns how many pass.
async fn check_all(scene: &Scene) -> usize {
    let visits = scene
        .keepers
        .iter()
        .map(|it| scene.visit(it, Some(Depth::EveryByte)));
    let reports = join_all(visits).await;
    reports
        .iter()
        .filter(|it| it.has_passed == Some(true) && it.lacking == 0)
        .count()
}

#[tokio::test(start_paused = true)]
async fn silence_thin_copies_and_a_loss_are_told_apart_and_none_is_safe() {
    let scene = Scene::new(1).await;
    let locker = &scene.locker;
    scene.store("other", 1000).await;
    let bytes = scene.store("file", 100_000).await;
    for mode in [Mode::Away, Mode::Frozen] {
        scene.set_all(mode);
        assert!(matches!(
            locker.confirm().await,
            Err(Error::KeepersAway { .. })
        ));
        assert!(locker.lost_files().is_empty());
    }
    scene.set_all(Mode::Current);
    fs::remove_dir_all(scene.shard_file("file", 0).parent().unwrap()).unwrap();
    fs::remove_file(scene.shard_file("file", 1)).unwrap();
    assert_eq!(
        locker.confirm().await,
        Err(Error::Unconfirmed("1 file".into()))
    );
    fs::remove_file(scene.shard_file("file", 2)).unwrap();
    assert_eq!(locker.confirm().await, Err(Error::Lost("1 file".into())));
    assert_eq!(locker.lost_files(), ["file"]);
    assert!(matches!(
        scene.read(scene.entry("file")).await,
        Err(Error::Lost(_))
    ));

    scene.store("file", 100_000).await;
    assert_eq!(locker.confirm().await, Ok(3));
    scene.assert_has("file", &bytes).await;
    assert!(scene.visit(&scene.keepers[0], None).await.lacking > 0);
    assert_eq!(check_all(&scene).await, 3);
}

#[tokio::test(start_paused = true)]
async fn a_batch_stays_in_the_spool_until_its_shards_are_confirmed() {
    let scene = Scene::new(1).await;
    let bytes = scene.spool("file", 1000).await;
    while scene.locker.tenancy().outline().head.is_none() {
        sleep(SECOND).await;
    }
    for place in 0..3 {
        fs::remove_file(scene.shard_file("file", place)).unwrap();
    }
    scene.settle().await;
    scene.assert_has("file", &bytes).await;
}

#[tokio::test(start_paused = true)]
async fn shards_that_are_all_damaged_in_different_groups_are_repaired() {
    for needed in [1, 2] {
        let scene = Scene::new(needed).await;
        let bytes = scene.store("file", 6 * GROUP_BYTES * needed as u64).await;
        for place in 0..3 * needed {
            flip(&scene.shard_file("file", place), place as u64 * GROUP_BYTES);
        }
        assert_eq!(check_all(&scene).await, 0, "{needed}");
        // A repair may have found its sources in the middle of their own.
        join_all(scene.keepers.iter().map(|it| scene.visit(it, None))).await;
        assert_eq!(check_all(&scene).await, 3 * needed, "{needed}");
        scene.assert_has("file", &bytes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn damage_beyond_repair_costs_only_its_group_and_outlasts_a_restart() {
    let scene = Scene::new(1).await;
    scene.spool("hit", GROUP_BYTES).await;
    let spared = scene.store("spared", GROUP_BYTES).await;
    for place in 0..3 {
        flip(&scene.shard_file("hit", place), 0);
    }
    assert_eq!(check_all(&scene).await, 0);
    for keeper in &scene.keepers {
        keeper.start().await;
    }
    // The streams to the former daemons end.
    sleep(HOUR).await;
    assert!(matches!(scene.locker.confirm().await, Err(Error::Lost(_))));
    scene.assert_has("spared", &spared).await;
}

#[tokio::test(start_paused = true)]
async fn a_keeper_mends_a_damaged_list_by_itself() {
    let scene = Scene::new(1).await;
    let bytes = scene.store("file", 2 * GROUP_BYTES).await;
    for place in 0..3 {
        flip(&scene.shard_file("file", place), 2 * GROUP_BYTES);
    }
    scene.assert_has("file", &bytes).await;
    assert_eq!(check_all(&scene).await, 3);
}

#[tokio::test(start_paused = true)]
async fn a_successor_is_not_whole_before_it_has_the_removed_files_too() {
    let scene = Scene::new(1).await;
    let bytes = scene.store("file", 50_000).await;
    let removed = scene.entry("file");
    scene.remove("file").await;
    scene.settle().await;
    let before = scene.locker.tenancy().outline().sets;
    let mut sets = before.clone();
    sets[0].places[0] = Place {
        keeper: scene.spare.peer(),
        before: Some(scene.keepers[0].peer()),
    };
    scene.locker.tenancy().enrol(before, sets).await.unwrap();
    assert!(scene.visit(&scene.spare, None).await.lacking > 0);
    let report = scene.visit(&scene.spare, None).await;
    assert_eq!((report.lacking, report.held), (0, 0), "it costs no rent");
    scene.set_all(Mode::Away);
    assert!(scene.read(removed).await.unwrap() == bytes);
}
