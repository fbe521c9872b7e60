//! When the windows of a middle job close, and whether workers check them.
//! specs/protocol/cross-checks.md.

use crate::{
    compute::{
        jobs::{
            audits::Draw,
            groups::Census,
            job::auditing::{Auditing, Supply, crew},
            lease::GrantedLease,
        },
        verification::windows::{Window, WindowId},
    },
    context::Context,
};
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_types::{Credits, limits};

/// A window closes when it holds this much work, because each costs records and a receipt. *Guess*.
const WINDOW_WORK: Duration = Duration::from_secs(10);
/// It also closes with a quarter of the results that its worker may have unpaid.
const WINDOW_RESULTS: u32 = limits::SLICE_TASKS_DEFAULT / 4;
/// The closed windows of one worker: half of those that the account of a lease can hold.
const CLOSED_MAX: usize = 32;
/// For this many tasks that are left, a budget keeps the price of one more. They may cost more than
/// those so far. *Guess*.
const TASKS_PER_RESERVE: usize = 4;

/// Closes the windows that are due, and raises the checks of all others after a void.
pub(super) fn draw(job: &mut Auditing<'_>, context: &mut Context, supply: Supply) -> Vec<Draw> {
    let due = job.audits.begun().filter(|(_, it)| is_due(job, it, supply));
    let outdated = job.audits.cross_checks().outdated();
    let windows: Vec<WindowId> = outdated.chain(due.map(|(id, _)| id)).collect();
    if windows.is_empty() {
        return Vec::new();
    }
    let crew = crew(context, job.roster, job.tasks);
    let checkers = if affords_checks(job, context) {
        Census::of(job.roster.auditors().map(|(_, it)| it.holder().prefix))
    } else {
        Census::default()
    };
    let level = job.audits.level(job.tasks.left());
    let below = |bound| context.below(bound);
    job.audits
        .draw_cross_checks(&windows, level, &crew, checkers, below)
}

fn is_due(job: &Auditing<'_>, window: &Window, supply: Supply) -> bool {
    let owner = window.owner();
    let results = window.results().len();
    let gets_more = |granted: &GrantedLease| {
        let work = granted.usual().unwrap_or_default() * results;
        !granted.running().is_empty() && results < WINDOW_RESULTS && work < WINDOW_WORK
    };
    let first = window.results().iter().next();
    let lease = first.and_then(|task| job.roster.get(&job.audits.get(task)?.lease));
    let waits =
        supply == Supply::Flowing && !job.audits.is_new(&owner) && lease.is_some_and(gets_more);
    !waits && job.audits.cross_checks().of(&owner).count() < CLOSED_MAX
}

/// Whether the budget covers checks by workers beside the first runs of all tasks that are left.
/// If not, this device checks for free, and the job still ends.
fn affords_checks(job: &Auditing<'_>, context: &Context) -> bool {
    let Some(Credits(limit)) = job.budget.limit() else {
        return true;
    };
    let Some(price) = job.roster.live().filter_map(|(_, it)| it.price()).max() else {
        return false;
    };
    let held = job.audits.held();
    let tariff = job.spec.tariff(price);
    let costs = held
        .iter()
        .map(|(&task, it)| tariff.cost(it.row(task).work()).0);
    let each = costs.fold(0, u128::saturating_add) / held.len().max(1) as u128;

    let tasks = (job.tasks.left() as usize).saturating_sub(held.len());
    let rate = job
        .audits
        .rate(context.reputation.windows(), job.tasks.left());
    let checks = libm::ceil(rate.by_workers() * held.len() as f64) as usize;
    let runs = tasks + tasks / TASKS_PER_RESERVE + checks;
    // A task is given out only while the budget covers its limits.
    let needed = each
        .saturating_mul(runs as u128)
        .saturating_add(job.budget.most_for(price));
    limit.saturating_sub(context.settlement.cost_of(&job.job).0) >= needed
}
