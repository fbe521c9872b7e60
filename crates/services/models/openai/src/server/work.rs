//! Whatever answers a request: a job of an own model, or the holders of a shared one.

use super::Daemon;
use super::job::{ANSWER_WITHIN, Draft, Pending, Results};
use super::shared::{self, Asking};
use crate::types::JobOptions;
use futures::{AsyncBufReadExt, StreamExt, TryStreamExt, future, stream, stream::BoxStream};
use pocketmesh_api::{Answer, result::FOLLOW_PROVISIONAL};
use pocketmesh_models_api::{
    LIST_MODELS, ModelKind, Plan,
    sharing::{AskUpdate, LIST_SHARED, ListShared, Target},
};
use pocketmesh_types::JobId;

/// Finds the model that a request names.
pub(super) async fn target(daemon: &Daemon, name: &str, kind: ModelKind) -> Answer<Target> {
    let own = daemon.api.call(LIST_MODELS, ()).await?;
    let shared = daemon.api.call(LIST_SHARED, ListShared::CACHED);
    Target::find(&own, &shared.await?, name, kind)
}

/// Gets the vectors or the scores of texts. Only a server takes `defaults`.
pub(super) async fn for_texts(
    daemon: &Daemon,
    target: &Target,
    lines: Vec<String>,
    options: JobOptions,
    defaults: Option<String>,
) -> Answer<Results> {
    match target {
        Target::Own(model) => {
            let draft = Draft {
                plan: Plan::new(model, 1),
                lines,
                options,
                deadline: ANSWER_WITHIN,
                stream: false,
            };
            draft.submit(daemon).await?.finish().await
        }
        Target::Shared(model) => {
            let mut request = shared::request(model, lines, options)?;
            request.defaults = defaults;
            Asking::start(daemon, request).await?.finish().await
        }
    }
}

/// A chat under way. Dropping this stops it.
pub(super) enum Work {
    Job(Pending),
    Shared(Box<Asking>),
}

impl Work {
    pub fn id(&self) -> JobId {
        match self {
            Self::Job(job) => job.id(),
            Self::Shared(asking) => asking.job,
        }
    }

    /// Places in a queue and provisional lines. It has no failures: only the final result counts.
    pub async fn progress(&mut self, daemon: &Daemon) -> BoxStream<'_, AskUpdate> {
        match self {
            Self::Job(job) => {
                let output = daemon.api.call(FOLLOW_PROVISIONAL, job.id()).await;
                let output = stream::iter(output).flatten().boxed().into_async_read();
                let lines = output.lines().scan((), |_, line| future::ready(line.ok()));
                lines.map(|line| AskUpdate::Token { line }).boxed()
            }
            Self::Shared(asking) => {
                stream::unfold(asking, |it| async { Some((it.progress().await?, it)) }).boxed()
            }
        }
    }

    pub async fn finish(self) -> Answer<Results> {
        match self {
            Self::Job(job) => job.finish().await,
            Self::Shared(asking) => asking.finish().await,
        }
    }
}
