//! Machine code from elsewhere is loaded if it has the expected hash, and only then.

use crate::Claim;
use crate::rig::command;
use crate::watch::{honest_with, start, task_of};
use pocketmesh_sandbox::{CodeSource, Target};
use pocketmesh_types::{BlobId, Exit, Output};
use std::io::{Cursor, Read};
use std::sync::{Arc, Mutex};

pub const CLAIMS: &[Claim] = claims![
    the_expected_code_runs_without_a_compiler,
    code_with_a_changed_byte_is_refused_and_the_program_is_compiled,
];

/// Has the right hash, and any bytes.
#[derive(Debug, Default)]
struct Source {
    expected: Output,
    local: Vec<u8>,
    remote: Vec<u8>,
    compiled: Mutex<Vec<u8>>,
}

impl CodeSource for Source {
    fn expected(&self, _: BlobId) -> Option<Output> {
        Some(self.expected)
    }

    fn local_copy(&self, _: BlobId) -> Option<Box<dyn Read>> {
        Some(Box::new(Cursor::new(self.local.clone())))
    }

    fn download(&self, _: BlobId, _: bool, _: &dyn Fn(u8) -> bool) -> Option<Box<dyn Read>> {
        Some(Box::new(Cursor::new(self.remote.clone())))
    }

    fn on_compiled(&self, _: BlobId, code: &mut dyn Read) {
        let mut compiled = self.compiled.lock().expect("no panic");
        code.read_to_end(&mut compiled).expect("the code");
    }
}

fn program(exit: u8) -> Vec<u8> {
    command(&format!("(call $exit (i32.const {exit}))"))
}

fn code(exit: u8) -> Vec<u8> {
    let target = Target::of_host().expect("x86-64-v3 or ARM64");
    target.compile(&program(exit)).expect("machine code")
}

/// Runs the program that exits with 7, and returns what the executor has compiled for that.
fn run(local: &[u8], remote: &[u8], is_phone: bool) -> Vec<u8> {
    let wasm = program(7);
    let source = Arc::new(Source {
        expected: Output::of(&code(7)),
        local: local.into(),
        remote: remote.into(),
        ..Source::default()
    });
    let config = honest_with(|config| {
        config.precompiled = Some(Arc::<Source>::clone(&source));
        config.scarce_address_space = is_phone;
    });
    let ended = start(config, &[&wasm]).run(task_of(&wasm));
    assert_eq!(ended.expect("an outcome").outcome.exit, Exit::Code(7));
    source.compiled.lock().expect("no panic").clone()
}

/// That code has no bounds checks, so a phone's runner loads it only with the usual reservation.
fn the_expected_code_runs_without_a_compiler() {
    for is_phone in [false, true] {
        assert!(run(&code(7), &[], is_phone).is_empty());
        assert!(run(&code(8), &code(7), is_phone).is_empty());
    }
}

fn code_with_a_changed_byte_is_refused_and_the_program_is_compiled() {
    let right = code(7);
    let last = right.len() - 1;
    let changed = [0, last / 2, last].map(|at| {
        let mut changed = right.clone();
        changed[at] ^= 1;
        changed
    });
    for wrong in changed.into_iter().chain([right[..last].into(), code(8)]) {
        assert_eq!(Output::of(&run(&wrong, &wrong, false)), Output::of(&right));
    }
}
