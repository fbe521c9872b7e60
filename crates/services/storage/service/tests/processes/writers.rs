//! Files that a program has open during a backup. specs/protocol/backups.md §1.
#![cfg(target_os = "linux")]

use super::{OWNER, Scene, snapshots::back_up};
use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Write},
    process::{Child, Command, Stdio},
    sync::mpsc::{RecvTimeoutError, sync_channel},
    thread,
    time::Duration,
};

/// Longer than the rest of a closed file, and much shorter than that of an open one.
const PAUSE: Duration = Duration::from_secs(3);

/// After the first write to a page, further ones change no time of the file.
const MAPPER: &str = r#"
import mmap, select, sys
with open(sys.argv[1], "r+b") as file:
    page = mmap.mmap(file.fileno(), 0)
count = 0
page[:8] = bytes(8)
print(flush=True)
while not select.select([sys.stdin], [], [], 0.02)[0]:
    count += int(sys.argv[2])
    page[:8] = count.to_bytes(8)
"#;

/// It adds `step` to a counter at the file's start all the time, until its input is closed.
fn map(scene: &Scene, name: &str, step: &str) -> Child {
    scene.write(name, &[1; 16]);
    let mut python = Command::new("python3");
    python.args(["-c", MAPPER]).arg(scene.path(name)).arg(step);
    let python = python.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut python = python.expect("this test needs python3");
    let output = BufReader::new(python.stdout.as_mut().expect("a pipe"));
    output.lines().next().expect("it is ready").expect("read");
    python
}

fn a_save_with_a_pause_is_stored_whole(scene: &Scene) {
    scene.write("slow/thesis", b"");
    let mut file = File::create(scene.path("slow/thesis")).expect("opened");
    file.write_all(b"half").expect("written");
    thread::scope(|scope| {
        scope.spawn(move || {
            thread::park_timeout(PAUSE);
            file.write_all(b" and half").expect("written");
        });
        back_up(scene, "slow");
    });
    assert_eq!(
        scene.ok(OWNER, "storage get slow/thesis -"),
        "half and half"
    );
}

fn only_a_file_that_keeps_changing_within_is_left_out(scene: &Scene) {
    let mappers = [map(scene, "used/busy", "1"), map(scene, "used/idle", "0")];
    let mut open = File::create(scene.path("used/open")).expect("opened");
    open.write_all(b"whole").expect("written");
    // As after `program > log`, it lacks the flag for appending.
    let mut log = File::create(scene.path("used/log")).expect("opened");
    thread::scope(|scope| {
        let (_running, end) = sync_channel::<()>(0);
        scope.spawn(move || {
            while end.recv_timeout(Duration::from_millis(100)) == Err(RecvTimeoutError::Timeout) {
                log.write_all(b"line\n").expect("written");
            }
        });
        let words = "busy: it is rewritten all the time";
        scene.fails(OWNER, "storage put used", 3, words);
    });
    for mut mapper in mappers {
        // Waiting closes its input.
        mapper.wait().expect("it ends");
    }
    scene.ok(OWNER, "storage get used back");
    let read = |name| fs::read(scene.path("back").join(name)).ok();
    assert_eq!(read("busy"), None);
    assert_eq!(read("idle"), Some([[0; 8], [1; 8]].concat()));
    assert_eq!(read("open"), Some(b"whole".into()));
    assert!(read("log").is_some_and(|log| log.ends_with(b"line\n")));
}

#[test]
fn a_repository_in_use_comes_with_the_files_of_its_last_commit() {
    let scene = Scene::new(3);
    let commit = |number: usize| {
        scene.write(&format!("code/file-{number}"), b"text");
        scene.write(&format!("code/.git/objects/{number}"), b"text");
    };
    scene.write("code/.git/HEAD", b"ref: refs/main");
    scene.write("code/.git/refs/main", b"");
    commit(0);
    // Whether a run gives up on so busy a repository depends on the speed of the machine.
    let ran = thread::scope(|scope| {
        scope.spawn(|| {
            for number in 1..12 {
                thread::park_timeout(Duration::from_millis(300));
                commit(number);
            }
        });
        scene.run(OWNER, "storage backup code")
    });
    if !ran.status.success() {
        assert!(String::from_utf8_lossy(&ran.stderr).contains("changed whenever it was read"));
        back_up(&scene, "code");
    }
    scene.ok(OWNER, "storage get code back");
    for object in fs::read_dir(scene.path("back/.git/objects")).expect("it is restored") {
        let number = object.expect("listed").file_name();
        let file = scene.path(&format!("back/file-{}", number.display()));
        assert!(file.exists(), "{file:?}");
    }
}

#[test]
fn a_file_is_stored_only_when_its_writer_has_left_it_whole() {
    let scene = Scene::new(3);
    a_save_with_a_pause_is_stored_whole(&scene);
    only_a_file_that_keeps_changing_within_is_left_out(&scene);
}
