//! Inputs larger than a daemon's memory are split, counted on the mesh, and reduced as a tree,
//! while the memory of all processes is watched.
//!
//! The normal test uses a small text. This command uses 1 GiB: `cargo test --release
//! --test processes -- --ignored --nocapture a_gibibyte`.

use super::memory::{peak, restart_peak};
use crate::program::{list, typed};
use crate::rig::{Testnet, assert_succeeded, guest};
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::Child;
use std::time::{Duration, Instant};

const PEERS: usize = 4;
/// The most memory that any of our processes may use.
const MEMORY_BYTES_MAX: u64 = 150 << 20;
/// Only for a machine that is busy with other things.
const LIMIT: Duration = Duration::from_secs(3_600);
/// The number of different words. Some are much more common than others.
const WORDS: u64 = 20_000;

/// A pseudo-random number generator: xorshift64*.
struct TestRng(u64);

impl TestRng {
    fn roll(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 16
    }
}

/// Writes at least `bytes` of text, line by line. Returns how often each word occurs.
fn write_text(path: &Path, bytes: u64) -> HashMap<u64, u64> {
    let mut file = BufWriter::new(File::create(path).expect("a file"));
    let mut rng = TestRng(7);
    let mut counts = HashMap::new();
    let mut written = 0;
    while written < bytes {
        let mut line = String::new();
        for _ in 0..4 + rng.roll() % 12 {
            // The product of two random numbers makes small numbers common.
            let word = (rng.roll() % WORDS) * (rng.roll() % WORDS) / WORDS;
            *counts.entry(word).or_default() += 1;
            line += &format!("w{word:x} ");
        }
        line.push('\n');
        written += line.len() as u64;
        file.write_all(line.as_bytes()).expect("written");
    }
    file.flush().expect("written");
    counts
}

/// The output that the guest programs produce for these counts.
fn listing(counts: &HashMap<u64, u64>) -> String {
    let mut words: Vec<(String, u64)> = counts
        .iter()
        .map(|(word, count)| (format!("w{word:x}"), *count))
        .collect();
    words.sort_unstable();
    words
        .iter()
        .map(|(word, count)| format!("{count:>7} {word}\n"))
        .collect()
}

/// Waits for a process; returns its peak memory.
fn watch(mesh: &Testnet, child: &mut Child) -> u64 {
    let pid = child.id();
    let most = std::cell::Cell::new(0);
    let child = std::cell::RefCell::new(child);
    mesh.wait_within(LIMIT, "the job has ended", || {
        most.set(most.get().max(peak(pid).unwrap_or(0)));
        child.borrow_mut().try_wait().expect("a process").is_some()
    });
    most.get()
}

fn count_words(mib: u64, lines: u64) {
    let mesh = Testnet::start(PEERS);
    let text = mesh.dir().join("text");
    let out = mesh.dir().join("out");
    let counts = write_text(&text, mib << 20);
    let pids: Vec<u32> = (0..PEERS).map(|peer| mesh.pid(peer)).collect();
    let is_measured = pids.iter().all(|&pid| restart_peak(pid).is_some());
    let program = guest("wordcount");
    let reduce = guest("wordmerge");
    let split = format!("lines={lines}");
    let input = text.to_string_lossy();
    let folder = out.to_string_lossy();
    let args = [
        &program, "-i", &input, "--split", &split, "--reduce", &reduce, "--fan-in", "8", "-o",
        &folder,
    ];
    let began = Instant::now();
    let mut run = mesh.run(1, &args, &[]);
    let client = watch(&mesh, &mut run);
    let output = run.wait_with_output().expect("run ends");
    assert_succeeded(&output);
    let found = fs::read_to_string(out.join("stdout")).expect("a result");
    assert!(found == listing(&counts), "the words are counted right");
    let jobs = mesh.json(1, &["job", "list"]);
    let tasks: Vec<u64> = list(&jobs)
        .iter()
        .filter_map(|job| job["tasks"].as_u64())
        .collect();
    assert!(tasks.len() >= 2, "the reduction was a tree: {jobs}");
    println!(
        "{mib} MiB, tasks by job, the last level first: {tasks:?}, in {:?}",
        began.elapsed()
    );
    if is_measured {
        let peaks: Vec<u64> = pids
            .iter()
            .map(|&pid| peak(pid).expect("it lives"))
            .collect();
        let mib = |bytes: &u64| bytes >> 20;
        println!(
            "peak memory: daemons {:?} MiB, the command {} MiB",
            peaks.iter().map(mib).collect::<Vec<_>>(),
            mib(&client)
        );
        assert!(
            peaks
                .iter()
                .chain([&client])
                .all(|&bytes| bytes < MEMORY_BYTES_MAX),
            "{peaks:?} {client}"
        );
    } else {
        crate::skip::because("needs /proc");
    }
}

#[test]
fn a_text_is_split_counted_and_reduced_as_a_tree() {
    count_words(48, 10_000);
}

#[test]
fn a_reduction_continues_after_its_requester_was_killed() {
    let mesh = Testnet::start(PEERS);
    let text = mesh.dir().join("text");
    let out = mesh.dir().join("out");
    let counts = write_text(&text, 40 << 20);
    let program = guest("wordcount");
    let reduce = guest("wordmerge");
    let input = text.to_string_lossy();
    let args = typed(
        "run {} -i {} --split lines=8000 --reduce {} --fan-in 4 --detach",
        &[&program, &input, &reduce],
    );
    mesh.wait_for_saved_addresses(1);
    mesh.ok(1, &args);
    let id = mesh.only_job(1)["id"].as_str().expect("an id").to_owned();
    mesh.wait_until("a level of the tree is under way", || {
        mesh.jobs(1).len() > 1
    });
    mesh.kill(1);
    let daemon = mesh.restart(1);
    let summary = |mesh: &Testnet| mesh.json(1, &["job", "describe", &id])["summary"].clone();
    mesh.wait_until("the job has ended", || summary(&mesh)["finished"].is_u64());
    mesh.ok(1, &["job", "get", &id, "-o", &out.to_string_lossy()]);
    let found = fs::read_to_string(out.join("stdout")).expect("a result");
    assert!(found == listing(&counts), "the words are counted right");
    let names: Vec<String> = mesh
        .jobs(1)
        .iter()
        .filter_map(|job| Some(job["name"].as_str()?.to_owned()))
        .collect();
    let mut once = names.clone();
    once.sort_unstable();
    once.dedup();
    assert_eq!(once.len(), names.len(), "each level was one job: {names:?}");
    drop(daemon);
}

#[test]
#[ignore = "takes minutes, and some gigabytes of disk"]
fn a_gibibyte_of_text_passes_through_little_memory() {
    count_words(1 << 10, 100_000);
}
