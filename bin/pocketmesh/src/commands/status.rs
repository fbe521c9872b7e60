//! `status`: what the daemon is doing.

pub mod services;

use super::{peers::mesh_size, provide::ignored_settings};
use crate::device::reach;
use pocketmesh_api::{JobSpace, Offers, Status, reason, status::GET_STATUS};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending::if_priced, terminal::one_line},
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_home::Size;
use std::time::Duration;

/// Prints the daemon's status.
pub async fn show(context: &Context) -> Outcome {
    let status = context.client().call(GET_STATUS, ()).await?;
    if context.json {
        output::json(&status)?;
    } else {
        let (services, size) = tokio::join!(services::lines(context), mesh_size(context));
        // For those lines, the daemon may have found that a keeper has gone.
        let status = context.client().call(GET_STATUS, ()).await?;
        let text = text(context, &status, &size?);
        output::page(text + &services + &warnings(context, &status) + "\n")?;
        if let Some(warning) = pocketmesh_cli::unsealed::warning(context) {
            output::note(format!("warning: {warning}"));
        }
    }
    Ok(Exit::Complete)
}

fn text(context: &Context, status: &Status, size: &str) -> String {
    let Status {
        provide,
        offers,
        work,
        jobs,
        storage,
        ..
    } = status;
    let addresses = reach::addresses(context, &status.addresses);
    let price = if_priced(format!(
        ", {} nano-credits per gigafuel, at least {} per GiB",
        provide.price.0, provide.floor_per_gib.0
    ));
    let choice = if status.lacks_mesh {
        "; your jobs stay on your devices until you choose a mesh"
    } else {
        ""
    };
    format!(
        "peer       {}\n\
         network    {}{choice}\n\
         version    {}, up {}\n\
         addresses  {}\n\
         mesh size  {size}\n\
         peers      {} connected\n{}{}\
         provides   {}: {} of {} cores busy, {} of memory{price}\n           {}\n\
         offers     {} heard, {} bid on, {} won{}\n\
         work       {} tasks executed, {} accepted, {} voided\n{}\
         jobs       {} active, {} finished\n\
         storage    {} of {} used, {} of it kept for jobs{}",
        status.peer,
        one_line(&status.network),
        one_line(&status.version),
        quantity::span(Duration::from_millis(status.uptime_ms)),
        addresses.join("\n           "),
        status.peers,
        reach::lines(status),
        String::from_iter(
            context
                .services
                .iter()
                .map(|service| service.network_lines(status))
        ),
        if provide.active { "yes" } else { "no" },
        // Further tasks wait for a core.
        provide.running.min(provide.cores),
        provide.cores,
        Size(provide.memory),
        one_line(&provide.reason),
        offers.heard,
        offers.bid,
        offers.won,
        not_bid(offers),
        work.executed,
        work.accepted,
        work.voided,
        engagements(status)
            + &super::native::status_line(&status.native)
            + &super::trust::status_line(&status.trust)
            + &super::lend::status_lines(&status.trust)
            + &String::from_iter(
                context
                    .services
                    .iter()
                    .map(|service| service.work_lines(status))
            ),
        jobs.active,
        jobs.finished,
        Size(storage.used),
        Size(storage.quota),
        Size(storage.needed),
        largest(&storage.jobs),
    )
}

/// For whom this device works just now, one line for each.
fn engagements(status: &Status) -> String {
    let lines = status.working.iter().map(|it| {
        let since = quantity::span(pocketmesh_cli::system::wait::since(it.since));
        format!(
            "           for {}, since {since} ago: {}\n",
            it.client.short(),
            one_line(&it.what)
        )
    });
    lines.collect()
}

/// Why this device did not bid for the other offers, one reason per line.
fn not_bid(offers: &Offers) -> String {
    let counts = offers.not_bid.iter();
    counts
        .map(|(&reason, count)| {
            let why = reason::line(&pocketmesh_node::reasons::worker::of_refusal(reason));
            format!("\n           {count} not bid on: {why}")
        })
        .collect()
}

/// The jobs that keep most of the storage, one per line.
fn largest(jobs: &[JobSpace]) -> String {
    let line = |job: &JobSpace| {
        let id = &job.job.to_string()[..12];
        format!(
            "\n           {} for job {id}, {}",
            Size(job.bytes),
            one_line(&job.name)
        )
    };
    jobs.iter().map(line).collect()
}

/// Problems that the owner has to solve, one per line.
fn warnings(context: &Context, status: &Status) -> String {
    let stopped = status
        .payments_stopped
        .as_ref()
        .map(|why| format!("PAYMENTS ARE STOPPED: {why}"));
    let full = status
        .disk_full
        .as_ref()
        .map(|why| format!("THE DISK IS FULL: {why}"));
    let clock = match &status.clocks {
        Some(finding) => Some(format!("CLOCKS DIFFER: {}", reason::line(finding))),
        None => status
            .clock_ahead_ms
            .map(|ahead| format!("THE CLOCK IS WRONG: {}", wrong_clock(ahead))),
    };
    let double = status
        .identity_elsewhere
        .then(|| format!("THE IDENTITY IS USED ELSEWHERE: {DOUBLE}"));
    let alone = status
        .unreached
        .as_ref()
        .map(|why| format!("NO PEER IS CONNECTED: {why}"));
    let settings =
        ignored_settings(&status.rules).map(|why| format!("SETTINGS ARE NOT IN FORCE: {why}"));
    let damage = status.damage.iter();
    let damage =
        damage.map(|finding| format!("DATA NEEDS YOUR ATTENTION: {}", reason::line(finding)));
    [stopped, full, clock, double, alone, settings]
        .into_iter()
        .flatten()
        .chain(damage)
        .chain(services::problems(context, status))
        .map(|line| format!("\n{}", one_line(&line)))
        .collect()
}

/// Explains another device with the same identity.
pub const DOUBLE: &str = "another device has the identity of this one, so each gets messages that \
                          are meant for the other: stop that device, and create a peer of its own \
                          there with `pocketmesh init`";

/// Explains a clock that differs too much from those of other peers.
pub fn wrong_clock(ahead_ms: i64) -> String {
    let off = quantity::span(Duration::from_millis(ahead_ms.unsigned_abs()));
    let way = if ahead_ms > 0 { "ahead of" } else { "behind" };
    format!(
        "it is {off} {way} other peers' clocks, so they ignore this device's offers and it \
         ignores theirs: correct the clock"
    )
}
