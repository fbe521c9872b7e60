//! What a `get` gives that names no snapshot. specs/guides/backups.md.

use super::{OWNER, Scene, snapshots::back_up, tree};
use pocketmesh_storage_api::storage::{PUT_STORED_FILES, PutStored};
use std::{
    fs::{self, File},
    time::{Duration, SystemTime},
};

fn backdate(scene: &Scene, name: &str, text: &str) {
    scene.write(name, text.as_bytes());
    let time = SystemTime::now() - Duration::from_secs(3600);
    let file = File::open(scene.path(name)).expect("a file");
    file.set_modified(time).expect("set");
}

/// Asserts that a plain `get` writes the folder as it is here, and fails for something else.
#[track_caller]
fn assert_has_but_fails(scene: &Scene, peer: usize, folder: &str, words: &str) {
    let _ = fs::remove_dir_all(scene.path("back"));
    scene.fails(peer, &format!("storage get {folder} back"), 3, words);
    assert_eq!(tree(&scene.path("back")), tree(&scene.path(folder)));
}

fn deleted_files_come_only_by_their_names(scene: &Scene) {
    for name in ["kept", "gone", "old/one", "old/two"] {
        scene.write(&format!("a/{name}"), name.as_bytes());
    }
    back_up(scene, "a");
    fs::remove_file(scene.path("a/old/two")).expect("removed");
    back_up(scene, "a");
    let old = tree(&scene.path("a/old"));
    fs::remove_dir_all(scene.path("a/old")).expect("removed");
    fs::remove_file(scene.path("a/gone")).expect("removed");
    back_up(scene, "a");
    scene.assert_has(OWNER, "a");
    assert_eq!(scene.ok(OWNER, "storage get a/gone -"), "gone");
    scene.ok(OWNER, "storage get a/old");
    assert_eq!(tree(&scene.path("old")), old);

    fs::remove_file(scene.path("a/kept")).expect("removed");
    scene.fails(OWNER, "storage backup a", 2, "the folder is empty");
    scene.ok(OWNER, "storage rm -r a");
    scene.fails(OWNER, "storage get a/gone -", 2, "nothing is stored");
    scene.fails(OWNER, "storage get a none", 2, "nothing is stored");
}

/// Sends a file as a run does that then breaks off.
fn send_without_snapshot(scene: &Scene, top: &str, name: &str) {
    let request = PutStored {
        backup: Some(top.into()),
        ..scene.put_request(name)
    };
    let mut body = serde_json::to_vec(&request).expect("JSON");
    body.push(b'\n');
    body.extend(fs::read(scene.path(name)).expect("read"));
    let chunks: pocketmesh_api::Chunks = Box::pin(futures::stream::iter([Ok(body.into())]));
    let client = scene.client(OWNER);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let sent = runtime.block_on(client.call(PUT_STORED_FILES, chunks));
    sent.expect("stored");
}

fn an_unfinished_run_is_no_state_of_its_folder(scene: &Scene) {
    scene.write("b/one", b"first");
    scene.write("b/two", b"first");
    send_without_snapshot(scene, "b/", "b/one");
    scene.fails(OWNER, "storage get b part", 3, "has not finished");
    let now = format!("--at {:.3}", jiff::Timestamp::now());
    let past = format!("storage get b past {now}");
    scene.fails(OWNER, &past, 3, "has not finished");
    let job = "run builtin:wordcount -i storage:b";
    scene.fails(OWNER, job, 1, "has not finished");
    back_up(scene, "b");
    let first = tree(&scene.path("b"));
    scene.write("b/one", b"second");
    send_without_snapshot(scene, "b/", "b/one");
    scene.ok(OWNER, "storage get b whole");
    assert_eq!(tree(&scene.path("whole")), first);
    assert_eq!(scene.json(OWNER, "storage backup b")["files"], 0);
    scene.assert_has(OWNER, "b");
}

fn files_of_other_times_are_neither_mixed_in_nor_hidden(scene: &Scene) {
    scene.write("c/thesis", b"final");
    scene.write("c/stale", b"");
    scene.ok(OWNER, "storage put c");
    fs::remove_file(scene.path("c/stale")).expect("removed");
    backdate(scene, "c/thesis", "draft");
    back_up(scene, "c");
    assert_has_but_fails(scene, OWNER, "c", "2 files (c/stale, c/thesis)");
    assert_eq!(scene.ok(OWNER, "storage get c/thesis -"), "final");

    scene.write("d/inner/text", b"first");
    back_up(scene, "d");
    scene.write("d/inner/text", b"second");
    back_up(scene, "d/inner --as d/inner");
    scene.assert_has(OWNER, "d/inner");
    scene.fails(OWNER, "storage get d outer", 3, "1 file (d/inner/text)");
    back_up(scene, "d --exclude inner");
    scene.assert_has(OWNER, "d");
}

fn a_new_device_with_old_files_hides_nothing(scene: &Scene) {
    scene.write("e/thesis", b"final");
    let held = back_up(scene, "e");
    backdate(scene, "e/thesis", "draft");
    let heir = scene.newcomer;
    scene.ok(heir, "storage recover");
    scene.fails(heir, "storage backup e", 0, "with older versions of 1 file");
    assert_eq!(scene.ok(heir, "storage get e/thesis -"), "final");
    assert_has_but_fails(scene, heir, "e", "1 file (e/thesis)");
    scene.ok(heir, &format!("storage snapshots accept {held}"));
    scene.assert_has(heir, "e");
}

fn an_exception_without_effect_fails(scene: &Scene) {
    scene.write("f/one", b"one");
    scene.write("f/cache/tax", b"tax");
    let backup = "storage backup f --exclude cache --exclude !cache/tax";
    scene.fails(OWNER, backup, 3, "brings nothing back");
}

#[test]
fn a_backed_up_folder_is_its_last_snapshot() {
    let scene = Scene::new(3);
    deleted_files_come_only_by_their_names(&scene);
    an_unfinished_run_is_no_state_of_its_folder(&scene);
    files_of_other_times_are_neither_mixed_in_nor_hidden(&scene);
    an_exception_without_effect_fails(&scene);
    a_new_device_with_old_files_hides_nothing(&scene);
}
