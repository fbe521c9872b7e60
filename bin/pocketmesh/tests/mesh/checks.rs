//! Checking programs on real processes: liars are caught, and strangers replay both their frauds
//! and the right answers. specs/protocol/verification.md §11, specs/protocol/proofs.md.

use crate::program::typed;
use crate::rig::{Killed, Testnet, command, guest};
use pocketmesh_models::made;
use pocketmesh_node::proofs::READ_BYTES_MAX;
use pocketmesh_types::{BlobId, Output};
use pocketmesh_wire::task_receipt::TaskReceipt;
use serde_json::Value;
use std::{fs, time::Instant};

/// A smaller job would go to the workers that were fastest before, and never to a new cheat.
const PROMPTS: usize = 17;

/// Writes a file beside the peers, and returns its path.
pub fn write(mesh: &Testnet, name: &str, bytes: impl AsRef<[u8]>) -> String {
    let path = mesh.dir().join(name);
    fs::write(&path, bytes).expect("written");
    path.display().to_string()
}

/// Restarts a peer as a saboteur.
pub fn plant(mesh: &Testnet, peer: usize, kind: &str) -> Killed {
    mesh.kill(peer);
    let mut daemon = mesh.daemon_beside(peer, 1);
    daemon.args(["--sabotage", kind]);
    Testnet::started(daemon)
}

/// Runs a command of `receipts` as a stranger would: without a daemon.
fn replay(code: i32, args: &[&str]) -> Value {
    let output = command()
        .args(["--json", "receipts"])
        .args(args)
        .output()
        .expect("it runs");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// The details of the last job of peer 1.
fn newest_job(mesh: &Testnet) -> Value {
    let jobs = mesh.jobs(1);
    let job = jobs
        .iter()
        .max_by_key(|job| job["created"].as_u64().expect("a time"))
        .expect("a job");
    mesh.json(1, &["job", "describe", job["id"].as_str().expect("an id")])
}

/// Writes the receipt of a job's second task, and returns its path.
fn export(mesh: &Testnet, job: &Value) -> String {
    let path = mesh.dir().join("receipt").display().to_string();
    let id = job["summary"]["id"].as_str().expect("an id");
    mesh.ok(1, &["receipts", "export", id, "--task=1", "-o", &path]);
    path
}

/// Runs a job until the cheat gets a task of it, and is caught. Returns the path of the proof.
fn catch(mesh: &Testnet, cheat: usize, run_job: impl Fn()) -> String {
    let cheat = mesh.json(cheat, &["status"])["peer"].clone();
    // A late claim is refuted after its job has ended, so no single job need show it.
    let seen = || {
        let peers = mesh.json(1, &["reputation", "list"]);
        let mut rows = peers.as_array().expect("peers").iter().cloned();
        rows.find(|row| row["peer"] == cheat).unwrap_or_default()
    };
    mesh.wait_until("a claim is refuted", || {
        run_job();
        seen()["refuted"].as_u64() >= Some(1)
    });
    mesh.wait_until("there is a proof", || seen()["proofs"][0].is_string());
    seen()["proofs"][0].as_str().expect("a path").into()
}

#[test]
fn frauds_and_answers_are_replayed_with_the_large_files_that_they_name() {
    let mesh = Testnet::start(3);
    let _cheat = plant(&mesh, 2, "edit:7 13=91");
    let numbers = write(&mesh, "numbers", "91\n".repeat(20));
    let large = write(&mesh, "large", vec![0; READ_BYTES_MAX as usize + 1]);
    let run = [
        "run",
        &guest("factor"),
        "--check",
        &guest("factor-check"),
        "-i",
        &numbers,
        "-i",
        &format!("{large}:large"),
        "--split=lines=1",
    ];
    let right = "7 13\n".repeat(20);
    let proof = catch(&mesh, 2, || {
        assert_eq!(mesh.ok(1, &run).stdout, right.as_bytes())
    });
    let receipt = export(&mesh, &newest_job(&mesh));
    for (command, file) in [("verify-fraud", &proof), ("replay", &receipt)] {
        let undecided = replay(3, &[command, file, "--with", &numbers]);
        assert!(
            undecided["reason"].to_string().contains("/in/large"),
            "{undecided}"
        );
        replay(0, &[command, file, "--with", &large]);
        replay(0, &[command, file, "--with", &large, "--in-process"]);
    }
    let mut forged = TaskReceipt::decode(&fs::read(receipt).expect("a file")).expect("a receipt");
    forged.outcome.stdout = Output::of(b"91\n");
    let forged = write(&mesh, "forged", forged.encode());
    assert_eq!(
        replay(1, &["replay", &forged, "--with", &large])["output"],
        "7 13\n"
    );
}

#[test]
fn workers_check_one_another_on_short_and_long_outputs() {
    let mesh = Testnet::start(3);
    let lines: Vec<String> = (0..2_000)
        .map(|line| {
            format!(
                "{line:0width$}\n",
                width = if line % 10 == 0 { 5_000 } else { 5 }
            )
        })
        .collect();
    let input = write(&mesh, "lines", lines.concat());
    let sort = guest("sort");
    let checker = guest("sort-check");
    let run = typed(
        "run {} --check {} -i {} --split=lines=1 --audit=mesh",
        &[&sort, &checker, &input],
    );
    let output = mesh.ok(1, &run);
    assert!(output.stdout == format!("0\t{}", lines.join("0\t")).as_bytes());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("checking program"), "{said}");
    let detail = newest_job(&mesh);
    let count = |name: &str| detail["cost"][name].as_u64().expect(name);
    println!("{}", detail["cost"]);
    assert!(count("checks") > count("audits") * 2 / 3, "{detail}");
    assert_eq!(count("refuted"), 0);
}

/// The standard output of a job that generates text.
fn generate(mesh: &Testnet, model: &str) -> String {
    let prompt = r#"{"prompt":"Why is the sky blue?","max_tokens":32}"#;
    let prompts = write(mesh, "prompts", [prompt; PROMPTS].join("\n"));
    let run = [
        "run",
        &guest("generate"),
        "--check",
        &guest("generate-check"),
        "-i",
        &prompts,
        "-i",
        &format!("{model}:model"),
        "--split=lines=1",
        "--memory=512MiB",
        "--yes",
    ];
    String::from_utf8(mesh.ok(1, &run).stdout).expect("text")
}

/// Plants three cheats, one after the other. The arguments are the contents of GGUF files.
fn catch_cheats(model: &[u8], smaller: &[u8], other: &[u8]) {
    let mesh = Testnet::start(5);
    let model = write(&mesh, "model", model);
    let right = generate(&mesh, &model);
    let receipt = export(&mesh, &newest_job(&mesh));
    let replayed = replay(0, &["replay", &receipt, "--with", &model]);
    assert_eq!(
        replayed["output"].as_str().expect("text").repeat(PROMPTS),
        right
    );

    let swap = |peer, bytes| {
        mesh.ok(peer, &["blob", "add", &write(&mesh, "swapped", bytes)]);
        format!("model:{}", BlobId::of(bytes))
    };
    let tokens: Vec<&str> = right.lines().collect();
    let another = tokens
        .iter()
        .find(|&&token| token != tokens[5])
        .expect("two tokens");
    let edit = format!("edit:{}={another}", tokens[5]);
    for (peer, kind) in [(2, swap(2, smaller)), (3, swap(3, other)), (4, edit)] {
        let _cheat = plant(&mesh, peer, &kind);
        let proof = catch(&mesh, peer, || assert_eq!(generate(&mesh, &model), right));
        let began = Instant::now();
        let verdict = replay(0, &["verify-fraud", &proof, "--with", &model]);
        let bytes = fs::metadata(proof).expect("a file").len();
        println!("{kind}: replayed {bytes} bytes in {:.1?}", began.elapsed());
        assert_eq!(verdict["requester_agrees"], true);
    }
}

#[test]
fn cheats_with_made_models_are_caught() {
    catch_cheats(&made::llama(1), &made::coarse_llama(1), &made::llama(2));
}

#[test]
#[ignore = "needs real models: just long model-fraud"]
fn cheats_with_real_models_are_caught() {
    let [model, smaller, other] = ["MODEL", "SMALLER", "OTHER"]
        .map(|name| fs::read(std::env::var(name).expect(name)).expect(name));
    catch_cheats(&model, &smaller, &other);
}
