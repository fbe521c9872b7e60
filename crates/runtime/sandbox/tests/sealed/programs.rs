//! Programs: compiled once, in a process of their own, and cached for the next start of the daemon.

use crate::Claim;
use crate::rig::{command, guest, task};
use crate::watch::{
    ROOM, TIMEOUT, Watched, children, config, honest, honest_with, kill, prepare, refusal, start,
    start_with, task_of, wait_until_childless,
};
use pocketmesh_sandbox::{Compiling, Executor as _, Failure, LoadError, ProgramError};
use pocketmesh_types::BlobId;
use std::path::Path;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

pub const CLAIMS: &[Claim] = claims![
    a_program_is_compiled_once_and_never_again_after_a_restart,
    a_damaged_entry_is_compiled_again_and_repaired,
    a_program_damaged_in_use_is_compiled_again_without_losing_a_task,
    a_program_runs_after_its_cache_file_was_removed,
    a_refused_program_is_never_compiled,
    refusals_are_explained_as_without_a_sealed_process,
    a_program_that_needs_more_memory_than_allowed_is_refused,
    a_missing_program_is_a_failure,
    bytes_of_another_program_are_a_failure,
    a_prepared_program_is_ready,
    a_program_that_takes_too_long_to_compile_is_refused,
    a_program_that_takes_too_much_memory_to_compile_is_refused,
    a_builtin_program_has_no_time_limit_for_compiling,
    a_builtin_program_is_not_blamed_for_a_lack_of_memory,
    a_compiler_says_how_far_it_is,
    a_compiler_that_repeats_its_progress_is_ended,
    more_programs_than_a_runner_holds_are_run,
];

/// Runs a task, and returns what was started for it: `R` for a runner, `C` for compiling.
fn started(directory: &Path, wasm: &[u8]) -> String {
    let notes = directory.join("notes");
    let args = ["fake", "relay", notes.to_str().expect("a UTF-8 path")];
    let mut config = config(1, &args);
    config.cache_dir = Some(directory.join("compiled"));
    let sealed = start(config, &[wasm]);
    assert!(sealed.run(task_of(wasm)).is_ok());
    drop(sealed);
    let noted = std::fs::read_to_string(&notes).expect("notes");
    std::fs::remove_file(&notes).expect("notes");
    noted
}

fn a_program_is_compiled_once_and_never_again_after_a_restart() {
    let directory = tempfile::tempdir().expect("a directory");
    let wasm = guest("noop");
    assert_eq!(started(directory.path(), &wasm), "RC");
    assert_eq!(started(directory.path(), &wasm), "R");
    let files: Vec<_> = std::fs::read_dir(directory.path().join("compiled"))
        .expect("the cache")
        .collect();
    assert_eq!(files.len(), 1, "no temporary file stays");
    let sealed = cached(directory.path(), &wasm);
    assert!(sealed.seal().is_ok());
    let is_compiled = sealed.check(BlobId::of(&wasm), &task().limits);
    assert!(is_compiled.expect("a program"), "from the disk");
    assert!(children().is_empty());
}

/// An executor that can run only cached programs, because its compilers never finish.
fn cached(directory: &Path, wasm: &[u8]) -> Watched {
    let mut config = honest(1);
    config.cache_dir = Some(directory.join("compiled"));
    config.compile_time = Duration::ZERO;
    start(config, &[wasm])
}

fn a_damaged_entry_is_compiled_again_and_repaired() {
    let directory = tempfile::tempdir().expect("a directory");
    let wasm = guest("noop");
    started(directory.path(), &wasm);
    let mut files = std::fs::read_dir(directory.path().join("compiled")).expect("the cache");
    let entry = files.next().expect("an entry").expect("an entry").path();
    let whole = std::fs::read(&entry).expect("the entry");
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    let mut hungrier = whole.clone();
    hungrier[33] ^= 1;
    for damaged in [
        flipped,
        hungrier,
        whole[..whole.len() / 2].to_vec(),
        whole[..10].to_vec(),
        Vec::new(),
    ] {
        std::fs::write(&entry, damaged).expect("a writable entry");
        assert_eq!(started(directory.path(), &wasm), "RC");
        assert_eq!(std::fs::read(&entry).expect("the entry"), whole);
    }
}

/// The file is damaged while the executor has it open. This is detected when the program is sent to
/// the next runner.
fn a_program_damaged_in_use_is_compiled_again_without_losing_a_task() {
    let directory = tempfile::tempdir().expect("a directory");
    let wasm = guest("wordcount");
    let notes = directory.path().join("notes");
    let compiled = directory.path().join("compiled");
    let args = ["fake", "relay", notes.to_str().expect("a UTF-8 path")];
    let mut config = config(1, &args);
    config.cache_dir = Some(compiled.clone());
    let sealed = start(config, &[&wasm]);
    let first = sealed.run(task_of(&wasm)).expect("an outcome").outcome;
    let mut files = std::fs::read_dir(&compiled).expect("the cache");
    let entry = files.next().expect("an entry").expect("an entry").path();
    let whole = std::fs::read(&entry).expect("the entry");
    let mut damaged = whole.clone();
    damaged[whole.len() / 2] ^= 1;
    std::fs::write(&entry, damaged).expect("a writable entry");
    // The program must be sent again to the next runner.
    children().iter().for_each(kill);
    wait_until_childless();
    sealed.queue(task_of(&wasm));
    assert_eq!(sealed.next_end().expect("an outcome").outcome, first);
    assert_eq!(std::fs::read_to_string(&notes).expect("notes"), "RCRRC");
    assert_eq!(std::fs::read(&entry).expect("the entry"), whole);
}

fn a_program_runs_after_its_cache_file_was_removed() {
    let directory = tempfile::tempdir().expect("a directory");
    let wasm = guest("noop");
    let cache_dir = directory.path().join("compiled");
    let config = honest_with(|config| config.cache_dir = Some(cache_dir.clone()));
    let sealed = start(config, &[&wasm]);
    sealed.run(task_of(&wasm)).expect("an outcome");
    std::fs::remove_dir_all(&cache_dir).expect("a cache to remove");
    children().iter().for_each(kill);
    wait_until_childless();
    sealed
        .run(task_of(&wasm))
        .expect("an outcome, from the file that is still open");
    let other = guest("wordcount");
    drop(sealed);
    let config = honest_with(|config| config.cache_dir = Some(cache_dir.clone()));
    let sealed = start(config, &[&other]);
    std::fs::remove_dir_all(&cache_dir).expect("a cache to remove");
    sealed
        .run(task_of(&other))
        .expect("an outcome, although the program could not be cached");
}

fn a_refused_program_is_never_compiled() {
    let directory = tempfile::tempdir().expect("a directory");
    let notes = directory.path().join("notes");
    let args = ["fake", "relay", notes.to_str().expect("a UTF-8 path")];
    let noted = || std::fs::read_to_string(&notes).expect("notes");
    let bad = crate::rig::wat(r#"(module (import "env" "f" (memory 1)) (func (export "_start")))"#);
    let good = guest("noop");
    let sealed = start(config(1, &args), &[&bad, &good]);
    let refused = refusal(&sealed, &bad, &task().limits);
    assert!(
        matches!(&refused, ProgramError::Import { name, .. } if name == "f"),
        "{refused}"
    );
    let is_compiled = || sealed.check(BlobId::of(&good), &task().limits);
    assert!(!is_compiled().expect("a program"));
    // The first runner only says what this machine's compiled programs are called.
    assert_eq!(noted(), "R");
    prepare(&sealed, &good).expect("a program");
    assert!(is_compiled().expect("a program"));
    assert_eq!(noted(), "RC");
}

fn refusals_are_explained_as_without_a_sealed_process() {
    let limits = task().limits;
    let modules = [
        r#"(module (import "env" "system" (memory 1)) (func (export "_start")))"#,
        r#"(module (import "wasi_snapshot_preview1" "fd_read" (func)) (func (export "_start")))"#,
        r#"(module (func (export "main")))"#,
        r#"(module (memory i64 1) (func (export "_start")))"#,
        r#"(module (table 1 funcref) (table 1 funcref) (table 1 funcref) (table 1 funcref)
            (table 1 funcref)
            (func (export "_start")))"#,
    ];
    let foreign = [
        b"#!/bin/sh".to_vec(),
        Vec::new(),
        b"\0asm\x01\0\0\0\xff".to_vec(),
    ];
    let all: Vec<_> = modules
        .into_iter()
        .map(crate::rig::wat)
        .chain(foreign)
        .collect();
    let served: Vec<&[u8]> = all.iter().map(Vec::as_slice).collect();
    let sealed = start(honest(1), &served);
    for wasm in &all {
        let inside = crate::rig::ENGINE
            .check(wasm, &limits)
            .expect_err("no program");
        assert_eq!(refusal(&sealed, wasm, &limits), inside);
    }
}

fn a_program_that_needs_more_memory_than_allowed_is_refused() {
    let wasm = guest("noop");
    let sealed = start(honest(1), &[&wasm]);
    let mut task = task_of(&wasm);
    task.limits.memory = 65536;
    let refused = refusal(&sealed, &wasm, &task.limits);
    assert!(
        matches!(refused, ProgramError::Memory { allowed: 65536, .. }),
        "{refused}"
    );
    let end = sealed.run(task);
    assert!(matches!(end, Err(Failure::Load(LoadError::Program(error))) if error == refused));
}

fn a_missing_program_is_a_failure() {
    let sealed = start(honest(1), &[]);
    sealed.queue(task_of(b"never stored"));
    sealed.queue(task_of(b"never stored"));
    for _ in 0..2 {
        assert_eq!(
            sealed.next_end().expect_err("nothing to run").to_string(),
            "failed to read the program: no such blob"
        );
    }
}

fn bytes_of_another_program_are_a_failure() {
    for other in [guest("noop"), b"no program at all".to_vec(), Vec::new()] {
        let loader = std::sync::Arc::new(move |_| Ok(other.clone().into()));
        let sealed = start_with(honest(1), loader);
        sealed.queue(task_of(b"another"));
        assert!(matches!(
            sealed.next_end(),
            Err(Failure::Load(LoadError::WrongBytes(_)))
        ));
    }
}

fn a_prepared_program_is_ready() {
    let wasm = guest("noop");
    let sealed = start(honest(1), &[&wasm]);
    let (told, ready) = sync_channel(ROOM);
    for id in [BlobId::of(&wasm), BlobId::of(&wasm), BlobId::of(b"gone")] {
        let told = told.clone();
        let on_prepared = Box::new(move |ready: Result<(), Failure>| {
            told.send(ready.is_ok()).expect("the test listens")
        });
        sealed.prepare(id, on_prepared).expect("room in the queue");
    }
    let mut answers: Vec<bool> = (0..3)
        .map(|_| ready.recv_timeout(TIMEOUT).expect("an answer"))
        .collect();
    answers.sort_unstable();
    assert_eq!(answers, [false, true, true]);
}

fn a_program_that_takes_too_long_to_compile_is_refused() {
    let slow = guest("wordcount");
    let fast = guest("noop");
    let config = honest_with(|config| config.compile_time = Duration::ZERO);
    let sealed = start(config, &[&slow, &fast]);
    assert_eq!(
        refusal(&sealed, &slow, &task().limits),
        ProgramError::TooExpensive
    );
    sealed.queue(task_of(&slow));
    assert!(matches!(
        sealed.next_end(),
        Err(Failure::Load(LoadError::Program(
            ProgramError::TooExpensive
        )))
    ));
    drop(sealed);
    assert!(children().is_empty(), "{:?}", children());
}

/// One long function, which a compiler must hold in memory as a whole.
fn long_function() -> Vec<u8> {
    command(&"(local.set $i (i32.add (local.get $i) (i32.load (local.get $i))))".repeat(300_000))
}

fn a_program_that_takes_too_much_memory_to_compile_is_refused() {
    let bomb = long_function();
    let good = guest("noop");
    let config = honest_with(|config| config.compile_memory = 160 << 20);
    let sealed = start(config, &[&bomb, &good]);
    assert_eq!(
        refusal(&sealed, &bomb, &task().limits),
        ProgramError::TooExpensive
    );
    prepare(&sealed, &good).expect("a program");
}

fn a_builtin_program_has_no_time_limit_for_compiling() {
    let wasm = guest("wordcount");
    let config = honest_with(|config| {
        config.compile_time = Duration::ZERO;
        config.is_builtin = |_| true;
    });
    prepare(&start(config, &[&wasm]), &wasm).expect("a program");
}

fn a_builtin_program_is_not_blamed_for_a_lack_of_memory() {
    let wasm = long_function();
    let config = honest_with(|config| {
        config.builtin_compile_memory = 160 << 20;
        config.is_builtin = |_| true;
    });
    let refused = refusal(&start(config, &[&wasm]), &wasm, &task().limits);
    assert!(
        matches!(&refused, ProgramError::NoCompiler(why) if why.contains("160 MiB")),
        "{refused}"
    );
}

fn a_compiler_says_how_far_it_is() {
    let wasm = guest("wordcount");
    let program = BlobId::of(&wasm);
    let sealed = start(config(1, &["fake", "unfinished"]), &[&wasm]);
    assert_eq!(sealed.compiling(), None);
    let queued = sealed.prepare(program, Box::new(drop));
    queued.expect("room in the queue");
    let deadline = Instant::now() + TIMEOUT;
    let percent = 99;
    while sealed.compiling() != Some(Compiling { program, percent }) {
        assert!(Instant::now() < deadline, "{:?}", sealed.compiling());
        std::thread::yield_now();
    }
}

fn a_compiler_that_repeats_its_progress_is_ended() {
    let wasm = guest("wordcount");
    let sealed = start(config(1, &["fake", "stuck"]), &[&wasm]);
    assert!(prepare(&sealed, &wasm).is_err());
    assert_eq!(sealed.compiling(), None);
}

fn more_programs_than_a_runner_holds_are_run() {
    let programs: Vec<Vec<u8>> = (0..70)
        .map(|code| command(&format!("(call $exit (i32.const {code}))")))
        .collect();
    let served: Vec<&[u8]> = programs.iter().map(Vec::as_slice).collect();
    let sealed = start(honest(1), &served);
    for wasm in programs.iter().chain(&programs) {
        sealed.queue(task_of(wasm));
    }
    let mut codes: Vec<_> = (0..140).map(|_| sealed.next_exit()).collect();
    codes.sort_unstable();
    let expected: Vec<_> = (0..140)
        .map(|code| pocketmesh_types::Exit::Code(code / 2))
        .collect();
    assert_eq!(codes, expected);
}
