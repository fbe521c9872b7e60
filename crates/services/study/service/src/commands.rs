//! The commands `study` and `data`.

mod data;
mod steps;
mod study;

use crate::{api::GET_STUDIES, args::Command};
use async_trait::async_trait;
use clap::{ArgMatches, FromArgMatches, Subcommand};
use pocketmesh_cli::{
    context::{Commands, Context},
    format::quantity::count,
    outcome::Outcome,
};

pub struct StudyCommands;

#[async_trait(?Send)]
impl Commands for StudyCommands {
    fn add_to(&self, root: clap::Command) -> clap::Command {
        Command::augment_subcommands(root)
    }

    async fn run(&self, context: &Context, matches: &ArgMatches) -> Outcome {
        match Command::from_arg_matches(matches)? {
            Command::Study(command) => study::dispatch(context, command).await,
            Command::Data(command) => data::dispatch(context, command).await,
        }
    }

    async fn status_lines(&self, context: &Context) -> String {
        status_line(context).await.unwrap_or_default()
    }
}

/// `None` after a failure too, which `status` names among its problems.
async fn status_line(context: &Context) -> Option<String> {
    let studies = context.client().call(GET_STUDIES, ()).await.ok()?;
    let own = studies.own.len();
    let joined = studies.joined.len();
    let mut data = count(studies.data.len() as u64, "data set");
    if studies.data.iter().any(|data| data.spending_unknown) {
        data += "; some spending is unknown: see `pocketmesh data log`";
    }
    (own + joined + studies.data.len() > 0)
        .then(|| format!("\nstudies    {own} of your own, {joined} joined, {data}"))
}
