//! `job explain`, `status --why`, `allow` and `deny` on real daemons. specs/reasons.md.

use crate::program::{assert_contains, text_of};
use crate::rig::{Testnet, guest};
use serde_json::{Value, json};
use std::fs;

const REQUESTER: usize = 0;
/// Each worker, and why it does not bid.
const PLANTED: [(usize, &str); 5] = [
    (1, "price_too_low"),
    (2, "memory_too_large"),
    (3, "on_battery"),
    (4, "hours"),
    (5, "denied"),
];

fn id(mesh: &Testnet, peer: usize) -> String {
    text_of(&mesh.json(peer, &["status"])["peer"])
}

fn set(mesh: &Testnet, peer: usize, key: &str, value: &str) {
    mesh.ok(peer, &["config", "set", key, value]);
}

fn printed(mesh: &Testnet, peer: usize, args: &[&str]) -> String {
    String::from_utf8_lossy(&mesh.ok(peer, args).stdout)
        .trim()
        .into()
}

/// The first reason that a worker's owner reads.
fn why(mesh: &Testnet, worker: usize) -> Value {
    mesh.json(worker, &["status", "--why"])["why"][0].clone()
}

/// The code that `job explain` gives for a worker.
fn explained(mesh: &Testnet, job: &str, worker: usize) -> Value {
    let worker = json!(id(mesh, worker));
    let explanation = mesh.json(REQUESTER, &["job", "explain", job]);
    let mut groups = explanation["neighbours"].as_array().expect("a list").iter();
    let group = groups.find(|group| group["peers"].as_array().expect("a list").contains(&worker));
    group.expect("every neighbour is listed")["code"].clone()
}

fn plant(mesh: &Testnet) {
    let battery = mesh.dir().join("sys/class/power_supply/BAT0");
    fs::create_dir_all(&battery).expect("created");
    fs::write(battery.join("type"), "Battery").expect("written");
    fs::write(battery.join("status"), "Discharging").expect("written");
    set(mesh, 1, "provide.price", "1200");
    set(mesh, 2, "provide.memory", "16 MiB");
    set(mesh, 3, "rules.sysroot", &mesh.dir().to_string_lossy());
    set(mesh, 3, "rules.run_on_batteries", "false");
    set(mesh, 4, "rules.start_hour", "24");
    mesh.ok(5, &["deny", "add", &id(mesh, REQUESTER)]);
}

#[test]
fn both_sides_learn_the_true_reason_of_each_of_five_neighbours() {
    let mesh = Testnet::start(6);
    assert_eq!(why(&mesh, 1)["code"], "no_offers");
    plant(&mesh);
    let program = guest("primes");
    let mut run = vec!["run", "--id-only", &program, "--memory=64MiB"];
    run.extend(["--replicas=1", "--", "0", "100", "10"]);
    let job = printed(&mesh, REQUESTER, &run);
    let page = printed(&mesh, REQUESTER, &["job", "explain", &job]);
    assert_contains(&page, "they ask at least 1200");
    assert_contains(&page, "raise `--max-price`");
    for (worker, code) in PLANTED {
        assert_eq!(explained(&mesh, &job, worker), code);
        mesh.wait_until(code, || why(&mesh, worker)["code"] == code);
        let page = printed(&mesh, worker, &["status", "--why"]);
        let cause = why(&mesh, worker);
        for part in ["text", "remedy"] {
            assert!(
                page.contains(cause[part].as_str().expect("a text")),
                "{page}"
            );
        }
    }

    // Any other rule is the owner's own business.
    mesh.ok(4, &["provide", "never"]);
    assert_eq!(why(&mesh, 4)["code"], "never");
    assert_eq!(explained(&mesh, &job, 4), "paused");

    // The lists hold at once.
    mesh.ok(5, &["allow", "add", &guest("noop")]);
    mesh.ok(5, &["deny", "rm", &id(&mesh, REQUESTER)]);
    assert_eq!(explained(&mesh, &job, 5), "denied");
    mesh.ok(5, &["allow", "add", &program]);
    assert_eq!(mesh.wait_for_end(REQUESTER)["state"], "complete");
    assert_eq!(explained(&mesh, &job, 5), "won");
}

#[test]
fn a_peer_answers_pings_until_it_is_gone() {
    let mesh = Testnet::start(2);
    let other = id(&mesh, 1);
    let page = printed(&mesh, 0, &["peers", "ping", &other[other.len() - 8..]]);
    assert_eq!(page.matches("answered in").count(), 3, "{page}");
    mesh.kill(1);
    mesh.wait_until("it is alone", || why(&mesh, 0)["code"] == "no_peers");
    let said = mesh.fails(0, 2, &["peers", "ping", &other]);
    assert!(said.contains("is not connected"), "{said}");
}
