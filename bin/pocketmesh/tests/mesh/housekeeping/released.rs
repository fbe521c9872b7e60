//! A closed mesh and a backup schedule of release df2e8502. `fixtures/make-members` and
//! `fixtures/make-schedule` wrote them.

use super::{Folder, assert_includes, unpack};
use crate::lone::Detached;
use crate::program::{Ended, Place, names, text_of, typed};
use crate::rig::{DAEMON, Killed, LIMIT, Testnet, poll};
use pocketmesh_io::consent;
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    path::Path,
    time::{Duration, SystemTime},
};

fn read(path: &Path) -> String {
    fs::read_to_string(path).expect("read")
}

fn address(folder: &Folder) -> String {
    text_of(&folder.json(&["status"])["addresses"][0])
}

fn start_beside(folder: &Folder, other: &Folder) -> Killed {
    let mut command = folder.command(&DAEMON);
    command.args(["--bootstrap", &address(other)]);
    Testnet::started(command)
}

#[test]
fn a_closed_mesh_of_format_1_keeps_its_members_officers_invitation_and_words() {
    let _turn = Testnet::turn();
    let scratch = unpack("members-1.tar.gz");
    let path = |name| scratch.path().join(name);
    let [founder, ana, ben, cleo] = ["founder", "ana", "ben", "cleo"].map(|it| Folder(path(it)));
    let mut expected: Value = serde_json::from_str(&read(&path("members.json"))).unwrap();
    // No invitation lasts longer than ten years, but this test should.
    let expires = Duration::from_millis(expected["invited"][0]["expires"].as_u64().unwrap());
    let has_expired = SystemTime::now() > SystemTime::UNIX_EPOCH + expires;
    if has_expired {
        expected["invited"] = json!([]);
    }

    // One at a time, so that none can learn from another. Only the founder's list is whole: the
    // release has not stored the member through which a device joined.
    for (member, role) in [(&founder, "founder"), (&ana, "deputy"), (&ben, "member")] {
        let _daemon = member.start();
        assert_eq!(member.json(&["mesh", "members"])["role"], role);
    }

    // Its settings have the port that the invitation names.
    let _founder = Testnet::started(founder.command(&["daemon"]));
    assert_includes(&founder.json(&["mesh", "members"]), &expected, "members");
    let _others = [&ana, &ben, &cleo].map(|member| start_beside(member, &founder));
    poll(LIMIT, "the removed device is refused", || {
        cleo.json(&["mesh", "members"])["exclusion"] == "removed"
    });
    founder.ok(&["mesh", "appoint", "ben"]);
    poll(LIMIT, "the founder's key still counts", || {
        ben.json(&["mesh", "members"])["role"] == "deputy"
    });

    if !has_expired {
        let dan = Place::new();
        let _dan = Detached::init(&dan);
        dan.ok(&["join", read(&path("invitation")).trim(), "--yes"]);
    }

    let heir = Place::new();
    let _heir = Detached::init(&heir);
    let line = "mesh recover lab --name new --bootstrap {}";
    let mut recover = heir.command(&typed(line, &[&address(&ana)]));
    recover.stdin(File::open(path("words")).unwrap());
    Ended::from(recover.output().unwrap()).succeeds();
}

#[test]
fn a_schedule_of_format_1_remembers_its_last_run_and_runs_again_with_its_options() {
    let _turn = Testnet::turn();
    let scratch = unpack("schedule-1.tar.gz");
    let path = |name| scratch.path().join(name);
    let [owner, keeper] = ["owner", "keeper"].map(|it| Folder(path(it)));
    let mut expected: Value = serde_json::from_str(&read(&path("schedules.json"))).unwrap();

    // An unpacked schedule is a copy, which never runs. So it gets a new stamp, and the place where
    // its files are now.
    let file = &consent::list(&path("owner/storage/schedules"))[0];
    let stored = read(file);
    let (_stamp, schedule) = stored.split_once('\n').unwrap();
    let old_source = text_of(&expected[0]["source"]);
    let source = path("letters").display().to_string();
    consent::write(file, &schedule.replace(&old_source, &source)).unwrap();
    expected[0]["source"] = json!(source);

    let _keeper = keeper.start();
    let daemon = start_beside(&owner, &keeper);
    let schedules = || owner.json(&["storage", "schedule"]);
    assert_includes(&schedules(), &expected, "schedules");
    let first = owner.ok(&["storage", "get", "letters/edited", "-"]);
    assert_eq!(first, b"first\n");
    // A scheduled run removes nothing until the owner has confirmed the new place.
    owner.ok(&["storage", "put", &source, "--exclude", "*.tmp"]);
    drop(daemon);

    fs::write(path("letters/edited"), "second\n").unwrap();
    fs::remove_file(path("letters/deleted")).unwrap();
    // Without the record of its last run, a schedule is due.
    fs::remove_file(path("owner/storage/runs.json")).unwrap();
    let _daemon = start_beside(&owner, &keeper);
    poll(LIMIT, "the next run", || schedules()[0]["stored"].is_u64());
    owner.ok(&["storage", "get", "letters", path("back").to_str().unwrap()]);
    assert_eq!(names(&path("back")), ["edited", "kept"]);
    assert_eq!(read(&path("back/edited")), "second\n");
    assert_eq!(read(&path("back/kept")), "first\n");
}
