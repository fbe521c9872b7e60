//! `status`, `storage status` and `doctor` call files safe only while they are.

use super::{OWNER, Scene};
use crate::program::text_of;
use futures::{StreamExt, stream};
use pocketmesh_storage_api::storage::{PUT_STORED, PutStored};
use pocketmesh_storage_service::BackupMark;

const SAFE: &str = "safe at the keepers";

/// What each command prints, on one line.
fn said(scene: &Scene) -> [String; 3] {
    ["status", "storage status", "doctor"].map(|command| {
        let stdout = scene.run(OWNER, command).stdout;
        Vec::from_iter(String::from_utf8_lossy(&stdout).split_whitespace()).join(" ")
    })
}

fn wait_until_status_has(scene: &Scene, words: &str) {
    let has_words = || scene.ok(OWNER, "status").contains(words);
    scene.mesh.wait_until(words, has_words);
}

#[test]
fn files_are_not_safe_while_a_keeper_is_off() {
    let scene = Scene::new(3);
    wait_until_status_has(&scene, "nothing is stored yet");
    scene.write("data/file", b"text");
    scene.ok(OWNER, "storage put data");
    wait_until_status_has(&scene, SAFE);

    scene.mesh.kill(1);
    wait_until_status_has(&scene, "at risk: a keeper");
    for text in said(&scene) {
        assert!(!text.contains(SAFE), "{text}");
    }
    let _keeper = scene.mesh.restart_beside(1, OWNER);
    wait_until_status_has(&scene, SAFE);
}

#[test]
fn an_interrupted_backup_is_not_safe_until_it_is_finished_or_given_up() {
    let scene = Scene::new(3);
    scene.write("data/file", b"text");
    scene.ok(OWNER, "storage backup data");
    for ending in ["storage cancel", "storage backup data"] {
        let run = BackupMark::set(&scene.mesh.home(OWNER), "data/").expect("marked");
        wait_until_status_has(&scene, "not safe yet: a backup is running");
        drop(run);
        wait_until_status_has(&scene, "at risk: the last backup");
        for text in said(&scene) {
            assert!(text.contains("/data/ has not finished"), "{text}");
            assert!(!text.contains(SAFE), "{text}");
        }
        scene.ok(OWNER, ending);
        wait_until_status_has(&scene, SAFE);
    }
}

#[tokio::test]
async fn files_that_no_snapshot_has_followed_are_not_safe() {
    let scene = Scene::new(3);
    scene.write("data/first", b"text");
    let request = PutStored {
        backup: Some("data/".into()),
        ..scene.put_request("data/first")
    };
    let body = stream::iter([Ok(b"text".to_vec().into())]).boxed();
    let client = scene.client(OWNER);
    client.call(PUT_STORED, (request, body)).await.expect("put");
    scene.ok(OWNER, "storage sync");
    let state = || text_of(&scene.json(OWNER, "storage status")["safety"][0]["state"]);
    assert_eq!(state(), "at_risk");
    scene.ok(OWNER, "storage rm -r /data/");
    scene.mesh.wait_until("it is empty", || state() == "empty");
}
