//! What strangers get of a job: the names of its inputs, or with `jobs.fleet_only` nothing.

use super::checks::{plant, write};
use crate::cli::batch::ECHO;
use crate::program::{assert_contains, list, text_of, typed};
use crate::rig::{Testnet, count_executions};
use pocketmesh_models::made;
use std::fs;

#[test]
fn workers_and_proofs_agree_on_the_names_of_inputs() {
    let mesh = Testnet::start(3);
    let _cheat = plant(&mesh, 2, "wrong");
    let echo = write(&mesh, "echo.wasm", wat::parse_str(ECHO).unwrap());
    let [a, b] = ["a", "b"].map(|name| write(&mesh, name, "x\n".repeat(20)));
    let run = typed(
        "run {} -i {} -i {} --split lines=1 -- {input.name}",
        &[&echo, &a, &b],
    );
    let proof = || {
        let files = fs::read_dir(mesh.home(1).join("proofs")).ok()?.flatten();
        files
            .map(|file| file.path().display().to_string())
            .find(|path| path.ends_with(".cbor"))
    };
    mesh.wait_until("the cheat is refuted", || {
        assert_eq!(mesh.ok(1, &run).stdout, [[b'a'; 20], [b'b'; 20]].concat());
        proof().is_some()
    });
    let peers = mesh.json(1, &["reputation", "list"]);
    assert_eq!(
        list(&peers)
            .iter()
            .filter(|peer| peer["refuted"] != 0)
            .count(),
        1
    );
    mesh.ok(0, &["receipts", "verify-fraud", &proof().unwrap()]);

    let merge = "run {} -i {} --split lines=5 --reduce {} --fan-in 2 --reduce-args {input.name} -- {input.name}";
    assert_eq!(
        mesh.ok(1, &typed(merge, &[&echo, &a, &echo])).stdout,
        b"{input.name}"
    );
}

#[test]
fn the_setting_keeps_every_new_job_in_the_fleet_unless_it_says_otherwise() {
    let mesh = Testnet::start(2);
    let echo = write(&mesh, "echo.wasm", wat::parse_str(ECHO).unwrap());
    let public = text_of(&mesh.json(1, &["run", &echo])["job"]);
    mesh.ok(
        1,
        &["model", "add", &write(&mesh, "bert.gguf", made::bert(1))],
    );
    mesh.ok(
        1,
        &["model", "add", &write(&mesh, "llama.gguf", made::llama(1))],
    );
    mesh.ok(1, &["config", "set", "jobs.fleet_only", "true"]);
    let keys = format!("program = {echo:?}\nmesh = true\n");
    let file = write(&mesh, "job.toml", &keys);
    for (line, value) in [
        ("run {}", &echo),
        ("job submit {}", &file),
        ("job rerun {}", &public),
        ("embed --mesh -i {}", &file),
    ] {
        let said = mesh
            .ok(1, &typed(&format!("{line} --detach"), &[value]))
            .stderr;
        assert!(
            !String::from_utf8_lossy(&said).contains("workers"),
            "{line}"
        );
        mesh.wait_until(line, || mesh.jobs(1)[0]["waits_for"] == "no_member");
    }
    let chat = |flag| {
        String::from_utf8(
            mesh.ok(1, &["chat", "--max-tokens=1", flag, "Hello"])
                .stderr,
        )
        .unwrap()
    };
    assert_contains(&chat("--yes"), "stays on this device");
    assert_contains(&chat("--no-fleet-only"), "workers help");

    let file = write(&mesh, "open.toml", keys + "fleet_only = false");
    for (line, value) in [
        ("run {} --no-fleet-only", &echo),
        ("job submit {}", &file),
        ("job rerun {} --no-fleet-only", &public),
    ] {
        assert_eq!(count_executions(&mesh.json(1, &typed(line, &[value]))), 1);
    }
}
