//! What a trap adds to the task's standard error: one line that says which trap it was, and where.
//!
//! The line is part of the outcome, so it may contain nothing that differs between machines:
//! functions have the names that the program's own name section gives them, and no addresses.
//! specs/protocol/execution.md §1.

use crate::task::Written;
use std::io::{Cursor, Write};
use wasmtime::{FrameInfo, ThrownException, Trap, UnknownImportError, WasmBacktrace};

/// How many running functions are looked at, the innermost first. A panic in Rust takes about
/// thirteen before the function that is to blame.
pub(crate) const FUNCTIONS_MAX: usize = 20;
/// How many of them the line names.
const NAMED_MAX: usize = 4;
/// How the names of Rust's own functions begin. They are the same for every panic.
const RUNTIME: [&str; 4] = ["std::", "core::", "alloc::", "__rustc::"];
/// The version of `rustc-demangle`. Another one might spell a name differently.
const DEMANGLER_VERSION: &str = "0.1.28";
/// The longest name that is demangled. No fuel pays for that.
const MANGLED_BYTES_MAX: usize = 512;
/// How much it shows of a function's name. Names of C++ templates have no bound. The whole line
/// must leave room for a panic's message in what a report shows of standard error.
const NAME_BYTES_MAX: usize = 60;

/// Everything here that an outcome depends on, as a line of the profile's description.
pub(crate) fn description() -> String {
    format!(
        "trap-line functions={FUNCTIONS_MAX} named={NAMED_MAX} name={NAME_BYTES_MAX} \
         mangled={MANGLED_BYTES_MAX} demangler={DEMANGLER_VERSION} runtime={}\n",
        RUNTIME.join(",")
    )
}

/// Describes a trap in one line, for example `wasm trap: integer divide by zero in mean, called by
/// main`. `None` if the program ended in any other way.
pub(crate) fn describe(error: &wasmtime::Error) -> Option<String> {
    let mut line = match error.downcast_ref::<Trap>() {
        // The engine's words for this do not mention exceptions, the only objects of the profile.
        Some(Trap::AllocationTooLarge) => "wasm trap: no memory left for an exception".to_owned(),
        Some(trap) => trap.to_string(),
        None if error.is::<ThrownException>() => "wasm trap: uncaught exception".to_owned(),
        None => describe_import(error.downcast_ref()?),
    };
    let backtrace = error.downcast_ref::<WasmBacktrace>();
    let functions = backtrace.map(WasmBacktrace::frames).unwrap_or_default();
    let mut names: Vec<String> = functions.iter().map(name_of).collect();
    if !names.iter().all(|name| is_runtime(name)) {
        names.retain(|name| !is_runtime(name));
    }
    for (at, name) in names.iter().take(NAMED_MAX).enumerate() {
        line += if at == 0 { " in " } else { ", called by " };
        line += name;
    }
    line.push('\n');
    Some(line)
}

fn describe_import(import: &UnknownImportError) -> String {
    let [module, name] = [import.module(), import.name()].map(readable);
    format!("wasm trap: call of the missing import `{name}` from `{module}`")
}

fn name_of(function: &FrameInfo) -> String {
    match function.func_name() {
        Some(name) if !name.is_empty() => readable(name),
        _ => format!("function {}", function.func_index()),
    }
}

/// The start of a name as its author wrote it. Linkers demangle the names of C++, but not of Rust.
fn readable(name: &str) -> String {
    let mangled = &name[..name.floor_char_boundary(MANGLED_BYTES_MAX)];
    let mut start = Cursor::new([0; NAME_BYTES_MAX]);
    // This fails when the buffer is full, which also stops a name that expands exponentially.
    let _ = write!(start, "{:#}", rustc_demangle::demangle(mangled));
    let written = &start.get_ref()[..start.position() as usize];
    written.utf8_chunks().map(|chunk| chunk.valid()).collect()
}

fn is_runtime(name: &str) -> bool {
    let path = name.trim_start_matches('<');
    name == "abort" || RUNTIME.iter().any(|start| path.starts_with(start))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_demangler_is_the_version_that_the_profile_names() {
        let entry = format!("name = \"rustc-demangle\"\nversion = \"{DEMANGLER_VERSION}\"");
        assert!(include_str!("../../../../Cargo.lock").contains(&entry));
    }

    #[test]
    fn a_long_name_is_cut_between_characters() {
        let name = format!("a{}", "é".repeat(1000));
        assert_eq!(readable(&name), name[..NAME_BYTES_MAX - 1]);
        let mangled = format!("_RNvC1a200{}", "b".repeat(200));
        assert_eq!(readable(&mangled), format!("a::{}", "b".repeat(57)));
    }
}
