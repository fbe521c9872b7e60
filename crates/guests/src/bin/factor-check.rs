//! `factor-check`: the checking program for `factor`.

use pocketmesh_guests::{check, factors};
use std::process::ExitCode;

fn main() -> ExitCode {
    check::run(|input, output| check::each_line(input, output, factors::is_answer))
}
