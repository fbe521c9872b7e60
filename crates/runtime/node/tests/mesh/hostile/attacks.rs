//! Measures how much one stranger delays an honest newcomer. The same job runs on a mesh of real
//! processes, with and without an attack.
//!
//! `just long attacks` prints a row for each attack. It measures times, so it is not part of the
//! ordinary tests.

#[path = "../../../../network/tests/network/bare.rs"]
mod bare;
#[path = "../../../../../../bin/pocketmesh/tests/harness/process.rs"]
mod process;

use super::{
    hash, in_a_minute,
    lists::Requester,
    mute::{Claimer, TASKS, assign_what_nobody_has, get},
    silent::publish_offer,
    visit,
};
use crate::rig::guest;
use futures::{FutureExt, future::BoxFuture};
use pocketmesh_types::{
    Bytes, Fuel, Hash, JobSpec, OfferId, Output, TaskInput, UnixTime, job::TaskLimits, limits,
};
use pocketmesh_wire::{
    Envelope, Key, Message, Payment,
    message::{Assign, Assigned, OfferClosed},
};
use process::{DAEMON_READY, Killed, TESTNET_READY};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio::{
    runtime::Runtime,
    time::{sleep, timeout},
};

const NETWORK: &str = "testnet";
const PEERS: usize = 4;
/// How long an attack lasts before the honest peer joins.
const HEAD_START: Duration = Duration::from_secs(10);
/// The bytes that are added to a program, so that downloading it takes time.
const PROGRAM_BYTES: usize = 4 << 20;
/// With an attack, an honest job may take this many times as long as without it, plus this delay.
const SLOWDOWN_MAX: f64 = 1.5;
const DELAY_MAX: Duration = Duration::from_secs(5);

/// Attacks until it is dropped.
type Attack = fn(Vec<String>) -> BoxFuture<'static, ()>;

const ATTACKS: [(&str, Attack); 9] = [
    ("offers whose bids are not answered", |mesh| {
        unanswered_offers(mesh).boxed()
    }),
    ("inputs that nobody gives", |mesh| {
        missing_inputs(mesh).boxed()
    }),
    ("outputs that nobody gives", |mesh| {
        missing_outputs(mesh).boxed()
    }),
    ("new addresses all the time", |mesh| {
        new_addresses(mesh).boxed()
    }),
    ("tasks without an end", |mesh| endless_tasks(mesh).boxed()),
    ("messages of no use", |mesh| useless_messages(mesh).boxed()),
    ("gossip with attachments", |mesh| {
        padded_gossip(mesh).boxed()
    }),
    ("gossip under new names", |mesh| new_names(mesh).boxed()),
    ("downloads of a program", |mesh| downloads(mesh).boxed()),
];

/// Two peers publish offers, each at the rate that one author is allowed.
async fn unanswered_offers(mesh: Vec<String>) {
    let (first, _events, _) = visit(NETWORK, [100; 32], &mesh).await;
    let (second, _events, _) = visit(NETWORK, [101; 32], &mesh).await;
    for number in 0..u64::MAX {
        publish_offer(&first, 100, number).await;
        publish_offer(&second, 101, number).await;
        sleep(Duration::from_millis(500)).await;
    }
}

async fn missing_inputs(mesh: Vec<String>) {
    let mut requester = Requester::visit(NETWORK, 102, &mesh).await;
    let job = JobSpec {
        tasks: TASKS,
        ..requester.job("noop", Output::default())
    };
    let leases = requester.grant(&job).await;
    // The workers need time to fetch the program, which is served.
    let _ = timeout(HEAD_START / 2, async {
        loop {
            requester.hear().await;
        }
    })
    .await;
    requester.mute = Some(Vec::new());
    assign_what_nobody_has(&requester, &leases);
    loop {
        requester.hear().await;
    }
}

async fn missing_outputs(mesh: Vec<String>) {
    let (handle, events, _) = visit(NETWORK, [103; 32], &mesh).await;
    Claimer::new(handle, events, [103; 32]).work().await;
}

async fn new_addresses(mesh: Vec<String>) {
    loop {
        bare::push_addresses(NETWORK, mesh[0].parse().expect("an address"), u32::MAX).await;
        // This is the rate at which one public prefix may connect. Peers on this machine have no
        // such limit.
        sleep(Duration::from_secs(1)).await;
    }
}

async fn endless_tasks(mesh: Vec<String>) {
    let mut requester = Requester::visit(NETWORK, 104, &mesh).await;
    let limits = TaskLimits {
        fuel: Fuel(limits::TASK_FUEL_MAX),
        wall_ms: 600_000,
        ..TaskLimits::default()
    };
    let args = ["0", "2", "4000000000"].map(Into::into).to_vec();
    let job = JobSpec {
        tasks: TASKS,
        limits,
        args,
        ..requester.job("primes", Output::default())
    };
    let assigned = |task| Assigned {
        task,
        input: TaskInput::Inline(Bytes::default()),
        checkpoint: None,
    };
    let tasks: Vec<Assigned> = (0..TASKS).map(assigned).collect();
    for (worker, lease) in requester.grant(&job).await {
        let tasks = tasks.clone();
        requester.send(worker, &Assign { lease, tasks }.into());
    }
    loop {
        requester.hear().await;
    }
}

/// How a message is sent.
#[derive(Clone, Copy, PartialEq)]
enum Way {
    Direct,
    Gossip,
}

/// Sends the messages that `make` returns, at this rate. If the peer is disconnected, it comes back
/// under another name.
async fn flood(mesh: Vec<String>, way: Way, per_second: u32, make: fn(&Key, u64) -> Vec<u8>) {
    const AT_ONCE: u32 = 20;
    let mut number = 0;
    for name in 0..u64::MAX {
        let seed = hash(&format!("flood {name}")).0;
        let (handle, _events, peers) = visit(NETWORK, seed, &mesh[..1]).await;
        let key = Key::from_seed(&seed);
        while handle
            .peers()
            .await
            .expect("it runs")
            .iter()
            .any(|info| info.peer == peers[0])
        {
            for _ in 0..AT_ONCE {
                number += 1;
                let bytes = make(&key, number);
                // A queue may be full, and a message may be refused. More of them follow.
                match way {
                    Way::Direct => drop(handle.send(peers[0], bytes)),
                    Way::Gossip => drop(handle.publish([0; 32], 0, bytes).await),
                }
            }
            sleep(Duration::from_secs(1) * AT_ONCE / per_second).await;
        }
        handle.shutdown().await;
    }
}

/// Each message is long, and costs its receiver a signature check.
async fn useless_messages(mesh: Vec<String>) {
    let payment = |key: &Key, _| {
        let payment = Payment {
            statements: vec![Bytes(vec![7; 250]); 65],
        };
        Envelope::seal(&payment.into(), vec![], key).encode()
    };
    flood(mesh, Way::Direct, 10_000, payment).await;
}

/// Returns the same message for a minute.
fn closed(number: u64) -> Message {
    let expires = UnixTime(in_a_minute().0.next_multiple_of(60_000));
    OfferClosed {
        offer: OfferId(Hash::of(&number.to_le_bytes())),
        depth: 0,
        expires,
    }
    .into()
}

async fn padded_gossip(mesh: Vec<String>) {
    let padded = |key: &Key, number: u64| {
        Envelope::seal(&closed(0), vec![Bytes(number.to_le_bytes().to_vec())], key).encode()
    };
    flood(mesh, Way::Gossip, 2_000, padded).await;
}

async fn new_names(mesh: Vec<String>) {
    let renamed = |_: &Key, number: u64| {
        let key = Key::from_seed(&Hash::of(&number.to_le_bytes()).0);
        Envelope::seal(&closed(number), vec![], &key).encode()
    };
    flood(mesh, Way::Gossip, 400, renamed).await;
}

async fn downloads(mesh: Vec<String>) {
    let (handle, _events, peers) = visit(NETWORK, [105; 32], &mesh).await;
    let program = filled("warm-up");
    loop {
        for &peer in &peers {
            drop(get(&handle, peer, Output::of(&program)).await);
        }
    }
}

/// A program that no peer has yet: the prime counter with an additional section that contains
/// `text`.
fn filled(text: &str) -> Vec<u8> {
    let mut content = vec![4];
    content.extend(b"text");
    content.extend(text.bytes().cycle().take(PROGRAM_BYTES));
    let mut program = guest("primes");
    program.push(0);
    let mut len = content.len();
    while len >= 128 {
        program.push(len as u8 | 128);
        len >>= 7;
    }
    program.push(len as u8);
    program.extend(content);
    program
}

/// Starts the release binary, whose warnings about the attack would break up the table.
fn start(dir: &Path, args: &[&str], marker: &str) -> Killed {
    Killed::start(binary(dir, args).stderr(Stdio::null()), marker)
}

/// The test's binary is one folder below it.
fn binary(dir: &Path, args: &[&str]) -> Command {
    let test = std::env::current_exe().expect("this test's path");
    let mut command = Command::new(
        test.ancestors()
            .nth(2)
            .expect("the target folder")
            .join("pocketmesh"),
    );
    command
        .arg("--data-dir")
        .arg(dir)
        .args(args)
        .stdin(Stdio::null());
    command
}

/// A testnet whose processor time and memory are measured.
struct Measured {
    folder: TempDir,
    addresses: Vec<String>,
    pids: Vec<String>,
    _process: Killed,
}

/// The cost of a job: the time from the start of its requester's daemon to the job's end, and the
/// highest processor time and memory among the other daemons.
struct Took {
    time: Duration,
    cpu: Duration,
    memory: u64,
}

impl Measured {
    fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let net = folder.path().join("net").display().to_string();
        let args = ["testnet", "--peers", &PEERS.to_string(), "--dir", &net];
        let process = start(folder.path(), &args, TESTNET_READY);
        let home = |peer: usize| PathBuf::from(&net).join(format!("peer-{peer}"));
        let address = |peer: usize| {
            let status = binary(&home(peer), &["--json", "status"])
                .output()
                .expect("a status")
                .stdout;
            let status: serde_json::Value = serde_json::from_slice(&status).expect("JSON");
            status["addresses"][0]
                .as_str()
                .expect("it listens")
                .to_owned()
        };
        let pid = |peer: usize| {
            fs::read_to_string(home(peer).join("lock"))
                .expect("a lock")
                .trim()
                .to_owned()
        };
        let addresses = (0..PEERS).map(address).collect();
        let pids = (0..PEERS).map(pid).collect();
        Self {
            folder,
            addresses,
            pids,
            _process: process,
        }
    }

    /// A new peer joins the mesh, runs a job, and leaves.
    fn run(&self, name: &str) -> Took {
        let home = self.folder.path().join(name);
        let program = self.folder.path().join(format!("{name}.wasm"));
        fs::write(&program, filled(name)).expect("written");
        let program = program.display().to_string();
        let out = home.join("result").display().to_string();
        assert!(
            binary(&home, &["init", "--network", NETWORK])
                .output()
                .expect("init")
                .status
                .success()
        );
        for pid in &self.pids {
            // Resets the process's peak of memory.
            fs::write(format!("/proc/{pid}/clear_refs"), "5").expect("a process of ours");
        }
        let cpu = self.cpu();
        let began = Instant::now();
        let listen = [
            "daemon",
            "--no-mdns",
            "--listen",
            "/ip4/127.0.0.1/tcp/0",
            "--bootstrap",
            &self.addresses[0],
        ];
        let _daemon = start(&home, &listen, DAEMON_READY);
        let args = [
            "run", &program, "--range", "0..400", "-o", &out, "--", "{index}", "2000000", "40000",
        ];
        let ended = binary(&home, &args).output().expect("run");
        assert!(
            ended.status.success(),
            "{}",
            String::from_utf8_lossy(&ended.stderr)
        );
        let time = began.elapsed();
        let cpu = self
            .cpu()
            .into_iter()
            .zip(cpu)
            .map(|(after, before)| after - before)
            .max()
            .unwrap_or_default();
        Took {
            time,
            cpu,
            memory: self
                .pids
                .iter()
                .map(|pid| peak(pid))
                .max()
                .unwrap_or_default(),
        }
    }

    /// The processor time of each daemon, without its executors. Linux counts it in hundredths of a
    /// second.
    fn cpu(&self) -> Vec<Duration> {
        let of = |pid: &String| {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("it lives");
            let (_, fields) = stat.rsplit_once(')').expect("a name");
            let ticks = fields
                .split_whitespace()
                .skip(11)
                .take(2)
                .filter_map(|field| field.parse::<u64>().ok());
            Duration::from_millis(10 * ticks.sum::<u64>())
        };
        self.pids.iter().map(of).collect()
    }
}

/// The peak of a process's memory, in bytes.
fn peak(pid: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("it lives");
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .expect("a peak");
    line.trim()
        .trim_end_matches(" kB")
        .parse::<u64>()
        .expect("a number")
        << 10
}

#[test]
#[ignore = "measures times: `just long attacks`"]
fn no_stranger_delays_an_honest_job_by_much() {
    let wanted = std::env::var("POCKETMESH_ATTACK").unwrap_or_default();
    let mut delayed = Vec::new();
    println!("{:36} {:>22} {:>22}", "", "without", "beside it");
    println!("{:36} {}", "attack", "   time    cpu   memory".repeat(2));
    for (name, attack) in ATTACKS
        .into_iter()
        .filter(|(name, _)| name.contains(&wanted))
    {
        let mesh = Measured::start();
        mesh.run("warm-up");
        let control = mesh.run("control");
        let attackers = Runtime::new().expect("a runtime");
        let attacking = attackers.spawn(attack(mesh.addresses.clone()));
        let ended = attackers.block_on(async { timeout(HEAD_START, attacking).await });
        assert!(ended.is_err(), "{name}: the attack has ended: {ended:?}");
        let beside = mesh.run("beside");
        attackers.shutdown_background();
        let row = |took: &Took| {
            format!(
                "{:5.1} s {:4.1} s {:4} MiB",
                took.time.as_secs_f64(),
                took.cpu.as_secs_f64(),
                took.memory >> 20
            )
        };
        println!("{name:36} {} {}", row(&control), row(&beside));
        if beside.time > control.time.mul_f64(SLOWDOWN_MAX) + DELAY_MAX {
            delayed.push(name);
        }
    }
    assert!(delayed.is_empty(), "{delayed:?}");
}
