//! What a trap adds to the task's standard error: one line that says which trap it was, and where.
//!
//! The line is part of the outcome, so it may contain nothing that differs between machines:
//! functions have the names that the program's own name section gives them, and no addresses.
//! specs/execution.md §1.

use crate::task::Written;
use wasmtime::{FrameInfo, ThrownException, Trap, WasmBacktrace};

/// How many functions the line names, the innermost first. A panic in Rust takes about seven before
/// the function that is to blame.
pub(crate) const FUNCTIONS_MAX: usize = 12;
/// How much it shows of a function's name. Names of C++ templates have no bound. The whole line
/// must leave room for a panic's message in what a report shows of standard error.
const NAME_BYTES_MAX: usize = 60;

/// Everything here that an outcome depends on, as a line of the profile's description.
pub(crate) fn description() -> String {
    format!("trap-line functions={FUNCTIONS_MAX} name={NAME_BYTES_MAX}\n")
}

/// Describes a trap in one line, for example `wasm trap: integer divide by zero in mean, called by
/// main`. `None` if the program ended in any other way.
pub(crate) fn describe(error: &wasmtime::Error) -> Option<String> {
    let mut line = match error.downcast_ref::<Trap>() {
        // The engine's words for this do not mention exceptions, the only objects of the profile.
        Some(Trap::AllocationTooLarge) => "wasm trap: no memory left for an exception".to_owned(),
        Some(trap) => trap.to_string(),
        None if error.is::<ThrownException>() => "wasm trap: uncaught exception".to_owned(),
        None => return None,
    };
    let backtrace = error.downcast_ref::<WasmBacktrace>();
    let functions = backtrace.map(WasmBacktrace::frames).unwrap_or_default();
    for (at, function) in functions.iter().enumerate() {
        line += if at == 0 { " in " } else { ", called by " };
        line += &name_of(function);
    }
    line.push('\n');
    Some(line)
}

fn name_of(function: &FrameInfo) -> String {
    match function.func_name() {
        Some(name) if !name.is_empty() => {
            name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned()
        }
        _ => format!("function {}", function.func_index()),
    }
}

/// Appends the line to standard error, cut to what the output limit leaves.
pub(crate) fn append(written: &mut Written, line: &str, output_max: u64) {
    let files = written.files.iter().map(|file| file.bytes.len());
    let len = written.stdout.len() + written.stderr.len() + files.sum::<usize>();
    let room = usize::try_from(output_max)
        .unwrap_or(usize::MAX)
        .saturating_sub(len);
    let begun = written.stderr.last().is_some_and(|&last| last != b'\n');
    let line = format!("{}{line}", if begun { "\n" } else { "" });
    let fits = &line[..line.floor_char_boundary(room)];
    written.stderr.extend_from_slice(fits.as_bytes());
}
