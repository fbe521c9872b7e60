//! Tells the owner about results that had been final, and proved wrong.

use pocketmesh_api::Retracted;
use pocketmesh_cli::{format::quantity::count, outcome::Exit, output};

/// How many tasks a line names.
const NAMED_MAX: usize = 10;

/// Names the tasks.
pub fn line(retracted: &Retracted) -> String {
    format!(
        "{} proved wrong later: {}",
        count(retracted.results.into(), "final result"),
        named(&retracted.tasks, retracted.results)
    )
}

/// Names those that the owner had fetched. `None` if there are none.
pub fn handed_out(retracted: &Retracted) -> Option<String> {
    (retracted.handed_out > 0).then(|| {
        format!(
            "RETRACTED: {} that you fetched while the job ran proved wrong: {}; discard what you \
             made of them",
            count(retracted.handed_out.into(), "result"),
            named(&retracted.handed_out_tasks, retracted.handed_out)
        )
    })
}

/// Warns if the owner had fetched any, also with --quiet. That decides the exit code, which is
/// `otherwise` without them.
pub fn verdict(retracted: Option<&Retracted>, otherwise: Exit) -> Exit {
    let Some(warning) = retracted.and_then(handed_out) else {
        return otherwise;
    };
    output::note(warning);
    Exit::Retracted
}

fn named(tasks: &[u64], all: u32) -> String {
    let first = Vec::from_iter(tasks.iter().take(NAMED_MAX).map(u64::to_string));
    let noun = if all == 1 { "task" } else { "tasks" };
    match (all as usize).saturating_sub(first.len()) {
        0 => format!("{noun} {}", first.join(", ")),
        more => format!(
            "{noun} {} and {more} more (see `job describe --json`)",
            first.join(", ")
        ),
    }
}
