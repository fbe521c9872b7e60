//! What a change costs at a keeper, and where the keeper has it.

use super::{OWNER, Scene, noise};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
};
use walkdir::WalkDir;

/// Stores the folder `data`, and returns by how much a keeper's files have grown.
fn cost_of_put(scene: &Scene, writer: usize) -> u64 {
    let kept = || -> u64 {
        let files = WalkDir::new(scene.mesh.home(1).join("storage/kept")).into_iter();
        files
            .flatten()
            .flat_map(|it| it.metadata())
            .map(|it| it.len())
            .sum()
    };
    let before = kept();
    scene.ok(writer, "storage put data --delete");
    scene.wait_until_whole(writer);
    kept().saturating_sub(before)
}

#[test]
fn known_content_is_not_sent_again_and_a_new_device_inherits_that_and_the_retention() {
    let scene = Scene::new(3);
    let mut bytes = noise(1, 6 << 20);
    scene.write("data/first", &bytes);
    fs::hard_link(scene.path("data/first"), scene.path("data/link")).unwrap();
    scene.fails(OWNER, "storage retention 6d", 2, "7d or more");
    scene.ok(OWNER, "storage retention 90d");
    assert!((6 << 20..7 << 20).contains(&cost_of_put(&scene, OWNER)));

    let heir = scene.newcomer;
    scene.ok(heir, "storage recover");
    scene.wait_until_whole(heir);
    assert_eq!(scene.json(heir, "storage retention")["days"], 90);
    fs::rename(scene.path("data/first"), scene.path("data/second")).unwrap();
    fs::set_permissions(scene.path("data/link"), Permissions::from_mode(0o700)).unwrap();
    assert!(cost_of_put(&scene, heir) < 64 << 10);

    bytes.insert(1000, 7);
    scene.write("data/second", &bytes);
    assert!(cost_of_put(&scene, heir) < 1 << 20);
    scene.assert_has(heir, "data");
}

#[test]
fn a_keeper_moves_to_another_disk_and_pauses_while_that_is_not_mounted() {
    let scene = Scene::new(3);
    scene.write("data/old", &noise(1, 100_000));
    cost_of_put(&scene, OWNER);
    fs::create_dir(scene.path("disk")).unwrap();
    scene.ok(1, "keep disk disk");
    assert_eq!(scene.shards(1).len(), 1);

    fs::rename(scene.path("disk"), scene.path("unplugged")).unwrap();
    fs::create_dir(scene.path("disk")).unwrap();
    scene.write("data/new", &noise(2, 100_000));
    scene.ok(OWNER, "storage put data");
    assert_eq!(
        scene.json(1, "keep list")["findings"][0]["code"],
        "disk_missing"
    );
    assert_eq!(fs::read_dir(scene.path("disk")).unwrap().count(), 0);

    fs::rename(scene.path("unplugged"), scene.path("disk")).unwrap();
    scene.wait_until_whole(OWNER);
    assert_eq!(scene.shards(1).len(), 2);
}
