//! `sort-check`: the checking program for `sort`.

use pocketmesh_guests::{check, sorting};
use std::process::ExitCode;

fn main() -> ExitCode {
    check::run(|input, output| match [input, output].map(str::from_utf8) {
        [Ok(input), Ok(output)] => sorting::is_sorted(input, output),
        _ => false,
    })
}
