//! No command says "safe" unless the keepers confirm it.

use super::{OWNER, Scene, noise};
use crate::program::assert_contains;
use std::fs;

#[test]
fn lost_files_are_named_and_sent_again_and_dead_keepers_confirm_nothing() {
    let scene = Scene::new(3);
    scene.write("papers/thesis", &noise(1, 100_000));
    scene.ok(OWNER, "storage put papers");
    scene.wait_until_whole(OWNER);
    for shard in (1..=3).flat_map(|keeper| scene.shards(keeper)) {
        fs::remove_file(shard).unwrap();
    }
    scene.fails(OWNER, "storage sync", 3, "papers/thesis");
    scene.fails(OWNER, "storage check", 3, "1 file lost or damaged");
    assert_contains(&scene.ok(OWNER, "status"), "A FAILURE IN STORAGE");

    assert_eq!(scene.json(OWNER, "storage put papers")["files"], 1);
    scene.assert_has(OWNER, "papers");
    scene.wait_until_whole(OWNER);
    assert_contains(&scene.ok(OWNER, "status"), "; confirmed ");

    (1..=2).for_each(|keeper| scene.mesh.kill(keeper));
    scene.fails(OWNER, "storage put papers --timeout 1s", 3, "not confirmed");
}
