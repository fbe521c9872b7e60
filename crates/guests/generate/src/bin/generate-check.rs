//! `generate-check`: the checking program of `generate`. specs/protocol/inference.md §7.

use pocketmesh_generate as generator;
use pocketmesh_guests::check;
use pocketmesh_models::generate;
use std::process::ExitCode;

#[unsafe(no_mangle)]
extern "C" fn pocketmesh_warm_up() {
    generator::warm_up();
}

fn main() -> ExitCode {
    generator::run(|generator, defaults| {
        check::run(|input, claimed| generate::check(generator, defaults, input, claimed))
    })
}
