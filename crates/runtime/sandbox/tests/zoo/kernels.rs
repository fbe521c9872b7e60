//! The shapes and numbers for which kernels take the most time for their fuel.

use crate::animal::{Animal, End, IMPATIENT, OUT_OF_FUEL};
use crate::kernel_calls::{IMPORTS, call};

/// Inputs lie in the first 64 MiB. They repeat these bits.
const NUMBERS: [(&str, u64); 2] = [
    ("", 0x3f31_3131_3f31_3131),
    (", subnormal", 0x0001_0001_3f31_3131),
];
const CALLS: [&str; 21] = [
    "product -1 0 0 1 1 1 2 0 0",
    "product -1 0 0 1 1 1048576 2 0 0",
    "product -1 0 0 1048576 1 1 2 0 0",
    "product -1 0 0 16 65535 128 0 4 0",
    "product -1 0 0 512 512 128 3 4 0",
    "product -1 0 1 4096 4097 1 0 0 0",
    "product -1 0 8 1 32 1 2 0 0",
    "product -1 0 8 1 65536 1 0 0 0",
    "product -1 0 8 256 65536 128 0 0 0",
    "product -1 0 13 4096 4096 1 0 0 0",
    "product -1 0 14 4096 4096 1 0 0 0",
    "attention 1 1 1 1 8 0 1 0 0 0 0",
    "attention 1 1 256 256 512 0 1 0 0 0 4",
    "attention 1 32768 64 4 16 0 1 0 4 0 0",
    "attention 16 131072 1 1 8 0 1 0 4 0 4",
    "attention 256 256 1 1 512 0 1 0 4 0 0",
    "attention 4096 4096 1 1 512 1 1 0 4 0 0",
    "matmul_f32 1 1 1 0 0 0 0 0 0",
    "matmul_f32 256 256 256 0 256 1 4 256 1",
    "matmul_f32 16 1024 16 0 1024 16384 0 16384 1024",
    "matmul_f64 256 256 256 0 256 1 0 256 1",
];
/// Each takes seconds or minutes.
const LONG_CALLS: [&str; 3] = [
    "product -1 0 2 16384 16384 1024 0 0 0",
    "attention 131072 131072 1 1 128 0 1 0 0 0 0",
    "matmul_f32 4096 65536 4096 0 0 0 0 0 0",
];

pub fn animals() -> Vec<Animal> {
    let mut animals = Vec::new();
    for words in CALLS {
        for (name, bits) in NUMBERS {
            let animal = Animal::text(
                &format!("kernels/{words}{name}"),
                forever(words, bits, 64 << 20),
                OUT_OF_FUEL,
            );
            animals.push(animal.with(|limits| limits.fuel.0 = 800_000_000));
        }
    }
    for words in LONG_CALLS {
        let animal = Animal::text(
            &format!("kernels/{words}, in little time"),
            forever(words, 0, 8),
            End::WallClock,
        );
        animals.push(animal.with(|limits| *limits = IMPATIENT));
    }
    Vec::from_iter(
        animals
            .into_iter()
            .map(|animal| animal.with(|limits| limits.memory = 256 << 20)),
    )
}

/// It ends early only if the call is refused.
fn forever(words: &str, bits: u64, filled: u32) -> String {
    let call = call(&format!("{words} {}", 144 << 20));
    format!(
        r#"{IMPORTS} (memory (export "memory") 3328)
        (func (export "_start") (local $at i32)
          (loop
            (i64.store (local.get $at) (i64.const {bits}))
            (local.set $at (i32.add (local.get $at) (i32.const 8)))
            (br_if 0 (i32.lt_u (local.get $at) (i32.const {filled}))))
          (loop (br_if 0 (i32.eqz {call}))))"#
    )
}
