//! Large files that change during their upload. specs/protocol/backups.md §1.

use super::{OWNER, Scene, noise, snapshots::back_up};
use pocketmesh_api::Chunks;
use pocketmesh_storage_api::storage::{GET_STORED_PARTS, PUT_STORED, PutStored, RESUMABLE_BYTES};
use std::fs::{self, File};
use tokio::runtime::Runtime;

fn parts(scene: &Scene, request: &PutStored) -> usize {
    let client = scene.client(OWNER);
    let asking = client.call(GET_STORED_PARTS, request.clone());
    let runtime = Runtime::new().expect("a runtime");
    runtime.block_on(asking).expect("listed").len()
}

/// Leaves the first part of a sparse file in the storage.
fn break_off(scene: &Scene, name: &str, backup: Option<&str>) -> PutStored {
    scene.write(name, b"");
    let file = File::create(scene.path(name)).expect("opened");
    file.set_len(RESUMABLE_BYTES + 1).expect("grown");
    let request = PutStored {
        holes: Some("1".into()),
        backup: backup.map(String::from),
        ..scene.put_request(name)
    };
    let client = scene.client(OWNER);
    let body: Chunks = Box::pin(futures::stream::empty());
    let sending = client.call(PUT_STORED, (request.clone(), body));
    let runtime = Runtime::new().expect("a runtime");
    assert!(runtime.block_on(sending).is_err());
    assert_eq!(parts(scene, &request), 1);
    request
}

#[test]
fn the_parts_of_a_failed_attempt_go_with_the_next_snapshot_or_version() {
    let scene = Scene::new(3);
    let of_backup = break_off(&scene, "disks/image", Some("disks/"));
    let of_put = break_off(&scene, "image", None);
    fs::remove_file(scene.path("disks/image")).unwrap();
    scene.write("disks/other", b"text");
    back_up(&scene, "disks");
    assert_eq!([parts(&scene, &of_backup), parts(&scene, &of_put)], [0, 1]);

    scene.write("image", &noise(1, 9 << 20));
    scene.ok(OWNER, "storage put image");
    assert_eq!(parts(&scene, &of_put), 0);
}
