//! `sudoku-check`: the checking program for `sudoku`.

use pocketmesh_guests::{check, sudoku};
use std::process::ExitCode;

fn main() -> ExitCode {
    check::run(|input, output| check::each_line(input, output, sudoku::is_solution))
}
