//! How `put`, `backup` and `get` end.

use crate::{
    context::Context,
    format::{quantity, terminal::one_line},
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_backup::Report;
use pocketmesh_types::size::Size;
use serde_json::json;

const PROBLEMS_SHOWN: usize = 20;

/// They are printed with `--quiet` too.
pub fn warn(warnings: impl IntoIterator<Item = impl AsRef<str>>) {
    for warning in warnings {
        output::note(format!("warning: {}", one_line(warning.as_ref())));
    }
}

pub fn report(context: &Context, tally: &Report, done: &str) -> Outcome {
    let files = quantity::count(tally.files, "file");
    conclude(
        context,
        tally,
        format!("{files} ({}) {done}", Size(tally.bytes)),
    )
}

/// Names the problems, and prints `line` with the other counts.
pub fn conclude(context: &Context, tally: &Report, mut line: String) -> Outcome {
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
    crate::ui::report::report(context, json!(tally), line)?;
    Ok(if tally.problems.is_empty() {
        Exit::Complete
    } else {
        Exit::Partial
    })
}
