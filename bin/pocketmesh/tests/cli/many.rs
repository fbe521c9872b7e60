//! Many small things travel as one: no input file, log or result costs a request or a sync.

use super::unsealed::imitation;
use crate::program::{Ended, Place, guest, names, typed};
use crate::rig::{DAEMON, Killed, Testnet};
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

const FILES: usize = 300;
/// A job of one task makes about half as many.
const REQUESTS_MAX: usize = 20;
/// With those that put away the job before it.
const SYNCS_MAX: usize = 75;

/// Prints up to 4 KiB of its input, to standard output and then to standard error.
const TEE: &str = r#"(module
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (memory (export "memory") 1)
  (data (i32.const 0) "\40\00\00\00\00\10\00\00")
  (func (export "_start")
    (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 4)))
    (drop (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 32)))
    (drop (call $write (i32.const 2) (i32.const 0) (i32.const 1) (i32.const 32)))))"#;

/// A daemon whose calls are counted, beside a folder `src` of small tables.
struct Counted {
    _daemon: Killed,
    place: Place,
    library: String,
}

impl Counted {
    fn start() -> Self {
        let place = Place::new();
        place.file("tee.wasm", wat::parse_str(TEE).expect("a module"));
        for number in 0..FILES {
            place.file(&format!("src/{number:03}"), table(number));
        }
        let library = imitation("counting", &place);
        let mut daemon = place.command(&DAEMON);
        daemon
            .env("LD_PRELOAD", &library)
            .env("CALLS", place.path("home-calls"))
            .stderr(Stdio::null());
        let daemon = Testnet::started(daemon);
        // While a program is compiled, the command keeps asking how far that has got.
        for program in ["tee.wasm", &guest("filecopy")] {
            place.run(&["run", program]);
        }
        Self {
            _daemon: daemon,
            place,
            library,
        }
    }

    /// Runs a command, and fails unless it and the daemon make few requests and syncs together.
    #[track_caller]
    fn run(&self, line: &str) -> Ended {
        let files = ["calls", "home-calls"].map(|name| self.place.file(name, ""));
        let mut command = self.place.command(&typed(line, &[&guest("filecopy")]));
        command.env("LD_PRELOAD", &self.library);
        let ended = Ended::from(command.env("CALLS", &files[0]).output().expect("it runs"));
        ended.succeeds();
        let [own, of_daemon] = files.map(|file| fs::read_to_string(file).expect("read"));
        let requests = own.matches('c').count();
        let syncs = (own + &of_daemon).matches('s').count();
        println!("{line}: {requests} requests, {syncs} syncs");
        assert!(
            (1..=REQUESTS_MAX).contains(&requests),
            "{requests} requests"
        );
        assert!(syncs <= SYNCS_MAX, "{syncs} syncs");
        ended
    }
}

/// Every other one is saved as on Windows, so that a split has to copy it.
fn table(number: usize) -> String {
    format!("id\n{number}\n").replace('\n', ["\n", "\r\n"][number % 2])
}

fn all(text: impl Fn(usize) -> String) -> String {
    (0..FILES).map(text).collect()
}

#[test]
fn small_inputs_share_their_requests_and_syncs_however_they_are_split() {
    let counted = Counted::start();
    let run = |flags: &str| {
        counted
            .run(&format!("run tee.wasm --yes -i src {flags}"))
            .stdout
    };
    let tagged = |n| {
        let text = table(n);
        let lines = text.split_inclusive('\n');
        lines.map(|line| format!("src/{n:03}\t{line}")).collect()
    };
    assert_eq!(run("--tag"), all(tagged));
    assert_eq!(run("--split bytes=4"), all(table));
    let clean = all(|n| format!("id\n{n}\n"));
    for split in ["lines=2", "records=1 --header", "files=2"] {
        assert_eq!(run(&format!("--split {split}")), clean, "{split}");
    }
    let archives = run("--split tar=2");
    assert_eq!(archives.matches("src/").count(), FILES);
}

#[test]
fn small_files_for_in_and_from_out_share_their_requests_and_syncs() {
    let counted = Counted::start();
    let place = &counted.place;
    let paths = all(|n| format!(" /in/{n:03}"));
    counted.run(&format!("run {{}} --yes -i src: -o out --{paths}"));
    assert_eq!(names(&place.path("out/tasks/0")).len(), FILES);
    let copy = |n| fs::read_to_string(place.path(&format!("out/tasks/0/{n:03}"))).expect("read");
    assert_eq!(all(copy), all(table).to_uppercase());
}

#[test]
fn the_small_files_that_many_tasks_return_share_their_requests_and_syncs() {
    let counted = Counted::start();
    let place = &counted.place;
    let old = place.file("007", "old");
    fs::set_permissions(&old, PermissionsExt::from_mode(0o640)).expect("changed");
    counted.run("run {} --yes -i src --send src --return {input.name} -- src/{input.name}");
    let copy = |n| fs::read_to_string(place.path(&format!("{n:03}"))).expect("read");
    assert_eq!(all(copy), all(table).to_uppercase());
    let mode = fs::metadata(old).expect("there").permissions().mode();
    assert_eq!(mode & 0o777, 0o640);
}

#[test]
fn the_logs_of_many_tasks_are_one_stream() {
    let counted = Counted::start();
    let id = counted.run("run tee.wasm --yes -i src --split lines=2 --id-only");
    let logs = |flags: &str| counted.run(&format!("job logs {}{flags}", id.stdout.trim()));
    let numbered = all(|n| format!("{n}| id\n{n}| {n}\n"));
    let followed = counted.place.run(&["job", "logs", "-f", id.stdout.trim()]);
    for ended in [followed, logs(""), logs(" -f")] {
        assert_eq!((&ended.stdout, &ended.stderr), (&numbered, &numbered));
    }
    let one = logs(" --task 299");
    assert_eq!((&*one.stdout, &*one.stderr), ("id\n299\n", "id\n299\n"));
    let lines = logs(" --json").stdout;
    assert_eq!(lines.lines().count(), FILES);
    for (n, line) in lines.lines().enumerate() {
        let text = format!("id\n{n}\n");
        let expected = serde_json::json!({ "index": n, "stdout": text, "stderr": text });
        assert_eq!(line, expected.to_string());
    }
}

#[test]
fn a_small_file_that_changes_before_it_is_sent_is_noticed() {
    let (place, _daemon) = super::splitting::start();
    place.file("data/a", "1");
    let made = Command::new("mkfifo").arg(place.path("pipe")).status();
    assert!(made.expect("it runs").success());
    let mut run = place.command(&typed("-q run show.wasm -i pipe -i data:", &[]));
    let run = run.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    // The command opens the pipe when it has found all files, and reads them when that has ended.
    let pipe = File::create(place.path("pipe")).expect("opened");
    place.file("data/a", "12");
    fs::write(place.path("pipe"), "input").expect("written");
    drop(pipe);
    let ended = Ended::from(run.expect("started").wait_with_output().expect("it ends"));
    ended.fails(1, &["data/a changed while it was being read"]);
}

#[test]
fn a_small_file_that_keeps_its_length_while_it_changes_is_noticed() {
    let (place, _daemon) = super::splitting::start();
    let file = place.file("data/a", "1");
    place.file("data/b", "2");
    let library = imitation("overwriting", &place);
    for input in ["data", "data:"] {
        let mut run = place.command(&["-q", "run", "show.wasm", "-i", input]);
        run.env("LD_PRELOAD", &library).env("OVERWRITTEN", &file);
        place.file("data/a", "1");
        let ended = Ended::from(run.output().expect("it runs"));
        ended.fails(1, &["data/a changed while it was being read"]);
    }
}
