//! How the commands of services tell what they have done, and what the daemon has found.

use crate::{
    context::Context,
    format::terminal::one_line,
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_api::Finding;

/// Says what a command has done.
pub fn report(context: &Context, value: serde_json::Value, note: impl AsRef<str>) -> Outcome {
    if context.json {
        output::json(&value)?;
    } else {
        context.note(note);
    }
    Ok(Exit::Complete)
}

/// A line for each finding, with its remedy.
pub fn findings(findings: &[Finding]) -> String {
    findings
        .iter()
        .map(|it| one_line(&format!("note  {}: {}", it.text, it.remedy)) + "\n")
        .collect()
}
