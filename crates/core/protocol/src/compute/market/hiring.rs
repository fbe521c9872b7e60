//! Finding workers: who is wanted, who may bid, and who gets a lease. specs/protocol/jobs.md §3.

mod direct;
mod invitations;
mod state;

pub use direct::unpaid_workers;
pub use state::State;

use super::{
    auction::Group,
    debtors::{self, Debtors},
    demand::{Demand, Eligibility, LeaseTerms, Staff, Winner},
    inquiries::Inquiries,
    standing::{self, ANSWER_WITHIN, Award, Awards},
    turns::Turns,
};
use crate::{
    compute::{
        Course, Event, LeaseEnded, Timer,
        dispatch::{
            leases::{
                heartbeats::HEARTBEAT,
                lease::{GRACE, GrantedLease, Lessee, Relation},
                roster::Roster,
            },
            own_runs::{Effort, OwnRuns},
            parts::Parts,
            tasks::Tasks,
        },
        lifecycle::estimate::Bottleneck,
        pay::budget,
        strategy::Strategy,
        verification::{
            audit::pending::Audits, cross_checks::bidders::Stage, groups::Census, tally::Tally,
        },
    },
    context::Context,
};
use alloc::vec::Vec;
use invitations::Invitations;
use pocketmesh_types::{
    BlobId, Hash, Instant, JobId, JobSpec, LeaseId, OfferId, PeerId, Regime, limits,
};
use pocketmesh_wire::message::{
    Bid, DeclineReason, EndReason, FileReply, LeaseReport, NoBid, Quote,
};

/// The part of a job that finds workers, borrowed for one step.
///
/// It hires the workers that we believe, asks the market for as many others as there is work for, and
/// adds them to the roster, where it notes when they come and go. It gives them no tasks.
#[derive(Debug)]
pub struct Hiring<'a> {
    pub(crate) job: JobId,
    pub(crate) spec: &'a JobSpec,
    /// `None` if the job has ended.
    pub(crate) course: Option<Course>,
    pub(crate) state: &'a mut State,
    pub(crate) audits: &'a mut Audits,
    pub(crate) own_runs: &'a OwnRuns,
    pub(crate) parts: &'a Parts,
    pub(crate) roster: &'a mut Roster,
    pub(crate) tally: &'a Tally,
    pub(crate) tasks: &'a Tasks,
}

impl Hiring<'_> {
    /// The number of further leases that strangers could use.
    fn wanted(&self, context: &Context) -> usize {
        let plan = self.audits.plan();
        // The first auction hires the checkers too, if this device is not going to confirm all.
        let will_be_middle = plan.regime() == Regime::Unknown
            && plan.target().is_some()
            && self.spec.check.is_none()
            && !plan.needs_no_draw()
            && self.own_runs.takes_part();
        let is_middle = plan.regime() == Regime::Middle || will_be_middle;
        let seats = if is_middle && self.course == Some(Course::Onward) {
            self.wanted_with_checkers(context)
        } else {
            self.assignments_left()
        };
        let most = plan.leases_max().min(context.config.leases_per_job_max);
        seats.min(most.saturating_sub(self.roster.drawn()))
    }

    /// Checkers are drawn at delivery, so they must be hired before it. With a worker for each
    /// check, few of these wait for a slot.
    fn wanted_with_checkers(&self, context: &Context) -> usize {
        let unseated = self.tasks.untouched() as usize + self.tally.wanting().len();
        let left = self.tasks.left();
        let undelivered =
            (left as usize).saturating_sub(self.audits.held().len() + self.own_runs.running());
        let plan = self.audits.plan();
        let many = Census::apart(limits::BIDS_WANTED);
        let rate = plan.rate(
            context.reputation.batch_counts(),
            self.audits.level(left),
            many,
        );
        let checks = libm::ceil(rate.by_workers() * undelivered as f64) as usize;
        let checkers = checks.saturating_sub(self.roster.drawn());
        unseated.max(checkers) + self.tally.auditors().open().len()
    }

    fn assignments_left(&self) -> usize {
        match self.course {
            Some(Course::Onward) => self.tally.assignments_left(self.tasks.untouched()),
            Some(Course::Paused | Course::Ending(_)) => self.tally.auditors().open().len(),
            None => 0,
        }
    }

    /// Whether any other device could work for the job.
    pub fn has_candidates(&self, context: &Context) -> bool {
        if self.state.admits_strangers(context) {
            return context.mesh.size() > context.denied_neighbours();
        }
        let unpaid = unpaid_workers(context, self.spec, self.state.fleet_only);
        let mut trusted = context.consent.trusted().iter();
        let pays = !self.state.fleet_only && Strategy::of(self.spec).buys_work;
        unpaid.iter().any(|holder| holder.slots > 0)
            || (pays && trusted.any(|peer| context.mesh.is_compatible(peer)))
    }

    /// Asks for workers soon, if more would help.
    pub fn hurry(&self, context: &mut Context) {
        if self.wanted(context) > 0 {
            self.state.market.hurry(context);
        }
    }

    /// Whether the job has work for further strangers, and is long enough to pay for help.
    pub fn needs_strangers(&mut self, context: &mut Context) -> bool {
        if context.capacity.is_disk_full() {
            // `Jobs::go_on` asks again when there is room for results.
            return false;
        }
        self.audits
            .plan_mut()
            .share_out(context.reputation.batch_counts());
        if self.state.market.is_open() || self.wanted(context) == 0 {
            return false;
        }
        // specs/protocol/verification.md §1: nobody is paid for what this device and its fleet
        // finish within a minute. If they turn out to be slower, strangers are asked then, if they
        // may be. Until then, the market's timer also retries members that have declined.
        let now = context.now;
        let members = self.roster.live().map(|(_, granted)| granted);
        let efforts = members
            .filter(|granted| granted.is_believed())
            .map(|granted| Effort {
                tasks: granted.begun(),
                time: granted.age(now),
            });
        let may_ask = self.state.admits_strangers(context)
            && self.state.inquiries.awaited_until(now).is_none()
            && !self.state.sources.are_awaited(now);
        if !may_ask || self.own_runs.suffice(now, self.tasks.left(), efforts) {
            self.state.market.wait(context);
            return false;
        }
        true
    }

    /// Notes why strangers would not end the job sooner, if there is a reason.
    pub fn set_bottleneck(&mut self, bottleneck: Option<Bottleneck>) {
        self.state.bottleneck = bottleneck;
    }

    /// Asks for no strangers now, and considers it again later.
    pub fn wait(&self, context: &mut Context) {
        self.state.market.wait(context);
    }

    /// Publishes an offer, if there are peers that can hear it. Returns whether it has granted
    /// standing leases instead.
    pub fn offer(&mut self, context: &mut Context, turns: &mut Turns, awards: &mut Awards) -> bool {
        let seats = self.wanted(context);
        if self.rehire(context, awards, seats) {
            return true;
        }
        if self.delays_offer(context, seats) {
            return false;
        }
        let neighbours = self.eligible(context);
        let may_anybody_bid = !neighbours.is_empty() || context.mesh.strangers() > 0;
        self.plan_next(context);
        if may_anybody_bid && self.state.market.has_turn(context, turns) {
            let demand = self.demand(seats);
            self.state
                .market
                .offer(context, self.spec, &demand, neighbours);
        }
        false
    }

    /// Seeks sources among all neighbours, and asks for their prices if the job needs no draw.
    /// Returns whether its first offer waits for answers.
    fn delays_offer(&mut self, context: &mut Context, seats: usize) -> bool {
        if !self.state.sources.may_exist() || !self.state.market.history().is_empty() {
            return false;
        }
        let may_invite = self.audits.plan().needs_no_draw() && !self.state.sources.were_invited();
        let candidates = self.eligible(context);
        // The winners of an auction have use for every source.
        let enough = if may_invite { seats } else { usize::MAX };
        self.state
            .sources
            .seek(context, self.spec, &candidates, enough);
        if self
            .state
            .sources
            .wait(context, Timer::OfferAgain(self.job))
        {
            return true;
        }
        let demand = self.demand(1);
        may_invite && self.invitations().invite(context, candidates, &demand)
    }

    fn invitations(&mut self) -> Invitations<'_> {
        Invitations {
            job: self.job,
            spec: self.spec,
            sources: &mut self.state.sources,
            inquiries: &mut self.state.inquiries,
            market: &mut self.state.market,
        }
    }

    /// What the job asks of others.
    fn demand(&self, seats: usize) -> Demand {
        Demand {
            seats,
            needs_choice: !self.audits.plan().needs_no_draw(),
            tasks: self.tasks.left(),
            input_bytes: self.parts.total_bytes(),
            expected_fuel: self.tasks.expected_fuel(),
        }
    }

    /// Grants standing leases, if the job can have them. specs/protocol/leases.md §5.
    fn rehire(&mut self, context: &mut Context, awards: &mut Awards, seats: usize) -> bool {
        // Workers can end the awards that they dislike, so an award is no fair draw. It is safe
        // only if this device confirms every result, which it does not while it takes part.
        if self.own_runs.takes_part() || self.audits.plan().regime() == Regime::Middle {
            return false;
        }
        let Some(mut award) =
            self.state
                .market
                .take_standing(context.now, awards, self.spec, seats)
        else {
            return false;
        };
        award.winners.sort_by_cached_key(|winner| {
            context
                .reputation
                .deliveries()
                .rank(winner.worker, self.spec)
        });
        // All or none: otherwise the workers that stay would gain seats that no draw gave them.
        let are_ready = award.winners.iter().take(seats).all(|winner| {
            winner.price <= self.spec.max_price
                && self.state.market.prefix_of(context, &winner.worker) == winner.prefix
                && context.mesh.is_compatible(&winner.worker)
                && self.eligibility(context, &winner.worker) == Eligibility::Eligible
        });
        if !are_ready {
            return false;
        }
        self.audits.plan_mut().keep_small();
        for lease in self.employ(context, award, seats) {
            if let Some(granted) = self.roster.get_mut(&lease) {
                let leeway = context.mesh.leeway(&granted.worker());
                granted.expect_answer(context.now + ANSWER_WITHIN + leeway);
            }
        }
        // If the job turns out to be long, peers that have come since the auction may help.
        self.state.market.hurry(context);
        true
    }

    /// Notes the end of a lease, and what it says about the worker. Returns whether it was live.
    pub fn end(&mut self, context: &mut Context, lease: LeaseId, why: LeaseEnded) -> bool {
        let has_only_begun = self
            .roster
            .get(&lease)
            .is_some_and(GrantedLease::has_only_begun);
        let Some(granted) = self.roster.end(&lease, why) else {
            return false;
        };
        let worker = granted.worker();
        let is_paid = granted.is_paid();
        let was_accepted = granted.age(context.now) > HEARTBEAT;
        if why == LeaseEnded::Ended(EndReason::JobDone)
            && let Some((took, fuel)) = granted.usual().zip(self.tasks.expected_fuel())
        {
            context
                .reputation
                .deliveries()
                .record(worker, self.spec, took, fuel);
        }
        match why {
            // Otherwise a worker could take tasks of short jobs, run none, and gain reputation.
            LeaseEnded::Ended(EndReason::JobDone) if has_only_begun => {
                context.reputation.failed(worker);
            }
            LeaseEnded::Ended(EndReason::JobDone | EndReason::JobStopped) => {
                context.reputation.served(worker);
                if standing::has_files_for_few(self.spec) {
                    // The memory limit bounds the files.
                    context.reputation.excuse(worker, self.spec.limits.memory);
                }
            }
            LeaseEnded::Ended(EndReason::Silent) | LeaseEnded::Disconnected => {
                context.reputation.failed(worker);
            }
            // What a native task lacks there may be installed later.
            LeaseEnded::Declined(DeclineReason::ProgramRefused)
                if !Strategy::of(self.spec).depends_on_device =>
            {
                self.roster.exclude(worker)
            }
            // It says when it can work again, or has been restarted.
            LeaseEnded::Declined(DeclineReason::DevicePaused | DeclineReason::Unknown) => {}
            // It has had no task for a while, and may be needed again at any time.
            LeaseEnded::Declined(DeclineReason::Busy) if was_accepted => {}
            // In a shortage, this device may have failed to serve the program.
            LeaseEnded::Declined(_) if context.capacity.is_disk_full() => {}
            // A stranger bids again when it likes, but a member or a lender would be hired at once.
            LeaseEnded::Declined(_) if !is_paid => self.roster.avoid(context.now, worker),
            LeaseEnded::Ended(_) | LeaseEnded::Declined(_) => {}
        }
        context.notify(Event::LeaseEnded {
            job: self.job,
            worker,
            reason: why,
        });
        // Only workers that have all stayed to the end serve the next job.
        if why != LeaseEnded::Ended(EndReason::JobDone) || has_only_begun {
            self.state.market.on_lease_failed(context);
        } else if self.roster.is_empty() {
            self.state.market.pass_on();
        }
        true
    }

    /// A worker has answered an inquiry. Returns whether no other answer is awaited.
    pub fn on_answer(
        &mut self,
        now: Instant,
        worker: PeerId,
        inquiry: OfferId,
        quote: Option<Quote>,
    ) -> bool {
        let inquiries = if self.state.debtors.inquiries.awaits(&worker, inquiry) {
            &mut self.state.debtors.inquiries
        } else {
            &mut self.state.inquiries
        };
        inquiries.on_answer(worker, quote);
        inquiries.awaited_until(now).is_none()
    }

    /// The driver has read the list of the job's files.
    pub fn on_large_file(&mut self, file: Option<BlobId>) {
        self.state.sources.on_large_file(file);
    }

    /// A neighbour says whether it has the largest file. Returns whether hiring can go on.
    pub fn on_file_reply(
        &mut self,
        now: Instant,
        from: PeerId,
        is_member: bool,
        reply: FileReply,
    ) -> bool {
        self.state.sources.on_reply(now, from, is_member, reply)
    }

    /// Takes a sealed bid. Returns whether the auction has all answers now.
    pub fn on_bid(&mut self, context: &mut Context, bidder: PeerId, id: Hash, bid: &Bid) -> bool {
        let eligibility = self.eligibility(context, &bidder);
        // A device at a cheat's address may be honest, so it still counts as a bidder.
        let counts = eligibility == Eligibility::Eligible || self.is_banned(context, &bidder);
        if counts && self.course.is_some() {
            let group = Group::of_bidder(bidder, self.state.market.prefix_of(context, &bidder));
            self.roster.add_bidder(group, Stage::Bid);
        }
        self.state
            .market
            .on_bid(context, bidder, id, bid, eligibility)
    }

    /// A peer says why it does not bid. Returns the same.
    pub fn on_no_bid(&mut self, context: &mut Context, peer: PeerId, no_bid: &NoBid) -> bool {
        if self.state.debtors.inquiries.awaits(&peer, no_bid.offer) {
            debtors::on_refusal(context, peer, no_bid.reason);
        }
        self.state.market.on_no_bid(peer, no_bid)
    }

    /// Whether the auction closes, now that its timer has fired.
    pub fn is_auction_over(&self, context: &mut Context) -> bool {
        self.state.market.is_over(context)
    }

    /// Who can take the job's tasks, and who is missing.
    fn staff(&self) -> Staff {
        let able = self.roster.stand_ins().count();
        let plan = self.audits.plan();
        let needed = if plan.has_delegated() && !self.tally.auditors().open().is_empty() {
            1
        } else if self.own_runs.could_do_all() || self.roster.believed() > 0 {
            0
        } else {
            self.tally.replicas().saturating_sub(able)
        };
        Staff {
            has_strangers: self.roster.drawn() > 0,
            needed,
        }
    }

    /// Closes the auction and grants the winners their leases. Returns whether an auction was open.
    pub fn close(&mut self, context: &mut Context) -> bool {
        let staff = self.staff();
        let Some(closed) = self.state.market.close(context, staff) else {
            return false;
        };
        for group in closed.unheard {
            self.roster.add_bidder(group, Stage::Bid);
        }
        for group in closed.favoured {
            self.roster.add_bidder(group, Stage::Favoured);
        }
        self.roster.on_auction();
        let leases = closed.award.winners.len();
        let granted = self.employ(context, closed.award, leases);
        let hired: Vec<_> = granted
            .iter()
            .filter_map(|lease| self.roster.get(lease))
            .map(GrantedLease::worker)
            .collect();
        self.state.market.announce(context, &hired);
        context.notify(Event::AuctionClosed {
            job: self.job,
            bids: closed.bids,
            leases,
        });
        self.plan_next(context);
        true
    }

    /// Grants leases to the first `seats` winners of an award, and returns these leases.
    fn employ(&mut self, context: &mut Context, award: Award, seats: usize) -> Vec<LeaseId> {
        let winners = award.winners.iter().take(seats);
        let winners = Vec::from_iter(winners.map(|winner| (award.offer, *winner)));
        let granted = self.grant_all(context, &winners);
        self.state.market.on_hired(award);
        granted
    }

    /// Grants each winner a lease for the offer that it has answered, and returns these leases.
    fn grant_all(&mut self, context: &mut Context, winners: &[(OfferId, Winner)]) -> Vec<LeaseId> {
        let mut strangers = Vec::from_iter(winners.iter().map(|(_, winner)| winner));
        strangers.retain(|it| self.relation_to(context, &it.worker) == Relation::Stranger);
        // Trusted workers alone are no reason to plan checks.
        if winners.is_empty() || !strangers.is_empty() {
            self.plan_checks(context, &strangers);
        }
        let mut granted = Vec::new();
        for (offer, winner) in winners {
            // Since its bid was counted, the winner may have been denied, refuted, or hired.
            let eligibility = self.eligibility(context, &winner.worker);
            if !matches!(eligibility, Eligibility::Distrusted | Eligibility::Employed) {
                let relation = self.relation_to(context, &winner.worker);
                granted.push(self.grant(context, *offer, winner, relation));
            }
        }
        for lease in &granted {
            self.roster.doubt_slots(&context.measures, lease);
        }
        if !strangers.is_empty() {
            // Only now are they counted among the bidders that were hired.
            let seen = context.reputation.batch_counts();
            self.audits.plan_mut().regroup(seen, self.roster.census());
        }
        granted
    }

    /// A worker whose earlier results wait for their audits remains a stranger.
    fn relation_to(&self, context: &Context, worker: &PeerId) -> Relation {
        if context.consent.trusts(worker)
            && !self.state.trust.checks
            && !self.audits.has_batch(worker)
        {
            Relation::Trusted
        } else {
            Relation::Stranger
        }
    }

    /// These strangers are about to be hired.
    fn plan_checks(&mut self, context: &Context, strangers: &[&Winner]) {
        let leases = strangers.len();
        let prefixes = strangers.iter().map(|it| it.prefix);
        let census = Census::of(self.roster.prefixes().chain(prefixes));
        let seen = context.reputation.batch_counts();
        self.audits.plan_mut().regroup(seen, census);
        self.audits.plan_mut().choose(leases);
        // A device that spends its time on tasks does not confirm those of others.
        if (self.own_runs.takes_part() || self.audits.plan().prefers_workers()) && leases > 0 {
            self.audits.plan_mut().leave_small(seen, leases);
        }
    }

    fn grant(
        &mut self,
        context: &mut Context,
        offer: OfferId,
        winner: &Winner,
        relation: Relation,
    ) -> LeaseId {
        let is_checked = !relation.is_believed();
        let terms = LeaseTerms {
            heartbeat: HEARTBEAT,
            commits_first: is_checked && self.audits.plan().rule().commits_first,
            payment: budget::terms(),
            holders: self.state.sources.named_to(winner.worker, false),
        };
        let lease = self
            .state
            .market
            .grant(context, self.spec, offer, winner, terms);
        let holder = Lessee {
            worker: winner.worker,
            relation,
            speed: winner.device.speed,
            prefix: winner.prefix,
            slots: winner.device.slots,
            ask: winner.ask,
            price: winner.price,
        };
        let is_connected = context.mesh.is_compatible(&winner.worker);
        let granted = GrantedLease::new(context.now, holder, is_connected)
            .with_inputs_of(self.parts.mean_bytes(self.spec.tasks));
        self.roster.add(lease, granted);
        lease
    }

    /// We have heard from the worker of a lease.
    pub fn on_heard(&mut self, context: &Context, lease: &LeaseId) {
        if let Some(granted) = self.roster.get_mut(lease) {
            granted.hear(context.now, context.mesh.round_trip(&granted.worker()));
        }
    }

    /// A heartbeat says how far the worker of a lease is.
    pub fn on_report(&mut self, now: Instant, report: &LeaseReport) {
        if let Some(granted) = self.roster.get_mut(&report.lease) {
            granted.on_report(now, report);
        }
    }

    /// A peer has connected. Returns its leases, if it is a worker that has come back.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) -> Vec<LeaseId> {
        self.state.inquiries.on_connected(&peer);
        let leases = self.roster.connect(context.now, &peer);
        let has_worked = self.roster.ended_of(&peer).next().is_some();
        if has_worked && self.roster.is_empty() && self.wanted(context) > 0 {
            self.state.market.on_worker_returned(context);
        }
        // In a large mesh most peers are strangers, and there are always some that could bid. So
        // one more connection changes nothing.
        if context.mesh.strangers() == 0 {
            self.hurry(context);
        }
        leases
    }

    /// A peer has disconnected, perhaps only for a moment.
    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        self.state.market.on_disconnected(&peer);
        if self.roster.disconnect(context.now, &peer) {
            let at = context.now + GRACE;
            context.timers.set_sooner(Timer::Overdue(self.job), at);
        }
    }

    /// The job's workers get no standing leases for the next job.
    pub fn drop_award(&mut self) {
        self.state.market.drop_award();
    }

    /// The award that the job no longer needs.
    pub fn take_passed_on(&mut self) -> Option<Award> {
        self.state.market.take_passed_on()
    }

    /// The job has ended, so its offer is withdrawn.
    pub fn on_end(&mut self, context: &mut Context) {
        self.state.market.withdraw(context);
    }

    /// The end is on disk.
    pub fn on_end_stored(&mut self) {
        self.state.market.forget_past();
    }

    /// The job expects no more messages.
    pub fn on_finished(&mut self) {
        self.state.inquiries = Inquiries::default();
        self.state.debtors = Debtors::default();
    }

    fn plan_next(&self, context: &mut Context) {
        let census = self.roster.census();
        let has_enough = census.groups >= usize::from(self.audits.plan().rule().seats);
        self.state.market.plan_next(context, has_enough);
    }

    /// The neighbours that the job could hire.
    fn eligible(&self, context: &Context) -> Vec<PeerId> {
        let neighbours = context.mesh.compatible().copied();
        neighbours
            .filter(|peer| self.eligibility(context, peer) == Eligibility::Eligible)
            .collect()
    }

    fn is_banned(&self, context: &Context, peer: &PeerId) -> bool {
        let prefix = self.state.market.prefix_of(context, peer);
        self.roster.is_banned(peer, prefix, self.tally.replicas())
            && !context.mesh.members().contains_key(peer)
            && !context.consent.trusts(peer)
    }

    fn eligibility(&self, context: &Context, peer: &PeerId) -> Eligibility {
        if !self.roster.accepts(context.now, peer) || !context.may_hire(peer) {
            Eligibility::Distrusted
        } else if self.roster.lease_of(peer).is_some() {
            Eligibility::Employed
        } else if self.is_banned(context, peer) {
            Eligibility::Distrusted
        } else if !context.meets(peer, &self.state.require)
            && !context.mesh.members().contains_key(peer)
        {
            Eligibility::Unfit
        } else {
            Eligibility::Eligible
        }
    }
}
