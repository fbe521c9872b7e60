//! Tests of the contracts on revm, and of drivers on a devnet.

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
