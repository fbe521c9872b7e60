//! Says what a job may cost before it is submitted. Nothing is offered, or written to the journal.

use super::{ControlServer, audience, prepared::PreparedJob};
use crate::views::{answer, promise};
use pocketmesh_api::{Answer, CheckedBy, Promise, Quote};
use pocketmesh_protocol::Inputs;
use pocketmesh_types::{Credits, JobSpec, Work, limits};

/// The price and the promise of a job.
pub async fn of(server: &ControlServer, prepared: &PreparedJob) -> Answer<Quote> {
    let promise = assess(server, prepared).await?;
    let job = &prepared.job;
    Ok(Quote {
        tasks: job.tasks,
        starts_here: prepared.options.own_slots > 0,
        fleet_only: prepared.options.fleet_only,
        trusted_only: prepared.options.trust.only,
        lacks_mesh: audience::awaits_mesh(server, prepared.options),
        promise,
        max_price: job.max_price,
        ceiling: if prepared.is_free() {
            Credits(0)
        } else {
            ceiling(prepared, promise.executions)
        },
        ask_above: ask_above(server),
    })
}

/// Makes `jobs.ask_above` the budget of a job that only its checks would take above it. This
/// device then runs the checks that the budget does not cover, and no script has to answer.
///
/// An auction's margin needs no allowance: a ceiling assumes the highest price, and no seat pays more.
pub async fn fit_checks(server: &ControlServer, mut prepared: PreparedJob) -> Answer<PreparedJob> {
    let Some(limit) = ask_above(server).filter(|_| !prepared.is_free()) else {
        return Ok(prepared);
    };
    let promise = assess(server, &prepared).await?;
    let for_checks = ceiling(&prepared, 1.0)..ceiling(&prepared, promise.executions);
    if promise.regime != CheckedBy::Replicas && for_checks.contains(&limit) {
        prepared.job.budget = Some(limit);
    }
    Ok(prepared)
}

fn ask_above(server: &ControlServer) -> Option<Credits> {
    let nano = server.home().config().jobs.ask_above?;
    Some(Credits(u128::from(nano) * Credits::NANO.0))
}

/// The cost if each of so many executions of each task reaches its limits.
pub fn ceiling(prepared: &PreparedJob, executions: f64) -> Credits {
    let job = &prepared.job;
    let most = Work {
        fuel: job.limits.fuel,
        bytes: job.limits.output.saturating_add(longest(prepared.inputs)),
    };
    cost(job, executions, most, limits::LEASES_PER_JOB_MAX)
}

pub async fn assess(server: &ControlServer, prepared: &PreparedJob) -> Answer<Promise> {
    prepared.check()?;
    let job = prepared.job.clone();
    let merged = prepared.reduce.is_some();
    let options = prepared.options;
    let promise = server.with_driver(move |driver| {
        let of_checks = answer::beforehand(driver.peer(), &job, options.answer_risk, merged);
        if promise::will_trust(driver.peer(), options.fleet_only, options.trust) {
            promise::on_trust(of_checks)
        } else {
            of_checks
        }
    });
    promise.await
}

pub fn longest(inputs: Inputs) -> u64 {
    match inputs {
        Inputs::Cut { longest, .. } => longest,
        Inputs::None => 0,
    }
}

/// The cost at the highest price, if each of so many executions of each task does this work.
pub fn cost(job: &JobSpec, executions: f64, work: Work, workers: usize) -> Credits {
    let each = job.tariff(job.max_price).cost(work);
    let runs = (f64::from(job.tasks) * executions).ceil() as u128;
    let leases = runs.min(workers as u128);
    let fees = job
        .max_price
        .fee(job.programs_len())
        .0
        .saturating_mul(leases);
    let all = Credits(each.0.saturating_mul(runs).saturating_add(fees));
    job.budget.map_or(all, |budget| budget.min(all))
}
