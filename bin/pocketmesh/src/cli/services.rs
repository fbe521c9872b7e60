//! The commands of the services. Those of a service that this build lacks say how to get it.

use crate::services::{self, Listed};
use clap::{Arg, ArgMatches, Command, FromArgMatches, Subcommand, error::ErrorKind};
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Outcome},
};

/// A command whose arguments clap has checked. Its service reads them.
pub struct OfService {
    service: &'static Listed,
    matches: ArgMatches,
}

impl OfService {
    pub async fn run(&self, context: &Context) -> Outcome {
        match self.service.commands {
            Some(commands) => commands.run(context, &self.matches).await,
            None => Err(Error::usage(remedy(self.service))),
        }
    }
}

fn service_of(name: &str) -> Option<&'static Listed> {
    services::ALL
        .iter()
        .find(|service| service.names.contains(&name))
}

fn remedy(service: &Listed) -> String {
    service
        .if_missing
        .iter()
        .map(|missing| missing.remedy())
        .collect()
}

/// Takes any arguments, so that the person hears of the service and not of a flag.
fn placeholder(name: &'static str, service: &Listed) -> Command {
    let rest = Arg::new("args")
        .num_args(0..)
        .allow_hyphen_values(true)
        .hide(true);
    Command::new(name)
        .about("Not in this build")
        .after_help(remedy(service))
        .arg(rest)
}

impl Subcommand for OfService {
    fn augment_subcommands(root: Command) -> Command {
        services::ALL
            .iter()
            .fold(root, |root, service| match service.commands {
                Some(commands) => commands.add_to(root),
                None => {
                    root.subcommands(service.names.iter().map(|name| placeholder(name, service)))
                }
            })
    }

    fn augment_subcommands_for_update(root: Command) -> Command {
        Self::augment_subcommands(root)
    }

    fn has_subcommand(name: &str) -> bool {
        service_of(name).is_some()
    }
}

impl FromArgMatches for OfService {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let service = matches.subcommand_name().and_then(service_of);
        Ok(Self {
            service: service.ok_or_else(|| clap::Error::new(ErrorKind::InvalidSubcommand))?,
            matches: matches.clone(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
