//! `sudoku`: solves the puzzle in each line of standard input: 81 cells, with `.` for empty ones.

use pocketmesh_guests::{arguments, sudoku};
use std::process::ExitCode;

fn main() -> ExitCode {
    arguments::finish(arguments::answer_lines(sudoku::answer))
}
