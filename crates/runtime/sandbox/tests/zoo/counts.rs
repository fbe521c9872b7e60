//! Modules with a very large number of something, up to what engines accept.

use crate::animal::{Animal, DONE, Expect, INVALID, MODEST, Wasm};
use crate::made::{Parts, command};

pub fn animals() -> Vec<Animal> {
    let bomb = |name: &str, set: fn(&mut Parts)| heavy(name, Wasm::Parts(set));
    let refused = |name: &str, set: fn(&mut Parts)| {
        let name = format!("bombs/count: {name}");
        Animal::new(&name, Wasm::Parts(set), Expect::Always(INVALID))
    };
    vec![
        bomb("100,000 functions", |parts| parts.functions = 100_000),
        refused("a function more than any engine takes", |parts| {
            parts.functions = 1_000_000
        }),
        bomb("100,000 types", |parts| parts.types = 100_000),
        bomb("100,000 imports", |parts| parts.imports = 100_000),
        bomb("100,000 globals", |parts| parts.globals = 100_000),
        bomb("100,000 exports", |parts| parts.exports = 100_000),
        bomb("a million types", |parts| parts.types = 999_000),
        bomb("a million globals", |parts| parts.globals = 999_999),
        bomb("a table of 130,000 elements, each named", |parts| {
            parts.elements = 130_000
        }),
        bomb("4 MB of data", |parts| {
            parts.pages = 64;
            parts.data = 4 << 20;
        }),
        bomb("8 MB of rubbish in a custom section", |parts| {
            parts.custom = 8 << 20
        }),
        bomb("1,000 functions with br_tables of 1,000 targets", |parts| {
            parts.functions = 1000;
            parts.br_table = 1000;
        }),
        heavy("100 calls of each of 1,000 functions", Wasm::Made(calls)),
    ]
}

fn heavy(name: &str, wasm: Wasm) -> Animal {
    let name = format!("bombs/count: {name}");
    Animal::new(&name, wasm, Expect::UnlessTooExpensive(DONE))
        .with(|limits| limits.fuel.0 = MODEST.fuel.0 << 10)
}

fn calls() -> Vec<u8> {
    command(Parts::with(|parts| parts.functions = 1000), &[], |code| {
        for number in 0..100_000 {
            code.call(1 + number % 1000);
        }
    })
}
