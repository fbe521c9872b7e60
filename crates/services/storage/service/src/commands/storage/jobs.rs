//! `-i storage:PATH` and `-o storage:PATH`. The files pass through a temporary folder, so a job
//! reads and writes them as it does any others.

use super::{failure::failure, get, locker, put};
use crate::args::{Put, Retrieval};
use pocketmesh_backup::{
    latest::{self, Latest},
    listing::{self, View},
    paths,
    put::Mode,
};
use pocketmesh_cli::{
    context::{Context, StoredFiles, Writing},
    outcome::{Error, Outcome},
    system::wait,
};
use pocketmesh_jobs::staged::{SCHEME, STAGE};
use pocketmesh_storage::saved_words;
use std::{
    fs::Permissions,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// A temporary folder, and the place of a stored path in it.
fn stage(path: &str) -> Result<(TempDir, PathBuf), Error> {
    let inside = paths::local(paths::typed(path));
    let inside = inside.ok_or_else(|| {
        Error::usage(format!(
            "{path} is not a valid path: leave out `.` and `..`"
        ))
    })?;
    let made = tempfile::Builder::new()
        .prefix(STAGE)
        .permissions(Permissions::from_mode(0o700))
        .tempdir();
    let made = made.and_then(|dir| {
        let place = dir.path().join(inside);
        place.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        Ok((dir, place))
    });
    made.map_err(|error| {
        Error::failed(format!(
            "cannot make a temporary folder: {error}; set TMPDIR"
        ))
    })
}

/// Lets Ctrl-C end a transfer in a way that removes its folder.
pub(super) async fn interruptible<T>(
    work: impl Future<Output = Result<T, Error>>,
    message: &str,
) -> Result<T, Error> {
    tokio::select! {
        done = work => done,
        () = wait::interrupted().map_err(Error::failed)? => Err(Error::interrupted(message)),
    }
}

pub struct Stored;

#[async_trait::async_trait(?Send)]
impl StoredFiles for Stored {
    /// `storage:DST` still places a local folder `storage`.
    fn input<'a>(&self, value: &'a Path) -> Option<&'a str> {
        let path = value.to_str()?.strip_prefix(SCHEME)?;
        (path.starts_with("//") || !(value.exists() || Path::new("storage").exists()))
            .then_some(path)
    }

    /// On a device without a storage, `storage:x` still is a folder.
    fn output<'a>(&self, context: &Context, value: &'a Path) -> Option<&'a str> {
        let path = value.to_str()?.strip_prefix(SCHEME)?;
        (path.starts_with("//") || saved_words(&context.dir).is_ok()).then_some(path)
    }

    async fn fetch_inputs(
        &self,
        context: &Context,
        values: &mut [PathBuf],
    ) -> Result<Vec<TempDir>, Error> {
        let mut stages = Vec::new();
        for value in values {
            let Some(whole) = self.input(value) else {
                continue;
            };
            let client = context.client();
            let mut found = listing::find(&client, whole, false, View::default()).await;
            let (path, under) = whole.split_at(
                whole
                    .rfind(':')
                    .filter(|_| found.is_err())
                    .unwrap_or(whole.len()),
            );
            if !under.is_empty() {
                found = listing::find(&client, path, false, View::default()).await;
            }
            // A deleted file is no input, although `get` would find it by its name.
            found.map_err(failure)?;
            let Latest {
                mut found,
                problems,
                ..
            } = latest::find(&client, path, None).await.map_err(failure)?;
            if let Some(problem) = problems.first() {
                return Err(Error::failed(format!(
                    "{path} is not whole without {problem}"
                )));
            }
            // A link might lead to any file of this machine, and a folder's mode keep it from going.
            found.files.retain(|file| {
                file.problem.is_some() || paths::Kind::of(file) == paths::Kind::File
            });
            // A job reads only their bytes.
            for file in &mut found.files {
                file.attributes = None;
            }
            let (dir, place) = stage(path)?;
            let tally = interruptible(
                get::fetch(context, &found, &place, Retrieval::default()),
                "no job was submitted",
            )
            .await?;
            if let Some(problem) = tally.problems.first() {
                return Err(Error::failed(problem));
            }
            if tally.files == 0 {
                return Err(Error::usage(format!(
                    "no file is stored under {path}: name another input"
                )));
            }
            let mut staged = place.into_os_string();
            staged.push(under);
            *value = staged.into();
            stages.push(dir);
        }
        Ok(stages)
    }

    async fn with_output(
        &self,
        context: &Context,
        value: Option<PathBuf>,
        command: Writing<'_>,
    ) -> Outcome {
        let Some(path) = value
            .as_deref()
            .and_then(|value| self.output(context, value))
        else {
            if value
                .as_ref()
                .is_some_and(|it| it.to_string_lossy().starts_with(SCHEME))
            {
                context.note("-o names a local folder: this device has had no `storage init`");
            }
            return command(value).await;
        };
        let here = &Context {
            custodian: None,
            json: false,
            ..context.clone()
        };
        locker::require_writer(here).await?;
        if listing::find(&here.client(), path, false, View::default())
            .await
            .is_ok()
        {
            return Err(Error::usage(format!(
                "{SCHEME}{path} exists: name a new folder for the result"
            )));
        }
        let (_dir, source) = stage(path)?;
        let exit = command(Some(source.clone())).await?;
        if source.exists() {
            let args = Put {
                source,
                path: Some(format!("{SCHEME}{path}")),
                ..Put::default()
            };
            let stored = interruptible(
                Box::pin(put::run(here, &args, Mode::Put)),
                "the result is not stored yet",
            )
            .await;
            stored.map_err(|error| {
                error.advise("`pocketmesh job get` has the result for another day")
            })?;
        }
        Ok(exit)
    }
}
