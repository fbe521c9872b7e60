//! Meshes of this release and the last one, whose binary `POCKETMESH_RELEASE` names.

use super::nat::{JOIN, at_home, is_direct, relay, submit, wait_for_all};
use crate::{
    lab::{Device, Lab, SYMMETRIC},
    rig::{LIMIT, guest, poll},
};
use serde_json::Value;
use std::{env, fs};

/// A lab in which these hosts run the last release.
fn lab_with_old(hosts: &[&str]) -> Lab {
    let binary = env::var_os("POCKETMESH_RELEASE").expect("run `just mixed`");
    let lab = Lab::new().expect("network namespaces");
    for host in hosts {
        lab.install(host, binary.clone().into());
    }
    lab
}

/// The account that a device keeps with another one. Null if it has none.
fn account(of: &Device, with: &Device) -> Value {
    let peer = &with.json(&["id"])["peer"];
    let wallet = of.json(&["wallet", "balance"]);
    let mut accounts = wallet["accounts"].as_array().expect("a list").iter();
    let found = accounts.find(|account| &account["peer"] == peer);
    found.cloned().unwrap_or_default()
}

/// Waits until the client has paid the payee, and each wallet mirrors the other.
fn wallets_agree(client: &Device, payee: &Device) {
    poll(LIMIT, "both wallets agree", || {
        let ours = account(client, payee);
        let theirs = account(payee, client);
        let mirrored = [("done_for_us", "done_by_us"), ("owed_by_us", "owes_us")];
        ours["done_for_us"].as_str().is_some_and(|paid| paid != "0")
            && mirrored
                .iter()
                .all(|(one, other)| ours[one] == theirs[other] && ours[other] == theirs[one])
    });
    for device in [client, payee] {
        device.ok(&["ledger", "audit"]);
    }
}

#[test]
#[ignore = "needs the last release: `just mixed`"]
fn both_releases_work_for_each_other() {
    let lab = lab_with_old(&["site2"]);
    let _relay = relay(&lab);
    let [old, new] = [2, 3].map(|site| lab.start(&lab.server(site), &JOIN));
    for (requester, worker) in [(&old, &new), (&new, &old)] {
        submit(requester, 8);
        wait_for_all(requester, 8);
        wallets_agree(requester, worker);
    }
}

#[test]
#[ignore = "needs the last release: `just mixed`"]
fn an_old_worker_leaves_a_job_with_names_of_inputs_to_new_ones() {
    let lab = lab_with_old(&["site1", "site2"]);
    let _relay = relay(&lab);
    let [_old, new] = [2, 3].map(|site| lab.start(&lab.server(site), &JOIN));
    let input = lab.folder("7");
    fs::write(&input, "x").expect("a file");
    let input = input.to_str().expect("text");
    let job = new.json(&[
        "run",
        &guest("textgen"),
        "--mesh",
        "--detach",
        "-i",
        input,
        "--",
        "{input.name}",
    ]);
    let explain = ["job", "explain", job["id"].as_str().expect("an id")];
    poll(LIMIT, "the old worker says why it does not bid", || {
        new.json(&explain).to_string().contains("other_profile")
    });
    let _worker = lab.start(&lab.server(4), &JOIN);
    wait_for_all(&new, 1);
}

/// An old and a new client work for each other through the relay at site 1, and both pay it.
fn relay_is_paid(old_hosts: &[&str]) {
    // In MiB, in each direction. Together they exceed the free share, so that the second job ends
    // only if the relay has accepted payments.
    const TASKS: u32 = 12;
    let lab = lab_with_old(old_hosts);
    let relay = relay(&lab);
    let [old, new] = [2, 3].map(|site| at_home(&lab, site, SYMMETRIC));
    for (requester, worker, word) in [(&old, &new, "old"), (&new, &old, "new")] {
        let lines = (0..TASKS).map(|line| format!("{word}{line} {}\n", " ".repeat(1 << 20)));
        let input = lab.folder(word);
        fs::write(&input, lines.collect::<String>()).expect("a file");
        let run = ["run", &guest("wordcount"), "--mesh", "--detach"];
        let input = ["-i", input.to_str().expect("text"), "--split", "lines=1"];
        requester.ok(&[run, input].concat());
        wait_for_all(requester, TASKS);
        wallets_agree(requester, worker);
    }
    assert!(!is_direct(&old, &new));
    for client in [&old, &new] {
        poll(LIMIT, "the client has paid for its bytes", || {
            let rows = client.json(&["wallet", "export"]);
            let relay = &relay.json(&["id"])["peer"];
            let rows = rows.as_array().expect("a list").iter();
            let rows = rows.filter(|row| &row["peer"] == relay);
            let paid: u64 = rows.filter_map(|row| row["bytes"].as_u64()).sum();
            let used = client.count("/reach/relayed/for_us");
            // The relay bills the last MiB late, or not at all.
            used > 16 << 20 && paid.abs_diff(used) < 2 << 20
        });
        wallets_agree(client, &relay);
    }
}

#[test]
#[ignore = "needs the last release: `just mixed`"]
fn an_old_relay_is_paid_by_both_releases() {
    relay_is_paid(&["site1", "home2"]);
}

#[test]
#[ignore = "needs the last release: `just mixed`"]
fn a_new_relay_is_paid_by_both_releases() {
    relay_is_paid(&["home2"]);
}
