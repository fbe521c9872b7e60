//! Jobs are paid, and the accounts of both sides agree, even if peers are killed and journals are
//! damaged or replaced.

use crate::program::{assert_contains, list, text_of, typed};
use crate::rig::{Killed, Testnet, command, guest, report_in};
use serde_json::Value;
use std::{collections::BTreeMap, fs, path::Path};

/// An amount of credit from JSON.
fn amount(value: &Value) -> u128 {
    value
        .as_str()
        .and_then(|text| text.parse().ok())
        .unwrap_or_else(|| panic!("no amount: {value}"))
}

/// A peer's account with another: what it owes, what it is owed, and what each has done for the
/// other.
fn standing(mesh: &Testnet, of: usize, with: usize) -> [u128; 4] {
    let name = mesh.json(with, &["id"])["peer"].clone();
    account(&mesh.json(of, &["wallet", "balance"]), &name)
}

fn account(wallet: &Value, name: &Value) -> [u128; 4] {
    let rows = wallet["accounts"].as_array().expect("a list");
    let row = rows.iter().find(|row| row["peer"] == *name);
    row.map_or([0; 4], |row| {
        ["owes_us", "owed_by_us", "done_by_us", "done_for_us"].map(|field| amount(&row[field]))
    })
}

/// Whether the accounts of all these peers agree in pairs.
pub fn agree(mesh: &Testnet, peers: &[usize]) -> bool {
    let balances = balances(mesh, peers);
    let between = |one: usize, other: usize| balances[one * peers.len() + other];
    (0..peers.len()).all(|one| {
        (0..one).all(|other| {
            let [owes_us, owed_by_us, done_by_us, done_for_us] = between(one, other);
            between(other, one) == [owed_by_us, owes_us, done_for_us, done_by_us]
        })
    })
}

/// The account of each peer with each, row by row.
fn balances(mesh: &Testnet, peers: &[usize]) -> Vec<[u128; 4]> {
    let ask_all = |args: &[&str]| Vec::from_iter(peers.iter().map(|&peer| mesh.json(peer, args)));
    let ids = ask_all(&["id"]);
    ask_all(&["wallet", "balance"])
        .iter()
        .flat_map(|wallet| ids.iter().map(|id| account(wallet, &id["peer"])))
        .collect()
}

fn assert_none_fell(before: &[[u128; 4]], now: &[[u128; 4]]) {
    for (was, is) in before.iter().zip(now) {
        assert!(
            is[2] >= was[2] && is[3] >= was[3],
            "what was done and promised never falls: {was:?}, {is:?}"
        );
    }
}

/// Audits a peer's journal, which must be good.
pub fn audit(mesh: &Testnet, peer: usize) -> Value {
    let audit = mesh.json(peer, &["ledger", "audit"]);
    assert_eq!(audit["good"], true, "{audit}");
    audit
}

pub fn verify(path: &Path) -> (Option<i32>, Value) {
    let output = command()
        .args(["--json", "receipts", "verify"])
        .arg(path)
        .output()
        .expect("it runs");
    (
        output.status.code(),
        serde_json::from_slice(&output.stdout).expect("JSON"),
    )
}

/// The number of tasks that verified receipts pay for.
fn tasks_paid(account: &Value) -> u64 {
    let tasks = |row: &Value| row["tasks"].as_u64().expect("a count");
    list(&account["paid"]).iter().map(tasks).sum()
}

/// Runs a job of peer 1 to its end.
fn run(mesh: &Testnet, out: &Path, tasks: &str) {
    let folder = out.display().to_string();
    let line = "run {} --range {} -o {} -- {index} 2000 10";
    mesh.ok(1, &typed(line, &[&guest("primes"), tasks, &folder]));
}

#[test]
fn a_job_is_paid_and_restarts_change_no_balance() {
    let mesh = Testnet::start(3);
    let all = [0, 1, 2];
    let out = mesh.dir().join("out");
    run(&mesh, &out, "0..300");
    mesh.wait_until("the books agree, and something was paid", || {
        agree(&mesh, &all) && standing(&mesh, 1, 0)[1] + standing(&mesh, 1, 2)[1] > 0
    });

    // The result's receipts are valid on their own, and add up to what the report says.
    let (code, account) = verify(&out.join("receipts.cbor"));
    assert_eq!(code, Some(0), "{account}");
    let report = report_in(&out);
    assert_eq!(account["total"], report["spending"]["paid"], "{account}");
    let owed = standing(&mesh, 1, 0)[1] + standing(&mesh, 1, 2)[1];
    assert_eq!(amount(&account["total"]), owed);
    let paid = tasks_paid(&account);
    assert!(
        paid >= 300,
        "each of the 300 results is paid once at least: {account}"
    );
    let mut changed = fs::read(out.join("receipts.cbor")).expect("read");
    let middle = changed.len() / 2;
    changed[middle] ^= 1;
    fs::write(mesh.dir().join("changed.cbor"), changed).expect("written");
    assert_eq!(verify(&mesh.dir().join("changed.cbor")).0, Some(1));

    let before = balances(&mesh, &all);
    let mut running: Vec<Killed> = Vec::new();
    for peer in all {
        mesh.kill(peer);
        // Without a daemon, the journal gives the same balances, even without its index.
        assert_eq!(balances(&mesh, &all), before, "peer {peer} is dead");
        if peer == 2 {
            fs::remove_dir_all(mesh.home(peer).join("index")).expect("removed");
        }
        running.push(mesh.restart(peer));
        assert_eq!(balances(&mesh, &all), before, "peer {peer} is back");
        audit(&mesh, peer);
    }
    drop(running);
}

#[test]
fn moved_bytes_are_paid_at_the_jobs_rate() {
    const PER_GIB: u128 = 1_000_000;
    let mesh = Testnet::start(3);
    let text = mesh.dir().join("text");
    let out = mesh.dir().join("out");
    let lines: String = (0..40)
        .map(|line| format!("{}\n", format!("word{line} ").repeat(1_500)))
        .collect();
    fs::write(&text, &lines).expect("written");
    let program = guest("filecopy");
    let text = text.display().to_string();
    let folder = out.display().to_string();
    let rate = PER_GIB.to_string();
    let args = typed(
        "run {} -i {} --split lines=1 --per-gib {} -o {} -- {input}",
        &[&program, &text, &rate, &folder],
    );
    mesh.ok(1, &args);
    mesh.wait_until("the books agree, and something was paid", || {
        agree(&mesh, &[0, 1, 2]) && standing(&mesh, 1, 0)[1] + standing(&mesh, 1, 2)[1] > 0
    });
    let fee = 1_000 * u128::from(fs::metadata(&program).expect("it is there").len());
    let rows = mesh.json(1, &["wallet", "export"]);
    let paid: Vec<&Value> = list(&rows)
        .iter()
        .filter(|row| row["what"] == "paid")
        .collect();
    let number = |row: &Value, field: &str| {
        u128::from(
            row[field]
                .as_u64()
                .unwrap_or_else(|| panic!("{field}: {row}")),
        )
    };
    let mut moved = 0;
    for row in paid {
        let price = number(row, "price");
        let bytes = number(row, "bytes");
        assert_eq!(number(row, "per_gib"), PER_GIB);
        let cost = price * number(row, "fuel") + ((PER_GIB * 1_000_000_000 * bytes) >> 30);
        let beside = amount(&row["amount"]) - cost;
        assert!(
            beside == 0 || beside == price * fee,
            "{row}: {beside} beside what its tasks took"
        );
        moved += bytes;
    }
    assert!(
        moved > 2 * lines.len() as u128,
        "each line was sent to a worker and returned as a file: {moved}"
    );
    assert_eq!(verify(&out.join("receipts.cbor")).0, Some(0));
    [0, 1, 2].iter().for_each(|&peer| drop(audit(&mesh, peer)));
}

/// `POCKETMESH_KILLS=200` sets the number of kills.
#[test]
fn repeated_kills_neither_lose_nor_duplicate_payments() {
    let kills = std::env::var("POCKETMESH_KILLS")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(8);
    let mesh = Testnet::start(3);
    let all = [0, 1, 2];
    let mut running: [Option<Killed>; 3] = [None, None, None];
    let mut before = vec![[0; 4]; 9];
    let mut jobs = 0;
    for kill in 0..kills {
        let is_idle = mesh
            .json(1, &["job", "list"])
            .as_array()
            .is_some_and(|jobs| jobs.iter().all(|job| job["finished"].is_u64()));
        if is_idle {
            let line = "run {} --range 0..2000 --detach -- {index} 5000 10";
            mesh.ok(1, &typed(line, &[&guest("primes")]));
            jobs += 1;
        }
        // Something must be paid between two kills, however long that takes on a busy machine.
        let record = audit(&mesh, 1)["credit_records"].as_u64();
        mesh.wait_until("credit is paid, or the job has ended", || {
            audit(&mesh, 1)["credit_records"].as_u64() > record
                || mesh.only_job(1)["finished"].is_u64()
        });
        let victim = [1, 0, 1, 2][kill % 4];
        mesh.kill(victim);
        drop(running[victim].take());
        audit(&mesh, victim);
        // Both addresses: the next victim may die before it has told this peer of the third.
        let mut daemon = mesh.daemon_beside(victim, (victim + 1) % 3);
        daemon.args(["--bootstrap", &mesh.address((victim + 2) % 3)]);
        running[victim] = Some(Testnet::started(daemon));
        let now = balances(&mesh, &all);
        assert_none_fell(&before, &now);
        before = now;
    }
    mesh.wait_for_end(1);
    mesh.wait_until("all books agree", || agree(&mesh, &all));
    for job in mesh.jobs(1) {
        assert_eq!(job["state"], "complete", "{job}");
        let id = job["id"].as_str().expect("an id");
        let file = mesh.dir().join("receipts.cbor");
        let path = file.display().to_string();
        mesh.ok(1, &["receipts", "export", id, "-o", &path]);
        let (code, account) = verify(&file);
        assert_eq!(code, Some(0), "{account}");
        let paid = tasks_paid(&account);
        assert!(
            paid >= job["tasks"].as_u64().expect("a count"),
            "each result is paid: {account}"
        );
        fs::remove_file(file).expect("removed");
    }
    assert!(jobs > 0);
    all.iter().for_each(|&peer| drop(audit(&mesh, peer)));
}

#[test]
fn a_damaged_journal_stops_payments_but_not_the_daemon() {
    let mesh = Testnet::start(3);
    run(&mesh, &mesh.dir().join("out"), "0..50");
    mesh.kill(1);
    let path = mesh.home(1).join("journal");
    let mut bytes = fs::read(&path).expect("read");
    bytes[400] ^= 1;
    fs::write(&path, bytes).expect("written");
    let said = mesh.fails(1, 1, &["ledger", "audit"]);
    assert_contains(&said, "journal record ");
    assert_contains(&said, "is damaged");
    let running = mesh.restart_beside(1, 0);
    mesh.wait_until("it has met the others again", || {
        mesh.json(1, &["peers", "list"])
            .as_array()
            .is_some_and(|peers| peers.len() == 2)
    });
    let stopped = mesh.json(1, &["wallet", "balance"])["stopped"].to_string();
    assert_contains(&stopped, "is damaged");
    assert_contains(&stopped, "restore the journal from a backup");
    assert_eq!(
        mesh.json(1, &["status"])["payments_stopped"].to_string(),
        stopped
    );
    let said = mesh.fails(1, 1, &["run", &guest("noop")]);
    assert_contains(&said, "no job can be accepted: ");
    assert_contains(&said, "is damaged");
    // The other peers continue without it.
    mesh.run_small_job(2);
    drop(running);
}

#[test]
fn a_journal_that_cannot_grow_stops_payments_and_work_without_losses() {
    let mesh = Testnet::start(3);
    run(&mesh, &mesh.dir().join("first"), "0..200");
    mesh.wait_until("all books agree", || agree(&mesh, &[0, 1, 2]));
    let before = balances(&mesh, &[0, 2]);
    let len = fs::metadata(mesh.home(0).join("journal"))
        .expect("a journal")
        .len();
    mesh.limit_files(0, Some(len));
    // The fastest bidders win the leases.
    let work_until = |what, holds: &dyn Fn() -> bool| {
        mesh.wait_until(what, || {
            run(
                &mesh,
                &mesh.dir().join(format!("job-{}", mesh.jobs(1).len())),
                "0..50",
            );
            holds()
        });
    };
    work_until("it is paid", &|| {
        mesh.json(0, &["status"])["payments_stopped"].is_string()
    });
    let status = mesh.json(0, &["status"]);
    assert!(
        status["payments_stopped"]
            .to_string()
            .contains("the journal could not be written"),
        "{status}"
    );
    assert_eq!(status["provide"]["active"], false, "{status}");
    let [offers, executed] = ["offers", "work"].map(|key| status[key].clone());
    // The other peers continue without it, and it works for nobody unpaid.
    run(&mesh, &mesh.dir().join("without"), "0..50");
    let status = mesh.json(0, &["status"]);
    assert_eq!(status["offers"]["bid"], offers["bid"]);
    assert_eq!(status["work"]["executed"], executed["executed"]);
    // Free space alone does not help: it is uncertain which of the last records were written.
    mesh.limit_files(0, None);
    assert!(
        mesh.fails(0, 1, &["run", &guest("noop")])
            .contains("no job can be accepted: the journal could not be written")
    );
    // After a restart it knows all it knew, learns what it missed, and works again.
    mesh.kill(0);
    audit(&mesh, 0);
    let running = mesh.restart_beside(0, 1);
    mesh.wait_until("all books agree", || agree(&mesh, &[0, 1, 2]));
    assert_none_fell(&before, &balances(&mesh, &[0, 2]));
    work_until("it works", &|| {
        mesh.json(0, &["status"])["work"]["accepted"].as_u64() > Some(0)
    });
    drop(running);
}

#[test]
fn an_older_copy_of_the_journal_is_noticed() {
    let mesh = Testnet::start(3);
    run(&mesh, &mesh.dir().join("first"), "0..50");
    mesh.kill(1);
    let path = mesh.home(1).join("journal");
    let copy = mesh.dir().join("copy");
    fs::copy(&path, &copy).expect("copied");
    let running = mesh.restart_beside(1, 0);
    run(&mesh, &mesh.dir().join("second"), "0..50");
    mesh.ok(1, &["stop"]);
    drop(running);
    fs::copy(&copy, &path).expect("put back");
    let running = mesh.restart(1);
    let stopped = mesh.json(1, &["wallet", "balance"])["stopped"].to_string();
    assert!(stopped.contains("an older copy was restored"), "{stopped}");
    drop(running);
}

/// The cost of each job of peer 1, and its budget, in atto-credits.
fn spending(mesh: &Testnet) -> BTreeMap<String, (u128, u128)> {
    let ids = mesh
        .jobs(1)
        .into_iter()
        .map(|job| job["id"].as_str().expect("an id").to_owned());
    ids.map(|id| {
        let spending = &mesh.json(1, &["job", "describe", &id])["spending"];
        (id, (amount(&spending["owed"]), amount(&spending["budget"])))
    })
    .collect()
}

#[test]
fn a_job_and_its_reduction_stay_within_the_budget() {
    let mesh = Testnet::start(3);
    // Nine MiB of text are too much for a single run on this device. The reduce program stops after
    // 64 bytes.
    let text = guest("textgen");
    let first = guest("noop");
    let reduce = ["--reduce", &first, "--fan-in", "4"];
    let run = |budget: u128, reduce: &[&str]| {
        let folder = mesh
            .dir()
            .join(format!("out-{budget}"))
            .display()
            .to_string();
        // In nano-credits with nine decimals.
        let budget = format!("{}.{:09}", budget / 1_000_000_000, budget % 1_000_000_000);
        let args = [
            "run", &text, "--range", "0..36", "--budget", &budget, "-o", &folder,
        ];
        let terms = ["--fuel", "50M", "--output-limit", "300KiB"];
        let args = [&args[..], &terms, reduce, &["--", "{index}", "262144"]].concat();
        let output = mesh.command(1, &args).output().expect("it runs");
        (
            output.status.code(),
            String::from_utf8_lossy(&output.stderr).into_owned(),
        )
    };
    let (code, said) = run(1, &[]);
    assert_eq!(code, Some(3), "{said}");
    assert_contains(&said, "the budget covers no task");
    assert!(spending(&mesh).is_empty());

    let budget = 1 << 60;
    let (code, said) = run(budget, &reduce);
    assert_eq!(code, Some(0), "{said}");
    let mut jobs: Vec<(u128, u128)> = spending(&mesh).into_values().collect();
    jobs.sort_unstable_by_key(|(_, budget)| std::cmp::Reverse(*budget));
    let [(tasks, whole), (level, left)] = jobs[..] else {
        panic!("one level: {jobs:?}")
    };
    assert!(tasks > 0 && level > 0 && level <= left, "{jobs:?}");
    assert_eq!(
        (whole, left),
        (budget, budget - tasks),
        "the level has what the tasks have left"
    );
}

#[test]
fn the_expected_cost_includes_the_fee_for_the_program() {
    const BYTES: usize = 8 << 20;
    // 1,000 units of fuel for each byte, at the default price. All tasks together cost less.
    const FEE: u128 = BYTES as u128 * 1000 * 100;
    let mesh = Testnet::start(2);
    let padding = "x".repeat(BYTES);
    let text = format!(
        r#"(module (memory (export "memory") 1) (func (export "_start"))
            (@custom "x" "{padding}"))"#
    );
    let program = mesh.dir().join("padded.wasm").display().to_string();
    fs::write(&program, wat::parse_str(text).expect("a module")).expect("written");
    let run = typed(
        "run {} --range 0..100000 --yes --detach -- {index}",
        &[&program],
    );
    let job = text_of(&mesh.json(0, &run)["id"]);
    let expected = || mesh.json(0, &["job", "describe", &job])["spending"]["expected"].take();
    mesh.wait_until("the job has a forecast", || !expected().is_null());
    let forecast = amount(&expected());
    assert!((FEE..2 * FEE).contains(&forecast), "{forecast}");
}
