//! Which state of the storage `ls` and `get` read, and what a person must know about it.

use super::{failure::failure, locker, snapshots};
use crate::args::When;
use pocketmesh_backup::{
    Error as BackupError, latest,
    listing::{self, Found, View},
    paths, series,
};
use pocketmesh_cli::{
    context::Context,
    format::{local_time, quantity, terminal::one_line},
    outcome::Error,
};
use pocketmesh_storage_api::{snapshot::Snapshot, storage::GET_RETENTION};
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
    /// Why `get` gives less than the storage has of the path.
    pub problems: Vec<String>,
}

async fn prepare(context: &Context, when: &When) -> Result<(), Error> {
    if when.at > Some(pocketmesh_io::now() + AHEAD_MAX) {
        return Err(Error::usage(
            "that time is still to come: --at is in UTC, or takes an age such as 90m",
        ));
    }
    locker::refresh_if_read_only(context).await
}

impl State {
    /// Unlike a listing, it finds deleted files, and takes a backed-up folder from one snapshot.
    pub async fn to_fetch(context: &Context, path: &str, when: &When) -> Result<Self, Error> {
        if when.snapshot.is_some() {
            return Self::find(context, path, true, when).await;
        }
        prepare(context, when).await?;
        let latest = latest::find(&context.client(), path, when.at)
            .await
            .map_err(failure)?;
        if latest.is_former {
            context.note(one_line(&format!(
                "the last snapshot lacks {path}: this is the last version that a backup has stored"
            )));
        }
        Ok(Self {
            gap: gap(context, &latest.found).await,
            found: latest.found,
            snapshot: None,
            problems: latest.problems,
        })
    }

    pub async fn find(
        context: &Context,
        path: &str,
        recursive: bool,
        when: &When,
    ) -> Result<Self, Error> {
        prepare(context, when).await?;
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
            with_former: false,
        };
        let found = match (
            listing::find(&client, path, recursive, view).await,
            &snapshot,
        ) {
            (Err(error @ BackupError::Usage(_)), Some(lacking)) => {
                let all = snapshots::readable(context).await?;
                let last = series::last_with(&client, &all, lacking, paths::typed(path))
                    .await
                    .map_err(failure)?;
                return Err(match last {
                    Some(it) => failure(error).advise(format!("the last one with it is {}", it.id)),
                    None => failure(error),
                });
            }
            (found, _) => found.map_err(failure)?,
        };
        let gap = gap(context, &found).await;
        Ok(Self {
            found,
            snapshot,
            gap,
            problems: Vec::new(),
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
            let last = series::last_with(&context.client(), &all, snapshot, &file.path)
                .await
                .map_err(failure)?;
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

    /// Warnings that the last backup of present files may have found them damaged.
    pub async fn holds(&self, context: &Context, path: &str) -> Result<Vec<String>, Error> {
        if self.snapshot.is_some() || self.found.view.at.is_some() {
            return Ok(Vec::new());
        }
        let path = paths::typed(path);
        let overlaps =
            |it: &Snapshot| listing::covers(it, path) || it.path.starts_with(&paths::folder(path));
        snapshots::holds(context, overlaps).await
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
