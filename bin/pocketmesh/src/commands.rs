//! The commands: one file for each group.
//!
//! A command may build on another, as `job` does on `run`, but never in a circle. What both need
//! goes into a shared module. Those are listed in `main.rs`, and import no command.
//! `tidy` checks both.

mod admission;
mod backup;
mod bench;
mod blob;
mod bootstrap;
mod config;
mod custody;
mod daemon;
mod demo;
mod doctor;
mod earnings;
mod exec;
mod explain;
mod fleet;
mod grants;
mod identity;
mod job;
mod ledger;
mod lend;
mod mesh;
mod native;
mod open;
mod peers;
#[cfg(feature = "chain")]
mod price;
mod programs;
mod provide;
mod receipts;
mod reputation;
mod restore;
mod service;
mod status;
mod support;
mod testnet;
mod trust;
mod upgrade;
mod wallet;

use crate::cli::{Cli, Command, DataDir, Key, Upgrade};
use admission::Section;
use clap::CommandFactory;
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output, which_peer,
};
use pocketmesh_jobs::run;
use std::path::Path;

/// Runs the command given on the command line.
pub async fn dispatch(cli: Cli) -> Outcome {
    if let Command::Completions { shell } = cli.command {
        return completions(shell);
    }
    let context = Context::new(cli.global, crate::services::commands())?;
    if !matches!(cli.command, Command::Daemon(_)) {
        which_peer::load_names(&context).await;
    }
    match cli.command {
        Command::Init { network, profile } => identity::init(&context, network, profile).await,
        Command::Daemon(args) => daemon::run(&context, args).await,
        Command::Stop => daemon::stop(&context).await,
        Command::Service(command) => service::dispatch(&context, command).await,
        Command::Id => identity::id(&context),
        Command::Version => identity::version(&context),
        Command::Status { why: false } => status::show(&context).await,
        Command::Status { why: true } => provide::why(&context).await,
        Command::Provide(command) => provide::set(&context, command).await,
        Command::Open { no_browser } => open::run(&context, no_browser).await,
        Command::Grants { command } => grants::dispatch(&context, command).await,
        Command::Config(command) => config::dispatch(&context, command).await,
        Command::Key(Key::Export { file }) => identity::export(&context, &file),
        Command::Key(Key::Import { file }) => identity::import(&context, &file),
        Command::Allow(command) => admission::dispatch(&context, Section::Allow, command).await,
        Command::Deny(command) => admission::dispatch(&context, Section::Deny, command).await,
        Command::Support(args) => support::run(&context, args).await,
        Command::Doctor { report: false } => doctor::run(&context).await,
        Command::Doctor { report: true } => doctor::report::run(&context).await,
        Command::Peers(command) => peers::dispatch(&context, command).await,
        Command::Bootstrap(command) => bootstrap::dispatch(&context, command).await,
        Command::Invite(args) => mesh::invite(&context, args).await,
        Command::Join(args) => mesh::join(&context, args).await,
        Command::Mesh(command) => mesh::dispatch(&context, command).await,
        Command::Fleet(command) => fleet::dispatch(&context, command).await,
        Command::Native(command) => native::dispatch(&context, command).await,
        Command::Trust(devices) => trust::run(&context, &devices).await,
        Command::Lend { devices, extras } => lend::run(&context, &devices, extras).await,
        Command::Custody(args) => custody::run(&context, args).await,
        Command::Run(args) => run::run(&context, *args).await,
        Command::Exec(args) => exec::run(&context, *args).await,
        Command::Programs {
            compile,
            machine_code,
        } => programs::run(&context, compile, machine_code).await,
        Command::Job(command) => job::dispatch(&context, command).await,
        Command::OfService(command) => command.run(&context).await,
        Command::Earnings => earnings::show(&context).await,
        Command::Blob(command) => blob::dispatch(&context, command).await,
        Command::Wallet(command) => wallet::dispatch(&context, command).await,
        #[cfg(feature = "chain")]
        Command::Price(command) => price::dispatch(&context, command).await,
        Command::Receipts(command) => receipts::dispatch(&context, command).await,
        Command::Reputation(command) => reputation::dispatch(&context, command).await,
        Command::Ledger(command) => ledger::dispatch(&context, command).await,
        Command::DataDir(DataDir::Backup { dir }) => backup::run(&context, &dir).await,
        Command::DataDir(DataDir::Restore { dir }) => restore::run(&context, &dir).await,
        Command::Upgrade(Upgrade::Check) => upgrade::check(&context),
        Command::Testnet(args) => testnet::run(&context, args).await,
        Command::Demo(args) => demo::run(&context, args).await,
        Command::Bench(args) => bench::run(&context, args).await,
        Command::Man { dir } => man(&dir),
        Command::Completions { shell } => completions(shell),
    }
}

fn man(dir: &Path) -> Outcome {
    std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), dir))
        .map_err(|error| {
            let dir = dir.display();
            Error::failed(format!(
                "cannot write to {dir}: {error}; name another folder"
            ))
        })?;
    Ok(Exit::Complete)
}

fn completions(shell: clap_complete::Shell) -> Outcome {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "pocketmesh", &mut script);
    output::text(String::from_utf8_lossy(&script))?;
    Ok(Exit::Complete)
}
