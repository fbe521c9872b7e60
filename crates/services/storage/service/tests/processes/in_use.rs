//! Backups of a home in use: what shows, what is freed, and what comes back. specs/guides/backups.md.

use super::{
    OWNER, Scene, noise,
    snapshots::{back_up, ids},
    tree,
};
use crate::program::{assert_contains, list, text_of};
use rustix::fs::{XattrFlags, getxattr, setxattr};
use serde_json::json;
use std::{
    fs::{self, File, Permissions},
    os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink},
};

fn shown(scene: &Scene, arguments: &str) -> Vec<String> {
    let files = scene.json(OWNER, &format!("storage ls -r {arguments}"));
    list(&files).iter().map(|it| text_of(&it["path"])).collect()
}

fn dump(scene: &Scene, day: usize) {
    let _ = fs::remove_file(scene.path(&format!("dumps/{}", day - 1)));
    scene.write(&format!("dumps/{day}"), &noise(day, 300_000));
}

fn bytes_go_with_their_last_snapshot(scene: &Scene) -> Vec<String> {
    let run = |day| {
        dump(scene, day);
        back_up(scene, "dumps --keep last=2")
    };
    let all = Vec::from_iter((10..20).map(run));
    assert_eq!(ids(scene, "dumps"), all[8..]);
    assert_eq!(shown(scene, "dumps"), ["dumps/19"]);
    let held = || {
        scene.locker(OWNER)["keepers"][0]["held"]
            .as_u64()
            .expect("a number")
    };
    scene.mesh.wait_until("two dumps are left", || {
        (600_000..800_000).contains(&held())
    });
    all
}

fn a_pruned_snapshot_comes_back_and_a_forgotten_one_does_not(scene: &Scene, all: &[String]) {
    scene.fails(
        OWNER,
        &format!("storage get dumps first --snapshot {}", all[0]),
        0,
        "it is pruned",
    );
    assert_eq!(
        fs::read(scene.path("first/10")).expect("read"),
        noise(10, 300_000)
    );
    assert_eq!(
        list(&scene.json(OWNER, "storage snapshots dumps --pruned")).len(),
        10
    );
    scene.ok(OWNER, &format!("storage snapshots keep {}", all[1]));
    back_up(scene, "dumps");
    assert_eq!(ids(scene, "dumps")[0], all[1]);
    scene.ok(
        OWNER,
        &format!("storage snapshots forget {} {} --yes", all[0], all[1]),
    );
    for id in &all[..2] {
        scene.fails(
            OWNER,
            &format!("storage ls --snapshot {id}"),
            2,
            "no snapshot has the id",
        );
    }
    scene.fails(OWNER, "storage get dumps/11 -", 2, "nothing is stored");
}

fn full_keepers_do_not_prevent_pruning(scene: &Scene) {
    (1..=3).for_each(|keeper| drop(scene.ok(keeper, "keep space 12MiB")));
    scene.write("dumps/huge", &noise(1, 4 << 20));
    scene.mesh.wait_until("the keepers have less room", || {
        scene.locker(OWNER)["room"]
            .as_u64()
            .is_some_and(|room| room <= 2 << 20)
    });
    let last = ids(scene, "dumps").pop().expect("a snapshot");
    scene.fails(
        OWNER,
        "storage backup dumps --keep last=1",
        3,
        "1 snapshot pruned",
    );
    assert_eq!(ids(scene, "dumps"), [last]);
}

#[test]
fn dated_dumps_cost_only_their_retained_snapshots() {
    let scene = Scene::new(3);
    let all = bytes_go_with_their_last_snapshot(&scene);
    a_pruned_snapshot_comes_back_and_a_forgotten_one_does_not(&scene, &all);
    full_keepers_do_not_prevent_pruning(&scene);
}

fn the_view_answers_like_a_stored_folder(scene: &Scene) {
    for name in ["a", "b", "c", "d"] {
        scene.write(&format!("v/{name}"), name.as_bytes());
    }
    let first = back_up(scene, "v");
    let dates = || {
        Vec::from_iter(
            list(&scene.json(OWNER, "storage ls v"))
                .iter()
                .map(|it| it["stored"].clone()),
        )
    };
    let (before, then) = (dates(), format!("{:.3}", jiff::Timestamp::now()));
    scene.write("v/a", b"edited");
    fs::remove_file(scene.path("v/b")).expect("removed");
    let second = back_up(scene, "v");
    assert_eq!(dates()[1..], before[2..]);
    scene.fails(
        OWNER,
        "storage get v/b - --snapshot latest",
        2,
        &format!("with it is {first}"),
    );
    assert_eq!(
        scene.ok(OWNER, &format!("storage get v/a - --at {then}")),
        "a"
    );
    assert_eq!(
        list(&scene.json(OWNER, "storage ls --versions v/a")).len(),
        2
    );
    scene.fails(OWNER, "storage rm v/c", 0, "snapshots keep their copies");
    assert_eq!(shown(scene, "v"), ["v/a", "v/d"]);
    assert_eq!(scene.json(OWNER, "storage put v/d v/d")["files"], 1);
    scene.write("note", b"put");
    scene.ok(OWNER, "storage put note storage:v/");
    let third = back_up(scene, "v");
    assert_eq!(shown(scene, "v"), ["v/a", "v/c", "v/d", "v/note"]);
    assert_contains(
        &scene.ok(OWNER, "storage status"),
        "outside of snapshots, 2 files (4 bytes)",
    );
    scene.ok(
        OWNER,
        &format!("storage snapshots forget {first} {second} {third} --yes"),
    );
    assert_eq!(shown(scene, "v"), ["v/d", "v/note"]);
}

fn each_argument_can_be_a_source(scene: &Scene) {
    for name in ["Documents", "Pictures", "Music", "old/Music"] {
        scene.write(&format!("{name}/file"), name.as_bytes());
    }
    for command in ["put", "backup --yes", "schedule --every 1d"] {
        let line = format!("storage {command} Documents Pictures/");
        scene.fails(OWNER, &line, 2, "Pictures/ is another folder here");
    }
    scene.fails(
        OWNER,
        "storage backup --each Music old/Music",
        2,
        "under one name",
    );
    let reports = scene.json(OWNER, "storage backup --each Documents Pictures");
    assert_eq!([&reports[0]["files"], &reports[1]["files"]], [1, 1]);
    scene.fails(
        OWNER,
        "storage backup Documents missing Music",
        3,
        "of missing has not succeeded",
    );
    ["Documents", "Pictures", "Music"]
        .iter()
        .for_each(|it| scene.assert_has(OWNER, it));
    let named = scene.json(OWNER, "storage backup Music --as Documents/songs");
    assert_eq!(named["warnings"], json!([]));
    back_up(scene, "Documents");
    assert_eq!(
        scene.ok(
            OWNER,
            "storage get Documents/songs/file - --snapshot latest"
        ),
        "Music"
    );

    scene.fails(OWNER, "storage backup old/Music", 0, "is another source");
    scene.fails(
        OWNER,
        "storage get Music which --snapshot latest",
        2,
        "may mean any of these",
    );
    scene.ok(
        OWNER,
        "storage schedule --each Documents Pictures --every 1d",
    );
    assert_eq!(list(&scene.json(OWNER, "storage schedule")).len(), 2);
}

fn an_attack_over_two_runs_holds_the_state_before_both(scene: &Scene) {
    let fill = |numbers: std::ops::Range<usize>, seed| {
        numbers.for_each(|it| scene.write(&format!("r/{it}"), &noise(seed + it, 99)));
    };
    fill(0..100, 0);
    let whole = back_up(scene, "r --keep last=1");
    fill(0..20, 1000);
    back_up(scene, "r");
    assert!(!ids(scene, "r").contains(&whole));
    fill(20..100, 1000);
    scene.fails(
        OWNER,
        "storage backup r",
        0,
        &format!("snapshot {whole} is held"),
    );
    scene.fails(OWNER, "storage get r/0 noise", 0, "is held");
    scene.ok(
        OWNER,
        &format!("storage get r r --force --snapshot {whole}"),
    );
    let all = ids(scene, "r").join(" ");
    scene.ok(OWNER, &format!("storage snapshots accept {all}"));
    back_up(scene, "r");
    assert!(!scene.ok(OWNER, "storage status").contains("is held"));
}

#[test]
fn backups_show_as_folders_and_follow_their_sources() {
    let scene = Scene::new(3);
    the_view_answers_like_a_stored_folder(&scene);
    an_attack_over_two_runs_holds_the_state_before_both(&scene);
    each_argument_can_be_a_source(&scene);
}

fn links_attributes_and_holes_come_back(scene: &Scene) {
    scene.write("m/one", b"linked");
    fs::hard_link(scene.path("m/one"), scene.path("m/two")).expect("linked");
    let has_attributes =
        setxattr(scene.path("m/one"), "user.tag", b"red", XattrFlags::empty()).is_ok();
    let image = File::create(scene.path("m/image")).expect("made");
    image.set_len((192 << 20) + 5).expect("grown");
    image.write_all_at(b"data", 100 << 20).expect("written");
    scene.write(
        "m/target/CACHEDIR.TAG",
        b"Signature: 8a477f597d28d172789f06886806bc55\n",
    );
    symlink("../words", scene.path("m/link")).expect("made");
    scene.fails(
        OWNER,
        "storage backup m --exclude-caches",
        0,
        "3 files and 1 link",
    );
    scene.ok(OWNER, "storage get m back --snapshot latest");
    let about = |name: &str| scene.path("back").join(name).metadata().expect("a file");
    assert_eq!(about("one").ino(), about("two").ino());
    assert!(about("image").blocks() < 1024);
    let mut source = tree(&scene.path("m"));
    source.retain(|path, _| !path.ends_with("CACHEDIR.TAG"));
    assert_eq!(tree(&scene.path("back")), source);
    scene.write("back/one", b"damaged");
    scene.ok(OWNER, "storage get m back --snapshot latest --force");
    assert_eq!(about("one").ino(), about("two").ino());
    let mut value = [0; 3];
    let read = getxattr(scene.path("back/two"), "user.tag", &mut value[..]);
    assert_eq!(read.is_ok() && value == *b"red", has_attributes);
}

fn folders_that_exist_keep_their_modes(scene: &Scene) {
    scene.write("open/in/file", b"text");
    back_up(scene, "open");
    scene.write("private/other", b"");
    fs::set_permissions(scene.path("private"), Permissions::from_mode(0o700)).expect("set");
    scene.ok(OWNER, "storage get open private --snapshot latest");
    let mode = |name| scene.path(name).metadata().expect("a folder").mode();
    assert_eq!(
        (mode("private") & 0o777, mode("private/in")),
        (0o700, mode("open/in"))
    );
    assert_eq!(
        scene.path("private").read_dir().expect("a folder").count(),
        2
    );
}

/// The kernel's form of `user::rwx,user:999:rwx,group::r-x,mask::rwx,other::---`.
const ACL: &str =
    "0200000001000700ffffffff02000700e703000004000500ffffffff10000700ffffffff20000000ffffffff";

fn acls_are_restored_and_not_inherited(scene: &Scene) {
    let acl = hex::decode(ACL).expect("hexadecimal");
    scene.write("acl/shared", b"");
    scene.write("acl/private", b"");
    scene.write("club/other", b"");
    let set = |path, name| setxattr(scene.path(path), name, &acl, XattrFlags::empty()).is_ok();
    let has_acls =
        set("acl/shared", "system.posix_acl_access") && set("club", "system.posix_acl_default");
    back_up(scene, "acl");
    scene.ok(OWNER, "storage get acl club/acl --snapshot latest");
    let has = |path| {
        getxattr(
            scene.path(path),
            "system.posix_acl_access",
            &mut [0; 64][..],
        )
        .is_ok()
    };
    assert_eq!(
        ["club/acl/shared", "club/acl/private", "club/acl"].map(has),
        [has_acls, false, false]
    );
}

fn links_to_other_folders_are_named(scene: &Scene) {
    scene.write("card/photo", b"photo");
    fs::create_dir(scene.path("shared")).expect("made");
    symlink("../card", scene.path("shared/dcim")).expect("made");
    for words in ["shared/dcim is stored only as a link", "has only links"] {
        scene.fails(OWNER, "storage backup shared", 3, words);
    }
}

/// SQLite cannot join this log with its database.
fn an_unread_file_is_traced_to_its_last_snapshot(scene: &Scene) {
    scene.write("u/db", b"empty");
    let whole = back_up(scene, "u");
    scene.write("u/db", &b"SQLite format 3\0".repeat(64));
    scene.write("u/db-wal", b"rows");
    scene.fails(OWNER, "storage backup u", 3, "SQLite cannot copy");
    scene.fails(OWNER, "storage get u u1", 3, "u/db: the backup could not");
    scene.fails(
        OWNER,
        "storage get u u2 --snapshot latest",
        3,
        &format!("with u/db is {whole}"),
    );
    scene.fails(OWNER, "storage get u/db old", 3, "could not read");
    assert_eq!(fs::read(scene.path("old")).expect("read"), b"empty");
    scene.fails(OWNER, "storage get u/db -", 3, "could not read");

    let then = format!("--at {:.3}", jiff::Timestamp::now());
    scene.write("u/db", b"mended");
    back_up(scene, "u --keep last=1");
    scene.assert_has(OWNER, "u");
    for path in ["u u3", "u/db -"] {
        let line = format!("storage get {path} {then}");
        scene.fails(OWNER, &line, 3, "could not read");
    }
}

fn bytes_that_are_sent_again_mend_older_snapshots(scene: &Scene) {
    let before: Vec<_> = (1..=3).flat_map(|keeper| scene.shards(keeper)).collect();
    scene.write("l/film", &noise(5, 200_000));
    let first = back_up(scene, "l");
    scene.wait_until_whole(OWNER);
    let shards = (1..=3).flat_map(|keeper| scene.shards(keeper));
    shards
        .filter(|it| !before.contains(it))
        .for_each(|it| fs::remove_file(it).expect("removed"));
    scene.fails(OWNER, "storage sync", 3, "l/film");
    scene.write("l/beside", b"changes the page");
    back_up(scene, "l");
    assert_eq!(
        scene.json(OWNER, "storage snapshots l")[0]["is_damaged"],
        false
    );
    scene.ok(OWNER, &format!("storage get l l2 --snapshot {first}"));
}

#[test]
fn a_restore_gives_what_users_of_restic_expect() {
    let scene = Scene::new(3);
    links_attributes_and_holes_come_back(&scene);
    folders_that_exist_keep_their_modes(&scene);
    acls_are_restored_and_not_inherited(&scene);
    links_to_other_folders_are_named(&scene);
    an_unread_file_is_traced_to_its_last_snapshot(&scene);
    bytes_that_are_sent_again_mend_older_snapshots(&scene);
}
