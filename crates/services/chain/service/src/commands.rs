//! The commands for a chain, and what it adds to those of the core.

#[cfg(feature = "evm")]
pub mod evm;
mod status;

use crate::api::InStatus;
#[cfg(feature = "evm")]
use crate::args::Command;
use async_trait::async_trait;
use clap::ArgMatches;
#[cfg(feature = "evm")]
use clap::{FromArgMatches, Subcommand};
use pocketmesh_api::{
    ClientError, Status,
    status::{GET_STATUS, ServiceProblem},
};
use pocketmesh_cli::{
    context::{Commands, Context},
    outcome::Outcome,
};
use pocketmesh_types::PeerId;

const TOWER: &str = "if this device is the tower of that peer, it still cashes its vouchers at \
                     your cost: take the peer out of `chain watch-for`";

pub struct ChainCommands;

#[async_trait(?Send)]
impl Commands for ChainCommands {
    fn add_to(&self, root: clap::Command) -> clap::Command {
        cfg_select! { feature = "evm" => Command::augment_subcommands(root), _ => root }
    }

    #[cfg(feature = "evm")]
    async fn run(&self, context: &Context, matches: &ArgMatches) -> Outcome {
        evm::dispatch(context, Command::from_arg_matches(matches)?).await
    }

    #[cfg(not(feature = "evm"))]
    async fn run(&self, _: &Context, _: &ArgMatches) -> Outcome {
        unreachable!("this build adds no command")
    }

    fn network_lines(&self, status: &Status) -> String {
        let chain = status.of_service::<InStatus>().chain;
        chain.as_ref().map(status::lines).unwrap_or_default()
    }

    fn shows(&self, problem: &ServiceProblem) -> bool {
        problem.service == "chain"
    }

    async fn denial_warnings(
        &self,
        context: &Context,
        _: PeerId,
    ) -> Result<Vec<String>, ClientError> {
        let status = context.client().call(GET_STATUS, ()).await?;
        let chain = status.of_service::<InStatus>().chain;
        Ok(Vec::from_iter(chain.map(|_| TOWER.into())))
    }
}
