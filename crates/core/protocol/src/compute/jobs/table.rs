//! All jobs of this peer, which of them need attention, and what they share.

use crate::{
    compute::{
        job::{Job, view::JobView},
        market::{standing::Awards, turns::Turns},
    },
    context::Context,
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{JobId, PeerId};

/// The jobs of this peer, by id. It notes which of them an input has changed.
///
/// Thousands may wait, or be kept for display. So that an input need not read them all, the table
/// lists those that matter. Every change to a job passes through it, so no list can fall behind.
#[derive(Debug, Default)]
pub struct Table {
    /// Boxed, because a map moves its values, and reserves room for more.
    jobs: BTreeMap<JobId, Box<Job>>,
    /// The jobs that still have something to do or to wait for. The others are kept only for
    /// display.
    open: BTreeSet<JobId>,
    /// Those of them that have changed, and whose decisions are not carried out yet.
    changed: BTreeSet<JobId>,
    /// The open jobs that are [engaged](JobView::is_engaged).
    engaged: BTreeSet<JobId>,
    /// The native jobs that may have changed since their queue last looked.
    touched: BTreeSet<JobId>,
    /// Workers whose claims were just refuted in one job. They lose their leases in all jobs.
    refuted: Vec<PeerId>,
    /// When the jobs may be offered.
    turns: Turns,
    /// The winners of their auctions that may serve another job.
    awards: Awards,
}

impl Table {
    /// All jobs, in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = JobView<'_>> {
        self.jobs.values().map(|job| JobView::of(job))
    }

    /// The job with this id.
    pub fn get(&self, id: &JobId) -> Option<JobView<'_>> {
        self.jobs.get(id).map(|job| JobView::of(job))
    }

    /// The jobs that still have something to do or to wait for.
    pub fn open(&self) -> impl Iterator<Item = JobView<'_>> {
        self.open.iter().filter_map(|id| self.get(id))
    }

    /// Those of them that are [engaged](JobView::is_engaged).
    pub fn engaged(&self) -> impl Iterator<Item = JobView<'_>> {
        self.engaged.iter().filter_map(|id| self.get(id))
    }

    /// Whether a job still has something to do or to wait for.
    pub fn is_open(&self, id: &JobId) -> bool {
        self.open.contains(id)
    }

    /// The first open job for which `which` holds.
    pub fn find(&self, which: impl Fn(&JobView<'_>) -> bool) -> Option<JobId> {
        self.open().find(which).map(JobView::id)
    }

    /// Adds a job. It does nothing before it [begins](Self::begin).
    pub fn insert(&mut self, job: Job) {
        self.jobs.insert(JobView::of(&job).id(), Box::new(job));
    }

    /// Begins a job, or continues it after a restart.
    pub fn begin(&mut self, context: &mut Context, id: JobId) {
        self.open.insert(id);
        self.change(context, id, |job, context| {
            if context
                .config
                .profile
                .covers(JobView::of(job).spec().profile)
            {
                job.begin(context);
            } else {
                // The job is from before an upgrade. Our own runs would refute its honest workers.
                job.abandon();
            }
        });
    }

    /// Lets a job look for workers. It counts as changed then.
    pub fn find_workers(&mut self, context: &mut Context, id: JobId) {
        if let Some(job) = self.jobs.get_mut(&id) {
            job.find_workers(context, &mut self.turns, &mut self.awards);
        }
        self.review(id);
        self.mark(id);
    }

    /// Nothing more can happen to a job.
    pub fn finish(&mut self, id: &JobId) {
        self.review(*id);
        self.open.remove(id);
        self.engaged.remove(id);
    }

    /// Forgets a job, if it has ended and is finished. Returns whether it did.
    pub fn remove(&mut self, id: &JobId) -> bool {
        let is_over = self.get(id).is_some_and(JobView::is_over) && !self.is_open(id);
        is_over && self.jobs.remove(id).is_some()
    }

    /// Calls `act` with one job, and returns its result. The job does not count as changed.
    pub fn with<T>(&mut self, id: &JobId, act: impl FnOnce(&mut Job) -> T) -> Option<T> {
        let result = act(self.jobs.get_mut(id)?);
        self.review(*id);
        Some(result)
    }

    /// Takes what a job has for the others, and brings the lists up to date with it.
    fn review(&mut self, id: JobId) {
        let Some(job) = self.jobs.get_mut(&id) else {
            return;
        };
        job.hand_over(&mut self.refuted, &mut self.awards);
        if !self.open.contains(&id) {
            return;
        }
        let job = JobView::of(job);
        if job.is_engaged() {
            self.engaged.insert(id);
        } else {
            self.engaged.remove(&id);
        }
        if job.spec().is_native() {
            self.touched.insert(id);
        }
    }

    /// Returns the native jobs that may have changed since the last call.
    pub fn take_touched(&mut self) -> BTreeSet<JobId> {
        core::mem::take(&mut self.touched)
    }

    /// Notes that a job has changed.
    pub fn mark(&mut self, id: JobId) {
        if self.is_open(&id) {
            self.changed.insert(id);
        }
    }

    /// Calls `act` with one job, which counts as changed then.
    pub fn change(
        &mut self,
        context: &mut Context,
        id: JobId,
        act: impl FnOnce(&mut Job, &mut Context),
    ) {
        self.with(&id, |job| act(job, context));
        self.mark(id);
    }

    /// Calls `act` with every open job. `act` returns whether it has changed the job.
    pub fn change_open(
        &mut self,
        context: &mut Context,
        act: impl FnMut(&mut Job, &mut Context) -> bool,
    ) {
        self.change_each(context, self.open.iter().copied().collect(), act);
    }

    /// The same with every [engaged](JobView::is_engaged) job.
    pub fn change_engaged(
        &mut self,
        context: &mut Context,
        act: impl FnMut(&mut Job, &mut Context) -> bool,
    ) {
        self.change_each(context, self.engaged.iter().copied().collect(), act);
    }

    fn change_each(
        &mut self,
        context: &mut Context,
        ids: Vec<JobId>,
        mut act: impl FnMut(&mut Job, &mut Context) -> bool,
    ) {
        for id in ids {
            if self.with(&id, |job| act(job, context)) == Some(true) {
                self.changed.insert(id);
            }
        }
    }

    /// Returns the jobs that have changed since the last call. First, workers that were refuted in
    /// one job lose their leases in the others.
    pub fn take_changed(&mut self, context: &mut Context) -> BTreeSet<JobId> {
        for worker in core::mem::take(&mut self.refuted) {
            self.change_open(context, |job, context| job.on_refuted(context, worker));
        }
        core::mem::take(&mut self.changed)
    }
}
