//! Real daemons are restored from backups, and go on paying each other.

use super::credit::{agree, audit, verify};
use crate::program::{assert_contains, guest, typed};
use crate::rig::{Testnet, report_in};
use std::{fs, process::Command};

const WORKER: usize = 0;
const CLIENT: usize = 1;

/// Runs a job, and waits until both sides have booked its payment.
fn work(mesh: &Testnet, name: &str) {
    let out = mesh.dir().join(name);
    let line = "run {} --range 0..20 -o {} -- {index} 1000 10";
    mesh.ok(
        CLIENT,
        &typed(line, &[&guest("primes"), &out.to_string_lossy()]),
    );
    mesh.wait_until("the books agree", || agree(mesh, &[WORKER, CLIENT]));
    let (code, receipts) = verify(&out.join("receipts.cbor"));
    assert_eq!(code, Some(0), "{receipts}");
    assert_ne!(receipts["total"], "0");
    assert_eq!(receipts["total"], report_in(&out)["spending"]["paid"]);
}

fn is_restored_twice_from_one_backup(peer: usize, other: usize) {
    let mesh = Testnet::start(2);
    work(&mesh, "before");
    let backup = mesh.dir().join("backup");
    mesh.ok(peer, &["data-dir", "backup", &backup.to_string_lossy()]);
    work(&mesh, "lost");
    let mut daemons = Vec::new();
    for round in ["first", "second"] {
        mesh.kill(peer);
        fs::remove_dir_all(mesh.home(peer)).expect("removed");
        let copied = Command::new("cp")
            .arg("-a")
            .args([&backup, &mesh.home(peer)])
            .status();
        assert!(copied.expect("cp runs").success());
        daemons.push(mesh.restart_beside(peer, other));
        mesh.wait_until("the books agree", || agree(&mesh, &[WORKER, CLIENT]));
        work(&mesh, round);
        let log = fs::read_to_string(mesh.home(peer).join("daemon.log")).expect("a log");
        assert_contains(&log, "is an old copy. The difference is booked");
        audit(&mesh, WORKER);
        audit(&mesh, CLIENT);
    }
    let history = mesh.json(peer, &["wallet", "export"]);
    assert_contains(&history.to_string(), "caught_up");
    // The receipts of each job can be gathered from the journal alone.
    for job in mesh.jobs(CLIENT) {
        let id = job["id"].as_str().expect("an id");
        let file = mesh.dir().join(id);
        mesh.ok(
            CLIENT,
            &["receipts", "export", id, "-o", &file.to_string_lossy()],
        );
        let (code, receipts) = verify(&file);
        assert_eq!(code, Some(0), "{receipts}");
    }
}

#[test]
fn a_worker_is_paid_after_each_restore() {
    is_restored_twice_from_one_backup(WORKER, CLIENT);
}

#[test]
fn a_client_pays_after_each_restore() {
    is_restored_twice_from_one_backup(CLIENT, WORKER);
}
