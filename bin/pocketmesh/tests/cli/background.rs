//! `daemon --detach`, and commands that start a daemon.

use crate::lone::Detached;
use crate::program::{Place, assert_contains, typed};
use crate::rig::BINARY;
use std::{fs::File, process::Command, thread};

const AUTOSTART: &str = "POCKETMESH_AUTOSTART";
const JOB: &str = "run builtin:primes -- 0 0 100 --text";

#[test]
fn a_detached_daemon_answers_at_once_and_stays_private() {
    let place = Place::new();
    let _daemon = Detached(place.home());
    let start = place.runner(&typed(
        "daemon --no-mdns --listen /ip4/127.0.0.1/tcp/0",
        &[],
    ));
    let started = start("--detach --private --json");
    assert_contains(&started.stderr, "daemon.log");
    let status = place.run(&["status", "--json"]).json();
    assert_eq!(started.json()["addresses"], status["addresses"]);
    start("--detach").fails(1, &["already running", "stop"]);

    place.ok(&["stop"]);
    assert_contains(&start("--detach").stderr, "provide.private false");
    assert_contains(&place.ok(&["status"]), "only for you");
    place.ok(&["config", "set", "provide.private", "false"]);
    assert_contains(&place.ok(&["status"]), "waiting for work");
    place
        .run(&["daemon", "--detach", "--private"])
        .fails(1, &["already running"]);
}

#[test]
fn a_daemon_that_cannot_start_gives_its_own_error() {
    let place = Place::new();
    let _daemon = Detached::init(&place);
    let direct = place.run(&["daemon", "--network", "Other!"]);
    place.refuses("daemon --network Other! --detach", &[&direct.stderr]);
}

#[test]
fn commands_that_may_start_a_daemon_share_one() {
    let place = Place::new();
    let _daemon = Detached::init(&place);
    let run = |value| place.run_with((AUTOSTART, value), &typed(JOB, &[]));
    run("0").fails(4, &["no daemon"]);
    run("maybe").fails(2, &[AUTOSTART]);
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| assert_eq!(run("1").succeeds(), "25\n"));
        }
    });
    assert_contains(&place.ok(&["status"]), "only for you");
}

#[test]
fn a_person_is_asked_and_the_daemon_outlives_the_terminal() {
    let place = Place::new();
    let _daemon = Detached::init(&place);
    for (answer, redirection, code) in [("n\n", "", 4), ("y\n", ">/dev/null", 4), ("y\n", "", 0)] {
        let line = format!("'{BINARY}' {JOB} {redirection}");
        let ended = Command::new("script")
            .args(["-qec", &line, "/dev/null"])
            .env("POCKETMESH_HOME", place.home())
            .env_remove(AUTOSTART)
            .stdin(File::open(place.file("answer", answer)).unwrap())
            .output();
        let Ok(ended) = ended else {
            return crate::skip::because("needs `script` of util-linux");
        };
        assert_eq!(ended.status.code(), Some(code), "{ended:?}");
        assert_eq!(place.run(&["status"]).code, code);
    }
}
