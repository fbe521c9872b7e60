//! What all checking programs have in common. specs/protocol/verification.md §11.

use std::io::{self, Read};
use std::process::ExitCode;

/// Reads a task's input and its claimed output, and succeeds if `is_right(input, output)`.
///
/// The output comes from a stranger, and may be anything.
pub fn run(is_right: impl FnOnce(&[u8], &[u8]) -> bool) -> ExitCode {
    let mut stdin = Vec::new();
    let read = io::stdin().read_to_end(&mut stdin);
    match read.ok().and_then(|_| split(&stdin)) {
        Some((input, output)) if is_right(input, output) => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

/// The first line has the length of the input. The output follows the input.
fn split(stdin: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = stdin.iter().position(|&byte| byte == b'\n')?;
    let len = str::from_utf8(&stdin[..end]).ok()?.parse().ok()?;
    stdin[end + 1..].split_at_checked(len)
}

/// Whether the output has a line for each line of the input, and `is_right` for each such pair.
pub fn each_line(input: &[u8], output: &[u8], is_right: fn(&str, &str) -> bool) -> bool {
    let (Ok(input), Ok(output)) = (str::from_utf8(input), str::from_utf8(output)) else {
        return false;
    };
    let mut answers = output.split_inclusive('\n');
    let are_right = input.lines().all(|line| {
        let answer = answers.next().and_then(|answer| answer.strip_suffix('\n'));
        answer.is_some_and(|answer| is_right(line, answer))
    });
    are_right && answers.next().is_none()
}
