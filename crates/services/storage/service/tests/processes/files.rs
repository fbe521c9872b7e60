//! What a person does with files.

use super::{OWNER, Scene, noise};
use crate::{
    program::{assert_contains, list},
    rig::LIMIT,
};
use futures::{TryStreamExt, stream};
use pocketmesh_storage_api::storage::{PUT_STORED, SYNC_STORAGE};
use std::{
    ffi::OsStr,
    fs::{self, File, Permissions},
    os::unix::{
        ffi::OsStrExt,
        fs::{PermissionsExt, symlink},
    },
    time::{Duration, SystemTime},
};
use walkdir::WalkDir;

#[test]
fn a_tree_comes_back_from_the_words_and_two_of_six_keepers_that_saw_none_of_it() {
    let scene = Scene::new(7);
    let secret = b"the diary of a tortoise";
    scene.write("home/tortoise.txt", &secret.repeat(1000));
    scene.write("home/deep/007", &noise(1, 9_000_001));
    scene.write("home/a b+c%20\n\u{1b}[31mé", b"");
    fs::write(scene.path("home").join(OsStr::from_bytes(b"caf\xe9")), "x").unwrap();
    fs::create_dir(scene.path("home/empty")).unwrap();
    symlink("../nowhere", scene.path("home/link")).unwrap();
    let old = File::open(scene.path("home/deep/007")).unwrap();
    old.set_modified(SystemTime::UNIX_EPOCH - Duration::from_millis(1500))
        .unwrap();
    old.set_permissions(Permissions::from_mode(0o541)).unwrap();
    assert_eq!(scene.json(OWNER, "storage put home")["files"], 5);
    assert_contains(
        &scene.ok(OWNER, "storage status"),
        "6 of 6 keepers; survives the loss of 4; kept until",
    );
    assert!(!scene.ok(OWNER, "storage ls home").contains('\u{1b}'));

    let keepers = scene.keepers(OWNER);
    for file in keepers
        .iter()
        .flat_map(|&peer| WalkDir::new(scene.mesh.home(peer)))
        .flatten()
    {
        let bytes = fs::read(file.path()).unwrap_or_default();
        assert_eq!(memchr::memmem::find(&bytes, b"tortoise"), None, "{file:?}");
    }
    scene.mesh.kill(OWNER);
    keepers[..4].iter().for_each(|&peer| scene.mesh.kill(peer));
    assert_contains(&scene.ok(scene.newcomer, "storage recover"), "5 files");
    scene.assert_has(scene.newcomer, "home");
    scene.fails(
        scene.newcomer,
        "storage put words --timeout 1s",
        3,
        "only 2 of the 4 keepers",
    );
    scene.mesh.kill(keepers[4]);
    scene.fails(
        scene.newcomer,
        "storage get home/deep/007 --timeout 1s",
        1,
        "storage status",
    );
    assert!(!scene.path("007").exists());
}

#[test]
fn a_second_put_sends_what_changed_and_earlier_versions_stay() {
    let scene = Scene::new(3);
    for name in ["same", "edited", "deleted", "turns/file"] {
        scene.write(&format!("docs/{name}"), b"first");
    }
    scene.ok(OWNER, "storage put docs");
    let then = format!("{:.3}", jiff::Timestamp::now());
    scene.write("docs/edited", b"second");
    fs::remove_file(scene.path("docs/deleted")).unwrap();
    fs::remove_dir_all(scene.path("docs/turns")).unwrap();
    scene.write("docs/turns", b"!");
    let put = scene.json(OWNER, "storage put docs");
    assert_eq!([&put["bytes"], &put["unchanged"]], [7, 1]);
    assert_eq!(list(&scene.json(OWNER, "storage ls -r docs")).len(), 4);
    scene.ok(OWNER, "storage put docs --delete");
    scene.assert_has(OWNER, "docs");

    scene.fails(OWNER, "storage rm docs", 2, "-r");
    fs::create_dir(scene.path("unmounted")).unwrap();
    scene.fails(
        OWNER,
        "storage put unmounted storage:docs --delete",
        2,
        "empty",
    );
    scene.fails(
        OWNER,
        "storage put docs/same docs/edited",
        2,
        "another file",
    );
    scene.ok(OWNER, "storage rm -r docs");
    assert!(
        list(&scene.json(OWNER, "storage ls --versions docs/edited"))
            .iter()
            .map(|it| &it["len"])
            .eq([6, 5])
    );
    let listed = scene.ok(OWNER, "storage ls --versions docs/edited");
    assert_eq!(listed.matches("removed").count(), 1, "{listed}");
    let last = Vec::from_iter(listed.split_whitespace().rev());
    assert_eq!(
        scene.ok(
            OWNER,
            &format!("storage get docs/edited - --at {}T{}", last[2], last[1])
        ),
        "first"
    );
    scene.ok(scene.newcomer, "storage recover");
    scene.fails(scene.newcomer, "storage get docs", 2, "--at");
    scene.fails(
        scene.newcomer,
        &format!("storage get docs --at {then}"),
        3,
        "--force",
    );
    assert_eq!(fs::read(scene.path("docs/edited")).unwrap(), b"second");
    assert_eq!(fs::read(scene.path("docs/deleted")).unwrap(), b"first");
    assert_eq!(
        scene.ok(
            scene.newcomer,
            &format!("storage get docs/edited - --at {then}")
        ),
        "first"
    );

    // The former writer follows, and may not write.
    scene.ok(scene.newcomer, "storage put docs");
    scene.wait_until_whole(OWNER);
    scene.assert_has(OWNER, "docs");
    scene.fails(OWNER, "storage put words", 2, "only reads");
    scene.ok(scene.newcomer, "storage put words");
    scene.ok(OWNER, "storage get words -");
}

/// Stores a file in a commit and a pack of its own, without the cost of starting a command.
async fn put_alone(scene: &Scene, name: &str, bytes: Vec<u8>) {
    scene.write(name, &bytes);
    let client = scene.client(OWNER);
    let body = Box::pin(stream::iter([Ok(bytes.into())]));
    let put = client.call(PUT_STORED, (scene.put_request(name), body));
    put.await.expect("stored");
    let mut updates = client.call(SYNC_STORAGE, ()).await.expect("it answers");
    while let Some(update) = updates.try_next().await.expect("an update") {
        if update.is_safe {
            return;
        }
    }
    panic!("{name} did not become safe");
}

#[test]
fn a_chain_begins_anew_and_small_packs_are_joined_without_a_loss() {
    let scene = Scene::new(3);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    // Both thresholds are a little above 256 commits.
    for number in 0..290 {
        let name = format!("many/{number}");
        let put = put_alone(&scene, &name, noise(number, 10));
        let timed = runtime.block_on(async { tokio::time::timeout(LIMIT, put).await });
        timed.expect("the keepers take it");
    }
    // This adds the folder's own mode and time.
    scene.ok(OWNER, "storage put many");
    assert!(
        fs::read_dir(scene.mesh.home(OWNER).join("storage/own"))
            .unwrap()
            .count()
            < 100
    );
    scene.mesh.wait_until("the packs are joined", || {
        scene.locker(OWNER)["keepers"][0]["held"].as_u64() < Some(50 * 4096)
    });
    scene.ok(scene.newcomer, "storage recover");
    scene.assert_has(scene.newcomer, "many");
}

#[test]
fn a_job_reads_and_writes_stored_files() {
    let scene = Scene::new(3);
    scene.write("texts/a.txt", b"one\n");
    scene.ok(OWNER, "storage put texts");
    let run = "run builtin:filecopy -i storage:texts -i storage:texts/a.txt:b.txt \
               -o storage:out/1 --tag -- /in/b.txt";
    scene.ok(OWNER, run);
    assert_eq!(
        scene.ok(OWNER, "storage get out/1/tasks/0/b.txt -"),
        "ONE\n"
    );
    assert_eq!(
        scene.ok(OWNER, "storage get out/1/stdout -"),
        "texts/a.txt\t1\n"
    );
    scene.fails(OWNER, run, 2, "exists");

    // These two have always named local folders.
    scene.write("storage/c.txt", b"two\n");
    scene.ok(
        scene.newcomer,
        "run builtin:filecopy -i storage:texts -o storage:x -- /in/texts/c.txt",
    );
    assert_eq!(
        fs::read(scene.path("storage:x/tasks/0/c.txt")).unwrap(),
        b"TWO\n"
    );
}
