//! Tests of the contracts on revm, and of drivers on a devnet.
#![expect(clippy::print_stdout, reason = "tests print what they measure")]

mod artifacts;
mod attacks;
mod crashes;
mod drivers;
mod endpoints;
mod folders;
mod gas;
mod invariants;
mod lasting;
mod mesh;
mod model;
mod steps;
mod world;
