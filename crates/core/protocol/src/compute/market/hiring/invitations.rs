//! Asks the peers that have a job's files for their prices. specs/protocol/sources.md §3.

use crate::{
    compute::{
        Timer,
        market::{
            demand::{Demand, Market, Winner},
            inquiries::Inquiries,
            sources::{Sources, answer_due},
        },
    },
    context::Context,
};
use alloc::vec::Vec;
use pocketmesh_types::{JobId, JobSpec, OfferId, PeerId, Price};

/// No auction bounds a source's price. It may ask this many times what this device does. *Guess*.
const DEARER_MAX: u64 = 2;
/// The sources that are asked for their prices.
const INVITED_MAX: usize = 8;

/// The part of hiring that invites sources, borrowed for one step. It grants no lease.
#[derive(Debug)]
pub struct Invitations<'a> {
    pub(super) job: JobId,
    pub(super) spec: &'a JobSpec,
    pub(super) sources: &'a mut Sources,
    pub(super) inquiries: &'a mut Inquiries,
    pub(super) market: &'a mut Market,
}

impl Invitations<'_> {
    /// Asks the sources among these peers for their prices. Returns whether there are any.
    pub fn invite(
        &mut self,
        context: &mut Context,
        mut peers: Vec<PeerId>,
        demand: &Demand,
    ) -> bool {
        peers.retain(|peer| {
            // Otherwise a peer could attract every job with its reply, and deliver none.
            let seen = context.reputation.of(peer);
            seen.failed <= seen.served && self.sources.contains(context, self.spec, peer)
        });
        // A warm worker comes first. Chance orders the others, since a peer can choose its id.
        peers.sort_by_cached_key(|&peer| {
            let rank = context.reputation.deliveries().rank(peer, self.spec);
            (rank, context.secret())
        });
        peers.truncate(INVITED_MAX);
        for &peer in &peers {
            let inquiry = self.market.inquire(context, self.spec, demand, peer);
            let due = answer_due(context, &peer);
            self.inquiries.on_sent(peer, inquiry, due);
            context.timers.set_sooner(Timer::OfferAgain(self.job), due);
        }
        let has_asked = !peers.is_empty();
        self.sources.on_invited(peers);
        has_asked
    }

    /// The invited sources whose prices are acceptable, once all quotes are in.
    pub fn take_winners(&mut self, context: &Context) -> Vec<(OfferId, Winner)> {
        if self.inquiries.awaited_until(context.now).is_some() {
            return Vec::new();
        }
        let invited = self.sources.take_invited();
        if invited.is_empty() {
            return Vec::new();
        }
        let price_max =
            Price(context.config.ask.0.saturating_mul(DEARER_MAX)).min(self.spec.max_price);
        let quotes = self.inquiries.take_quotes(context.now);
        invited
            .iter()
            .filter_map(|holder| quotes.iter().find(|(worker, _)| worker == holder))
            .filter(|(_, quote)| quote.price <= price_max && quote.slots > 0)
            .map(|(worker, quote)| (quote.inquiry, self.market.quoted(context, *worker, quote)))
            .collect()
    }
}
