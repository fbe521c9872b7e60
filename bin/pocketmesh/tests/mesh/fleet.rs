//! The devices of one owner: `fleet` from the first invitation to the removal, and a job that they
//! share.

use crate::program::{assert_contains, text_of};
use crate::rig::{Testnet, guest};
use std::fs;

fn names(net: &Testnet, peer: usize) -> Vec<String> {
    let fleet = net.json(peer, &["fleet", "list"]);
    let members = fleet["members"].as_array().expect("a list");
    let name = |member: &serde_json::Value| member["name"].as_str().expect("a name").to_owned();
    members.iter().map(name).collect()
}

#[test]
fn devices_join_a_fleet_by_a_code_and_are_removed_by_name() {
    let net = Testnet::start(3);
    let invite = ["fleet", "invite", "--name", "desktop"];
    let code = text_of(&net.json(0, &invite)["code"]);
    let joined = net.ok(1, &["fleet", "join", &code, "--name", "phone"]);
    let joined = String::from_utf8(joined.stdout).expect("text");
    assert_contains(&joined, "desktop");
    assert_contains(&joined, "phone");
    assert_eq!(names(&net, 0), ["desktop", "phone"]);

    let again = net.fails(2, 2, &["fleet", "join", &code]);
    assert_contains(&again, "`pocketmesh fleet invite` there again");
    let not_owner = net.fails(1, 2, &["fleet", "remove", "desktop"]);
    assert_contains(&not_owner, "run the command on `desktop`");
    let shown = net.ok(0, &["fleet", "invite"]);
    let shown = String::from_utf8(shown.stdout).expect("text");
    assert_contains(&shown, "pocketmesh fleet join ");
    assert!(shown.contains('█'), "{shown}");

    // The list and the owner's key survive a restart.
    net.kill(0);
    let _daemon = net.restart_beside(0, 1);
    assert_eq!(names(&net, 0), ["desktop", "phone"]);
    net.ok(0, &["fleet", "remove", "phone"]);
    assert_eq!(names(&net, 0), ["desktop"]);
    net.wait_until("the removed device knows it", || names(&net, 1).is_empty());
}

#[test]
fn a_damaged_key_of_the_fleet_is_named_and_the_fleet_can_begin_again() {
    let net = Testnet::start(2);
    let join = || {
        let code = text_of(&net.json(0, &["fleet", "invite", "--name", "desktop"])["code"]);
        net.ok(1, &["fleet", "join", &code, "--name", "phone"]);
    };
    join();
    net.kill(0);
    let key = net.home(0).join("fleet.key");
    let mut bytes = fs::read(&key).expect("read");
    bytes[7] ^= 1;
    fs::write(&key, bytes).expect("written");
    let _daemon = net.restart_beside(0, 1);
    assert_contains(&net.fails(0, 2, &["fleet", "invite"]), "`fleet.key`");
    assert_contains(
        &net.fails(0, 2, &["fleet", "remove", "phone"]),
        "`fleet.key`",
    );

    net.ok(1, &["fleet", "leave"]);
    net.ok(0, &["fleet", "leave"]);
    join();
    assert_eq!(names(&net, 1), ["desktop", "phone"]);
}

#[test]
fn a_member_works_for_nothing() {
    let net = Testnet::start(3);
    let code = text_of(&net.json(0, &["fleet", "invite"])["code"]);
    net.ok(1, &["fleet", "join", &code]);
    let program = guest("primes");
    let job = [
        "run", &program, "--range", "0..40", "--detach", "--", "{index}", "2000", "10",
    ];
    net.ok(0, &job);
    let id = text_of(&net.wait_for_end(0)["id"]);
    let member = net.json(1, &["id"])["peer"].clone();
    let row_of_member = || {
        let detail = net.json(0, &["job", "describe", &id]);
        let workers = detail["workers"].as_array().expect("a list");
        workers.iter().find(|row| row["peer"] == member).cloned()
    };
    net.wait_until("the member has delivered", || {
        row_of_member().is_some_and(|row| row["done"].as_u64() > Some(0))
    });
    assert_eq!(row_of_member().expect("a worker")["owed"], "0");
}
