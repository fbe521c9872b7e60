//! Blobs that vanish while a job runs, and full disks: nothing else is lost, and nothing hangs.

use crate::program::{assert_contains, text_of, typed};
use crate::rig::{Killed, Testnet, assert_succeeded, guest};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

/// Lines of text, all different.
fn text(lines: usize) -> String {
    (0..lines)
        .map(|n| format!("line {n} of a text that is counted word by word\n"))
        .collect()
}

/// The blobs of a peer that are larger than `larger_than` bytes.
fn blobs(mesh: &Testnet, peer: usize, larger_than: u64) -> Vec<PathBuf> {
    let entries = |folder: &Path| {
        fs::read_dir(folder)
            .expect("a folder")
            .map(|entry| entry.expect("an entry").path())
    };
    let folders = entries(&mesh.home(peer).join("blobs")).filter(|path| path.is_dir());
    let files = folders.flat_map(|folder| entries(&folder).collect::<Vec<_>>());
    files
        .filter(|path| fs::metadata(path).is_ok_and(|file| file.len() > larger_than))
        .collect()
}

/// Asserts that the counts in a result add up to the words of the text.
fn assert_counted(out: &Path, text: &str) {
    let stdout = fs::read_to_string(out.join("stdout")).expect("a result");
    let count = |line: &str| line.split_whitespace().next()?.parse::<u64>().ok();
    let words: u64 = stdout.lines().filter_map(count).sum();
    assert_eq!(words, text.split_whitespace().count() as u64);
}

fn events(mesh: &Testnet, peer: usize, job: &Value) -> String {
    let id = text_of(&job["id"]);
    mesh.json(peer, &["job", "describe", &id])["events"].to_string()
}

#[test]
fn a_job_whose_input_vanishes_ends_and_says_why() {
    let mesh = Testnet::start(3);
    let input = mesh.dir().join("text");
    fs::write(&input, text(400_000)).expect("written");
    let program = guest("wordcount");
    let path = input.to_string_lossy().into_owned();
    let line = "run {} -i {} --split lines=100 --replicas 1 --detach";
    mesh.ok(1, &typed(line, &[&program, &path]));
    mesh.wait_for_done(1, 20);
    let large = blobs(&mesh, 1, 4 << 20);
    assert_eq!(
        large.len(),
        1,
        "the text, and nothing else, is large: {large:?}"
    );
    large
        .iter()
        .for_each(|path| fs::remove_file(path).expect("removed"));
    let job = mesh.wait_for_end(1);
    let done = job["done"].as_u64();
    let failed = job["failed_tasks"].as_u64();
    assert_eq!(job["state"].as_str(), Some("partial"), "{job}");
    assert_eq!(done, Some(4_000), "{job}");
    assert!(
        failed.is_some_and(|failed| (1..=3_980).contains(&failed)),
        "{job}"
    );
    let events = events(&mesh, 1, &job);
    assert!(events.contains("their input is not available"), "{events}");
    // The daemons continue with the next job.
    mesh.run_small_job(1);
}

#[test]
fn a_worker_whose_disk_is_full_costs_no_task() {
    let mesh = Testnet::start(3);
    mesh.kill(2);
    let config = mesh.home(2).join("config.toml");
    let settings = fs::read_to_string(&config).expect("a configuration");
    let settings: String = settings
        .lines()
        .filter(|line| !line.contains("quota"))
        .map(|line| format!("{line}\n"))
        .collect();
    let settings = settings.replace("[storage]", "[storage]\nquota = \"1 MiB\"");
    fs::write(&config, settings).expect("written");
    let worker = mesh.restart(2);
    let input = mesh.dir().join("text");
    let out = mesh.dir().join("out");
    let text = text(150_000);
    fs::write(&input, &text).expect("written");
    let path = input.to_string_lossy();
    let folder = out.to_string_lossy();
    // Parts of 2.5 MB: one of the two workers has no space for them.
    let wordcount = guest("wordcount");
    let args = typed(
        "{} -i {} --split lines=50000 -o {}",
        &[&wordcount, &path, &folder],
    );
    let output = mesh
        .run(1, &args, &[])
        .wait_with_output()
        .expect("run ends");
    assert_succeeded(&output);
    assert_counted(&out, &text);
    drop(worker);
}

#[test]
fn an_input_is_fetched_from_another_peer_or_refused_if_nobody_has_it() {
    let mesh = Testnet::start(3);
    let input = mesh.dir().join("text");
    let out = mesh.dir().join("out");
    let text = text(20_000);
    fs::write(&input, &text).expect("written");
    let path = input.to_string_lossy();
    let folder = out.to_string_lossy();
    let line = "run {} -i {} --split lines=5000";
    mesh.ok(2, &typed(line, &[&guest("wordcount"), &path]));
    let blob = blake3::hash(text.as_bytes()).to_string();
    let line = "run {} -i {} --split lines=5000 -o {}";
    mesh.ok(1, &typed(line, &[&guest("wordcount"), &blob, &folder]));
    assert_counted(&out, &text);
    let nobody = "ab".repeat(32);
    let line = "run {} -i {} --split lines=5000";
    let said = mesh.fails(1, 2, &typed(line, &[&guest("wordcount"), &nobody]));
    assert_contains(&said, "neither on this peer nor on one that is connected");
}

#[test]
fn a_log_that_cannot_be_written_does_not_stop_the_daemon() {
    let mesh = Testnet::start(2);
    mesh.kill(1);
    let Ok(full) = fs::File::options().write(true).open("/dev/full") else {
        return crate::skip::because("needs /dev/full");
    };
    let mut daemon = mesh.daemon_beside(1, 0);
    let daemon = Killed(
        daemon
            .arg("-vvv")
            .stdout(Stdio::null())
            .stderr(full)
            .spawn()
            .expect("a daemon"),
    );
    mesh.wait_until("it is up", || {
        mesh.command(1, &["status"])
            .output()
            .is_ok_and(|said| said.status.success())
    });
    mesh.run_small_job(1);
    drop(daemon);
}
