//! Prefers the workers that have a job's files already. specs/protocol/holders.md §3.

use super::hiring::Hiring;
use crate::{
    compute::{
        Timer,
        jobs::{
            holders::answer_due,
            lease::Holder,
            market::{Eligibility, Winner},
        },
    },
    context::Context,
};
use alloc::vec::Vec;
use pocketmesh_types::{PeerId, Price};

/// No auction bounds a holder's price. It may ask this many times what this device does. *Guess*.
const DEARER_MAX: u64 = 2;
/// The holders that are asked for their prices.
const INVITED_MAX: usize = 8;

/// Seeks holders among those that need no auction. Returns whether their leases wait for that.
pub fn delays_leases(
    hiring: &mut Hiring<'_>,
    context: &mut Context,
    unpaid: &[Holder],
    with_trusted: bool,
) -> bool {
    let seats = hiring.seats_left();
    if !hiring.holders.may_exist() || seats == 0 {
        return false;
    }
    let mut candidates = eligible(hiring, context);
    candidates.retain(|peer| {
        unpaid.iter().any(|it| it.worker == *peer) || (with_trusted && context.consent.trusts(peer))
    });
    hiring
        .holders
        .seek(context, hiring.spec, &candidates, seats);
    hiring.roster.is_empty() && hiring.holders.wait(context, Timer::Inquire(hiring.job))
}

/// Keeps only the holders among these workers, if they have a slot for each task. Any other would
/// fetch the files as soon as it had a lease.
pub fn spare_others(hiring: &Hiring<'_>, context: &mut Context, unpaid: &mut Vec<Holder>) {
    let mut holders = unpaid.clone();
    holders.retain(|it| hiring.holders.contains(context, hiring.spec, &it.worker));
    let slots: usize = holders.iter().map(|it| usize::from(it.slots)).sum();
    // A native task may take days, so the speed of its device matters more than a transfer.
    if slots >= hiring.seats_left() && !hiring.spec.is_native() {
        *unpaid = holders;
    }
}

/// Seeks holders among all neighbours, and asks for their prices if the job needs no draw. Returns
/// whether its first offer waits for answers.
pub fn delays_offer(hiring: &mut Hiring<'_>, context: &mut Context, seats: usize) -> bool {
    if !hiring.holders.may_exist() || !hiring.market.history().is_empty() {
        return false;
    }
    let may_invite = hiring.audits.plan().needs_no_draw() && !hiring.holders.were_invited();
    let candidates = eligible(hiring, context);
    // The winners of an auction have use for every source.
    let enough = if may_invite { seats } else { usize::MAX };
    hiring
        .holders
        .seek(context, hiring.spec, &candidates, enough);
    hiring.holders.wait(context, Timer::OfferAgain(hiring.job))
        || (may_invite && invite(hiring, context, candidates))
}

/// Asks the holders among these peers for their prices. Returns whether there are any.
fn invite(hiring: &mut Hiring<'_>, context: &mut Context, mut peers: Vec<PeerId>) -> bool {
    peers.retain(|peer| {
        // Otherwise a peer could attract every job with its reply, and deliver none.
        let seen = context.reputation.of(peer);
        seen.failed <= seen.served && hiring.holders.contains(context, hiring.spec, peer)
    });
    // A warm worker comes first. Chance orders the others, since a peer can choose its id.
    peers.sort_by_cached_key(|&peer| {
        let rank = context.reputation.deliveries().rank(peer, hiring.spec);
        (rank, context.secret())
    });
    peers.truncate(INVITED_MAX);
    let demand = hiring.demand(1, &[]);
    for &peer in &peers {
        let inquiry = hiring.market.inquire(context, hiring.spec, &demand, peer);
        let due = answer_due(context, &peer);
        hiring.inquiries.on_sent(peer, inquiry, due);
        context
            .timers
            .set_sooner(Timer::OfferAgain(hiring.job), due);
    }
    let has_asked = !peers.is_empty();
    hiring.holders.on_invited(peers);
    has_asked
}

/// Grants leases to the invited holders, once their quotes are in.
pub fn hire_invited(hiring: &mut Hiring<'_>, context: &mut Context) {
    if hiring.inquiries.awaited_until(context.now).is_some() {
        return;
    }
    let invited = hiring.holders.take_invited();
    if invited.is_empty() {
        return;
    }
    let price_max =
        Price(context.config.ask.0.saturating_mul(DEARER_MAX)).min(hiring.spec.max_price);
    let quotes = hiring.inquiries.take_quotes(context.now);
    let winners: Vec<_> = invited
        .iter()
        .filter_map(|holder| quotes.iter().find(|(worker, _)| worker == holder))
        .filter(|(_, quote)| quote.price <= price_max && quote.slots > 0)
        .map(|(worker, quote)| (quote.inquiry, Winner::quoted(*worker, quote)))
        .take(hiring.wanted(context))
        .collect();
    if !winners.is_empty() {
        hiring.grant_all(context, &winners);
    }
}

/// The neighbours that the job could hire.
fn eligible(hiring: &Hiring<'_>, context: &Context) -> Vec<PeerId> {
    let neighbours = context.mesh.connected().copied();
    neighbours
        .filter(|peer| hiring.eligibility(context, peer) == Eligibility::Eligible)
        .collect()
}
