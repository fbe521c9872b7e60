//! Hires those that need no auction: members of our fleet, lenders, trusted workers, and invited
//! sources and debtors. specs/protocol/fleet.md §5, specs/protocol/trust.md §2,
//! specs/protocol/sources.md §3.

use super::Hiring;
use crate::{
    compute::{
        Course, Event, Timer,
        dispatch::{
            leases::{
                heartbeats::HEARTBEAT,
                lease::{GrantedLease, Lessee, Relation},
            },
            native::devices::Device,
        },
        market::{
            debtors::{self, Step},
            demand::{Eligibility, LeaseTerms, lease_for},
            inquiries::ASK_AGAIN,
        },
        pay::budget,
        strategy::Strategy,
    },
    context::Context,
    effect::Effect,
};
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_types::{JobSpec, LeaseId, OfferId, Regime};
use pocketmesh_wire::envelope;

/// How long quotes wait for that of another worker, besides its round trip. *Guess*.
const QUOTES_WITHIN: Duration = Duration::from_millis(250);

/// The connected devices that work for a job without pay. One that lacks what the tasks need has
/// no slots.
pub fn unpaid_workers(context: &Context, job: &JobSpec, fleet_only: bool) -> Vec<Lessee> {
    let Some(native) = &job.native else {
        let members = context.mesh.members().iter();
        let members = members.map(|(&peer, &slots)| Lessee::unpaid(peer, Relation::Member, slots));
        return members.collect();
    };
    let mut devices = Device::others(context);
    devices.retain(|device| device.relation == Relation::Member || !fleet_only);
    devices.iter().map(|it| it.lessee(native)).collect()
}

impl Hiring<'_> {
    /// Grants leases to those that are free, if there is work. Returns whether it has granted any.
    pub fn hire_directly(&mut self, context: &mut Context) -> bool {
        if context.capacity.is_disk_full() || self.course.is_none() {
            return false;
        }
        let before = self.roster.len();
        // A checked job that anybody may work for treats trusted workers like all others.
        let is_open_and_checked = self.state.admits_strangers(context) && self.state.trust.checks;
        let prefers_trusted = !self.state.fleet_only && !is_open_and_checked;
        let mut unpaid = self.free_unpaid(context);
        if self.delays_leases(context, &unpaid, prefers_trusted) {
            return false;
        }
        // The queue grants a native lease together with its first task.
        if !Strategy::of(self.spec).uses_queue {
            self.spare_others(context, &mut unpaid);
            for holder in unpaid {
                self.hire_unpaid(context, holder);
            }
        }
        self.hire_invited(context);
        self.invite_debtors(context);
        if prefers_trusted && !context.consent.trusted().is_empty() {
            self.hire_quoted(context);
            self.inquire(context);
        }
        self.roster.len() > before
    }

    /// The lease under which a device takes native tasks. It is granted now if there is none.
    pub fn lease_for(&mut self, context: &mut Context, device: &Device) -> Option<LeaseId> {
        let holder = device.lessee(self.spec.native.as_ref()?);
        let lease = self.roster.lease_of(&device.peer).or_else(|| {
            let unpaid = self.free_unpaid(context);
            let is_delayed = self.delays_leases(context, &unpaid, false);
            (!is_delayed).then(|| self.hire_unpaid(context, holder))
        })?;
        self.roster.get_mut(&lease)?.set_slots(holder.slots);
        Some(lease)
    }

    /// The members and lenders that could take a lease, if there is work.
    fn free_unpaid(&self, context: &Context) -> Vec<Lessee> {
        if self.assignments_left() == 0 {
            return Vec::new();
        }
        let mut unpaid = unpaid_workers(context, self.spec, self.state.fleet_only);
        unpaid.retain(|Lessee { worker, slots, .. }| {
            // The last native tasks under a lease that it leaves may take days.
            let has_left =
                Strategy::of(self.spec).is_resumable || self.roster.leases_of(worker).is_empty();
            // One that has worked for pay goes on so, because its results are owed.
            self.eligibility(context, worker) == Eligibility::Eligible
                && has_left
                && !self.roster.has_worked_for_pay(worker)
                && *slots > 0
        });
        unpaid
    }

    /// Seeks sources among those that need no auction. Returns whether their leases wait for that.
    fn delays_leases(
        &mut self,
        context: &mut Context,
        unpaid: &[Lessee],
        with_trusted: bool,
    ) -> bool {
        let seats = self.assignments_left();
        if !self.state.sources.may_exist() || seats == 0 {
            return false;
        }
        let mut candidates = self.eligible(context);
        candidates.retain(|peer| {
            unpaid.iter().any(|it| it.worker == *peer)
                || (with_trusted && context.consent.trusts(peer))
        });
        self.state
            .sources
            .seek(context, self.spec, &candidates, seats);
        self.roster.is_empty() && self.state.sources.wait(context, Timer::Inquire(self.job))
    }

    /// Keeps only the sources among these workers, if they have a slot for each task. Any other
    /// would fetch the files as soon as it had a lease.
    fn spare_others(&self, context: &mut Context, unpaid: &mut Vec<Lessee>) {
        let mut holders = unpaid.clone();
        holders.retain(|it| self.state.sources.contains(context, self.spec, &it.worker));
        let slots: usize = holders.iter().map(|it| usize::from(it.slots)).sum();
        if slots >= self.assignments_left() {
            *unpaid = holders;
        }
    }

    /// Nothing will be owed under this lease, so neither the journal nor the accounts know it.
    fn hire_unpaid(&mut self, context: &mut Context, holder: Lessee) -> LeaseId {
        let Lessee { worker, price, .. } = holder;
        let terms = LeaseTerms {
            heartbeat: HEARTBEAT,
            commits_first: false,
            payment: budget::terms(),
            holders: self
                .state
                .sources
                .named_to(worker, holder.relation == Relation::Member),
        };
        // No offer has this id. It makes the leases of a worker differ.
        let offer = OfferId(context.secret());
        let message = lease_for(worker, price, self.spec, offer, terms);
        let lease = LeaseId(envelope::id(&message));
        let job = self.job;
        context.send(worker, message);
        context.notify(Event::Leased { job, worker, price });
        let granted = GrantedLease::new(context.now, holder, true)
            .with_inputs_of(self.parts.mean_bytes(self.spec.tasks));
        self.roster.add(lease, granted);
        lease
    }

    fn hire_invited(&mut self, context: &mut Context) {
        let mut winners = self.invitations().take_winners(context);
        if winners.is_empty() {
            return;
        }
        winners.truncate(self.wanted(context));
        if !winners.is_empty() {
            self.grant_all(context, &winners);
        }
    }

    /// Takes the next step of inviting debtors, if one is due.
    pub fn invite_debtors(&mut self, context: &mut Context) {
        match self.state.debtors.step(context.now) {
            None => {}
            Some(_) if self.seats_for_debtors(context) == 0 => {
                return self.state.debtors.drop_round();
            }
            Some(Step::Connect) => {
                let mut peers = debtors::largest(context);
                peers.retain(|peer| self.eligibility(context, peer) == Eligibility::Eligible);
                self.state.debtors.connect(context, peers);
            }
            Some(Step::Ask) => {
                let job = (self.spec, &self.demand(1));
                let (debtors, market) = (&mut self.state.debtors, &mut self.state.market);
                debtors.ask(context, market, job, self.roster);
            }
            Some(Step::Hire) => self.hire_debtors(context),
        }
        if let Some(due) = self.state.debtors.next_due() {
            context.timers.set_sooner(Timer::Inquire(self.job), due);
        }
    }

    /// The number of further debtors that the job can use.
    fn seats_for_debtors(&self, context: &Context) -> usize {
        let plan = self.audits.plan();
        // Replicas confirm each other, and in a small job this device repeats every task.
        let is_audited =
            plan.target().is_some() && matches!(plan.regime(), Regime::Middle | Regime::Big);
        let is_open = self.course == Some(Course::Onward)
            && self.state.admits_strangers(context)
            && self.state.bottleneck.is_none()
            && !self.state.market.history().is_empty();
        if is_audited && is_open {
            debtors::seats(context, self.roster).min(self.tasks.untouched() as usize)
        } else {
            0
        }
    }

    fn hire_debtors(&mut self, context: &mut Context) {
        let (debtors, market) = (&mut self.state.debtors, &self.state.market);
        for (inquiry, winner) in debtors.take_winners(context, market, self.spec) {
            if self.eligibility(context, &winner.worker) == Eligibility::Eligible
                && self.seats_for_debtors(context) > 0
            {
                self.grant(context, inquiry, &winner, Relation::Debtor);
                debtors::replace_repaid(context, self.roster);
            }
        }
        let seen = context.reputation.batch_counts();
        self.audits.plan_mut().regroup(seen, self.roster.census());
    }

    /// The number of further seats that trusted workers could fill.
    fn seats_for_trusted(&self, context: &Context) -> usize {
        if self.state.trust.checks {
            self.wanted(context)
        } else {
            self.assignments_left()
        }
    }

    fn hire_quoted(&mut self, context: &mut Context) {
        let mut seats = self.seats_for_trusted(context);
        let mut winners = Vec::new();
        let mut quotes = self.state.inquiries.take_quotes(context.now);
        quotes.sort_by_cached_key(|(worker, _)| {
            !self.state.sources.contains(context, self.spec, worker)
        });
        for (worker, quote) in quotes {
            let may_work = context.consent.trusts(&worker)
                && quote.price <= self.spec.max_price
                && self.eligibility(context, &worker) == Eligibility::Eligible;
            if seats == 0 || !may_work {
                continue;
            }
            // Checks need several workers, however many slots one has.
            let filled = if self.state.trust.checks {
                1
            } else {
                quote.slots
            };
            seats = seats.saturating_sub(filled.into());
            winners.push((
                quote.inquiry,
                self.state.market.quoted(context, worker, &quote),
            ));
        }
        if !winners.is_empty() {
            self.grant_all(context, &winners);
        }
    }

    /// Asks the trusted workers without a lease for their prices, and looks for absent ones.
    fn inquire(&mut self, context: &mut Context) {
        let mut free = Vec::from_iter(context.consent.trusted().iter().copied());
        free.retain(|peer| self.eligibility(context, peer) == Eligibility::Eligible);
        if free.is_empty() || self.seats_for_trusted(context) == 0 {
            return;
        }
        let now = context.now;
        for peer in free {
            let is_connected = context.mesh.is_compatible(&peer);
            match self.state.inquiries.take_turn(now, peer) {
                // A lender names its terms without being asked.
                Some(_) if is_connected && Strategy::of(self.spec).buys_work => {
                    let demand = self.demand(1);
                    let inquiry = self.state.market.inquire(context, self.spec, &demand, peer);
                    let by = now + QUOTES_WITHIN + context.mesh.round_trip(&peer);
                    self.state.inquiries.on_sent(peer, inquiry, by);
                }
                // A short job has ended before its second turn, and spares the search.
                Some(1..) if !is_connected => {
                    let contacts = Vec::new();
                    context.emit(Effect::Connect { peer, contacts });
                }
                Some(_) | None => {}
            }
        }
        let next = self
            .state
            .inquiries
            .awaited_until(now)
            .unwrap_or(now + ASK_AGAIN);
        context.timers.set_sooner(Timer::Inquire(self.job), next);
    }
}
