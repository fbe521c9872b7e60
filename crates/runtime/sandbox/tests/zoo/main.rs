//! The zoo: hostile programs, each with the one end that it must have.
//!
//! One executor runs them all, one after another. After each, a well-behaved task must still run
//! there, and this process, which plays the daemon, must not have grown. Each file covers one kind
//! of attack; `harness` runs them.
//!
//! `cargo test --release --test zoo` runs the whole zoo. Arguments after `--`
//! change that:
//!
//! - A word selects the animals whose names contain it.
//! - `--in-process` runs them without a sealed process.
//! - `--figures` prints how late endless programs were stopped, and how much time their fuel buys.
//!   It fails if a program gets too much time for its fuel.
//! - `--compile FILE…` prints how much time and memory it takes to compile other programs.
//!
//! This binary also acts as the sealed process, which is why it has a `main` of its own.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests print what they measure"
)]

mod animal;
mod arithmetic;
mod bombs;
mod calls;
mod counts;
mod expensive;
mod features;
mod figures;
mod files;
mod harness;
mod imports;
mod invalid;
mod jumps;
#[path = "../preview1/kernels.rs"]
mod kernel_calls;
mod kernels;
mod loops;
mod made;
mod memory;
mod output;
mod pointers;
#[path = "../preview1/mod.rs"]
mod preview1;
mod resident;
mod stack;
mod text;
#[path = "../preview1/calls.rs"]
mod wasi;

use animal::{Animal, Expect};
use harness::{EXECUTOR, Harness};
use libtest_mimic::{Arguments, Trial};
use pocketmesh_sandbox::sealed::executor_main;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How long a compiler may take by the clock. Only compiler bombs come close.
const COMPILE_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a compiler bomb may take: long enough for most to finish, short enough to test the
/// timeout with the others.
const BOMB_TIMEOUT: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    let mut words: Vec<String> = std::env::args().collect();
    if words.get(1).is_some_and(|word| word == EXECUTOR) {
        return executor_main();
    }
    resident::return_freed_memory();
    if words.get(1).is_some_and(|word| word == "--compile") {
        let programs = words[2..]
            .iter()
            .map(|path| (path.clone(), std::fs::read(path).expect("a program")));
        figures::print_compilers(programs, &Harness::sealed(COMPILE_TIMEOUT));
        return ExitCode::SUCCESS;
    }
    let mut take = |flag: &str| {
        let before = words.len();
        words.retain(|word| word != flag);
        words.len() < before
    };
    let in_process = take("--in-process");
    let figures = take("--figures");
    let harness = if in_process {
        Harness::in_process
    } else {
        Harness::sealed
    };
    if figures {
        let wanted = |animal: &Animal| {
            words
                .get(1)
                .is_none_or(|word| animal.name.contains(word.as_str()))
        };
        let animals: Vec<Animal> = animals().into_iter().filter(wanted).collect();
        let is_fair = figures::print(&animals, &harness(BOMB_TIMEOUT));
        return if is_fair {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        };
    }
    test(Arguments::from_iter(words), harness)
}

/// Runs the selected animals one at a time, because they share one process whose memory is
/// measured. Compiler bombs have a harness of their own, with a shorter timeout for compilers.
fn test(mut arguments: Arguments, start: fn(Duration) -> Harness) -> ExitCode {
    arguments.test_threads = Some(1);
    let harnesses: Arc<[OnceLock<Harness>; 2]> = Arc::default();
    let trials = animals().into_iter().map(|animal| {
        let harnesses = Arc::clone(&harnesses);
        Trial::test(animal.name.clone(), move || {
            let is_bomb = matches!(animal.expect, Expect::UnlessTooExpensive(_));
            let compile_timeout = if is_bomb {
                BOMB_TIMEOUT
            } else {
                COMPILE_TIMEOUT
            };
            Ok(harnesses[usize::from(is_bomb)]
                .get_or_init(|| start(compile_timeout))
                .run_animal(&animal)?)
        })
    });
    let conclusion = libtest_mimic::run(&arguments, trials.collect());
    for harness in harnesses.iter().filter_map(OnceLock::get) {
        if let Err(growth) = harness.close() {
            eprintln!("{growth}");
            return ExitCode::FAILURE;
        }
    }
    conclusion.exit_code()
}

fn animals() -> Vec<Animal> {
    let groups = [
        loops::animals,
        jumps::animals,
        calls::animals,
        memory::animals,
        stack::animals,
        output::animals,
        files::animals,
        pointers::animals,
        arithmetic::animals,
        imports::animals,
        features::animals,
        invalid::animals,
        bombs::animals,
        counts::animals,
        expensive::animals,
        kernels::animals,
    ];
    groups.into_iter().flat_map(|group| group()).collect()
}
