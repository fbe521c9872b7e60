//! Says what a job may cost before it is submitted. Nothing is run, offered or written to the
//! journal.

use super::{ControlServer, submit};
use crate::promise;
use pocketmesh_api::{Answer, Quote, SubmitJob};
use pocketmesh_protocol::Inputs;
use pocketmesh_types::{Credits, JobSpec, Work, limits::LEASES_PER_JOB_MAX};

const ATTO_PER_NANO: u128 = 1_000_000_000;

/// Checks a job as a submission does, and returns its price and promise.
pub async fn quote(server: &ControlServer, request: SubmitJob) -> Answer<Quote> {
    let prepared = submit::assemble(server, request).await?;
    prepared.check()?;
    let JobSpec { tasks, policy, .. } = prepared.job;
    let promise = server
        .with_driver(move |driver| promise::beforehand(driver, tasks, policy))
        .await?;
    let ask_above = server.home().config().jobs.ask_above;
    Ok(Quote {
        tasks,
        starts_here: prepared.options.own_slots > 0,
        promise,
        max_price: prepared.job.max_price,
        ceiling: ceiling(&prepared.job, &prepared.inputs, promise.executions),
        ask_above: ask_above.map(|nano| Credits(u128::from(nano) * ATTO_PER_NANO)),
    })
}

/// The cost if each task runs `executions` times on average, and reaches its limits each time.
fn ceiling(job: &JobSpec, inputs: &Inputs, executions: f64) -> Credits {
    let input = match inputs {
        Inputs::Cut { longest, .. } => *longest,
        Inputs::None => 0,
    };
    let each = job.tariff(job.max_price).cost(Work {
        fuel: job.limits.fuel,
        bytes: job.limits.output.saturating_add(input),
    });
    let runs = (f64::from(job.tasks) * executions).ceil() as u128;
    let leases = runs.min(LEASES_PER_JOB_MAX as u128);
    let fees = job.max_price.fee(job.program_len).0.saturating_mul(leases);
    let all = Credits(each.0.saturating_mul(runs).saturating_add(fees));
    job.budget.map_or(all, |budget| budget.min(all))
}
