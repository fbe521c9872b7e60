//! Executor processes as the operating system sees them: they can be killed, are replaced, and hold
//! no secrets.

use super::{PRIMES, primes_expected};
use crate::program::typed;
use crate::rig::{Testnet, assert_succeeded, guest};
use std::{
    fs::{self, File},
    io::{Read, Seek, SeekFrom},
    os::unix::fs::MetadataExt,
    process::Command,
};

/// Memory is read in pieces of this size, which overlap.
const PIECE_BYTES: usize = 1 << 20;

#[test]
fn a_killed_executor_costs_no_task_and_blames_nobody() {
    let mesh = Testnet::start(3);
    let out = mesh.dir().join("out");
    let line = "{} --range 0..240 -o {}";
    let run = mesh.run(
        1,
        &typed(line, &[&guest("primes"), &out.to_string_lossy()]),
        &PRIMES,
    );
    let mut killed = 0;
    for done in [20, 60, 100, 140] {
        mesh.wait_for_done(1, done);
        for worker in [0, 2] {
            let executors = executors_of(&mesh, worker);
            killed += executors.into_iter().filter(|&pid| kill(pid)).count();
        }
    }
    assert!(killed > 0, "there were executors to be killed");
    let output = run.wait_with_output().expect("run ends");
    assert_succeeded(&output);
    assert_eq!(
        fs::read(out.join("stdout")).expect("a result"),
        primes_expected(240)
    );
    let id = mesh.only_job(1)["id"].as_str().expect("an id").to_owned();
    let job = mesh.json(1, &["job", "describe", &id]);
    for worker in job["workers"].as_array().expect("workers") {
        assert_eq!(worker["voided"], 0, "{worker}");
        // `late` is no blame: a second copy of a task may overtake the one that starts again.
        let peer = worker["peer"].as_str().expect("an id");
        let seen = mesh.json(1, &["reputation", "show", peer]);
        assert_eq!([&seen["failed"], &seen["refuted"]], [0, 0], "{seen}");
        assert!(
            ["active", "finished"].contains(&worker["state"].as_str().expect("a state")),
            "{worker}"
        );
    }
}

#[test]
fn an_executor_holds_no_byte_of_the_key() {
    let mesh = Testnet::start(3);
    mesh.ok(
        1,
        &[&["run", &guest("primes"), "--range", "0..8"], &PRIMES[..]].concat(),
    );
    let key = fs::read(mesh.home(2).join("identity.key")).expect("a key");
    let Some(holds) = memory_holds(mesh.pid(2), &key) else {
        crate::skip::because("needs root, to read a daemon's memory");
        return;
    };
    assert!(
        holds,
        "the daemon itself holds its key, so the search can find it"
    );
    let executors = executors_of(&mesh, 2);
    assert!(!executors.is_empty(), "a worker has executors");
    for pid in executors {
        match memory_holds(pid, &key) {
            Some(holds) => assert!(!holds, "executor {pid} holds the key"),
            // An idle executor may have ended meanwhile, and then has no memory.
            None if super::memory::peak(pid).is_none() => {}
            None => crate::skip::because("needs root, to read an executor's memory"),
        }
    }
}

/// The daemon's memory holds its key.
#[test]
fn a_daemon_leaves_no_core_dump_and_its_memory_is_private() {
    let mesh = Testnet::start(2);
    let pid = mesh.pid(1);
    let Ok(limits) = fs::read_to_string(format!("/proc/{pid}/limits")) else {
        return crate::skip::because("needs /proc");
    };
    let core = limits
        .lines()
        .find(|line| line.starts_with("Max core file size"))
        .expect("a limit");
    assert_eq!(
        core.split_whitespace().skip(4).take(2).collect::<Vec<_>>(),
        ["0", "0"],
        "{core}"
    );
    // The kernel gives the files of a protected process to root, whoever runs it. Root itself sees
    // no difference.
    let owner = fs::metadata(format!("/proc/{pid}/environ"))
        .expect("it runs")
        .uid();
    assert_eq!(owner, 0);
}

/// The executor processes of a peer.
fn executors_of(mesh: &Testnet, peer: usize) -> Vec<u32> {
    let daemon = mesh.pid(peer);
    let processes = fs::read_dir("/proc").expect("a process list").flatten();
    let pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|&pid| parent_of(pid) == Some(daemon)).collect()
}

/// The fourth field of `/proc/PID/stat`. The second field is in brackets and may contain anything.
fn parent_of(pid: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(')')?
        .1
        .split_whitespace()
        .nth(1)?
        .parse()
        .ok()
}

fn kill(pid: u32) -> bool {
    Command::new("kill")
        .args(["-9", &pid.to_string()])
        .status()
        .is_ok_and(|status| status.success())
}

/// Whether a process has these bytes anywhere in its memory; `None` if it may not be read.
fn memory_holds(pid: u32, bytes: &[u8]) -> Option<bool> {
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).ok()?;
    let mut memory = File::open(format!("/proc/{pid}/mem")).ok()?;
    let readable = maps.lines().filter(|line| {
        line.split(' ')
            .nth(1)
            .is_some_and(|access| access.starts_with('r'))
    });
    let ranges = readable.filter_map(|line| {
        let (start, end) = line.split(' ').next()?.split_once('-')?;
        Some((
            u64::from_str_radix(start, 16).ok()?,
            u64::from_str_radix(end, 16).ok()?,
        ))
    });
    Some(
        ranges
            .into_iter()
            .any(|range| range_holds(&mut memory, range, bytes)),
    )
}

fn range_holds(memory: &mut File, (start, end): (u64, u64), bytes: &[u8]) -> bool {
    let mut piece = vec![0; PIECE_BYTES];
    let mut at = start;
    while at < end {
        let len = PIECE_BYTES.min((end - at) as usize);
        // Some ranges belong to the kernel and cannot be read.
        if memory.seek(SeekFrom::Start(at)).is_err()
            || memory.read_exact(&mut piece[..len]).is_err()
        {
            return false;
        }
        if memchr::memmem::find(&piece[..len], bytes).is_some() {
            return true;
        }
        at += (len.saturating_sub(bytes.len()).max(1)) as u64;
        if len < PIECE_BYTES {
            break;
        }
    }
    false
}
