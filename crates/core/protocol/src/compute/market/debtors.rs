//! The peers that owe us work, and when a job asks them for it. specs/protocol/jobs.md §3.
//!
//! In a large mesh, an auction seldom brings a worker at which we have precedence. So a job also
//! invites those. Anybody can make itself our debtor, and so they never check a result.

use super::{
    auction::Group,
    demand::{Demand, Market, Winner},
    inquiries::Inquiries,
    sources::answer_due,
};
use crate::{
    compute::dispatch::leases::{lease::GrantedLease, roster::Roster},
    context::Context,
    effect::Effect,
};
use alloc::{collections::BTreeSet, vec::Vec};
use core::{cmp::Reverse, time::Duration};
use pocketmesh_types::{Instant, JobSpec, NoBidReason, OfferId, PeerId, rental::HOUR};

/// In a smaller mesh, the auctions of a job reach its debtors anyway.
const MESH_MIN: usize = 200;
/// The debtors that one round asks, and that work for a job at a time.
const ASKED_MAX: usize = 32;
const HIRED_MAX: usize = 10;
/// The time that connections get before the inquiries go out. *Guess*.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// The time between two rounds. *Guess*.
const ROUND: Duration = Duration::from_secs(20);
/// A search for a peer costs some dozens of messages, so one that is away is not sought each round.
const ABSENT_PAUSE: Duration = Duration::from_secs(600);
/// The pause for a debtor that does not work for us at all.
const UNWILLING_PAUSE: Duration = HOUR.saturating_mul(24);

/// A job's invitations. Each round connects to the largest debtors, asks for their prices, and
/// hires some.
#[derive(Debug, Default)]
pub struct Debtors {
    step: Step,
    /// When the step is due.
    due: Instant,
    /// The debtors of this round, the largest first.
    chosen: Vec<PeerId>,
    pub(super) inquiries: Inquiries,
}

/// What a round does next.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Step {
    #[default]
    Connect,
    Ask,
    Hire,
}

impl Debtors {
    /// The step that is due now.
    pub fn step(&self, now: Instant) -> Option<Step> {
        let has_answers = self.step == Step::Hire && self.inquiries.awaited_until(now).is_none();
        (has_answers || now >= self.due).then_some(self.step)
    }

    /// When the next step is due. Without debtors, a job looks again when it next seeks workers.
    pub fn next_due(&self) -> Option<Instant> {
        (!self.chosen.is_empty()).then_some(self.due)
    }

    /// The job has no use for further debtors now.
    pub fn drop_round(&mut self) {
        self.step = Step::Connect;
    }

    /// Begins a round with the first of these peers.
    pub fn connect(&mut self, context: &mut Context, mut peers: Vec<PeerId>) {
        let now = context.now;
        peers.truncate(ASKED_MAX);
        (self.step, self.due) = if peers.is_empty() {
            (Step::Connect, now + ROUND)
        } else {
            (Step::Ask, now)
        };
        for &peer in &peers {
            if !context.mesh.is_compatible(&peer) {
                let contacts = Vec::new();
                context.emit(Effect::Connect { peer, contacts });
                context.reputation.absent.add(now, peer, now + ABSENT_PAUSE);
                self.due = now + CONNECT_WITHIN;
            }
        }
        self.chosen = peers;
    }

    /// Asks one debtor of each group that has none at work.
    pub fn ask(
        &mut self,
        context: &mut Context,
        market: &mut Market,
        (spec, demand): (&JobSpec, &Demand),
        roster: &Roster,
    ) {
        let mut groups = BTreeSet::from_iter(roster.debtors().map(|(_, it)| it.group()));
        (self.step, self.due) = (Step::Hire, context.now);
        for &peer in &self.chosen {
            let group = Group::of(peer, market.prefix_of(context, &peer));
            if context.mesh.is_compatible(&peer) && groups.insert(group) {
                context.reputation.absent.remove(&peer);
                let inquiry = market.inquire(context, spec, demand, peer);
                let due = answer_due(context, &peer);
                self.inquiries.on_sent(peer, inquiry, due);
                self.due = self.due.max(due);
            }
        }
    }

    /// Ends the round. Returns those that accept the price which they would get in the job's
    /// auctions, the largest debtor first.
    pub fn take_winners(
        &mut self,
        context: &Context,
        market: &Market,
        spec: &JobSpec,
    ) -> Vec<(OfferId, Winner)> {
        (self.step, self.due) = (Step::Connect, context.now + ROUND);
        let mut quotes = self.inquiries.take_quotes(context.now);
        let accounts = context.settlement.accounts();
        quotes.sort_by_key(|(peer, _)| Reverse(accounts.favours(peer).owes_us));
        let mut winners = Vec::new();
        for (worker, quote) in quotes {
            let mut winner = market.quoted(context, worker, &quote);
            winner.price = market.price_for(context, spec, &winner);
            if quote.slots > 0 && winner.ask <= winner.price {
                winners.push((quote.inquiry, winner));
            }
        }
        winners
    }
}

/// The debtors that may be asked now, the largest first.
pub fn largest(context: &Context) -> Vec<PeerId> {
    let now = context.now;
    let mut debtors = Vec::from_iter(context.settlement.accounts().favours_owed_to_us());
    debtors.retain(|(peer, _)| {
        (context.mesh.is_compatible(peer) || !context.reputation.absent.contains(now, peer))
            && !context.reputation.unwilling.contains(now, peer)
    });
    debtors.sort_by_key(|&(_, favour)| Reverse(favour));
    debtors.into_iter().map(|(peer, _)| peer).collect()
}

/// The number of further debtors that a job with these workers may hire.
pub fn seats(context: &Context, roster: &Roster) -> usize {
    // Each lie makes all further checks dearer, and a cheat can owe us under many keys.
    if context.mesh.size() < MESH_MIN || roster.has_excluded_debtor() {
        return 0;
    }
    let owing = roster.debtors().filter(|(_, it)| !has_repaid(context, it));
    HIRED_MAX.saturating_sub(owing.count())
}

/// Lets a debtor go that has repaid, if another has taken its place.
pub fn replace_repaid(context: &Context, roster: &mut Roster) {
    let repaid = roster.debtors().find(|(_, it)| has_repaid(context, it));
    let lease = repaid.map(|(&lease, _)| lease);
    if roster.debtors().count() > HIRED_MAX
        && let Some(granted) = lease.and_then(|lease| roster.get_mut(&lease))
    {
        granted.set_leaving(context.now);
    }
}

/// A debtor says why it does not work for a job.
pub fn on_refusal(context: &mut Context, debtor: PeerId, reason: NoBidReason) {
    // A device that gives nothing says the same as one that is paused.
    let has_worked = context.settlement.accounts().standing(&debtor).given.0 > 0;
    let pause = match reason {
        NoBidReason::Paused if !has_worked => UNWILLING_PAUSE,
        NoBidReason::Denied | NoBidReason::Unjust => UNWILLING_PAUSE,
        NoBidReason::Paused | NoBidReason::OnBattery | NoBidReason::Hours => ABSENT_PAUSE,
        _ => return,
    };
    let now = context.now;
    context.reputation.unwilling.add(now, debtor, now + pause);
}

fn has_repaid(context: &Context, granted: &GrantedLease) -> bool {
    let accounts = context.settlement.accounts();
    accounts.favours(&granted.worker()).owes_us.0 == 0
}
