//! Tells the owner at once if a budget cannot seat one task. specs/protocol/jobs.md §4.
//!
//! The protocol enforces budgets. It would find this out only after it has hired workers.

use super::{ControlServer, prepared::PreparedJob};
use crate::{credit, driver::Driver, views::wallet};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_home::Provide;
use pocketmesh_protocol::{
    Inputs,
    compute::{market::auction::with_margin, pay::budget::Budget},
};
use pocketmesh_types::{Credits, JobId, JobSpec, Price};

/// The advice is higher than the least amount by this part of it. That covers a premium, and the
/// fees of further workers. *Guess*.
const MARGIN_PARTS: u128 = 4;

/// Refuses a new job that nobody could work on. Returns a warning if only strangers could not.
pub async fn check_new(server: &ControlServer, prepared: &PreparedJob) -> Answer<Option<String>> {
    let PreparedJob {
        job,
        inputs,
        options,
        ..
    } = prepared;
    let Some(budget) = job.budget.filter(|_| !prepared.is_free()) else {
        return Ok(None);
    };
    let ask = server.home().config().provide.price;
    let Some(shortfall) = shortfall(job, *inputs, ask, budget, Credits(0)) else {
        return Ok(None);
    };
    if options.own_slots > 0 || server.with_driver(has_members).await? {
        return Ok(Some(format!(
            "only your own devices will work, because {shortfall}"
        )));
    }
    let message = format!("{shortfall}, or lower what a task may use with `--fuel`");
    // Programs see the same code as for a job whose budget ends before its first result.
    Err(Failure::new(Code::NoResult, message))
}

/// Refuses to resume a job that its budget would end at once. `new` replaces that budget.
pub async fn check_resumed(server: &ControlServer, id: JobId, new: Option<Credits>) -> Answer<()> {
    let look = move |driver: &Driver| {
        let job = driver
            .peer()
            .jobs()
            .get(&id)
            .filter(|job| job.is_running())?;
        let is_free = job.is_fleet_only() || job.spec().is_native();
        if job.own_slots() > 0 || is_free || has_members(driver) {
            return None;
        }
        let budget = new.or(job.budget_limit())?;
        let inputs = driver.compute().notes(&id)?.inputs;
        let spent = wallet::owed(driver.peer(), job);
        shortfall(
            job.spec(),
            inputs,
            driver.config().provide.price,
            budget,
            spent,
        )
    };
    match server.with_driver(look).await? {
        Some(shortfall) => Err(Failure::new(Code::Invalid, shortfall)),
        None => Ok(()),
    }
}

/// Members work without pay.
fn has_members(driver: &Driver) -> bool {
    driver.peer().fleet().listed().count() > 1
}

/// Names the amount that is needed. `None` if the budget covers a task.
fn shortfall(
    job: &JobSpec,
    inputs: Inputs,
    ask: Price,
    budget: Credits,
    spent: Credits,
) -> Option<String> {
    // Only an auction shows the price. The lowest likely one refuses few jobs that could run.
    let price = Provide::default().price.min(ask).min(job.max_price);
    let reserved_at = |price| Budget::new(job, inputs.longest()).most_for(price);
    let seat_at = |price: Price| reserved_at(price).saturating_add(price.fee(job.programs_len()).0);
    let seats = u128::from(job.policy.seats());
    // If only the auction's margin is lacking, this device runs what the budget would have covered.
    if budget.0.saturating_sub(spent.0) >= seat_at(price).saturating_mul(seats) {
        return None;
    }
    // The advice is for a job that workers run.
    let price = with_margin(price).min(job.max_price);
    let reserved = reserved_at(price);
    let seat = seat_at(price);
    let task = seat.saturating_mul(seats);
    // An audited job may give a task a second seat.
    let second = job.policy.target().map_or(0, |_| seat);
    let advice = credit::sum(
        [spent.0, task, second, task / MARGIN_PARTS]
            .into_iter()
            .map(Credits),
    );
    Some(format!(
        "the budget covers no task: each worker's seat reserves {} nano-credits at a price of {}, \
         though only what it uses is paid; give `--budget {}` or more",
        reserved.div_ceil(Credits::NANO.0),
        price.0,
        advice.0.div_ceil(Credits::NANO.0),
    ))
}
