//! The memory of daemons, as the operating system reports it, at rest and under hostile programs.

use super::hostile::programs;
use crate::program::typed;
use crate::rig::{Testnet, guest};
use std::fs;

/// How much a daemon's memory may grow, whatever it has to run or to forward.
const GROWTH_BYTES_MAX: u64 = 24 << 20;
/// What a new daemon may hold besides mapped files. It needs 5 MiB, and 20 more if sled's empty
/// histograms are cleared byte by byte, as they are if sled is optimised for size.
const START_BYTES_MAX: u64 = 16 << 20;
const PEERS: usize = 3;

/// A mesh that has finished one job, with the memory that each daemon used until then.
struct Measured {
    mesh: Testnet,
    start: Vec<(u32, u64)>,
}

impl Measured {
    /// `None` if the system does not report memory.
    fn start() -> Option<Self> {
        let mesh = Testnet::start_cold(PEERS);
        let line = "run {} --range 0..40 -- {index} 1000 10";
        mesh.ok(1, &typed(line, &[&guest("primes")]));
        let start: Option<Vec<_>> = (0..PEERS)
            .map(|peer| mesh.pid(peer))
            .map(|pid| Some((pid, without_files(pid, restart_peak(pid)?)?)))
            .collect();
        if start.is_none() {
            crate::skip::because("needs /proc");
        }
        Some(Self {
            mesh,
            start: start?,
        })
    }

    /// How much each daemon's peak has grown since it was last reset.
    fn growths(&self) -> Vec<u64> {
        let grown = |&(pid, start): &(u32, u64)| {
            let peak = peak(pid).and_then(|peak| without_files(pid, peak));
            peak.expect("it lives").saturating_sub(start)
        };
        self.start.iter().map(grown).collect()
    }
}

/// The pages of the binary, with its built-in programs, are read when they are first used.
fn without_files(pid: u32, bytes: u64) -> Option<u64> {
    Some(bytes.saturating_sub(bytes_in_status(pid, "RssFile:")?))
}

#[test]
fn a_daemon_starts_small() {
    let mesh = Testnet::start(2);
    match bytes_in_status(mesh.pid(0), "RssAnon:") {
        Some(bytes) => assert!(bytes <= START_BYTES_MAX, "{bytes} bytes"),
        None => crate::skip::because("needs /proc"),
    }
}

#[test]
fn no_hostile_program_makes_a_daemon_grow() {
    let Some(measured) = Measured::start() else {
        return;
    };
    let mesh = &measured.mesh;
    let mut most = 0;
    for (number, (name, wasm)) in programs().into_iter().enumerate() {
        let program = mesh.dir().join("hostile.wasm");
        let out = mesh.dir().join(number.to_string());
        fs::write(&program, wasm).expect("written");
        for &(pid, _) in &measured.start {
            restart_peak(pid);
        }
        // The result does not matter here: the job only has to end.
        let program = program.to_string_lossy();
        let out = out.to_string_lossy();
        let output = mesh
            .run(1, &[&program, "--replicas", "2", "-o", &out], &[])
            .wait_with_output()
            .expect("run ends");
        let growths = measured.growths();
        let said = String::from_utf8_lossy(&output.stderr)
            .lines()
            .last()
            .unwrap_or_default()
            .to_owned();
        println!(
            "{name}: grown by {:?} KiB ({said})",
            growths.iter().map(|bytes| bytes >> 10).collect::<Vec<_>>()
        );
        most = growths.into_iter().fold(most, u64::max);
    }
    println!("the most that a daemon has grown by: {} KiB", most >> 10);
    assert!(
        most <= GROWTH_BYTES_MAX,
        "a daemon has grown by {most} bytes"
    );
}

#[test]
fn a_large_standard_input_makes_no_daemon_grow() {
    let Some(measured) = Measured::start() else {
        return;
    };
    let mesh = &measured.mesh;
    let input = mesh.dir().join("input");
    fs::write(
        &input,
        "a few words, many times over\n"
            .repeat((48 << 20) / 29)
            .as_bytes(),
    )
    .expect("written");
    let line = "run {} -i {} --replicas 2";
    mesh.ok(
        1,
        &typed(line, &[&guest("wordcount"), &input.to_string_lossy()]),
    );
    let growths = measured.growths();
    println!(
        "grown by {:?} KiB",
        growths.iter().map(|bytes| bytes >> 10).collect::<Vec<_>>()
    );
    assert!(
        growths.iter().all(|&bytes| bytes <= GROWTH_BYTES_MAX),
        "{growths:?}"
    );
}

/// Resets the peak memory of a process, where the system supports it. Returns the peak so far.
pub fn restart_peak(pid: u32) -> Option<u64> {
    drop(fs::write(format!("/proc/{pid}/clear_refs"), "5"));
    peak(pid)
}

/// The peak resident memory of a process, in bytes.
pub fn peak(pid: u32) -> Option<u64> {
    bytes_in_status(pid, "VmHWM:")
}

/// A field of the status of a process, in bytes.
pub fn bytes_in_status(pid: u32, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    line.trim()
        .strip_suffix(" kB")?
        .parse::<u64>()
        .ok()
        .map(|kib| kib << 10)
}
