//! `testnet try`: a first job, in which other peers check each other, and its story.

use crate::cli::{Cli, Command};
use crate::commands::{job::story, mesh::entering::wait_for};
use clap::Parser;
use pocketmesh_api::peer::LIST_PEERS;
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Outcome},
};
use pocketmesh_home::Home;
use pocketmesh_jobs::run;
use std::time::Duration;

/// The arguments of `run`. Each task counts the primes among 140,000 numbers.
const JOB: &str =
    "builtin:primes --range 0..20 --mesh --audit mesh --assume-independent -- {index} --text";
/// The time in which a daemon that has just started finds a peer.
const FIND_WITHIN: Duration = Duration::from_secs(30);

pub async fn run(context: &Context) -> Outcome {
    if !Home::is_initialised(&context.dir) {
        let error = Error::failed("this device has not joined a testnet");
        return Err(
            error.advise("paste the line that `pocketmesh testnet --open` has printed at its host")
        );
    }
    let client = context.client();
    // This fails at once if no daemon runs.
    client.call(LIST_PEERS, ()).await?;
    // One is enough: a phone keeps few neighbours, and its offer reaches the others by gossip.
    let any = async || client.call(LIST_PEERS, ()).await.ok()?.pop();
    let found = wait_for(context, "finding peers", FIND_WITHIN, any).await;
    if found.is_none() {
        return Err(Error::failed(format!(
            "no peer is connected: join a testnet first, or see `{} doctor`",
            context.program
        )));
    }
    context.note(format!(
        "each task of this trial prints the number of primes in a range.\n\
         the peers of a testnet's host share one address, so they would not check each other.\n\
         here only, they count as independent:\n  {} run {}",
        context.program,
        JOB.replace("{index}", "'{index}'")
    ));
    let words = ["pocketmesh", "run"].into_iter().chain(JOB.split(' '));
    let Command::Run(mut args) = Cli::parse_from(words).command else {
        unreachable!("the words begin with `run`")
    };
    // Standard output then has only the story.
    let folder = tempfile::tempdir().map_err(Error::failed)?;
    args.output = context.json.then(|| folder.path().join("result"));
    let of_run = Context {
        json: false,
        quiet: context.quiet || context.json,
        ..context.clone()
    };
    let mut job = None;
    let exit = run::run_and_tell(&of_run, *args, |id| job = Some(id)).await?;
    if let Some(job) = job {
        context.note(format!("\n{} job story {}", context.program, job.short()));
        story::show(context, &job.to_string()).await?;
    }
    Ok(exit)
}
