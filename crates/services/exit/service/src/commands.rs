//! The commands `proxy` and `exit`.

mod exit;
mod proxy;

use crate::{api::InStatus, args::Command};
use async_trait::async_trait;
use clap::{ArgMatches, FromArgMatches, Subcommand};
use pocketmesh_api::Status;
use pocketmesh_cli::{
    context::{Commands, Context},
    outcome::Outcome,
};

pub struct ExitCommands;

#[async_trait(?Send)]
impl Commands for ExitCommands {
    fn add_to(&self, root: clap::Command) -> clap::Command {
        Command::augment_subcommands(root)
    }

    async fn run(&self, context: &Context, matches: &ArgMatches) -> Outcome {
        match Command::from_arg_matches(matches)? {
            Command::Proxy(args) => proxy::run(context, *args).await,
            Command::Exit(command) => exit::dispatch(context, command).await,
        }
    }

    fn work_lines(&self, status: &Status) -> String {
        exit::status_lines(&status.of_service::<InStatus>().exit)
    }
}
