//! How `put`, `backup` and `get` end.

use pocketmesh_backup::Report;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal::one_line},
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_types::size::Size;
use serde_json::json;

const PROBLEMS_SHOWN: usize = 20;

/// They are printed with `--quiet` too.
pub fn warn(warnings: impl IntoIterator<Item = impl AsRef<str>>) {
    for warning in warnings {
        output::note(format!("warning: {}", one_line(warning.as_ref())));
    }
}

/// What was moved, and what has become of it.
pub fn line(tally: &Report, done: &str) -> String {
    let mut files = quantity::count(tally.files - tally.links, "file");
    if tally.links > 0 {
        files += &format!(" and {}", quantity::count(tally.links, "link"));
    }
    format!("{files} ({}) {done}", Size(tally.bytes))
}

/// Names the problems, and prints `line` with the other counts, or else JSON.
pub fn conclude(context: &Context, tally: &Report, line: String) -> Outcome {
    pocketmesh_cli::ui::report::report(context, json!(tally), complete(context, tally, line))?;
    Ok(if tally.problems.is_empty() {
        Exit::Complete
    } else {
        Exit::Partial
    })
}

/// Prints the notes and the problems, and adds the other counts to `line`.
pub fn complete(context: &Context, tally: &Report, mut line: String) -> String {
    for note in &tally.notes {
        context.note(one_line(note));
    }
    for problem in tally.problems.iter().take(if context.verbose > 0 {
        usize::MAX
    } else {
        PROBLEMS_SHOWN
    }) {
        output::note(format!("left out: {}", one_line(problem)));
    }
    let counts = [
        (tally.replaced, "replaced"),
        (tally.removed, "removed"),
        (tally.unchanged, "unchanged"),
    ];
    for (count, fate) in counts.into_iter().filter(|&(count, _)| count > 0) {
        line += &format!("; {} {fate}", quantity::grouped(count));
    }
    if !tally.problems.is_empty() {
        line += &format!("; {} left out", tally.problems.len());
    }
    if tally.problems.len() > PROBLEMS_SHOWN {
        line += ", of which -v names all";
    }
    line
}

/// A path as one line for a terminal.
pub fn shown(path: &str) -> String {
    one_line(&path.replace('\n', "\\n").replace('\t', "\\t"))
}
