//! Which state of the storage `ls` and `get` read, and what a person must know about it.

use super::{snapshots, status};
use crate::{
    cli::storage::When,
    context::Context,
    format::{local_time, quantity, terminal::one_line},
    outcome::Error,
};
use pocketmesh_api::{reason, snapshot::Snapshot, storage::GET_RETENTION};
use pocketmesh_backup::{
    Error as BackupError,
    listing::{self, Found, View},
    paths, series,
};
use std::time::Duration;

/// A time that is further ahead was probably meant in another zone.
const AHEAD_MAX: Duration = Duration::from_secs(60);
/// Each costs a request for every earlier snapshot.
const UNREAD_TRACED_MAX: usize = 20;

/// Some files of the present, of a time or of a snapshot.
pub struct State {
    pub found: Found,
    pub snapshot: Option<Snapshot>,
    /// Says that files may be missing, if the time is beyond the retention.
    pub gap: Option<String>,
}

/// A device that only reads would otherwise learn of changes once an hour.
pub async fn refresh(context: &Context) -> Result<(), Error> {
    let findings = status::own(context).await?.findings;
    if findings.iter().any(|it| it.is(reason::storage::READ_ONLY)) {
        status::refresh(context).await?;
    }
    Ok(())
}

impl State {
    pub async fn find(
        context: &Context,
        path: &str,
        recursive: bool,
        when: &When,
    ) -> Result<Self, Error> {
        if when.at > Some(pocketmesh_io::now() + AHEAD_MAX) {
            context.note("that time is still to come: --at is in UTC");
        }
        refresh(context).await?;
        let client = context.client();
        let mut snapshot = None;
        if let Some(name) = &when.snapshot {
            let all = snapshots::readable(context).await?;
            let chosen = snapshots::choose(context, &all, name, paths::typed(path)).await?;
            context.note(one_line(&snapshots::title(chosen)));
            if chosen.pruned.is_some() {
                context.note(format!(
                    "it is pruned, and the keepers will delete it; `{} storage snapshots keep {}` brings it back",
                    context.program, chosen.id
                ));
            }
            if !chosen.id.starts_with(name) {
                snapshots::name_alternatives(context, &all, chosen, paths::typed(path));
            }
            snapshot = Some(chosen.clone());
        }
        let view = View {
            at: when.at,
            snapshot: snapshot.as_ref().map(|it| it.id.clone()),
        };
        let found = match (
            listing::find(&client, path, recursive, view).await,
            &snapshot,
        ) {
            (Err(error @ BackupError::Usage(_)), Some(lacking)) => {
                let all = snapshots::readable(context).await?;
                let last = series::last_with(&client, &all, lacking, paths::typed(path)).await?;
                return Err(match last {
                    Some(it) => {
                        Error::from(error).advise(format!("the last one with it is {}", it.id))
                    }
                    None => error.into(),
                });
            }
            (found, _) => found?,
        };
        let gap = gap(context, &found).await;
        Ok(Self {
            found,
            snapshot,
            gap,
        })
    }

    /// For files that the snapshot's run could not read, the last snapshots that have them.
    pub async fn substitutes(&self, context: &Context) -> Result<Vec<String>, Error> {
        let unread = self.found.files.iter().filter(|it| it.problem.is_some());
        let Some(snapshot) = self.snapshot.as_ref().filter(|it| it.unread > 0) else {
            return Ok(Vec::new());
        };
        let all = snapshots::readable(context).await?;
        let mut sentences = Vec::new();
        for file in unread.take(UNREAD_TRACED_MAX) {
            let last = series::last_with(&context.client(), &all, snapshot, &file.path).await?;
            sentences.push(match last {
                Some(it) => format!(
                    "the last snapshot with {} is {}, of {}",
                    file.path,
                    it.id,
                    local_time::shown(it.time)
                ),
                None => format!("no earlier snapshot has {} either", file.path),
            });
        }
        Ok(sentences)
    }

    /// Warnings about present files that the last run of their backup did not find, or found damaged.
    pub async fn leftovers(&self, context: &Context, path: &str) -> Result<Vec<String>, Error> {
        if self.snapshot.is_some() || self.found.view.at.is_some() {
            return Ok(Vec::new());
        }
        let warning = |(snapshot, unseen): (Snapshot, Vec<&str>)| {
            let files = paths::some(unseen.into_iter())?;
            let is_inside =
                self.found.folder.is_some() && listing::covers(&snapshot, paths::typed(path));
            let top = if is_inside {
                paths::typed(path)
            } else {
                &snapshot.path
            };
            Some(format!(
                "this brings back {files} that the last backup, of {}, did not find; `{} storage \
                 get '/{}' NEW_FOLDER --snapshot {}` gives the folder as it was",
                local_time::shown(snapshot.time),
                context.program,
                top.replace('\'', "'\\''"),
                snapshot.id
            ))
        };
        let unseen = self.found.unseen(&context.client()).await?;
        let mut warnings = Vec::from_iter(unseen.into_iter().filter_map(warning));
        let path = paths::typed(path);
        let overlaps =
            |it: &Snapshot| listing::covers(it, path) || it.path.starts_with(&paths::folder(path));
        warnings.extend(snapshots::holds(context, overlaps).await?);
        Ok(warnings)
    }
}

async fn gap(context: &Context, found: &Found) -> Option<String> {
    let at = found.view.at.filter(|_| found.folder.is_some())?;
    // If the retention cannot be read, nothing expires.
    let since = context
        .client()
        .call(GET_RETENTION, ())
        .await
        .ok()?
        .complete_since?;
    (at < since).then(|| {
        format!(
            "any file that was replaced or removed before {} UTC, the oldest time for which --at \
             is complete; `{} storage snapshots` may reach further back",
            quantity::utc(since),
            context.program
        )
    })
}
