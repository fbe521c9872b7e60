//! The printed way to join a mesh, and folders that began in another network.

mod choice;

use crate::lone::{Detached, LoneDaemon};
use crate::member::Member;
use crate::program::{Place, assert_contains, text_of, typed};
use crate::rig::{LIMIT, poll};
use std::fs;

/// Runs a `daemon` command in the background, on this machine only. Returns what it has printed.
fn start(place: &Place, command: &str) -> String {
    let line = format!("{command} --detach --no-mdns --listen /ip4/127.0.0.1/tcp/0");
    place.ok(&typed(&line, &[]))
}

fn wait_for_status(place: &Place, part: &str) {
    poll(LIMIT, part, || place.ok(&["status"]).contains(part));
}

#[test]
fn the_printed_invitation_joins_and_is_remembered() {
    let places = [Place::new(), Place::new(), Place::new()];
    let _daemons = places.each_ref().map(|place| Detached(place.home()));
    let [founder, newcomer, stray] = &places;
    let printed = start(founder, "daemon --network lab");
    let (_, invitation) = printed.trim().split_once("  pocketmesh ").expect(&printed);

    start(newcomer, invitation);
    wait_for_status(newcomer, "1 connected");
    newcomer.ok(&["stop"]);
    let refusal = ["belongs to the network `lab`, not to `main`", "has met"];
    for command in ["init --network", "daemon --network", "config set network"] {
        newcomer.refuses(&format!("{command} main"), &refusal);
    }
    // A restored backup has no known peers either.
    fs::remove_dir_all(newcomer.home().join("index")).unwrap();
    start(newcomer, "daemon");
    wait_for_status(newcomer, "1 connected");
    newcomer.ok(&["stop"]);

    start(stray, &invitation.replace(" --network lab", ""));
    wait_for_status(stray, "restart the daemon with `--network NAME`");
    stray.ok(&["stop"]);
    start(stray, invitation);
    wait_for_status(stray, "1 connected");
}

#[test]
fn a_folder_that_has_met_nobody_moves_with_its_key_and_its_results() {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    let run = place.runner(&["--json", "run"]);
    let job = text_of(&run("builtin:primes -- 0 0 100 --text").json()["job"]);
    let result = place.ok(&["job", "get", &job]);
    let peer = place.ok(&["id"]);
    place.ok(&["stop"]);
    drop(daemon);

    place.ok(&["init", "--network", "club"]);
    // As if a change had been interrupted between its two files.
    place.file("home/network", "42");
    place.refuses("id", &["pocketmesh init", "--network NAME"]);
    place.ok(&["config", "set", "network", "42"]);
    let _daemon = LoneDaemon::start(&place);
    assert_contains(&place.ok(&["status"]), "network    42");
    assert_eq!(place.ok(&["id"]), peer);
    assert_eq!(place.ok(&["job", "get", &job]), result);
    place.ok(&["ledger", "audit"]);
    place.ok(&["data-dir", "backup", "copy"]);
    assert_eq!(place.ok(&["id", "--data-dir", "copy"]), peer);
}

#[test]
fn only_a_device_that_serves_strangers_is_told_that_it_may_relay() {
    let host = Member::new();
    start(&host.place, "daemon --network testnet");
    for (flags, relays) in [("", true), (" --private", false)] {
        let joined = Member::new().run(&format!("join {}{flags}", host.address()));
        assert_contains(joined.succeeds(), "joined `testnet`");
        assert_eq!(joined.stderr.contains("may relay"), relays, "{joined:?}");
    }
}
