//! Runs every target on its seeds and on some thousand mutations of them. They are the same in each
//! run, and few enough for every change.
//!
//! `POCKETMESH_FUZZ_TIMES=100` makes the run a hundred times as long. For inputs guided by
//! coverage, use `crates/checks/fuzz/run`.
#![expect(clippy::print_stderr, reason = "it shows the input that failed")]

mod targets;

use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use std::{
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::Path,
};
use targets::{TARGETS, Target};

/// The length at which an input no longer grows.
const INPUT_BYTES_MAX: usize = 64 << 10;
/// Numbers at the boundaries of integer types.
const EDGES: [u64; 8] = [0, 1, 0x7f, 0x80, 0xff, 0x7fff_ffff, 0xffff_ffff, u64::MAX];

fn below(rng: &mut ChaCha8Rng, bound: usize) -> usize {
    (rng.next_u64() % bound.max(1) as u64) as usize
}

/// A random range of the input, usually short.
fn range(rng: &mut ChaCha8Rng, len: usize) -> std::ops::Range<usize> {
    let start = below(rng, len + 1);
    let longest = if below(rng, 4) == 0 { len } else { 8 };
    start..len.min(start + below(rng, longest + 1))
}

fn mutate(rng: &mut ChaCha8Rng, input: &mut Vec<u8>, other: &[u8]) {
    let place = range(rng, input.len());
    match below(rng, 8) {
        0 => drop(input.drain(place)),
        1 => input.truncate(place.start),
        2 if input.len() < INPUT_BYTES_MAX => {
            let copy = input[place.clone()].to_vec();
            drop(input.splice(place.start..place.start, copy));
        }
        3 => drop(input.splice(place, other[range(rng, other.len())].iter().copied())),
        4 => {
            let edge = EDGES[below(rng, EDGES.len())].to_be_bytes();
            let bytes = &edge[8 - (1 << below(rng, 4))..];
            input
                .iter_mut()
                .skip(place.start)
                .zip(bytes)
                .for_each(|(byte, edge)| *byte = *edge);
        }
        5 => input[place]
            .iter_mut()
            .for_each(|byte| *byte = rng.next_u64() as u8),
        _ => {
            if let Some(byte) = input.get_mut(place.start) {
                *byte ^= 1 << below(rng, 8);
            }
        }
    }
}

/// Runs one input. If the target fails, saves the input and prints how to run it again.
fn try_input(target: &Target, input: &[u8]) {
    let Err(panic) = catch_unwind(AssertUnwindSafe(|| (target.run)(input))) else {
        return;
    };
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("failed-{}", target.name));
    std::fs::write(&path, input).expect("the folder for temporary files must be writable");
    eprintln!(
        "to run this input alone: crates/checks/fuzz/run {} {}",
        target.name,
        path.display()
    );
    resume_unwind(panic);
}

fn short(name: &str) {
    let target = Target::named(name).expect("a target with this name");
    let seeds = (target.seeds)();
    seeds.iter().for_each(|seed| try_input(target, seed));
    let times = std::env::var("POCKETMESH_FUZZ_TIMES").map_or(1, |times| {
        times
            .parse()
            .expect("POCKETMESH_FUZZ_TIMES is a whole number")
    });
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..u64::from(target.short) * times {
        let mut input = seeds[below(&mut rng, seeds.len())].clone();
        let other = &seeds[below(&mut rng, seeds.len())];
        for _ in 0..=below(&mut rng, 4) {
            mutate(&mut rng, &mut input, other);
        }
        try_input(target, &input);
    }
}

macro_rules! targets {
    ($($name:ident)*) => {
        $(#[test] fn $name() { short(stringify!($name)); })*

        #[test]
        fn every_target_has_a_short_run() {
            assert_eq!(TARGETS.map(|target| target.name), [$(stringify!($name)),*]);
        }
    };
}

targets! { envelope statements cbor frames relay blobs module wasi kernels journal peer storage sites exit sharing study membership }
