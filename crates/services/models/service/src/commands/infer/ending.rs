//! The last lines of a command: what was skipped, was cut or has failed.

use super::answers::Flaws;
use pocketmesh_cli::{context::Context, format::quantity, outcome::Exit, output};
use pocketmesh_jobs::run::row;

/// Ends with the counts. What explains an exit code is an error, so `--quiet` does not hide it.
pub fn show_ending(context: &Context, tokens_max: u32, blank_lines: u64, flaws: &Flaws) -> Exit {
    if blank_lines > 0 {
        // Also with --quiet: a script may pair lines and answers by their number.
        let lines = quantity::count(blank_lines, "blank line");
        output::note(row("skipped", format!("{lines}, without an answer")));
    }
    if flaws.unfinished > 0 {
        let answers = quantity::count(flaws.unfinished, "answer");
        let text = format!("{answers} cut by `max_tokens` or the context");
        context.note(row("length", text));
    }
    for line in flaws.cut.named.iter().chain(&flaws.failed.named) {
        output::note(format!("  {line}"));
    }
    if flaws.cut.count > 0 {
        let texts = quantity::count(flaws.cut.count, "text");
        output::note(format!(
            "partial: {texts} cut to the model's {} tokens: divide long texts into several lines",
            tokens_max
        ));
    }
    if flaws.failed.count > 0 {
        let items = quantity::count(flaws.failed.count, "item");
        output::note(format!(
            "partial: {items} failed: look for \"error\" in the answers"
        ));
    }
    if flaws.failed.count + flaws.cut.count > 0 {
        Exit::Partial
    } else {
        Exit::Complete
    }
}
