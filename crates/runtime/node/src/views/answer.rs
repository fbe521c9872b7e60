//! What holds for a job's answer as a whole: the chance that colluders have changed it, and the
//! results that ran only once. specs/protocol/cross-checks.md §4.

use super::{promise, trust, wallet::levels_of};
use crate::compute::results::{Results, inherited::Inherited};
use pocketmesh_api::Promise;
use pocketmesh_protocol::{
    AnswerRisk, Peer,
    compute::{job::view::JobView, verification::plan::AuditPlan},
};
use pocketmesh_types::JobSpec;

/// The error rate that the owner of a job may rely on, with the risk for its whole answer.
pub fn promise(peer: &Peer, results: &Results, view: JobView<'_>) -> Promise {
    let promise = promise::promise(peer, view);
    let reduction = peer.jobs().reduction(&view.id());
    let may_get_levels = reduction.is_some_and(|it| it.outcome().is_none())
        && (!view.is_over() || peer.jobs().is_reducing(&view.id()));
    let asked = view.plan().answer_risk().filter(|_| !promise.on_trust);
    let answer_risk = asked.and_then(|asked| {
        let of_tasks = of_tasks(peer, results, view)?;
        let levels = levels_of(peer, view).map(|level| of_own_results(peer, level));
        let of_levels: f64 = levels.sum::<Option<f64>>()?;
        Some(total(of_tasks, of_levels, may_get_levels.then_some(asked)))
    });
    Promise {
        merged: reduction.is_some(),
        answer_risk,
        ..promise
    }
}

/// The same for a job that is not submitted yet.
pub fn beforehand(peer: &Peer, job: &JobSpec, asked: Option<AnswerRisk>, merged: bool) -> Promise {
    let risk = AnswerRisk::of(job.policy, asked, merged);
    let mut plan =
        AuditPlan::new(job.tasks, job.policy, job.check.is_some()).with_answer_risk(risk);
    let promise = promise::beforehand(peer, job, &mut plan);
    let answer_risk = plan.answer_risk().and_then(|asked| {
        let of_tasks = of_plan(&plan, &promise)?;
        Some(total(of_tasks, 0.0, merged.then_some(asked)))
    });
    Promise {
        merged,
        answer_risk,
        ..promise
    }
}

/// Adds up the chances. If a reduction under the risk `asked` may get further levels, they count
/// with all that is reserved for them, unless strangers have no say in the job.
fn total(of_tasks: f64, of_levels: f64, asked: Option<AnswerRisk>) -> f64 {
    let asked = asked.filter(|_| of_tasks + of_levels > 0.0);
    let reserved = asked.map_or(0.0, |risk| f64::from(risk.0) / 1e9 - risk.of_tasks());
    (of_tasks + of_levels.max(reserved)).min(1.0)
}

/// The chance that any result of a job is wrong, with those that it has taken over or reads.
fn of_tasks(peer: &Peer, results: &Results, view: JobView<'_>) -> Option<f64> {
    let inherited = results.inheritances().of(&view.id());
    Some(of_own_results(peer, view)? + inherited.map_or(Some(0.0), |it| it.answer_risk)?)
}

fn of_own_results(peer: &Peer, view: JobView<'_>) -> Option<f64> {
    of_plan(view.plan(), &promise::of_tasks(peer, view))
}

/// `None` if a job with this plan and promise has no such bound.
fn of_plan(plan: &AuditPlan, promise: &Promise) -> Option<f64> {
    // Without an `error`, some results rest on trust or on a delegated audit.
    if promise.error? == 0.0 {
        return Some(0.0);
    }
    plan.answer_risk()?;
    if plan.checks_all() {
        Some(0.0)
    } else {
        Some(plan.tolerance().of(plan.tasks()))
    }
}

/// The results of a job and of its reduction that ran only once. `None` if they were not counted.
pub fn ran_once(peer: &Peer, results: &Results, view: JobView<'_>) -> Option<u64> {
    // The protocol counts only results that it could refute.
    if view.spec().is_native() {
        return Some(trust::counts(peer, view).values().sum());
    }
    let levels = levels_of(peer, view).map(|level| level.summary(peer.reputation()).ran_once);
    Some(tasks_ran_once(peer, results, view)? + levels.sum::<Option<u64>>()?)
}

fn tasks_ran_once(peer: &Peer, results: &Results, view: JobView<'_>) -> Option<u64> {
    let inherited = results.inheritances().of(&view.id());
    let inherited = inherited.map_or(Some(0), |it| it.ran_once)?;
    Some(view.summary(peer.reputation()).ran_once? + inherited)
}

/// What holds for the results of a job that has ended, if another job takes them over.
pub fn bequest(peer: &Peer, results: &Results, view: JobView<'_>) -> Inherited {
    // Results on trust name their device, so the new job counts them by itself.
    let on_trust: u64 = view.unchecked().values().sum();
    let inherited = results.inheritances().of(&view.id());
    Inherited {
        steps: inherited.and_then(|inherited| inherited.steps),
        answer_risk: of_tasks(peer, results, view).filter(|_| on_trust == 0),
        ran_once: tasks_ran_once(peer, results, view).map(|all| all.saturating_sub(on_trust)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_count_with_their_reserve_until_the_reduction_has_ended() {
        let asked = AnswerRisk(100_000_000);
        let is = |sum: f64, expected: f64| (sum - expected).abs() < 1e-12;
        assert!(is(total(asked.of_tasks(), 0.002, Some(asked)), 0.1));
        assert!(is(total(asked.of_tasks(), 0.002, None), 0.092));
        assert!(is(total(0.0, 0.0, Some(asked)), 0.0));
    }
}
