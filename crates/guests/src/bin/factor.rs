//! `factor`: prints the prime factors of the number in each line of standard input.

use pocketmesh_guests::{arguments, factors};
use std::process::ExitCode;

fn main() -> ExitCode {
    arguments::finish(arguments::answer_lines(factors::answer))
}
