//! The commands `storage` and `keep`, and what storage adds to those of the core.

mod consequences;
mod keep;
mod storage;

use crate::{args::Command, settings::Keep};
use async_trait::async_trait;
use clap::{ArgMatches, FromArgMatches, Subcommand};
use pocketmesh_api::ClientError;
use pocketmesh_cli::{
    context::{Commands, Context, StoredFiles},
    finding::Finding,
    outcome::Outcome,
};
use pocketmesh_home::Home;
use pocketmesh_types::PeerId;
use storage::{jobs, locker, status};

pub struct StorageCommands;

#[async_trait(?Send)]
impl Commands for StorageCommands {
    fn add_to(&self, root: clap::Command) -> clap::Command {
        Command::augment_subcommands(root)
    }

    async fn run(&self, context: &Context, matches: &ArgMatches) -> Outcome {
        match Command::from_arg_matches(matches)? {
            Command::Storage(command) => storage::dispatch(context, *command).await,
            Command::Keep(command) => keep::dispatch(context, command).await,
        }
    }

    async fn status_lines(&self, context: &Context) -> String {
        let lines = [
            status::lines(context).await,
            keep::status_line(context).await,
        ];
        lines.into_iter().flatten().collect()
    }

    async fn refresh(&self, context: &Context) {
        // The status names whatever fails here.
        let _ = locker::refresh(context).await;
    }

    async fn findings(&self, context: &Context) -> Vec<Finding> {
        Vec::from_iter(status::finding(context).await)
    }

    async fn denial_warnings(
        &self,
        context: &Context,
        peer: PeerId,
    ) -> Result<Vec<String>, ClientError> {
        consequences::of_denial(context, peer).await
    }

    async fn removal_warning(&self, context: &Context, devices: &[PeerId]) -> Option<&'static str> {
        consequences::of_removal(context, devices).await
    }

    fn leaving_warning(&self, home: &Home) -> Option<&'static str> {
        home.config().table::<Keep>().space?;
        Some("others lose a copy of the files that it keeps: `keep leave` moves them first.")
    }

    fn warn_of_settings(&self, context: &Context, home: &Home) {
        keep::warn_if_restricted(context, home);
    }

    fn stored_files(&self) -> Option<&dyn StoredFiles> {
        Some(&jobs::Stored)
    }
}
