//! The steps and the wording that `data` and `study` share.

use pocketmesh_api::rules::CHECK_RULES;
use pocketmesh_cli::{
    context::Context, format::terminal::one_line, outcome::Error, ui::activity::Activity,
};
use pocketmesh_home::Home;
use std::{fmt::Display, io};

/// Shows a step while it blocks. Its error may quote a user's file.
pub fn work<T, E: Display>(
    context: &Context,
    step: &'static str,
    work: impl FnOnce() -> Result<T, E>,
) -> Result<T, Error> {
    let activity = Activity::new(context, &[]);
    activity.show_unlogged(step);
    work().map_err(|error| Error::usage(one_line(&error.to_string())))
}

/// Returns when what the folder says is in force.
pub async fn enforce(context: &Context) -> Result<(), Error> {
    if Home::is_in_use(&context.dir) {
        context.client().call(CHECK_RULES, ()).await?;
    }
    Ok(())
}

/// The error for a failed write to the data folder.
pub fn unwritable(error: io::Error) -> Error {
    Error::failed(format!(
        "cannot write to the data folder ({error}): check its free space"
    ))
}

/// A privacy budget, to two decimals.
pub fn epsilon(value: Option<f64>) -> String {
    value.map_or("unlimited".into(), |epsilon| {
        format!("ε = {}", (epsilon * 100.0).round() / 100.0)
    })
}
