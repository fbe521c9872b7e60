//! The one list of services. Each but the relay and custody is a feature of cargo.

use pocketmesh_cli::{context::Commands, outcome::Error};
use pocketmesh_home::services::{self, Missing};
use pocketmesh_host::{Declaration, Service};
use pocketmesh_node::{Custody, Relay};

/// A service, whether this build has it or not.
pub struct Listed {
    /// What a build without it must leave alone. A test compares that with the declaration.
    pub if_missing: Option<Missing>,
    /// The names of its commands.
    pub names: &'static [&'static str],
    pub declaration: Option<fn() -> Declaration>,
    pub commands: Option<&'static dyn Commands>,
}

/// `feature: crate, its folders, its tables of settings, its commands`
macro_rules! optional {
    ($feature:literal: $service:ident, $folders:expr, $tables:expr, $names:expr) => {
        Listed {
            if_missing: Some(Missing { feature: $feature, folders: &$folders, tables: &$tables }),
            names: &$names,
            declaration: cfg_select! { feature = $feature => Some($service::DECLARATION), _ => None },
            commands: cfg_select! { feature = $feature => Some($service::COMMANDS), _ => None },
        }
    };
}

const fn always<S: Service>() -> Listed {
    Listed {
        if_missing: None,
        names: &[],
        declaration: Some(S::declaration),
        commands: None,
    }
}

/// In the order in which `status` shows them.
pub const ALL: &[Listed] = &[
    optional!("storage": pocketmesh_storage_service, ["storage"], ["keep", "rent"],
        ["storage", "keep"]),
    optional!("sites": pocketmesh_sites_service, ["sites"], ["edge", "site"], ["site", "edge"]),
    optional!("exit": pocketmesh_exit_service, ["exit"], ["exit"], ["proxy", "exit"]),
    optional!("study": pocketmesh_study_service, ["studies"], [], ["study", "data"]),
    always::<Relay>(),
    always::<Custody>(),
    // Without the feature `chain`, it has no commands, and only looks after its files.
    Listed {
        if_missing: None,
        names: cfg_select! {
            feature = "chain" => &["chain", "invest", "refer", "positions", "economy"],
            _ => &[],
        },
        declaration: Some(pocketmesh_chain_service::DECLARATION),
        commands: Some(pocketmesh_chain_service::COMMANDS),
    },
    optional!("models": pocketmesh_models_service, ["models.json", "batches", "sharing"], [],
        ["model", "chat", "generate", "embed", "rerank", "classify", "api"]),
];

/// The services of this build, for its daemon.
pub fn declarations() -> Vec<Declaration> {
    ALL.iter()
        .filter_map(|service| Some(service.declaration?()))
        .collect()
}

/// Their parts of the command line.
pub fn commands() -> Vec<&'static dyn Commands> {
    ALL.iter().filter_map(|service| service.commands).collect()
}

/// Fails if this build lacks the service that has this command, and says how to get it.
pub fn require(command: &str) -> Result<(), Error> {
    let mut lacking = ALL.iter().filter(|service| service.commands.is_none());
    let service = lacking.find(|service| service.names.contains(&command));
    match service.and_then(|service| service.if_missing) {
        Some(missing) => Err(Error::usage(missing.remedy())),
        None => Ok(()),
    }
}

/// Tells this process which files and settings a data folder may have.
pub fn register() {
    let built = declarations().into_iter().map(|service| service.data);
    let missing = ALL.iter().filter(|service| service.declaration.is_none());
    services::register(
        built.collect(),
        missing.filter_map(|service| service.if_missing).collect(),
    );
}
