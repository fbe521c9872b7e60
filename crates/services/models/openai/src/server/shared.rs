//! The request to a shared model, which takes the place of a job. specs/protocol/sharing.md.

use super::Daemon;
use super::job::{Item, Results};
use crate::types::{JobOptions, Provenance, invalid};
use futures::{StreamExt, stream::Peekable};
use pocketmesh_api::{Answer, Failure, endpoint::Items};
use pocketmesh_models_api::sharing::{ASK_SHARED, AskShared, AskUpdate, Basis, SharedModel};
use pocketmesh_types::{Hash, JobId};
use serde::{Deserialize, Serialize};
use std::pin::Pin;

/// The request for these lines.
pub(super) fn request(
    model: &SharedModel,
    lines: Vec<String>,
    options: JobOptions,
) -> Answer<AskShared> {
    if options.budget.is_some() || options.max_price.is_some() {
        return Err(invalid(
            "a shared model has the price that `pocketmesh model use` has shown: give no budget \
             and no highest price",
        ));
    }
    let mut job = [0; 32];
    getrandom::fill(&mut job).map_err(Failure::internal)?;
    Ok(AskShared {
        model: model.id,
        job: JobId(Hash(job)),
        first: 0,
        lines,
        defaults: None,
        stream: false,
        fleet_only: options.fleet_only,
        route: None,
    })
}

/// A request under way. Dropping this cancels it.
pub(super) struct Asking {
    pub job: JobId,
    updates: Peekable<Items<AskUpdate>>,
}

/// The answers so far.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Answers {
    pub lines: Vec<String>,
    basis: Option<Basis>,
}

impl Asking {
    pub async fn start(daemon: &Daemon, request: AskShared) -> Answer<Self> {
        Ok(Self {
            job: request.job,
            updates: daemon.api.call(ASK_SHARED, request).await?.peekable(),
        })
    }

    /// Fails if the first news of a single line is a refusal, which can still get its own status.
    pub async fn check_start(&mut self) -> Answer<()> {
        match Pin::new(&mut self.updates).peek().await {
            Some(Ok(AskUpdate::Failed { error })) => Err(error.clone()),
            Some(Ok(AskUpdate::Answered { lines, .. })) => Item::of_line(lines.concat()).check(),
            _ => Ok(()),
        }
    }

    /// The next place in a queue, or token. `None` once the answer is final.
    pub async fn progress(&mut self) -> Option<AskUpdate> {
        let updates = Pin::new(&mut self.updates);
        let next = updates
            .next_if(|it| matches!(it, Ok(AskUpdate::Queued { .. } | AskUpdate::Token { .. })));
        next.await?.ok()
    }

    /// Takes the next update. Returns whether there was one.
    pub async fn advance(&mut self, answers: &mut Answers) -> Answer<bool> {
        let update = self.updates.next().await.transpose();
        match update.map_err(Failure::internal)? {
            None => return Ok(false),
            Some(AskUpdate::Failed { error }) => return Err(error),
            Some(AskUpdate::Queued { .. } | AskUpdate::Token { .. }) => {}
            Some(AskUpdate::Answered { lines, basis }) => {
                answers.lines.extend(lines);
                basis.add_to(&mut answers.basis);
            }
        }
        Ok(true)
    }

    pub async fn finish(mut self) -> Answer<Results> {
        let mut answers = Answers::default();
        while self.advance(&mut answers).await? {}
        Ok(answers.into_results(self.job))
    }
}

impl Answers {
    pub fn into_results(self, job: JobId) -> Results {
        Results {
            items: self.lines.into_iter().map(Item::of_line).collect(),
            provenance: Provenance {
                provisional: false,
                shared: self.basis,
                ..Provenance::provisional(job)
            },
        }
    }
}
