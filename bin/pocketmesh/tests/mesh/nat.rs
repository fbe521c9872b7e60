//! Daemons behind real routers, and on networks that change. specs/nat.md.
//!
//! These tests mostly wait, so they run beside the other meshes.

use crate::{
    lab::{CONE, Device, Lab, SYMMETRIC},
    rig::{LIMIT, guest, poll},
};
use std::{
    fs,
    time::{Duration, Instant},
};

/// Starts a public peer at site 1 that runs no tasks.
pub fn relay(lab: &Lab) -> Device {
    let host = lab.server(1);
    let config = r#"network = "main"
        listen = ["/ip4/0.0.0.0/tcp/4001", "/ip4/0.0.0.0/udp/4001/quic-v1", "/ip6/::/tcp/4001"]
        provide.enabled = false"#;
    fs::create_dir(lab.folder(&host)).expect("a folder");
    fs::write(lab.folder(&host).join("config.toml"), config).expect("a file");
    lab.start(&host, &[])
}

pub const JOIN: [&str; 2] = ["--bootstrap", "/ip4/11.0.1.2/tcp/4001"];

/// Starts a peer with the default settings behind a router, and waits until it has a relay.
pub fn at_home(lab: &Lab, site: u8, nat: &str) -> Device {
    let device = lab.start(&lab.home(site, nat), &JOIN);
    device.address_with("p2p-circuit");
    device
}

pub fn is_direct(from: &Device, to: &Device) -> bool {
    let connection = from.connection(to);
    connection.is_some_and(|row| !row["address"].to_string().contains("p2p-circuit"))
}

/// Submits a job for other peers, and returns at once.
pub fn submit(requester: &Device, tasks: u32) {
    let range = format!("0..{tasks}");
    requester.ok(&[
        "run",
        &guest("primes"),
        "--mesh",
        "--detach",
        "--range",
        &range,
        "--",
        "{index}",
    ]);
}

pub fn wait_for_all(requester: &Device, tasks: u32) {
    poll(LIMIT, "the job has ended", || {
        requester.count("/jobs/active") == 0
    });
    assert_eq!(requester.json(&["job", "list"])[0]["done"], tasks);
}

#[test]
fn two_homes_work_for_each_other_through_a_punched_hole() {
    let Some(lab) = Lab::new() else { return };
    let relay = relay(&lab);
    let [a, b] = [2, 3].map(|site| at_home(&lab, site, CONE));
    assert_eq!(a.json(&["status"])["reach"]["nat"], "cone");
    for (requester, worker) in [(&a, &b), (&b, &a)] {
        submit(requester, 8);
        wait_for_all(requester, 8);
        assert!(worker.count("/work/executed") > 0);
    }
    poll(LIMIT, "the connection is direct", || is_direct(&a, &b));
    assert!(relay.count("/reach/relayed/by_us") < 1 << 20);
}

#[test]
fn behind_symmetric_nats_a_job_passes_through_the_relay_which_is_paid() {
    let Some(lab) = Lab::new() else { return };
    let mut relay = relay(&lab);
    let [a, b] = [2, 3].map(|site| at_home(&lab, site, SYMMETRIC));
    let report = a.json(&["status"]);
    assert_eq!(report["reach"]["nat"], "symmetric");
    assert_eq!(report["reach"]["relays"][0], relay.json(&["id"])["peer"]);

    // More than the free share.
    let lines = (0..32).map(|line| format!("word{line} {}\n", " ".repeat(1 << 20)));
    let input = lab.folder("input");
    fs::write(&input, lines.collect::<String>()).expect("a file");
    let input = input.to_str().expect("text");
    a.ok(&[
        "run",
        &guest("wordcount"),
        "--mesh",
        "--detach",
        "-i",
        input,
        "--split",
        "lines=1",
    ]);
    wait_for_all(&a, 32);
    assert!(!is_direct(&a, &b));

    let readings = || {
        let rows = relay.json(&["wallet", "export"]);
        let rows = rows.as_array().expect("a list").iter();
        let paid: u64 = rows.filter_map(|row| row["bytes"].as_u64()).sum();
        let [of_a, of_b] = [&a, &b].map(|end| end.count("/reach/relayed/for_us"));
        [
            of_a,
            of_b,
            relay.count("/reach/relayed/by_us") / 2,
            paid / 2,
        ]
    };
    poll(LIMIT, "meters and payments agree within 1 %", || {
        let bytes = readings();
        bytes[0] > 24 << 20
            && bytes
                .iter()
                .all(|other| other.abs_diff(bytes[0]) < bytes[0] / 100)
    });
    println!("requester, worker, relay, paid: {:?}", readings());
    assert!(relay.ok(&["wallet", "history"]).contains("relay, "));
    let balance = relay.ok(&["wallet", "balance"]);
    assert!(balance.contains("\nrelay "), "{balance}");
    let sold = &relay.json(&["wallet", "balance"])["services"][0]["sold"];
    assert!(sold.as_u64() > Some(48 << 20), "{sold}");
    for device in [&relay, &a, &b] {
        device.ok(&["ledger", "audit"]);
    }
    let file = lab.folder("receipts.cbor");
    let file = file.to_str().expect("text");
    a.ok(&["receipts", "export", &"0".repeat(64), "-o", file]);
    let paid = &b.json(&["receipts", "verify", file])["paid"][0];
    let bytes = paid["bytes"].as_str().and_then(|bytes| bytes.parse().ok());
    assert!(bytes > Some(24_u64 << 20), "{paid}");

    // It has carried more than this today, and a restart must not make it forget that.
    for (per_day, is_relay) in [("40MiB", false), ("1GiB", true)] {
        relay.ok(&["config", "set", "provide.relay_per_day", per_day]);
        relay = lab.restart(relay);
        poll(LIMIT, "it relays only within its limit", || {
            let reach = &relay.json(&["status"])["reach"];
            reach["nat"] == "open" && reach["is_relay"] == is_relay
        });
    }
}

#[test]
fn a_dial_from_outside_finds_a_forwarded_port_and_a_firewall() {
    let Some(lab) = Lab::new() else { return };
    let _relay = relay(&lab);
    let home = lab.home(2, CONE);
    let rule = "type nat hook prerouting priority -100; iif eth0 dnat to 192.168.2.2;";
    lab.sh(
        "site2",
        &format!("nft 'table ip router {{ chain open {{ {rule} }}; }}'"),
    );
    let forwarded = lab.start(&home, &JOIN);

    let server = lab.server(3);
    let rule = "type filter hook input priority 0; meta l4proto { tcp, udp } ct state new drop;";
    lab.sh(
        &server,
        &format!("ip -4 address flush eth0; nft 'table inet wall {{ chain c {{ {rule} }}; }}'"),
    );
    let walled = lab.start(&server, &["--bootstrap", "/ip6/2a00:0:1::2/tcp/4001"]);

    forwarded.address_with("/ip4/11.0.2.2/udp/");
    poll(LIMIT, "the firewall is noticed", || {
        walled.json(&["status"])["reach"]["nat"] == "firewall"
    });
    walled.address_with("p2p-circuit");
}

/// Prints how long it takes until the requester gets results again.
fn until_served(requester: &Device, after: &str) {
    let began = Instant::now();
    let results = || requester.json(&["job", "list"])[0].clone();
    let results = || {
        ["done", "held"]
            .map(|key| results()[key].as_u64().expect("a number"))
            .iter()
            .sum::<u64>()
    };
    let before = results();
    poll(LIMIT, after, || {
        results() >= before + 20 || requester.count("/jobs/active") == 0
    });
    println!(
        "served again {:.1?} after {after}, from {before} results on",
        began.elapsed()
    );
}

#[test]
fn a_job_survives_new_addresses_of_both_sides() {
    let Some(lab) = Lab::new() else { return };
    let relay = relay(&lab);
    let [requester, _worker] = [2, 3].map(|site| at_home(&lab, site, CONE));
    lab.router(4, CONE);
    lab.router(5, SYMMETRIC);
    submit(&requester, 300);
    until_served(&requester, "the start");
    for (host, site, what) in [
        ("home3", 4, "the worker moved"),
        ("home2", 5, "the requester moved"),
    ] {
        assert_eq!(requester.count("/jobs/active"), 1);
        lab.plug(host, site, 2);
        until_served(&requester, what);
    }
    wait_for_all(&requester, 300);

    // The relay held a dead connection when the requester came back, and still hears its offers.
    let heard = relay.count("/offers/heard");
    submit(&requester, 1);
    poll(LIMIT, "an offer is heard", || {
        relay.count("/offers/heard") > heard
    });
}

#[test]
fn without_its_bootstrap_peer_a_device_joins_by_anchors_or_on_its_own_network() {
    let Some(lab) = Lab::new() else { return };
    let first = relay(&lab);
    let anchor = lab.start(&lab.server(2), &JOIN);
    let home = lab.home(3, CONE);
    let joins = |other: &Device| {
        let device = lab.start(&home, &JOIN);
        poll(LIMIT, "it has joined", || {
            device.connection(other).is_some()
        });
        let via = device
            .connection(other)
            .map(|row| row["via"]["how"].to_string());
        device.ok(&["stop"]);
        via.expect("it is connected")
    };
    joins(&anchor);
    drop(first);
    assert_eq!(joins(&anchor), r#""saved""#);
    drop(anchor);
    lab.add("neighbour");
    lab.plug("neighbour", 3, 3);
    // Either of the two may hear the other one first.
    joins(&lab.start("neighbour", &[]));
}

#[test]
#[ignore = "takes eleven minutes: `just nat`"]
fn a_job_survives_five_minutes_of_sleep_on_either_side() {
    let Some(lab) = Lab::new() else { return };
    let _relay = relay(&lab);
    let [requester, worker] = [2, 3].map(|site| at_home(&lab, site, CONE));
    submit(&requester, 600);
    until_served(&requester, "the start");
    for (sleeper, what) in [
        (&worker, "the worker woke"),
        (&requester, "the requester woke"),
    ] {
        assert_eq!(requester.count("/jobs/active"), 1);
        sleeper.signal("-STOP");
        lab.sh("internet", "sleep 300");
        sleeper.signal("-CONT");
        until_served(&requester, what);
    }
    wait_for_all(&requester, 600);
}

#[test]
#[ignore = "a measurement: `just nat`"]
fn holes_are_punched_over_both_transports() {
    for port in ["tcp/4001", "udp/4001/quic-v1"] {
        let args = [
            "--listen",
            &format!("/ip4/0.0.0.0/{port}"),
            "--bootstrap",
            &format!("/ip4/11.0.1.2/{port}"),
        ];
        let mut punched = 0;
        for _ in 0..20 {
            let Some(lab) = Lab::new() else { return };
            let _relay = relay(&lab);
            let [a, b] = [2, 3].map(|site| lab.start(&lab.home(site, CONE), &args));
            a.address_with("p2p-circuit");
            a.ok(&["peers", "connect", &b.address_with("p2p-circuit")]);
            let end = Instant::now() + Duration::from_secs(30);
            poll(LIMIT, "the attempt is over", || {
                is_direct(&a, &b) || Instant::now() > end
            });
            punched += u32::from(is_direct(&a, &b));
        }
        println!("{port}: {punched} of 20 connections became direct");
        assert!(punched >= 15);
    }
}
