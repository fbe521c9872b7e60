//! Shows failed tasks: how each ended, what it read, and what it said last.

pub mod items;

use pocketmesh_api::{FailedTask, InputPart};
use pocketmesh_cli::format::terminal::one_line;
use pocketmesh_types::Exit;
use std::collections::BTreeSet;

/// Precedes the name of a table in that of the input with its rows.
pub const ROWS_OF: &str = "the rows of ";
/// How many of the last lines on standard error are shown: a panic's place and message, and the
/// line that names the trap.
const LINES_MAX: usize = 4;
/// How much of each line is shown: enough for all functions in the line that names a trap.
const LINE_CHARS_MAX: usize = 1000;
/// What Rust, Python, C++ and C say when an allocation fails, in lower case. An outcome does not
/// record that, because a program may go on without the memory.
const LACK_OF_MEMORY: [&str; 4] = [
    "memory allocation of",
    "memoryerror",
    "bad_alloc",
    "out of memory",
];

/// Describes the first `max` of these tasks, in lines for people.
pub fn lines(failed: &[FailedTask], max: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut before = Vec::new();
    for task in failed.iter().take(max) {
        let words = last_words(task);
        if !words.is_empty() && words == before {
            lines.push(heading(task) + "; the same message");
        } else {
            lines.push(heading(task));
            lines.extend_from_slice(&words);
        }
        before = words;
    }
    let more = failed.len().saturating_sub(max);
    if more > 0 {
        lines.push(format!("  and {more} more"));
    }
    lines
}

/// Names the flag for each limit of the sandbox that these tasks have reached.
pub fn advice(failed: &[FailedTask]) -> BTreeSet<&'static str> {
    failed.iter().filter_map(advice_for).collect()
}

fn advice_for(task: &FailedTask) -> Option<&'static str> {
    let has_ended = |exit: Exit| task.exit == exit.to_string();
    let said = task.stderr.to_lowercase();
    if has_ended(Exit::OutOfFuel) {
        Some("a task used all its fuel: raise the limit with `--fuel`")
    } else if has_ended(Exit::OutputLimit) {
        Some("a task wrote too much: raise `--output-limit`, or write at most 4,096 files")
    } else if LACK_OF_MEMORY.iter().any(|words| said.contains(words)) {
        Some("a task ran out of memory: raise the limit with `--memory`")
    } else if has_ended(Exit::Trap) && said.contains("call of the missing import") {
        Some("the program needs more than WASI preview 1: build it for `wasm32-wasip1`")
    } else if has_ended(Exit::Trap) && !said.contains("panicked at") {
        Some("a trap can mean a lack of memory: `--memory` raises the limit")
    } else {
        None
    }
}

fn heading(task: &FailedTask) -> String {
    let input = task.input.as_ref().map(input_text).unwrap_or_default();
    let device = task
        .device
        .as_ref()
        .map(|name| format!(" on {}", one_line(name)));
    let device = device.unwrap_or_default();
    format!(
        "  task {}: {}{device}{input}",
        task.index,
        one_line(&task.exit)
    )
}

fn last_words(task: &FailedTask) -> Vec<String> {
    let mut lines = Vec::new();
    let said: Vec<_> = task
        .stderr
        .lines()
        // Rust's hint leads nowhere: a WebAssembly program cannot walk its own stack.
        .filter(|line| !line.trim().is_empty() && !line.contains("RUST_BACKTRACE=1"))
        .collect();
    for line in &said[said.len().saturating_sub(LINES_MAX)..] {
        let line: String = line.chars().take(LINE_CHARS_MAX).collect();
        lines.push(format!("    {}", one_line(&line)));
    }
    lines
}

fn input_text(part: &InputPart) -> String {
    let file = match &*part.file {
        "-" => "standard input".into(),
        file => one_line(file),
    };
    let InputPart {
        line, start, end, ..
    } = part;
    match line {
        Some(row) if file.starts_with(ROWS_OF) => format!("; its input: number {row} of {file}"),
        Some(line) => format!("; its input: {file} from line {line}"),
        None if *start > 0 => format!("; its input: bytes {start} to {end} of {file}"),
        None => format!("; its input: {file}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(index: u64, stderr: &str, line: Option<u64>, start: u64) -> FailedTask {
        FailedTask {
            index,
            exit: "exit code 7".into(),
            stderr: stderr.into(),
            input: Some(InputPart {
                file: "dates/bert.csv".into(),
                line,
                start,
                end: start + 10,
            }),
            device: None,
        }
    }

    #[test]
    fn a_limit_that_ended_tasks_is_named_once_with_its_flag() {
        for (exit, stderr, flag) in [
            (Exit::OutOfFuel, "", Some("--fuel")),
            (Exit::OutputLimit, "", Some("--output-limit")),
            (
                Exit::Trap,
                "memory allocation of 3221225472 bytes failed",
                Some("--memory"),
            ),
            (Exit::Code(1), "MemoryError", Some("--memory")),
            (Exit::Trap, "", Some("--memory")),
            (
                Exit::Trap,
                "wasm trap: call of the missing import `fork` from `env` in main",
                Some("wasm32-wasip1"),
            ),
            (
                Exit::Trap,
                "thread 'main' panicked at src/main.rs:2:5",
                None,
            ),
            (Exit::Code(7), "row 17 has no date", None),
        ] {
            let task = FailedTask {
                exit: exit.to_string(),
                ..failed(0, stderr, None, 0)
            };
            let lines = advice(&[task.clone(), task]);
            let flags: Vec<_> = lines
                .iter()
                .filter_map(|line| line.split('`').nth(1))
                .collect();
            assert_eq!(flags, flag.as_slice(), "{exit}: {stderr}");
        }
    }

    #[test]
    fn a_failed_task_is_shown_with_its_input_and_its_last_words() {
        let tasks = [
            failed(100, "1\n2\n\n3\n4\nrow 17 has no date\x1b[2J\n", None, 0),
            failed(101, "", Some(31), 600),
            failed(102, "", None, 600),
            failed(103, "", None, 0),
        ];
        let expected = [
            "  task 100: exit code 7; its input: dates/bert.csv",
            "    2",
            "    3",
            "    4",
            "    row 17 has no date\\u{1b}[2J",
            "  task 101: exit code 7; its input: dates/bert.csv from line 31",
            "  task 102: exit code 7; its input: bytes 600 to 610 of dates/bert.csv",
            "  and 1 more",
        ];
        assert_eq!(lines(&tasks, 3), expected);
    }
}
