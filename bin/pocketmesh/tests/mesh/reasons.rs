//! Why nobody works on a job, as the owners on both sides read it. specs/reasons.md.

use super::checks::plant;
use crate::program::assert_contains;
use crate::rig::{Killed, Testnet, command, guest};
use std::{cell::Cell, fs, process::Command};

/// The page that lists all reasons with their texts.
const PAGE: &str = include_str!("../../../../specs/reasons.md");
const WORKERS: [usize; 2] = [0, 2];
const REQUESTER: usize = 1;

/// Settings with which a worker does not bid: the code of the reason, the section and the lines.
const SETTINGS: [(&str, &str, &str); 7] = [
    ("paused", "[provide]", "enabled = false"),
    ("disk_full", "[storage]", "keep_free = \"1000 TiB\""),
    ("price_too_low", "[provide]", "price = 1200"),
    ("bytes_price_too_low", "[provide]", "floor_per_gib = 30000"),
    (
        "memory_too_large",
        "[provide]",
        "cores = 1\nmemory = \"64 MiB\"",
    ),
    ("time_too_long", "[provide]", "max_task_time = \"1m\""),
    ("no_credit", "[provide]", "unpaid = \"none\""),
];

/// The sentences of a reason with their next steps, in the order of the page's tables.
fn texts(code: &str) -> Vec<String> {
    let start = format!("| `{code}` | ");
    PAGE.lines()
        .filter_map(|line| line.strip_prefix(&start)?.strip_suffix(" |"))
        .map(|cells| cells.replace(" | ", ": "))
        .collect()
}

/// Adds lines to a section of a peer's configuration.
fn configure(mesh: &Testnet, peer: usize, usual: &str, section: &str, lines: &str) {
    let text = usual.replacen(section, &format!("{section}\n{lines}"), 1);
    fs::write(mesh.home(peer).join("config.toml"), text).expect("written");
}

fn configuration(mesh: &Testnet, peer: usize) -> String {
    fs::read_to_string(mesh.home(peer).join("config.toml")).expect("a configuration")
}

/// Submits a job, and returns its id.
fn submit(mesh: &Testnet, args: &[&str]) -> String {
    let run = [&["run", "--id-only"], args].concat();
    let id = String::from_utf8(mesh.ok(REQUESTER, &run).stdout).expect("an id");
    id.trim().to_owned()
}

/// Waits until the newest job waits for this reason, and returns what its owner reads.
fn standing(mesh: &Testnet, code: &str) -> String {
    let message = Cell::new(None);
    mesh.wait_until(code, || {
        let job = mesh.only_job(REQUESTER);
        message.set(job["message"].as_str().map(str::to_owned));
        job["waits_for"] == code
    });
    message.take().expect("a text")
}

fn wait_for_peers(mesh: &Testnet, count: u64) {
    mesh.wait_until("the peers are connected", || {
        mesh.json(REQUESTER, &["status"])["peers"] == count
    });
}

fn shown(mesh: &Testnet, peer: usize, command: &str) -> String {
    let output = mesh.command(peer, &[command]).output().expect("it runs");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn a_job_that_runs_here_says_why_nobody_helps() {
    let mesh = Testnet::start(2);
    wait_for_peers(&mesh, 1);
    // Given to `command`, `run` would leave all tasks to others.
    let run = "run --id-only --timeout 2h --range 0..1000000 builtin:primes -- 0 20000000 1000";
    let submitted = mesh.command(REQUESTER, &[]).args(run.split(' ')).output();
    assert!(submitted.unwrap().status.success());
    mesh.wait_until("the peer has refused", || {
        mesh.only_job(REQUESTER)["refused_for"] == "time_too_long"
    });
    let job = mesh.only_job(REQUESTER);
    assert!(job["waits_for"].is_null(), "{job}");
    assert_contains(&job["message"].to_string(), "--timeout");
}

#[test]
fn both_owners_read_why_nobody_bids() {
    let mesh = Testnet::start(3);
    let usual = WORKERS.map(|worker| configuration(&mesh, worker));
    let mut daemons: Vec<Killed> = Vec::new();
    for (code, section, lines) in SETTINGS {
        for (worker, usual) in WORKERS.into_iter().zip(&usual) {
            mesh.kill(worker);
            configure(&mesh, worker, usual, section, lines);
            daemons.push(mesh.restart_beside(worker, REQUESTER));
        }
        wait_for_peers(&mesh, 2);
        let memory = if code == "memory_too_large" {
            "1GiB"
        } else {
            "64MiB"
        };
        let job = submit(&mesh, &[&guest("noop"), "--memory", memory]);
        let [to_requester, to_worker, ..] = &texts(code)[..] else {
            panic!("specs/reasons.md has no two texts for {code}");
        };
        let message = format!("no peer bids: {to_requester}");
        mesh.wait_until(code, || mesh.only_job(REQUESTER)["message"] == message);
        assert_eq!(standing(&mesh, code), message);
        for worker in WORKERS {
            for command in ["status", "doctor"] {
                let text = shown(&mesh, worker, command);
                assert!(
                    to_worker.split(": ").all(|part| text.contains(part)),
                    "{code}: {text}"
                );
            }
        }
        mesh.ok(REQUESTER, &["job", "stop", &job]);
    }
}

#[test]
fn peers_that_hang_are_told_apart_from_peers_that_refuse() {
    let mesh = Testnet::start(3);
    let pids = WORKERS.map(|worker| mesh.pid(worker).to_string());
    let signal = |name| {
        let status = Command::new("kill").arg(name).args(&pids).status();
        assert!(status.expect("kill runs").success());
    };
    signal("-STOP");
    submit(&mesh, &[&guest("primes"), "--", "0", "100", "10"]);
    let said = standing(&mesh, "no_answer");
    signal("-CONT");
    let listed = texts("no_answer");
    let advice = listed[0].split_once(':').expect("advice").1;
    assert!(said.starts_with("no peer has answered"), "{said}");
    assert!(said.ends_with(advice), "{said}");
    assert_eq!(mesh.wait_for_end(REQUESTER)["state"], "complete");
}

/// Restarts a peer with a storage quota of 3 MiB.
fn with_small_quota(mesh: &Testnet, peer: usize, beside: usize) -> Killed {
    let usual = configuration(mesh, peer);
    mesh.kill(peer);
    configure(mesh, peer, &usual, "[storage]", "quota = \"3 MiB\"");
    mesh.restart_beside(peer, beside)
}

#[test]
fn a_job_says_that_the_quota_is_full_and_continues_when_there_is_room() {
    let mesh = Testnet::start(3);
    let _requester = with_small_quota(&mesh, REQUESTER, WORKERS[0]);
    // A job that runs on this device, unless the flags say otherwise.
    let write = |seed, flags: &[&str]| {
        let mut run = command();
        run.arg("--data-dir").arg(mesh.home(REQUESTER));
        run.args(["run", "--id-only", &guest("textgen")])
            .args(flags);
        let output = run.args(["--", seed, "2000000"]).output().expect("it runs");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    let mut unfetched = write("1", &[]);
    mesh.wait_for_end(REQUESTER);
    for (seed, flags) in [("2", &[][..]), ("3", &["--mesh", "--replicas", "1"])] {
        let waiting = write(seed, flags);
        let said = standing(&mesh, "quota_full");
        let listed = texts("quota_full");
        let advice = listed[0].rsplit_once(':').expect("advice").1;
        assert_contains(&said, "of 3 MiB");
        assert!(said.ends_with(advice), "{said}");
        mesh.ok(REQUESTER, &["job", "rm", &unfetched]);
        assert_eq!(mesh.wait_for_end(REQUESTER)["state"], "complete");
        unfetched = waiting;
    }
}

#[test]
fn workers_without_room_do_not_blame_the_requester() {
    let mesh = Testnet::start(3);
    let _workers = WORKERS.map(|worker| with_small_quota(&mesh, worker, REQUESTER));
    let file = mesh.dir().join("large");
    fs::write(&file, vec![7; 4 << 20]).expect("written");
    submit(
        &mesh,
        &[&guest("noop"), "-i", &format!("{}:large", file.display())],
    );
    let said = standing(&mesh, "workers_left");
    assert_contains(&said, "has no room for the program or its files");
}

#[test]
fn two_devices_with_one_identity_are_both_told_and_a_restarted_one_is_not() {
    let mesh = Testnet::start(3);
    let [neighbour, copy] = WORKERS;
    let is_told = |peer| mesh.json(peer, &["status"])["identity_elsewhere"] == true;
    mesh.kill(copy);
    mesh.kill(REQUESTER);
    let _original = mesh.restart_beside(REQUESTER, neighbour);
    wait_for_peers(&mesh, 1);
    assert!(!is_told(REQUESTER));
    let key = |peer| mesh.home(peer).join("identity.key");
    fs::copy(key(REQUESTER), key(copy)).expect("copied");
    fs::remove_file(mesh.home(copy).join("journal")).expect("removed");
    let _copy = mesh.restart_beside(copy, neighbour);
    mesh.wait_until("both are told", || is_told(REQUESTER) && is_told(copy));
    for command in ["status", "doctor"] {
        let text = shown(&mesh, copy, command);
        assert!(text.contains("another device has the identity"), "{text}");
    }
    assert!(!is_told(neighbour));
}

#[test]
fn a_requester_reads_what_its_job_lacks() {
    let mesh = Testnet::start(3);
    let job = submit(&mesh, &[&guest("noop"), "--replicas", "3"]);
    assert_eq!(
        standing(&mesh, "few_workers"),
        texts("few_workers")[0].replace("1 of the 2", "2 of the 3")
    );
    mesh.ok(REQUESTER, &["job", "stop", &job]);

    let liars = WORKERS.map(|worker| plant(&mesh, worker, "wrong"));
    wait_for_peers(&mesh, 2);
    let primes = guest("primes");
    let args = [
        primes.as_str(),
        "--range",
        "0..4000",
        "--replicas",
        "2",
        "--",
    ];
    let job = submit(&mesh, &[&args[..], &["{index}", "1000", "10"]].concat());
    assert_eq!(standing(&mesh, "distrusted"), texts("distrusted")[0]);
    mesh.ok(REQUESTER, &["job", "stop", &job]);

    WORKERS.iter().for_each(|&worker| mesh.kill(worker));
    drop(liars);
    wait_for_peers(&mesh, 0);
    let said = mesh.fails(REQUESTER, 3, &["run", &guest("noop"), "--deadline", "2s"]);
    assert!(
        said.contains("1 task without a final result when the deadline passed; no peer"),
        "{said}"
    );
    submit(&mesh, &[&guest("noop")]);
    assert!(standing(&mesh, "no_peers").starts_with(&texts("no_peers")[0]));
    let tried = format!("{}; the last attempt failed: no peer", texts("no_peers")[0]);
    mesh.wait_until("it has tried to reach the others", || {
        let job = mesh.only_job(REQUESTER);
        job["message"].as_str().expect("a text").starts_with(&tried)
    });
    for command in ["status", "doctor"] {
        let text = shown(&mesh, REQUESTER, command);
        assert!(text.contains("no peer could be reached at"), "{text}");
    }

    let usual = configuration(&mesh, REQUESTER);
    mesh.kill(REQUESTER);
    let lines = "keep_free = \"1000 TiB\"";
    configure(&mesh, REQUESTER, &usual, "[storage]", lines);
    let requester = mesh.restart(REQUESTER);
    assert_eq!(
        standing(&mesh, "disk_full_here"),
        texts("disk_full_here")[0]
    );
    drop(requester);
}
