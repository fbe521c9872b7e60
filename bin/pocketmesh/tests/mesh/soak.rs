//! Daemons that run small jobs for a long time do not grow without end. specs/performance.md §4.

use super::memory::bytes_in_status;
use crate::program::names;
use crate::rig::Testnet;
use std::time::{Duration, Instant};

const PEERS: usize = 4;
/// The time between two jobs. A daemon then takes a checkpoint about every twenty minutes.
const PACE: Duration = Duration::from_millis(500);
const MINUTE: Duration = Duration::from_secs(60);
/// How much a daemon may exceed, in the last third of the run, the most that it had before.
const GROWTH_BYTES_MAX: u64 = 2 << 20;

#[test]
#[ignore = "a measurement of an hour: `just long soak`"]
#[expect(clippy::disallowed_methods, reason = "the jobs keep a steady pace")]
fn memory_levels_off_under_small_jobs() {
    let minutes = std::env::var("POCKETMESH_MINUTES").map_or(Ok(60), |text| text.parse());
    let minutes: usize = minutes.expect("a number of minutes");
    let mesh = Testnet::start(PEERS);
    let mut samples: [Vec<u64>; PEERS] = Default::default();
    let mut jobs = 0;
    println!("minute   jobs   for each daemon: anonymous RSS in MiB (checkpoints)");
    for minute in 1..=minutes {
        let began = Instant::now();
        while began.elapsed() < MINUTE {
            let next = Instant::now() + PACE;
            mesh.run_small_job(jobs % PEERS);
            jobs += 1;
            std::thread::sleep(next.saturating_duration_since(Instant::now()));
        }
        print!("{minute:6} {jobs:6}");
        for (peer, samples) in samples.iter_mut().enumerate() {
            let bytes = bytes_in_status(mesh.pid(peer), "RssAnon:").expect("Linux reports it");
            samples.push(bytes);
            let mib = bytes as f64 / f64::from(1 << 20);
            print!("   {mib:5.1} ({})", checkpoints(&mesh, peer));
        }
        println!();
    }
    for (peer, samples) in samples.iter().enumerate() {
        let (before, last) = samples.split_at(minutes - minutes / 3);
        let most = |samples: &[u64]| samples.iter().copied().max().unwrap_or(0);
        let growth = most(last).saturating_sub(most(before));
        assert!(growth <= GROWTH_BYTES_MAX, "peer {peer}: {growth} bytes");
    }
}

/// Each checkpoint leaves an old segment of the journal.
fn checkpoints(mesh: &Testnet, peer: usize) -> usize {
    let is_segment = |name: &&String| name.starts_with("journal.0");
    names(&mesh.home(peer)).iter().filter(is_segment).count()
}
