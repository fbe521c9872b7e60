//! The form of the lines that tell of a job.

use pocketmesh_cli::context::Context;
use std::fmt::Display;

/// How many digits of a job id are shown in messages. Unique in practice, and accepted wherever an
/// id is.
pub(super) const ID_DIGITS: usize = 12;

/// A line that begins with its subject. All subjects take the same width.
pub fn row(subject: &str, text: impl Display) -> String {
    format!("{subject:<8}{text}")
}

/// A `job` command for people to copy, such as `pocketmesh job get 0123456789ab`.
pub fn command(context: &Context, verb: &str, id: &str) -> String {
    format!(
        "{} {verb} {}",
        context.program,
        &id[..ID_DIGITS.min(id.len())]
    )
}
