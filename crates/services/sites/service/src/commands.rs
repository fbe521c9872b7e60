//! The commands `site` and `edge`.

mod edge;
mod published;
mod site;
mod status;

use crate::args::Command;
use async_trait::async_trait;
use clap::{ArgMatches, FromArgMatches, Subcommand};
use pocketmesh_cli::{
    context::{Commands, Context, Published, Search},
    outcome::{Error, Outcome},
};

pub struct SiteCommands;

#[async_trait(?Send)]
impl Commands for SiteCommands {
    fn add_to(&self, root: clap::Command) -> clap::Command {
        Command::augment_subcommands(root)
    }

    async fn run(&self, context: &Context, matches: &ArgMatches) -> Outcome {
        match Command::from_arg_matches(matches)? {
            Command::Site(command) => site::dispatch(context, command).await,
            Command::Edge(command) => edge::dispatch(context, command).await,
        }
    }

    async fn status_lines(&self, context: &Context) -> String {
        status::lines(context).await
    }

    async fn refresh(&self, context: &Context) {
        status::refresh(context).await;
    }

    async fn published(
        &self,
        context: &Context,
        search: Search,
    ) -> Result<Option<Published>, Error> {
        published::find(context, search).await
    }
}
