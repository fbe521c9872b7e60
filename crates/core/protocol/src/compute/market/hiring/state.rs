//! Whom a job may hire, and whom it has asked. specs/protocol/jobs.md §3.

use crate::{
    compute::{
        lifecycle::estimate::Bottleneck,
        market::{debtors::Debtors, demand::Market, inquiries::Inquiries, sources::Sources},
        options::{JobOptions, TrustOptions},
        strategy::Strategy,
    },
    context::Context,
};
use pocketmesh_types::{Instant, JobId, JobSpec, OfferId, PeerId, factors::Requirements};

/// The state that only [`Hiring`](super::Hiring) can change. The job and its other parts read it.
#[derive(Debug)]
pub struct State {
    pub(super) market: Market,
    pub(super) sources: Sources,
    pub(super) inquiries: Inquiries,
    pub(super) debtors: Debtors,
    pub(super) fleet_only: bool,
    pub(super) trust: TrustOptions,
    /// Whether the owner has left all tasks to others, and so has chosen the mesh for this job.
    is_left_to_others: bool,
    pub(super) require: Requirements,
    pub(super) bottleneck: Option<Bottleneck>,
}

impl State {
    /// The state of a job that has asked nobody.
    pub fn new(job: JobId, spec: &JobSpec, options: &JobOptions) -> Self {
        Self {
            market: Market::new(job, options.trust),
            sources: Sources::new(job, spec),
            inquiries: Inquiries::default(),
            debtors: Debtors::default(),
            fleet_only: options.fleet_only
                || (!Strategy::of(spec).buys_work && !options.trust.only),
            trust: options.trust,
            is_left_to_others: options.own_slots == 0,
            require: options.require,
            bottleneck: None,
        }
    }

    /// The offers and their auctions.
    pub fn market(&self) -> &Market {
        &self.market
    }

    /// The neighbours that have the job's largest file.
    pub fn sources(&self) -> &Sources {
        &self.sources
    }

    /// Whether a trusted worker, a source or a debtor owes an answer to this inquiry.
    pub fn awaits_answer(&self, worker: &PeerId, inquiry: OfferId) -> bool {
        self.inquiries.awaits(worker, inquiry) || self.debtors.inquiries.awaits(worker, inquiry)
    }

    /// Whether nobody outside the fleet is hired.
    pub fn is_fleet_only(&self) -> bool {
        self.fleet_only
    }

    /// Whether peers outside the fleet that the owner does not trust may see the job.
    pub fn admits_strangers(&self, context: &Context) -> bool {
        !(self.fleet_only || self.trust.only || self.awaits_mesh(context))
    }

    /// Whether strangers are shut out only because the owner has chosen no mesh.
    /// specs/protocol/admission.md §6.
    pub fn awaits_mesh(&self, context: &Context) -> bool {
        context.admission.lacks_mesh
            && !(self.is_left_to_others || self.fleet_only || self.trust.only)
    }

    /// When a trusted worker is next due to be asked, or looked for.
    pub fn next_inquiry(&self, now: Instant) -> Option<Instant> {
        self.inquiries.next_turn(now)
    }

    /// Whether only trusted workers are hired, and whether they are checked.
    pub fn trust(&self) -> TrustOptions {
        self.trust
    }

    /// What a stranger must meet to be hired.
    pub fn requirements(&self) -> &Requirements {
        &self.require
    }

    /// Why the market was not asked when the job last wanted help.
    pub fn bottleneck(&self) -> Option<Bottleneck> {
        self.bottleneck
    }
}
