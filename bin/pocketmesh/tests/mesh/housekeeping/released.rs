//! Closed meshes, backup schedules, a running job and a shared model of releases. `make-members`,
//! `make-schedule`, `make-job` and `make-grants` in `fixtures` wrote them.

use super::{Folder, assert_includes, restamp, unpack};
use crate::lone::Detached;
use crate::program::{Ended, Place, assert_contains, list, names, text_of, typed};
use crate::rig::{DAEMON, Killed, LIMIT, Testnet, poll};
use pocketmesh_io::consent;
use serde_json::{Deserializer, Value, json};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    path::Path,
    time::{Duration, SystemTime},
};

fn read(path: &Path) -> String {
    fs::read_to_string(path).expect("read")
}

fn read_json(path: &Path) -> Value {
    serde_json::from_str(&read(path)).expect("JSON")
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
    // In one test, because all founders need the same port.
    assert_mesh_goes_on("members-1.tar.gz");
    assert_mesh_goes_on("members-2440a13f.tar.gz");
    assert_mesh_goes_on("members-26bad121.tar.gz");
}

fn assert_mesh_goes_on(archive: &str) {
    let _turn = Testnet::turn();
    let scratch = unpack(archive);
    let path = |name| scratch.path().join(name);
    let [founder, ana, ben, cleo] = ["founder", "ana", "ben", "cleo"].map(|it| Folder(path(it)));
    let mut expected = read_json(&path("members.json"));
    // No invitation lasts longer than ten years, but this test should.
    let expires =
        Duration::from_millis(expected["invited"][0]["expires"].as_u64().expect("a time"));
    let has_expired = SystemTime::now() > SystemTime::UNIX_EPOCH + expires;
    if has_expired {
        expected["invited"] = json!([]);
    }

    // One at a time, so that none can learn from another. Only the founder's list is whole:
    // release df2e8502 has not stored the member through which a device joined.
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
    recover.stdin(File::open(path("words")).expect("the words"));
    Ended::from(recover.output().expect("it runs")).succeeds();
}

#[test]
fn a_schedule_of_format_1_remembers_its_last_run_and_runs_again_with_its_options() {
    assert_schedule_goes_on("schedule-1.tar.gz", None);
}

#[test]
fn a_schedule_of_release_2440a13f_also_keeps_its_snapshot() {
    assert_schedule_goes_on("schedule-2440a13f.tar.gz", Some("snapshots.json"));
}

#[test]
fn a_schedule_of_format_2_has_typed_settings_and_only_its_snapshot() {
    assert_schedule_goes_on("schedule-2.tar.gz", Some("snapshots.json"));
    assert_schedule_goes_on("schedule-26bad121.tar.gz", Some("snapshots.json"));
}

/// `snapshots` names the release's list of them, if it has recorded any.
fn assert_schedule_goes_on(archive: &str, snapshots: Option<&str>) {
    let _turn = Testnet::turn();
    let scratch = unpack(archive);
    let path = |name| scratch.path().join(name);
    let [owner, keeper] = ["owner", "keeper"].map(|it| Folder(path(it)));
    let mut expected = read_json(&path("schedules.json"));

    // An unpacked schedule is a copy, which never runs. So it gets a new stamp, and the place where
    // its files are now.
    let file = &consent::list(&path("owner/storage/schedules"))[0];
    let old_source = text_of(&expected[0]["source"]);
    let source = path("letters").display().to_string();
    fs::write(file, read(file).replace(&old_source, &source)).expect("written");
    restamp(file);
    expected[0]["source"] = json!(source);

    let _keeper = keeper.start();
    let daemon = start_beside(&owner, &keeper);
    let schedules = || owner.json(&["storage", "schedule"]);
    assert_includes(&schedules(), &expected, "schedules");
    let first = owner.ok(&["storage", "get", "letters/edited", "-"]);
    assert_eq!(first, b"first\n");
    // The first run at the new place begins a series, and removes nothing.
    owner.ok(&["storage", "backup", &source]);
    drop(daemon);

    fs::write(path("letters/edited"), "second\n").expect("written");
    fs::remove_file(path("letters/deleted")).expect("removed");
    // Without the record of its last run, a schedule is due.
    fs::remove_file(path("owner/storage/runs.json")).expect("removed");
    let _daemon = start_beside(&owner, &keeper);
    poll(LIMIT, "the next run", || schedules()[0]["stored"].is_u64());
    owner.ok(&["storage", "get", "letters", &path("back").to_string_lossy()]);
    assert_eq!(names(&path("back")), ["edited", "kept"]);
    assert_eq!(read(&path("back/edited")), "second\n");
    assert_eq!(read(&path("back/kept")), "first\n");

    if let Some(snapshots) = snapshots {
        let then = &read_json(&path(snapshots))[0];
        let all = owner.json(&["storage", "snapshots"]);
        let now = list(&all).iter().find(|it| it["id"] == then["id"]);
        assert_includes(now.expect("it is still listed"), then, "snapshot");
        let earlier = path("earlier");
        let values = [&*earlier.to_string_lossy(), &text_of(&then["id"])];
        owner.ok(&typed("storage get letters {} --snapshot {}", &values));
        assert_eq!(names(&earlier), ["deleted", "edited", "kept"]);
        for name in names(&earlier) {
            assert_eq!(read(&earlier.join(name)), "first\n");
        }
    }
}

/// The windows that the records of one kind name, in the journal of a peer that does not run.
fn windows(folder: &Folder, kind: &str) -> BTreeSet<u64> {
    let shown = folder.ok(&["ledger", "show"]);
    let records = Deserializer::from_slice(&shown).into_iter::<Value>();
    records
        .filter_map(|record| record.expect("JSON")[kind]["window"].as_u64())
        .collect()
}

/// The sum of one field over all accounts of a peer.
fn balance(folder: &Folder, field: &str) -> u128 {
    let wallet = folder.json(&["wallet", "balance"]);
    let amount = |account: &Value| text_of(&account[field]).parse::<u128>().expect("a number");
    list(&wallet["accounts"]).iter().map(amount).sum()
}

#[test]
fn a_job_with_open_cross_checks_ends_with_the_right_results_and_pays_them_once() {
    assert_job_ends("job-2440a13f.tar.gz");
}

#[test]
fn an_unfinished_merged_job_of_release_26bad121_ends_with_the_right_answer() {
    let said = assert_job_ends("job-merged-26bad121.tar.gz");
    // The job keeps the risk that it was submitted with, which is above today's default.
    assert_contains(&said, "colluders changed the merged answer: at most 11 %");
}

#[test]
fn a_merged_job_of_version_10_ends_with_the_right_answer_and_claims_no_bound_for_it() {
    let said = assert_job_ends("job-merged-754b31e2.tar.gz");
    assert_contains(&said, "one wrong result can change the merged answer");
}

/// Returns the job's description.
fn assert_job_ends(archive: &str) -> String {
    let _turn = Testnet::turn();
    let scratch = unpack(archive);
    let path = |name: &str| scratch.path().join(name);
    let open = |name| {
        let folder = Folder(path(name));
        let then = read_json(&path(&format!("{name}.json")));
        assert_includes(&folder.json(&["wallet", "balance"]), &then, name);
        folder
    };
    let requester = open("requester");
    let workers = ["worker-1", "worker-2", "worker-3", "worker-4"].map(open);
    let drawn = windows(&requester, "Drawn");
    assert!(!drawn.is_subset(&windows(&requester, "WindowFinal")));
    assert!(balance(&requester, "done_for_us") > 0);

    let mut daemon = requester.start();
    let _workers = workers.each_ref().map(|it| start_beside(it, &requester));
    let job = text_of(&requester.newest()["id"]);
    let describe = || requester.json(&["job", "describe", &job]);
    poll(LIMIT, "the job has ended, and is paid", || {
        let spending = &describe()["spending"];
        spending["may_follow"] == "0" && spending["paid"] == spending["owed"]
    });
    let detail = describe();
    assert_eq!(detail["summary"]["state"], "complete", "{detail}");
    assert_eq!(detail["summary"]["regime"], "middle", "{detail}");
    let has_bound = !detail["promise"]["answer_risk"].is_null();
    assert_eq!(has_bound, archive.contains("26bad121"), "{detail}");
    let said = requester.ok(&["job", "describe", &job]);
    assert_eq!(requester.stdout_of(&job), read(&path("stdout")).as_bytes());

    let paid = balance(&requester, "done_for_us");
    assert_eq!(detail["spending"]["paid"], paid.to_string());
    poll(LIMIT, "the workers have got all of it", || {
        let earned = workers.iter().map(|it| balance(it, "done_by_us"));
        earned.sum::<u128>() == paid
    });
    // The story has the receipts from before the upgrade too.
    let story = requester.json(&["job", "story", &job]);
    let rows = list(&story["peers"]).iter().map(|part| &part["work"]);
    let earned = rows.filter_map(|work| work["owed"].as_str()?.parse::<u128>().ok());
    assert_eq!(earned.sum::<u128>(), paid, "{story}");
    requester.ok(&["stop"]);
    daemon.0.wait().expect("it ends");
    // The held results were checked, and not thrown away.
    assert!(drawn.is_subset(&windows(&requester, "WindowFinal")));
    // An audit fails if a seat is paid twice.
    for folder in workers.iter().chain([&requester]) {
        folder.ok(&["ledger", "audit"]);
    }
    String::from_utf8(said).expect("text")
}

#[test]
fn a_shared_model_answers_its_asker_at_the_same_price() {
    let _turn = Testnet::turn();
    let scratch = unpack("grants-2440a13f.tar.gz");
    let path = |name| scratch.path().join(name);
    let [ana, ben] = ["ana", "ben"].map(|it| Folder(path(it)));
    restamp(&path("ben/sharing/shares/tiny"));
    let paid = balance(&ana, "done_for_us");
    assert!(paid > 0);

    let _ben = ben.start();
    let _ana = start_beside(&ana, &ben);
    poll(LIMIT, "they are connected", || {
        ana.json(&["status"])["peers"] == 1
    });
    let chat = typed("chat --model tiny --think=false --max-tokens 4 Hello", &[]);
    let then = read_json(&path("answer.json"));
    assert_eq!(text_of(&ana.json(&chat)["text"]), then["text"]);
    poll(LIMIT, "the answer has cost as much as the first", || {
        balance(&ana, "done_for_us") == 2 * paid && balance(&ben, "done_by_us") == 2 * paid
    });
    for member in [&ana, &ben] {
        member.ok(&["ledger", "audit"]);
    }
}
