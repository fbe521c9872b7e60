//! `sort`: sorts the lines of standard input, and prints each behind its former position.

use pocketmesh_guests::{arguments, sorting};
use std::process::ExitCode;

fn main() -> ExitCode {
    let input = std::io::read_to_string(std::io::stdin());
    arguments::finish(input.and_then(|input| arguments::print(sorting::sorted(&input).as_bytes())))
}
