//! Gathers the [`Figures`] of a job from what it has measured. specs/protocol/jobs.md §12.
//!
//! Other jobs say nothing about it: they may burn far more or less fuel with the same program.

use super::estimate::{Bottleneck, Figures, Line};
use crate::{
    compute::{
        TrustOptions,
        dispatch::{
            leases::{lease::GrantedLease, roster::Roster},
            own_runs::OwnRuns,
            parts::Parts,
            tasks::Tasks,
            upload::Upload,
        },
        verification::{
            audit::pending::Audits, cross_checks::tolerance::Level, groups::Census, plan::AuditPlan,
        },
    },
    context::Context,
};
use core::time::Duration;
use pocketmesh_types::{Instant, JobId, JobSpec, PeerId, Regime};

/// The pace under a younger lease says more about its start than about its worker. *Guess*.
const PACE_KNOWN_AFTER: Duration = Duration::from_secs(1);
/// More would not change the plan. Other peers can inflate the estimated size of the mesh.
const UNKNOWN_PEERS_MAX: usize = 1024;
/// No run counts as shorter, in seconds.
const RUN_MIN: f64 = 1e-6;

/// The part of a job that estimates its time. It changes nothing.
#[derive(Debug)]
pub struct Estimating<'a> {
    pub(crate) job: JobId,
    pub(crate) spec: &'a JobSpec,
    pub(crate) is_running: bool,
    pub(crate) trust: TrustOptions,
    pub(crate) audits: &'a Audits,
    pub(crate) own_runs: &'a OwnRuns,
    pub(crate) parts: &'a Parts,
    pub(crate) roster: &'a Roster,
    pub(crate) tasks: &'a Tasks,
    pub(crate) upload: &'a Upload,
}

impl Estimating<'_> {
    /// The figures of the whole job, with the workers that it has. `None` before a task has ended.
    /// If this device takes no part, it counts with so many `cores`.
    pub fn figures(&self, context: &Context, cores: u16) -> Option<Figures> {
        let each = self
            .each_here(context.now)
            .or_else(|| self.each_elsewhere(context.now))?;
        let mut figures = self.figures_by(context, self.audits.plan(), each, cores);
        if figures.line.delay > 0.0 {
            figures.line.delay += self.upload.time().as_secs_f64();
        }
        Some(figures)
    }

    /// Why strangers would not end the job sooner. `None` if they might, or have results already.
    pub fn bottleneck(&self, context: &Context) -> Option<Bottleneck> {
        let has_begun =
            |(_, granted): (_, &GrantedLease)| !granted.is_believed() && granted.service().done > 0;
        if !self.own_runs.could_do_all()
            || !self.audits.is_empty()
            || self.roster.live().any(has_begun)
        {
            return None;
        }
        let each = self.each_here(context.now);
        // The cost of checks does not depend on the length of a task.
        let figures = self.figures_by(context, &self.best_plan(context), each.unwrap_or(1.0), 0);
        let rest = Figures {
            tasks: self.tasks.left().into(),
            line: each.map_or(Line::FAST, |_| figures.line),
            // Members may leave, and strangers that gain for this device would then be missed.
            members: 0.0,
            ..figures
        };
        rest.bottleneck()
    }

    /// What the next cross-checks are sized for.
    pub fn level(&self) -> Level {
        let level = self.audits.cross_checks().level();
        level
            .filter(|_| self.is_running)
            .unwrap_or(Level::first(self.spec.tasks))
    }

    /// How the job would be checked if it had all peers that it may hire.
    fn best_plan(&self, context: &Context) -> AuditPlan {
        let mesh = &context.mesh;
        let is_stranger = |peer: &&PeerId| {
            let is_believed = mesh.members().contains_key(peer)
                || (context.consent.trusts(peer) && !self.trust.checks);
            context.may_hire(peer) && !is_believed
        };
        let known = mesh.compatible().filter(is_stranger);
        let unknown = core::iter::repeat_n(None, mesh.strangers().min(UNKNOWN_PEERS_MAX));
        let census = Census::of(
            known
                .map(|peer| self.trust.group_by(mesh.group_of(peer)))
                .chain(unknown),
        );
        let mut plan = self.audits.plan().clone();
        let seen = context.reputation.batch_counts();
        plan.regroup(seen, census);
        if plan.regime() == Regime::Unknown && census.workers > 0 {
            plan.outgrow(seen, census.workers);
        }
        plan
    }

    fn figures_by(&self, context: &Context, plan: &AuditPlan, each: f64, cores: u16) -> Figures {
        let each = each.max(RUN_MIN);
        let takes_part =
            self.own_runs.takes_part() && context.consent.covers(&context.config.me, self.spec);
        let slots = if takes_part {
            self.own_runs.slots()
        } else {
            cores.max(1)
        };
        let upload = context.mesh.upload(context.now, &self.job);
        let mut line = Line::of(upload, self.parts.mean_bytes(self.spec.tasks));
        if self.roster.live().any(|(_, it)| it.service().done > 0) {
            line.delay = 0.0;
        }
        let rate_of = |are_believed: bool| {
            let workers = self.roster.employed().map(|(_, granted)| granted);
            workers
                .filter(|granted| granted.is_believed() == are_believed)
                .map(|granted| rate(granted, self.working_time(granted, context.now), each))
                .sum()
        };
        Figures {
            tasks: self.tasks.to_run().into(),
            each,
            here: f64::from(slots) / each,
            takes_part,
            members: rate_of(true),
            strangers: rate_of(false),
            checks: plan.checks(context.reputation.batch_counts(), self.level()),
            line,
        }
    }

    /// The age of a lease, without the wait for the job's files.
    fn working_time(&self, granted: &GrantedLease, now: Instant) -> Duration {
        granted.age(now).min(now.since(self.upload.files_moved()))
    }

    /// The seconds of a run on this device, by the clock.
    fn each_here(&self, now: Instant) -> Option<f64> {
        let runs = self.own_runs;
        let paced = match runs.each() {
            // This includes the runs under way, which makes up for the short ones ending first.
            Some(each) if runs.takes_part() && runs.timed() >= runs.slots().into() => {
                each.as_secs_f64()
            }
            _ => runs.effort(now).seconds_per_task() * f64::from(runs.slots()),
        };
        Some(runs.usual()?.as_secs_f64().max(paced))
    }

    /// The same on a core of a worker, as their pace suggests.
    fn each_elsewhere(&self, now: Instant) -> Option<f64> {
        let mut spent = 0.0;
        let mut begun = 0;
        let mut done = 0;
        for (_, granted) in self.roster.live() {
            spent += self.working_time(granted, now).as_secs_f64() * f64::from(granted.slots());
            begun += granted.begun();
            done += granted.service().done;
        }
        (done > 0).then(|| spent / begun as f64)
    }
}

/// A worker's runs in a second. Its cores count as fast as ours, unless its results show otherwise.
/// So one that still compiles the program counts for less and less.
fn rate(granted: &GrantedLease, time: Duration, each: f64) -> f64 {
    let assumed = f64::from(granted.slots()) / each;
    if time < PACE_KNOWN_AFTER || time.as_secs_f64() < each {
        return assumed;
    }
    let done = granted.service().done as f64;
    // On average, a running task is half done.
    let most = done + f64::from(granted.slots()) / 2.0;
    assumed.clamp(done / time.as_secs_f64(), most / time.as_secs_f64())
}
