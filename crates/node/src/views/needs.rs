//! Why no device takes the tasks of a native job, lender by lender. specs/protocol/native.md §4.

use crate::home::Size;
use pocketmesh_api::{Finding, trust::Lender};
use pocketmesh_types::{JobSpec, Native, text::count};

/// A line of progress has no room for more.
const LENDERS_NAMED_MAX: usize = 3;

/// Replaces a general finding by what keeps each lender from running the tasks, if there is any.
pub fn add_details(finding: &mut Finding, job: &JobSpec, lenders: &[Lender]) {
    let Some(native) = &job.native else { return };
    let obstacles = lenders
        .iter()
        .map(|it| format!("{} {}", it.name, obstacle(it, job, native)));
    let mut named = Vec::from_iter(obstacles.take(LENDERS_NAMED_MAX));
    if lenders.len() > named.len() {
        named.push(format!("{} more", lenders.len() - named.len()));
    }
    if !named.is_empty() {
        finding.text = format!("no device takes your native tasks ({})", named.join("; "));
        finding.remedy = "they start when one can; `pocketmesh lend` shows the lenders, and \
                          `pocketmesh job stop` ends the job"
            .into();
    }
}

fn obstacle(lender: &Lender, job: &JobSpec, native: &Native) -> String {
    let needs = &native.needs;
    if !lender.is_connected {
        "is not connected".into()
    } else if !lender.is_trusted {
        "is not trusted".into()
    } else if lender.cores == 0 {
        "is paused, or has ended the loan".into()
    } else if let Some(label) = needs.labels.iter().find(|it| !lender.labels.contains(*it)) {
        format!("lacks the label `{label}`")
    } else if needs.cores() > lender.cores {
        format!("lends only {}", count(lender.cores.into(), "core"))
    } else if needs.memory > Some(lender.memory) {
        format!("lends only {} of memory", Size(lender.memory))
    } else {
        // Only the lender knows which of these it is.
        let own = job.args.first().filter(|_| native.python.is_none());
        let commands = needs.commands.iter().chain(own);
        let mut missing = Vec::from_iter(commands.map(|it| format!("the command {it:?}")));
        missing.extend(
            native
                .python
                .iter()
                .map(|_| "uv or a Python package".into()),
        );
        format!("has declined, and may lack {}", missing.join(" or "))
    }
}
