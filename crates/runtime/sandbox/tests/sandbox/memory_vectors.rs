//! The programs and the task of specs/vectors/memory.txt.

use crate::rig::{wat, with_files};
use pocketmesh_sandbox::{Executed, Task};
use pocketmesh_types::BlobId;

pub struct Vector {
    pub name: &'static str,
    pub wasm: Vec<u8>,
    expected: &'static str,
}

impl Vector {
    pub fn check(&self, run: &Executed) {
        let found = format!("{:x} {}", result(run), run.outcome.fuel.0);
        assert_eq!(found, self.expected, "{}", self.name);
    }
}

pub fn vectors() -> impl Iterator<Item = Vector> {
    let text = include_str!("../../../../../specs/vectors/memory.txt");
    text.split("\n\n").skip(1).map(|vector| {
        let (name, rest) = vector.split_once('\n').expect("a name");
        let (expected, functions) = rest.split_once('\n').expect("a result");
        let wasm = program(functions);
        Vector {
            name,
            wasm,
            expected,
        }
    })
}

pub fn program(functions: &str) -> Vec<u8> {
    wat(&[
        include_str!("../../../../../specs/vectors/memory.wat"),
        functions,
    ]
    .concat())
}

pub fn result(run: &Executed) -> u64 {
    u64::from_le_bytes(run.written.stdout[..].try_into().expect("one number"))
}

/// The bytes of `/in/data`.
pub fn data() -> Vec<u8> {
    (0..=1u64 << 20)
        .step_by(8)
        .flat_map(u64::to_le_bytes)
        .collect()
}

/// A file that comes before it in the tree.
pub const OTHER: &[u8] = b"other";

pub fn task(wasm: &[u8], data: &[u8]) -> Task {
    let (mut task, _) = with_files(&[("a", OTHER), ("data", data)]);
    task.program = BlobId::of(wasm);
    task.args = vec!["argument".into()];
    task.stdin = b"input".to_vec().into();
    task.limits.memory = 128 << 20;
    task
}
