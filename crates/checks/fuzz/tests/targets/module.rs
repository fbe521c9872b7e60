//! `module`: bytes that claim to be a WebAssembly module, checked without compiling code.

use crate::targets::wasi;
use pocketmesh_sandbox::{Config, Deadline, Engine};
use pocketmesh_types::job::TaskLimits;
use std::sync::LazyLock;

/// The length of the magic number and the version.
const HEAD_BYTES: usize = 8;
const CODE_SECTION: u8 = 10;

/// The engine of all targets. It has two slots for instances, and nothing enforces deadlines.
pub static ENGINE: LazyLock<Engine> = LazyLock::new(|| {
    let config = Config {
        slots: 2,
        deadline: Deadline::Outside,
        programs: 2,
        ..Config::default()
    };
    Engine::new(&config).expect("an engine on this machine")
});

/// Checks a module unless it has a code section. The daemon compiles code in a separate process,
/// because that takes time and may crash.
pub fn run(bytes: &[u8]) {
    if has_code(bytes) {
        return;
    }
    let Err(error) = ENGINE.check(bytes, &TaskLimits::default()) else {
        panic!("a module without code has no `_start` function")
    };
    let text = error.to_string();
    assert!(text.len() < 8 << 10, "an error message is short");
    assert!(
        !text.contains('\u{1b}'),
        "an error message cannot control a terminal"
    );
}

/// Whether a code section is found before the first malformed section.
fn has_code(bytes: &[u8]) -> bool {
    let mut rest = bytes.get(HEAD_BYTES..).unwrap_or_default();
    while let Some((&section, after)) = rest.split_first() {
        if section == CODE_SECTION {
            return true;
        }
        let Some((len, after)) = leb128(after) else {
            return false;
        };
        let Some(after) = after.get(len..) else {
            return false;
        };
        rest = after;
    }
    false
}

fn leb128(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let end = bytes.iter().take(5).position(|byte| byte & 0x80 == 0)?;
    let value = bytes[..=end]
        .iter()
        .rev()
        .fold(0, |value, byte| value << 7 | usize::from(byte & 0x7f));
    Some((value, &bytes[end + 1..]))
}

/// A program without its code, and the first bytes of other formats.
pub fn seeds() -> Vec<Vec<u8>> {
    let program = wasi::program();
    let mut sections = (HEAD_BYTES..program.len())
        .map(|end| &program[..end])
        .filter(|part| !has_code(part));
    let longest = sections.next_back().unwrap_or_default().to_vec();
    let others: [&[u8]; 6] = [
        b"\0asm\x01\0\0\0",
        b"\0asm\x0d\0\x01\0",
        b"  (module)",
        b"\x7fELF\x02",
        b"#!/bin/sh",
        b"",
    ];
    others
        .iter()
        .map(|bytes| bytes.to_vec())
        .chain([longest])
        .collect()
}
