//! Runners share one file for a tree, map it, and cannot change it. specs/protocol/memory.md.

use crate::Claim;
use crate::memory_vectors::{OTHER, data, program, task, vectors};
use crate::watch::{computing, honest, start, wait_until};
use pocketmesh_sandbox::Priority;
use std::fs;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::PathBuf;
use std::time::Duration;

pub const CLAIMS: &[Claim] = claims![
    the_vectors_hold_under_the_seals,
    runners_map_one_immutable_file,
    idle_runners_make_room_for_the_files_of_the_next_job,
];

fn the_vectors_hold_under_the_seals() {
    let data = data();
    let vectors: Vec<_> = vectors().collect();
    let mut blobs = vec![OTHER, &data];
    blobs.extend(vectors.iter().map(|vector| &vector.wasm[..]));
    let sealed = start(honest(1), &blobs);
    for vector in vectors.iter().flat_map(|vector| [vector; 2]) {
        sealed.queue_as(Priority::Normal, task(&vector.wasm, &data));
        vector.check(&sealed.next_end().expect(vector.name));
    }
}

/// The files of this process that are large enough to hold the tree.
fn tree_files() -> Vec<PathBuf> {
    let open = fs::read_dir("/proc/self/fd").expect("/proc").flatten();
    open.map(|entry| entry.path())
        .filter(|path| {
            path.read_link()
                .is_ok_and(|name| name.ends_with("memfd:pocketmesh (deleted)"))
        })
        .filter(|path| path.metadata().is_ok_and(|file| file.len() > 1 << 20))
        .collect()
}

fn runners_map_one_immutable_file() {
    let data = data();
    let wasm = program(
        r#"(func (export "pocketmesh_warm_up") (call $grow) (call $read_all))
        (func $f (result i64)
            (drop (call $fd_read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
            (loop (br_if 0 (i32.eqz (i32.load (i32.const 8)))))
            (i64.const 0))"#,
    );
    let sealed = start(honest(1), &[&wasm, OTHER, &data]);
    let mut task = task(&wasm, &data);
    task.limits.fuel.0 = u64::MAX;
    for priority in [Priority::Normal, Priority::Idle] {
        sealed.queue_as(priority, task.clone());
        sealed.next_end().expect("an outcome");
    }
    let [path] = tree_files().try_into().expect("one file for both runners");
    let file = fs::File::options().write(true).open(path).expect("a file");
    assert!(file.write_at(b"x", 0).is_err() && file.set_len(0).is_err());

    // Without input, the task never ends.
    task.stdin = Vec::new().into();
    sealed.queue(task);
    let inode = format!(" {} ", file.metadata().expect("a file").ino());
    // Only in a program's memory is the file mapped for writing.
    let is_mapping = |line: &str| line.contains("rw-p") && line.contains(&inode);
    match fs::read_to_string(format!("/proc/{}/maps", computing(&sealed).pid)) {
        Ok(maps) => assert!(maps.lines().any(is_mapping), "the file was copied"),
        Err(_) => crate::skip::because("needs root, to look at an undumpable process"),
    }
    drop((file, sealed));
    assert!(tree_files().is_empty());
}

fn idle_runners_make_room_for_the_files_of_the_next_job() {
    let first = data();
    let second = [&first[..], b"more"].concat();
    let wasm = program("(func $f (result i64) (i64.const 0))");
    for (files_memory, held) in [(3 << 20, 2), (2 << 20, 1)] {
        let mut config = honest(2);
        config.files_memory = files_memory;
        config.idle_time = Duration::from_secs(3600);
        let sealed = start(config, &[&wasm, OTHER, &first, &second]);
        for (data, tasks) in [(&first, 4), (&second, 1)] {
            for _ in 0..tasks {
                sealed.queue(task(&wasm, data));
            }
            for _ in 0..tasks {
                sealed.next_end().expect("an outcome");
            }
        }
        wait_until(|| tree_files().len() == held);
    }
}
