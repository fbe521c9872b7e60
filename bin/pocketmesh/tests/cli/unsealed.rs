//! Kernels that lack something. A device that cannot seal executors works for strangers only if its
//! owner says so, and one that computes other outcomes runs nothing.

use crate::lone::{Detached, LoneDaemon};
use crate::program::{Place, assert_contains, typed};
use crate::rig::{LIMIT, assert_succeeded, poll};
use pocketmesh_home::{
    Home,
    grants::{Grant, Kind, Row, Table},
};
use pocketmesh_native as native;
use std::{fs, process::Command};

const RISK: &str = "cannot seal the sandbox";

/// Runs a command as on a kernel without seccomp.
fn unsealed(place: &Place, line: &str) -> String {
    imitating("unsealed", place, line)
}

/// Builds the C file of this name, and returns the value for `LD_PRELOAD`.
pub fn imitation(kernel: &str, place: &Place) -> String {
    let library = place.path(&format!("{kernel}.so")).display().to_string();
    let source = format!("{}/tests/cli/{kernel}.c", env!("CARGO_MANIFEST_DIR"));
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", &source, "-o", &library, "-ldl"])
        .output();
    assert_succeeded(&built.expect("a C compiler"));
    library
}

/// Runs a command under the C file of this name. Returns all that it has printed.
fn imitating(kernel: &str, place: &Place, line: &str) -> String {
    let library = imitation(kernel, place);
    let ended = place.run_with(("LD_PRELOAD", &library), &typed(line, &[]));
    format!("{}{}", ended.succeeds(), ended.stderr)
}

fn is_private(place: &Place) -> bool {
    crate::harness::services::register();
    Home::open(place.home())
        .expect("a peer")
        .config()
        .provide
        .private
}

#[test]
fn a_new_peer_starts_as_private_and_says_why_however_it_is_created() {
    let sealed = Place::new();
    sealed.ok(&["init"]);
    sealed.ok(&["key", "export", "key"]);
    assert!(!is_private(&sealed));
    let import = format!("key import {}", sealed.path("key").display());
    for line in [
        "init",
        "init --profile server",
        &import,
        "daemon --no-mdns --listen /ip4/127.0.0.1/tcp/0 --until-stdin-ends",
        "daemon --no-mdns --listen /ip4/127.0.0.1/tcp/0 --detach",
    ] {
        let place = Place::new();
        let _daemon = Detached(place.home());
        let said = unsealed(&place, line);
        assert!(is_private(&place) && said.contains(RISK), "{line}: {said}");
    }
}

#[test]
fn a_prepared_configuration_counts_only_if_it_names_the_setting() {
    for (text, expected) in [
        ("[provide]\ncores = 1\n", true),
        ("provide.private = false\n", false),
    ] {
        let place = Place::new();
        fs::create_dir_all(place.home()).expect("made");
        let text = format!("network = 'main'\nlisten = []\n{text}");
        fs::write(Home::config_of(&place.home()), &text).expect("written");
        unsealed(&place, "init");
        assert_eq!(is_private(&place), expected, "{text}");
    }
}

#[test]
fn an_existing_peer_stays_as_it_is_and_status_warns() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    unsealed(&place, "init");
    assert_contains(&unsealed(&place, "status"), RISK);
    place.ok(&["config", "set", "provide.private", "true"]);
    assert!(!unsealed(&place, "status").contains(RISK));
}

#[test]
fn on_version_1_of_landlock_doctor_warns_an_owner_who_allows_native_tasks() {
    let place = Place::new();
    place.ok(&["init"]);
    let doctor = || imitating("landlock-1", &place, "doctor --json");
    assert!(!doctor().contains(native::UNHIDDEN));
    let peer = place.ok(&["id"]).trim().parse().expect("an id");
    Table::of(&place.home())
        .give(&Grant::new(peer, Kind::Native), &Row::default())
        .expect("given");
    assert_contains(&doctor(), native::UNHIDDEN);
}

#[test]
fn a_device_that_fails_its_self_test_runs_nothing_and_says_why() {
    const WHY: &str = "computes a known task wrongly";
    let place = Place::new();
    let _daemon = Detached::init(&place);
    let library = imitation("imageless", &place);
    let faulty = |line| place.run_with(("LD_PRELOAD", &library), &typed(line, &[]));
    faulty("exec builtin:noop").fails(1, &[WHY]);

    faulty("daemon --detach").succeeds();
    // The first job starts the test, and the second is refused at once.
    for _ in 0..2 {
        let ran = place.run(&["run", "builtin:noop"]);
        assert_ne!(ran.code, 0, "{ran:?}");
        assert_contains(&ran.stderr, WHY);
    }
    for command in ["status", "doctor"] {
        assert_contains(&place.run(&[command]).stdout, WHY);
    }
    poll(LIMIT, "it takes no work", || {
        let status = place.run(&["status", "--json"]).json();
        status["provide"]["active"] == false && status["why"].to_string().contains(WHY)
    });
}
