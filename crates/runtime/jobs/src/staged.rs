//! Stored files, which pass through a temporary folder, on their way to or from a job.

use futures::FutureExt;
use pocketmesh_cli::{
    context::{Context, StoredFiles},
    outcome::{Error, Outcome},
};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Marks a stored path in a value of `-i` or `-o`.
pub const SCHEME: &str = "storage:";

/// How the name of such a folder begins.
pub const STAGE: &str = "pocketmesh-stored-";

/// The stored path of a file in a temporary folder.
pub fn unstaged(path: &Path) -> Option<PathBuf> {
    let mut names = path.iter();
    names.find(|name| name.as_encoded_bytes().starts_with(STAGE.as_bytes()))?;
    Some(names.as_path().into())
}

/// The folder of a result, as the person has named it.
pub fn shown(dir: &Path) -> PathBuf {
    unstaged(dir).map_or(dir.into(), |path| {
        format!("{SCHEME}{}", path.display()).into()
    })
}

fn stored_files(context: &Context) -> Option<&'static dyn StoredFiles> {
    context
        .services
        .iter()
        .find_map(|service| service.stored_files())
}

/// The stored path in a value of `-i`.
pub fn input<'a>(context: &Context, value: &'a Path) -> Option<&'a str> {
    stored_files(context)?.input(value)
}

/// The stored path in a value of `-o`.
pub fn output<'a>(context: &Context, value: &'a Path) -> Option<&'a str> {
    stored_files(context)?.output(context, value)
}

/// See [`StoredFiles::fetch_inputs`].
pub async fn fetch_inputs(
    context: &Context,
    values: &mut [PathBuf],
) -> Result<Vec<TempDir>, Error> {
    match stored_files(context) {
        Some(files) => files.fetch_inputs(context, values).await,
        None => Ok(Vec::new()),
    }
}

/// See [`StoredFiles::with_output`].
pub async fn with_output(
    context: &Context,
    value: Option<PathBuf>,
    command: impl AsyncFnOnce(Option<PathBuf>) -> Outcome,
) -> Outcome {
    if let Some(files) = stored_files(context) {
        let command = Box::new(|dir| async move { command(dir).await }.boxed_local());
        return files.with_output(context, value, command).await;
    }
    if value
        .as_ref()
        .is_some_and(|dir| dir.to_string_lossy().starts_with(SCHEME))
    {
        return Err(Error::usage(
            "this build cannot store a result: name a local folder, or use a default build",
        ));
    }
    command(value).await
}
