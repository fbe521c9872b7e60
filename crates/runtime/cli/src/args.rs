//! The arguments that the commands of several crates take.

use clap::{
    ArgAction, Args,
    builder::{PathBufValueParser, TypedValueParser},
    error::ContextKind,
};
use pocketmesh_inputs::walk::is_whole;
use pocketmesh_sandbox::sabotage::Sabotage;
use std::{error::Error, num::ParseIntError, path::PathBuf};

/// Parses a path. No shell expands a `~` in a job file, in a variable, or after `--flag=`.
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(|typed| {
        let path = pocketmesh_text::expand_home(&typed);
        // Replacing `~` drops the end of `~/data/.`, which asks for hidden files.
        if is_whole(&typed) && !is_whole(&path) {
            path.join(".")
        } else {
            path
        }
    })
}

/// Flags that every command accepts.
#[derive(Debug, Clone, Args)]
// Otherwise the help would scatter these among the flags of each command.
#[command(next_display_order = 900)]
pub struct Global {
    /// The peer's data folder [default: ~/.local/share/pocketmesh]
    #[arg(long, global = true, value_name = "DIR", env = "POCKETMESH_HOME")]
    #[arg(value_parser = path())]
    pub data_dir: Option<PathBuf>,
    /// Print the output as JSON
    #[arg(long, global = true)]
    pub json: bool,
    /// Show more details; -vv shows even more
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub verbose: u8,
    /// Show only answers and errors
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub quiet: bool,
}

/// `daemon`
#[derive(Debug, Default, Args)]
pub struct Daemon {
    /// Run in the background, and return when the daemon answers; `stop` ends it
    #[arg(long, conflicts_with_all = ["sabotage", "until_stdin_ends"])]
    pub detach: bool,
    /// Work only for you and your fleet, until `config set provide.private false`
    #[arg(long)]
    pub private: bool,
    /// Marks the process that --detach starts
    #[arg(long, hide = true)]
    pub background: bool,
    /// Listen on this address instead of those in the configuration, e.g. /ip4/0.0.0.0/tcp/4001;
    /// can be repeated
    #[arg(long, value_name = "MULTIADDR")]
    pub listen: Vec<String>,
    /// Join the network through the peer at this address, also at later starts; can be repeated
    #[arg(long, value_name = "MULTIADDR")]
    pub bootstrap: Vec<String>,
    /// The network to join; fails if the data folder has met peers in another one
    #[arg(long, value_name = "NAME")]
    pub network: Option<String>,
    /// Do not look for peers on the local network
    #[arg(long)]
    pub no_mdns: bool,
    /// Run the tasks of others at normal priority, because this device has nothing else to do
    #[arg(long)]
    pub dedicated: bool,
    /// For tests: return wrong results; one of wrong, sleeper:N, clique:NAME, sometimes:P%,
    /// model:BLOB, edit:OLD=NEW
    #[arg(long, hide = true, value_name = "KIND",
        num_args = 0..=1, default_missing_value = "wrong")]
    pub sabotage: Option<Sabotage>,
    /// Stop when standard input ends, so that a child never outlives the process that started it
    #[arg(long, hide = true)]
    pub until_stdin_ends: bool,
}

/// The devices that `trust`, `lend` or `custody` concerns.
#[derive(Debug, Args)]
pub struct Grantees {
    /// An owner (meaning all their current devices), OWNER/DEVICE, or a peer id
    #[arg(value_name = "NAME", group = "devices")]
    pub names: Vec<String>,
    /// All present members of your closed mesh; with --remove, all devices on the list
    #[arg(long, group = "devices")]
    pub all: bool,
    /// Revoke the grant, and end running tasks
    #[arg(long, requires = "devices")]
    pub remove: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
}

impl Grantees {
    pub fn is_empty(&self) -> bool {
        self.names.is_empty() && !self.all
    }
}

/// Says what to write in the place of a value that the parser has refused.
pub fn why_invalid(error: &clap::Error) -> String {
    let choices = error.get(ContextKind::ValidValue).map(ToString::to_string);
    match (error.source(), choices) {
        (Some(why), _) if why.is::<ParseIntError>() => "write a whole number".into(),
        (Some(why), _) => why.to_string(),
        (None, Some(choices)) if !choices.is_empty() => format!("write one of {choices}"),
        (None, _) => "write a value that is not empty".into(),
    }
}
