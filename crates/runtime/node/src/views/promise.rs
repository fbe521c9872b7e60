//! States what error rate a job's owner may rely on.
//!
//! Nothing is decided here. The protocol says how many audits a window gets.

use super::{trust, wallet::levels_of};
use pocketmesh_api::{CheckedBy, Promise};
use pocketmesh_protocol::{
    Peer, TrustOptions,
    compute::{
        job::view::JobView,
        jobs::pairs::Paired,
        verification::{
            audit::sizing::{self, AuditedBy, Ppm},
            cross_checks::tolerance::Level,
            groups::Census,
            plan::{AuditPlan, BIG_TASKS_PER_WORKER, aim},
        },
    },
    reputation::BatchCounts,
};
use pocketmesh_types::{Auditors, JobSpec, Policy, Regime, Target};

/// The audits that each window of a job with [`Paired`] results has had.
const PAIRED_AUDITS: u32 = 10;

/// The method by which a job's results are checked.
pub fn regime_of(view: JobView<'_>) -> CheckedBy {
    match view.spec().policy {
        Policy::Replicas(_) => CheckedBy::Replicas,
        Policy::Audited(_) => CheckedBy::Audits(view.plan().regime()),
    }
}

/// The error rate that the owner of a job may rely on. [`super::answer::promise`] completes it.
pub(super) fn promise(peer: &Peer, view: JobView<'_>) -> Promise {
    let may_trust = view.is_running() && will_trust(peer, view.is_fleet_only(), view.trust());
    if may_trust || !trust::counts(peer, view).is_empty() {
        on_trust(of_checks(peer, view))
    } else {
        of_checks(peer, view)
    }
}

/// Whether a job with these options would accept some device's results without checks.
pub fn will_trust(peer: &Peer, fleet_only: bool, options: TrustOptions) -> bool {
    !fleet_only && !options.checks && !peer.consent().trusted().is_empty()
}

/// Spot checks give no bound, so a job with unchecked results has none.
pub fn on_trust(promise: Promise) -> Promise {
    Promise {
        on_trust: true,
        error: None,
        clique_error: None,
        answer_risk: None,
        ..promise
    }
}

/// What the checks of a job achieve for the results that do not rest on trust.
fn of_checks(peer: &Peer, view: JobView<'_>) -> Promise {
    // Strangers may have merged the outputs of a job that ran here.
    let level = levels_of(peer, view).find(|&level| level.hired() > 0 && !has_run_here(level));
    of_tasks(peer, level.filter(|_| has_run_here(view)).unwrap_or(view))
}

/// The same for the tasks of one job, without its reduction.
pub(super) fn of_tasks(peer: &Peer, view: JobView<'_>) -> Promise {
    let summary = view.summary(peer.reputation());
    let (seen, fastest) = (summary.seen, share(Ppm(summary.fastest_ppm)));
    // Leases end one by one after the job, which must not change its bound.
    let live = if view.is_over() {
        0
    } else {
        view.live().count() - view.believed()
    };
    // Before any worker has a lease, every connected peer may become one.
    let workers = match (live, view.hired()) {
        (0, 0) => {
            let peers = peer.compatible_peers().count();
            peers.clamp(1, view.plan().leases_max())
        }
        (0, hired) => hired,
        (live, _) => live,
    };
    let promise = match view.spec().policy {
        // Even this device cannot say what a command should have returned.
        _ if view.spec().is_native() => of_replicas(1, fastest),
        policy if has_run_here(view) && view.plan().regime() != Regime::Small => Promise {
            regime: regime_of(view),
            ..of_own(policy.target().unwrap_or_default())
        },
        Policy::Replicas(seats) => of_replicas(seats, fastest),
        Policy::Audited(target) if view.plan().paired() != Paired::None => Promise {
            regime: regime_of(view),
            ..of_pairs(view.plan(), target, seen, workers, fastest)
        },
        Policy::Audited(target) => match view.plan().regime() {
            Regime::Small => of_small(target),
            Regime::Middle => {
                let whole = of_middle(view.plan(), target, seen, workers, view.level());
                let error = whole.error.map(|error| of_final_results(view, error));
                Promise { error, ..whole }
            }
            Regime::Big => of_big(view.plan(), target, seen, workers),
            Regime::Unknown if is_own(view) => of_own(target),
            Regime::Unknown => of_unknown(view, target, seen, workers),
        },
    };
    Promise {
        by_check: view.spec().check.is_some() && promise.auditors.is_some(),
        ..promise
    }
}

/// The error rate of a job that is not submitted yet, if it is too long for this device, and all
/// connected peers work for it at the same pace.
pub(super) fn beforehand(peer: &Peer, job: &JobSpec, plan: &mut AuditPlan) -> Promise {
    match job.policy {
        Policy::Replicas(seats) => of_replicas(seats, assumed(Target::default())),
        Policy::Audited(target) => Promise {
            by_check: job.check.is_some(),
            ..with_all_peers(peer, plan, target)
        },
    }
}

fn with_all_peers(peer: &Peer, plan: &mut AuditPlan, target: Target) -> Promise {
    let seen = peer.reputation().batch_counts();
    plan.regroup(
        seen,
        Census::of(peer.compatible_peers().map(|id| peer.group_of(id))),
    );
    plan.share_out(seen);
    let workers = peer.compatible_peers().count().clamp(1, plan.leases_max());
    plan.outgrow(seen, workers);
    if plan.regime() == Regime::Big {
        of_big(plan, target, seen, workers)
    } else {
        of_middle(plan, target, seen, workers, Level::first(plan.tasks()))
    }
}

/// Whether only this device and its fleet have worked for a job. After a restart, the regime does
/// not tell.
fn is_own(view: JobView<'_>) -> bool {
    let are_at_work = view.takes_part() || view.believed() > 0;
    view.hired() == 0 && (are_at_work || !view.is_running())
}

/// Whether a job has ended, and none of its results is from a stranger, however many were hired.
fn has_run_here(view: JobView<'_>) -> bool {
    let finals = u64::from(view.finals().len());
    view.is_over() && finals > 0 && (view.hired() == 0 || view.counts().unclaimed >= finals)
}

/// `share` is the share of the seats that a clique of the fastest workers would get.
fn of_replicas(seats: u8, share: f64) -> Promise {
    Promise {
        regime: CheckedBy::Replicas,
        error: None,
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        clique_error: Some(share.powi(i32::from(seats))),
        saboteurs: assumed(Target::default()),
        auditors: None,
        window: 0,
        audits: 0,
        executions: f64::from(seats),
    }
}

/// This device and its fleet run the tasks, and have not asked others for help.
fn of_own(target: Target) -> Promise {
    Promise {
        regime: CheckedBy::Audits(Regime::Unknown),
        error: Some(0.0),
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        clique_error: None,
        saboteurs: assumed(target),
        auditors: None,
        window: 0,
        audits: 0,
        executions: 1.0,
    }
}

/// One peer runs each task, and so does this device.
fn of_small(target: Target) -> Promise {
    Promise {
        regime: CheckedBy::Audits(Regime::Small),
        auditors: Some(Auditors::Own),
        executions: 2.0,
        ..of_own(target)
    }
}

/// One peer runs each task, and others are drawn to check its result.
fn of_middle(
    plan: &AuditPlan,
    target: Target,
    seen: BatchCounts,
    workers: usize,
    level: Level,
) -> Promise {
    // After a restart, only the groups of several workers are known.
    let crowd = Some(plan.census()).filter(|census| census.has_crowd());
    let rate = plan.rate(seen, level, crowd.unwrap_or(Census::apart(workers)));
    let saboteurs = aim(seen, target).saboteurs;
    // One worker has confirmed results in the place of this device, so the target is missed.
    let clique_error = plan
        .has_delegated()
        .then(|| sizing::replicas_bound(1, 1, 1, saboteurs, AuditedBy::Workers) + error_of(target));
    let own = rate.by_workers() == 0.0 && clique_error.is_none();
    Promise {
        regime: CheckedBy::Audits(Regime::Middle),
        error: clique_error.is_none().then(|| error_of(target)),
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        clique_error,
        saboteurs: share(saboteurs),
        auditors: Some(if own { Auditors::Own } else { Auditors::Mesh }),
        window: 0,
        audits: 0,
        executions: 1.0 + rate.by_workers() + rate.by_requester(),
    }
}

/// Cross-checks bound the number of wrong results in the whole job. If it rests or ends early, all
/// of these may be among the results that it has.
fn of_final_results(view: JobView<'_>, error: f64) -> f64 {
    let finals = view.finals().len();
    if finals == 0 || !(view.is_over() || view.is_paused()) {
        return error;
    }
    (error * (f64::from(view.spec().tasks) / f64::from(finals))).min(1.0)
}

/// One peer runs each task, and some results are drawn after their delivery and run again.
fn of_big(plan: &AuditPlan, target: Target, seen: BatchCounts, workers: usize) -> Promise {
    let (window, audits, own) = expected(plan, target, seen, workers);
    let saboteurs = aim(seen, target).saboteurs;
    // Workers have done audits that were counted on to be this device's, so the target is missed.
    let clique_error = plan
        .has_delegated()
        .then(|| sizing::replicas_bound(1, window, audits, saboteurs, AuditedBy::Workers));
    let own = own && clique_error.is_none();
    Promise {
        regime: CheckedBy::Audits(Regime::Big),
        error: clique_error.is_none().then(|| error_of(target)),
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        clique_error,
        saboteurs: share(saboteurs),
        auditors: Some(if own { Auditors::Own } else { Auditors::Mesh }),
        window,
        audits,
        executions: 1.0 + f64::from(audits) / f64::from(window.max(1)),
    }
}

/// Before the first auction, this estimates what the job will get.
fn of_unknown(view: JobView<'_>, target: Target, seen: BatchCounts, workers: usize) -> Promise {
    let regime = CheckedBy::Audits(Regime::Unknown);
    let auditors = Some(target.by);
    let is_big = view.spec().tasks as usize / workers >= BIG_TASKS_PER_WORKER;
    if is_big && !view.plan().is_cross_checked() {
        return Promise {
            regime,
            auditors,
            ..of_big(view.plan(), target, seen, workers)
        };
    }
    // This device may confirm all results, or workers check each other.
    Promise {
        regime,
        error: Some(error_of(target)),
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        clique_error: None,
        saboteurs: share(aim(seen, target).saboteurs),
        auditors,
        window: 0,
        audits: 0,
        executions: 2.0,
    }
}

/// The bound in the report of a stored job whose results are [`Paired`].
///
/// Each task has run on two peers. Faults that are independent of each other are practically always
/// caught, and the bound is for a clique. `fastest` is the share of the seats that a clique of the
/// fastest workers would get.
fn of_pairs(
    plan: &AuditPlan,
    target: Target,
    seen: BatchCounts,
    workers: usize,
    fastest: f64,
) -> Promise {
    // Every task has two seats, so the same number of claims covers half as many results.
    let (window, ..) = expected(plan, target, seen, workers);
    let audits = PAIRED_AUDITS.min(window);
    let saboteurs = aim(seen, target).saboteurs;
    let fastest = Ppm((fastest * 1e6) as u32).max(saboteurs);
    let (by, auditors) = if plan.has_delegated() {
        (AuditedBy::Workers, Auditors::Mesh)
    } else {
        (AuditedBy::Requester, Auditors::Own)
    };
    let clique = sizing::replicas_bound(2, window, audits, fastest, by);
    // Results with one seat were audited for the target instead.
    let of_single_seats = if plan.paired() == Paired::Some {
        error_of(target)
    } else {
        0.0
    };
    Promise {
        regime: CheckedBy::Audits(Regime::Middle),
        error: None,
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        clique_error: Some(clique.max(of_single_seats)),
        saboteurs: share(saboteurs),
        auditors: Some(auditors),
        window,
        audits,
        executions: 2.0 + f64::from(audits) / f64::from(window.max(1)),
    }
}

/// The expected results and audits of a window, and whether this peer does the audits.
fn expected(
    plan: &AuditPlan,
    target: Target,
    seen: BatchCounts,
    workers: usize,
) -> (u32, u32, bool) {
    let window = plan
        .batch_size(u32::try_from(workers).unwrap_or(u32::MAX))
        .usual;
    let sample = plan.sample(seen, workers, window, target);
    (window, sample.count, sample.is_own)
}

fn assumed(target: Target) -> f64 {
    share(Ppm(target.saboteurs_ppm))
}

fn share(ppm: Ppm) -> f64 {
    f64::from(ppm.0) / 1e6
}

/// The share of wrong results that the owner accepts.
fn error_of(target: Target) -> f64 {
    f64::from(target.error_ppb) / 1e9
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_promise_nothing_against_a_clique() {
        let promise = of_replicas(2, 0.2);
        assert_eq!((promise.error, promise.executions), (None, 2.0));
        assert!((promise.clique_error.expect("a bound") - 0.04).abs() < 1e-12);
        let fast = of_replicas(2, 0.5).clique_error.expect("a bound");
        assert!(
            (fast - 0.25).abs() < 1e-12,
            "fast workers get more of the seats"
        );
    }

    #[test]
    fn a_small_job_costs_one_execution_more_than_an_own_one() {
        let promises = [of_own(Target::default()), of_small(Target::default())];
        assert_eq!(promises.map(|promise| promise.error), [Some(0.0); 2]);
        assert_eq!(promises.map(|promise| promise.executions), [1.0, 2.0]);
    }
}
