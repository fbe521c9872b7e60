//! A job waits while a device lacks space or descriptors, and then continues by itself.
//! specs/protocol/journal.md §7.

use super::{
    credit::{agree, audit, verify},
    primes_expected,
};
use crate::program::{assert_contains, typed};
use crate::rig::{Killed, Testnet, guest};
use rustix::process::{Pid, Resource, Signal, kill_process};
use serde_json::Value;
use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    process::Command,
};

const DISK: &str = "size=12m";
/// The journal's reserve on such a disk.
const RESERVE_BYTES: usize = 384 << 10;
const TASKS: usize = 400;

/// A small in-memory disk, mounted over a folder.
struct Mounted(PathBuf);

impl Mounted {
    /// Moves the folder's content to a small disk. `None` if this user may not mount one.
    fn over(folder: &Path) -> Option<Self> {
        let aside = folder.with_extension("aside");
        fs::rename(folder, &aside).expect("moved aside");
        // A start on a full disk frees the reserve. The large disk's would make room for work.
        fs::write(aside.join("journal.reserve"), vec![1; RESERVE_BYTES]).expect("written");
        fs::create_dir(folder).expect("made");
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", DISK, "tmpfs"])
            .arg(folder)
            .output();
        let is_mounted = mount.is_ok_and(|output| output.status.success());
        let copied = Command::new("cp")
            .arg("-a")
            .arg(aside.join("."))
            .arg(folder)
            .status();
        assert!(copied.expect("cp runs").success());
        if !is_mounted {
            crate::skip::because("needs root, to mount a small disk");
        }
        is_mounted.then(|| Self(folder.to_owned()))
    }

    /// Fills the disk to the last byte.
    fn fill(&self) {
        let mut file = File::create(self.filler()).expect("made");
        let mut piece = vec![1; 64 << 10];
        while !piece.is_empty() {
            match file.write(&piece) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    piece.truncate(piece.len() / 2)
                }
                Err(error) => panic!("{error}"),
            }
        }
    }

    fn free(&self) {
        fs::remove_file(self.filler()).expect("removed");
    }

    fn filler(&self) -> PathBuf {
        self.0.join("blobs/filler")
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        // Detached, because a daemon that is still stopping uses it until then.
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

/// A mesh whose peer 1 has a small disk and a running job.
fn at_work() -> Option<(Testnet, Mounted, Killed)> {
    let mesh = Testnet::start(3);
    mesh.kill(1);
    let disk = Mounted::over(&mesh.home(1))?;
    let requester = mesh.restart_beside(1, 0);
    let range = format!("0..{TASKS}");
    let program = guest("primes");
    let args = typed(
        "run {} --range {} --replicas 2 --detach --",
        &[&program, &range],
    );
    mesh.ok(1, &[&args[..], &["{index}", "2000000", "40000"]].concat());
    mesh.wait_for_done(1, 40);
    Some((mesh, disk, requester))
}

/// Asserts that the job is complete and correct, and that every result is paid once.
fn assert_done(mesh: &Testnet) {
    mesh.wait_until("the job has ended", || {
        answer(mesh, &["job", "list"]).is_some_and(|jobs| jobs[0]["finished"].is_u64())
    });
    let job = mesh.wait_for_end(1);
    assert_eq!(job["state"], "complete", "{job}");
    let id = job["id"].as_str().expect("an id");
    assert_eq!(
        mesh.ok(1, &["job", "get", id]).stdout,
        primes_expected(TASKS)
    );
    mesh.wait_until("all books agree", || agree(mesh, &[0, 1, 2]));
    (0..3).for_each(|peer| drop(audit(mesh, peer)));
    let receipts = mesh.dir().join("receipts.cbor");
    let line = "receipts export {} -o {}";
    mesh.ok(1, &typed(line, &[id, &receipts.display().to_string()]));
    let (code, account) = verify(&receipts);
    assert_eq!(code, Some(0), "{account}");
}

/// What the requester's daemon answers. When there is space again, it replaces itself, and does not
/// answer for a moment.
fn answer(mesh: &Testnet, question: &[&str]) -> Option<Value> {
    let output = mesh.command(1, &[&["--json"], question].concat()).output();
    serde_json::from_slice(&output.ok()?.stdout).ok()
}

fn is_full(mesh: &Testnet) -> bool {
    answer(mesh, &["status"]).is_some_and(|status| status["disk_full"].is_string())
}

/// A process that does not run until this is dropped.
struct Suspended(Pid);

impl Suspended {
    fn new(process: u32) -> Self {
        let pid = Pid::from_raw(process.cast_signed()).expect("a process id");
        kill_process(pid, Signal::STOP).expect("it runs");
        Self(pid)
    }
}

impl Drop for Suspended {
    fn drop(&mut self) {
        // It may have been killed meanwhile.
        let _ = kill_process(self.0, Signal::CONT);
    }
}

#[test]
fn a_job_continues_by_itself_when_a_full_disk_has_space_again() {
    let Some((mesh, disk, requester)) = at_work() else {
        return;
    };
    let process = mesh.pid(1);
    // The daemon looks at the disk every two seconds, in which fast workers would finish the job.
    let workers = [0, 2].map(|peer| Suspended::new(mesh.pid(peer)));
    disk.fill();
    mesh.wait_until("the disk is found to be full", || is_full(&mesh));
    drop(workers);
    let said = mesh.fails(1, 1, &["run", &guest("noop")]);
    assert!(said.contains("of the disk are free"), "{said}");
    let findings = mesh.command(1, &["doctor"]).output().expect("it runs");
    let findings = String::from_utf8_lossy(&findings.stdout).into_owned();
    assert_contains(&findings, "FAILS  disk");
    assert_contains(&findings, "continues by itself");
    // The other peers continue without it.
    mesh.run_small_job(2);
    assert!(mesh.only_job(1)["finished"].is_null(), "the job waits");
    assert_eq!(mesh.only_job(1)["waits_for"], "disk_full_here");
    disk.free();
    assert_done(&mesh);
    assert_eq!(mesh.pid(1), process, "the daemon keeps its process id");
    drop(requester);
}

#[test]
fn a_daemon_started_on_a_full_disk_continues_when_there_is_space() {
    let Some((mesh, disk, requester)) = at_work() else {
        return;
    };
    mesh.kill(1);
    drop(requester);
    disk.fill();
    let requester = mesh.restart_beside(1, 0);
    mesh.wait_until("the disk is found to be full", || is_full(&mesh));
    disk.free();
    assert_done(&mesh);
    drop(requester);
}

#[test]
fn a_job_says_that_its_device_has_no_descriptors_and_then_ends_right() {
    let mesh = Testnet::start(2);
    let [input, out, said] = ["input", "out", "said"].map(|name| mesh.dir().join(name));
    fs::write(&input, "one two\n".repeat(12_000)).expect("written");
    let (program, input) = (guest("wordcount"), input.display().to_string());
    let line = "run {} -i {} --split bytes=8000 --replicas 1";
    let has_said = |text| fs::read_to_string(&said).is_ok_and(|said| said.contains(text));

    // No input is read before the worker has bid.
    let worker = Suspended::new(mesh.pid(0));
    let mut run = mesh.command(1, &typed(line, &[&program, &input]));
    run.stdout(File::create(&out).expect("made"));
    run.stderr(File::create(&said).expect("made"));
    let mut run = run.spawn().expect("it runs");
    mesh.wait_until("the job waits for it", || has_said("0/12 tasks"));
    let usual = mesh.limit(1, Resource::Nofile, Some(8));
    drop(worker);
    mesh.wait_until("the job says why it waits", || has_said("open files"));
    mesh.limit(1, Resource::Nofile, usual);

    assert!(run.wait().expect("it ends").success());
    let counts = fs::read_to_string(&out).expect("read");
    assert_eq!(counts.matches("1000").count(), 2 * 12, "{counts}");
}

#[test]
fn job_stop_succeeds_only_when_there_was_room_to_end_the_job() {
    let mesh = Testnet::start(2);
    mesh.kill(1);
    let Some(disk) = Mounted::over(&mesh.home(1)) else {
        return;
    };
    let _requester = mesh.restart_beside(1, 0);
    let run = "run builtin:primes --detach --range 0..200000 -- {index} 2000000 40000";
    let job = mesh.json(1, &typed(run, &[]));
    let stop = ["job", "stop", job["id"].as_str().expect("an id")];
    mesh.wait_until("results wait for their audits", || {
        mesh.only_job(1)["held"].as_u64() >= Some(20)
    });
    disk.fill();
    mesh.wait_until("the disk is full", || is_full(&mesh));
    assert_contains(&mesh.fails(1, 3, &stop), "has not ended");

    disk.free();
    mesh.wait_until("the job is stopped", || {
        answer(&mesh, &stop).is_some_and(|job| job["state"] == "stopped")
    });
    mesh.ok(1, &stop);
}
