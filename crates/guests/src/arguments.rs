//! Shared by all programs: reads numeric arguments and whole streams, and defines the exit codes.

use std::io::{self, Read, Write};
use std::process::ExitCode;

/// Exit code 2, with the usage on standard error: the arguments are invalid.
pub fn usage(text: &str) -> ExitCode {
    eprintln!("usage: {text}");
    ExitCode::from(2)
}

/// Exit code 0 for success. Otherwise exit code 1, with the error on standard error: the input is
/// invalid, or a stream failed.
pub fn finish(result: Result<(), impl std::fmt::Display>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(1)
        }
    }
}

/// Writes the bytes to standard output and flushes it.
pub fn print(bytes: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(bytes)?;
    out.flush()
}

/// Reads all of standard input.
pub fn read_all() -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Prints a line for each line of standard input. Fails at the first that has no answer.
pub fn answer_lines(answer: fn(&str) -> Option<String>) -> io::Result<()> {
    let mut output = String::new();
    for line in io::read_to_string(io::stdin())?.lines() {
        output += &answer(line).ok_or_else(|| io::Error::other(format!("no answer for {line}")))?;
        output.push('\n');
    }
    print(output.as_bytes())
}

/// Reads the arguments as numbers. The first is required, the others have defaults. Returns `None`
/// if there are too few or too many, or if one is not a number.
pub fn numbers<const N: usize>(args: &[String], defaults: [u32; N]) -> Option<(u32, [u32; N])> {
    let (first, rest) = args.split_first()?;
    if rest.len() > N {
        return None;
    }
    let mut values = defaults;
    for (value, text) in values.iter_mut().zip(rest) {
        *value = text.parse().ok()?;
    }
    Some((first.parse().ok()?, values))
}
