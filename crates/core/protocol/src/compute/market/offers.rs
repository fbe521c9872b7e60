//! Gossiped offers: [`Gate`] decides which of them to pass on, and [`Board`] holds those that this
//! peer may still bid for. specs/protocol/offers.md.

use super::lottery::Reach;
use crate::context::Context;
use alloc::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Acceptance, Hash, Instant, JobId, OfferId, PeerId, Prefix, Price, limits};
use pocketmesh_wire::{
    Message, Verified, envelope,
    message::{Lease, Offer, Quote},
};

/// Ids remembered in each of two generations, to recognise statements that arrive again.
const SEEN_MAX: usize = 2 * limits::OFFERS_HELD_MAX;
/// A generation also ends at this age. No statement is current for longer, so the memory follows
/// the rate of offers, and not their total.
const SEEN_FOR: Duration =
    limits::OFFER_LIFE_MAX.saturating_add(limits::CLOCK_SKEW.saturating_mul(2));

/// What one author has said in the current window.
#[derive(Debug, Clone, Copy, Default)]
struct Said {
    offers: u32,
    closed: u32,
}

impl Said {
    /// How many statements of this kind it has made. Notices have a count of their own, so that a
    /// requester can make as many offers as it can close.
    fn count_of(&mut self, content: &Message) -> &mut u32 {
        match content {
            Message::OfferClosed(_) => &mut self.closed,
            _ => &mut self.offers,
        }
    }
}

/// Decides which gossiped statements are passed on.
///
/// It recognises statements that it has seen, and counts the statements of each author.
/// [`judge_unverified`](Self::judge_unverified) can be asked before a signature is verified, and
/// changes nothing. [`judge`](Self::judge) is for verified statements, and counts them.
#[derive(Debug, Default)]
pub struct Gate {
    /// Keyed by author too. Otherwise a peer could repeat the words of another's statement first,
    /// and so suppress the original.
    seen: BTreeSet<(PeerId, Hash)>,
    seen_before: BTreeSet<(PeerId, Hash)>,
    seen_since: Instant,
    since: Instant,
    counts: BTreeMap<PeerId, Said>,
}

impl Gate {
    /// Judges a verified statement, and counts it if it is accepted.
    pub fn judge(
        &mut self,
        context: &Context,
        heard_at: u8,
        message: &Verified<Message>,
    ) -> Acceptance {
        let author = message.signer;
        let statement = (author, message.id);
        let acceptance = self.judge_unverified(context, heard_at, statement, &message.content);
        if acceptance != Acceptance::Accept {
            return acceptance;
        }
        if self.is_window_over(context.now) {
            self.since = context.now;
            self.counts.clear();
        }
        let said = self.counts.entry(author).or_default();
        *said.count_of(&message.content) += 1;
        if self.seen.len() >= SEEN_MAX || context.now.since(self.seen_since) > SEEN_FOR {
            self.seen_since = context.now;
            self.seen_before = core::mem::take(&mut self.seen);
        }
        self.seen.insert(statement);
        Acceptance::Accept
    }

    /// Judges a statement by the topic on which it arrived, its age, its novelty, and how much its
    /// author has said. `statement` names its supposed author and its id.
    ///
    /// This counts nothing, so it can be asked before the signature is verified: a forger must not
    /// use up what the real author may say.
    pub fn judge_unverified(
        &self,
        context: &Context,
        heard_at: u8,
        statement: (PeerId, Hash),
        content: &Message,
    ) -> Acceptance {
        let (depth, expires, is_deep_enough) = match content {
            Message::Offer(Offer {
                depth,
                fraction,
                expires,
                ..
            }) => (
                *depth,
                *expires,
                Reach {
                    depth: *depth,
                    fraction: *fraction,
                }
                .is_deep_enough(),
            ),
            Message::OfferClosed(closed) => (closed.depth, closed.expires, true),
            _ => return Acceptance::Reject,
        };
        // specs/protocol/offers.md §1: the author has signed how many peers may hear this. On
        // another topic, somebody else has spread it further, or to other peers.
        if depth != heard_at {
            return Acceptance::Reject;
        }
        let is_known = self.seen.contains(&statement) || self.seen_before.contains(&statement);
        let is_current = context.is_current(expires, limits::OFFER_LIFE_MAX);
        // Dropped without blame: an honest neighbour may have passed this on before it could know.
        let is_too_much = self.is_too_much(context.now, statement.0, content);
        if !is_deep_enough || is_known || !is_current || is_too_much {
            return Acceptance::Ignore;
        }
        Acceptance::Accept
    }

    /// Whether a statement of this author was passed on recently.
    pub fn has_heard(&self, author: &PeerId) -> bool {
        let all = (*author, Hash([0; 32]))..=(*author, Hash([255; 32]));
        self.seen.range(all.clone()).next().is_some()
            || self.seen_before.range(all).next().is_some()
    }

    fn is_window_over(&self, now: Instant) -> bool {
        now.since(self.since) >= limits::OFFER_PERIOD
    }

    /// Whether this author has made as many statements of this kind as it may in this window. Names
    /// are free, so the number of authors in a window is bounded, too.
    fn is_too_much(&self, now: Instant, author: PeerId, content: &Message) -> bool {
        let is_too_much = match self.counts.get(&author) {
            Some(&(mut said)) => *said.count_of(content) >= limits::OFFERS_PER_PERIOD_MAX,
            None => self.counts.len() >= limits::OFFERS_HELD_MAX,
        };
        is_too_much && !self.is_window_over(now)
    }
}

/// Identifies an offer by its id and its author. The id alone is not enough, because anybody can
/// repeat the words of another's offer.
pub type OfferKey = (OfferId, PeerId);

/// How far this peer has come with an offer that it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Our round in the lottery has not come yet.
    Early,
    /// The offer waits until this peer has room for another bid.
    Waiting,
    /// We are trying to connect to the author.
    Reaching,
    /// We have sent a bid.
    Bid {
        /// The id of the bid.
        id: Hash,
        /// The prefix of the author's address at that time, if it was public.
        prefix: Option<Prefix>,
        price: Price,
        /// The slots that the bid stated.
        slots: u16,
    },
}

/// An offer that this peer may bid for, or has bid for.
#[derive(Debug, Clone)]
pub struct HeldOffer {
    pub offer: Offer,
    /// When the auction closes, as far as this peer believes the offer.
    pub closes: Instant,
    pub stage: Stage,
    /// The price that the closed auction sets for us. `None` before that.
    pub due: Option<Price>,
    /// The first few other winners. They fetch the same program at the same time.
    pub co_fetchers: Vec<PeerId>,
}

impl HeldOffer {
    /// An inquiry that we have answered.
    pub fn quoted(now: Instant, offer: Offer, quote: &Quote) -> Self {
        let stage = Stage::Bid {
            id: quote.inquiry.0,
            prefix: None,
            price: quote.price,
            slots: quote.slots,
        };
        Self {
            offer,
            closes: now,
            stage,
            due: None,
            co_fetchers: Vec::new(),
        }
    }

    /// Whether a lease agrees with the offer, our bid and the auction.
    pub fn is_kept_by(&self, lease: &Lease, me: PeerId) -> bool {
        let job = &lease.job;
        let offer = &self.offer;
        lease.worker == me
            && self.pay().is_some_and(|least| lease.price >= least)
            && JobId(envelope::id(&job.clone().into())) == offer.job
            && (job.program, job.program_len, job.profile, job.limits)
                == (
                    offer.program,
                    offer.program_len,
                    offer.profile,
                    offer.limits,
                )
            && job.per_gib == offer.per_gib
    }

    /// The least that a lease must pay us: the price that the auction set, or the price that we
    /// asked. `None` if we have not bid.
    fn pay(&self) -> Option<Price> {
        match self.stage {
            Stage::Bid { price, .. } => self.due.or(Some(price)),
            Stage::Early | Stage::Waiting | Stage::Reaching => None,
        }
    }
}

/// The offers that this peer holds, at most [`limits::OFFERS_HELD_MAX`]. Each has a timer, which
/// drops it in the end.
#[derive(Debug, Default)]
pub struct Board {
    held: BTreeMap<OfferKey, HeldOffer>,
    /// The newest offer of each job.
    newest: BTreeMap<(PeerId, JobId), OfferKey>,
    /// Offers whose authors we are trying to connect to.
    reaching: BTreeSet<OfferKey>,
    /// Unanswered bids, with the prefixes of the authors.
    bids: BTreeMap<OfferKey, Option<Prefix>>,
}

impl Board {
    /// Holds an offer whose auction closes at `closes`. Returns whether there was room.
    pub fn hold(&mut self, id: OfferKey, offer: Offer, closes: Instant) -> bool {
        let has_room = self.held.len() < limits::OFFERS_HELD_MAX;
        if has_room {
            self.newest.insert((id.1, offer.job), id);
            let held = HeldOffer {
                offer,
                closes,
                stage: Stage::Early,
                due: None,
                co_fetchers: Vec::new(),
            };
            self.held.entry(id).or_insert(held);
        }
        has_room
    }

    /// The newest offer that this author has made for a job, if it is held.
    pub fn newest(&self, author: &PeerId, job: &JobId) -> Option<OfferKey> {
        self.newest.get(&(*author, *job)).copied()
    }

    /// One of the held offers.
    pub fn get(&self, id: &OfferKey) -> Option<&HeldOffer> {
        self.held.get(id)
    }

    /// Moves an offer to another stage.
    pub fn set_stage(&mut self, id: &OfferKey, stage: Stage) {
        let Some(held) = self.held.get_mut(id) else {
            return;
        };
        held.stage = stage;
        self.reaching.remove(id);
        self.bids.remove(id);
        match stage {
            Stage::Early | Stage::Waiting => {}
            Stage::Reaching => drop(self.reaching.insert(*id)),
            Stage::Bid { prefix, .. } => drop(self.bids.insert(*id, prefix)),
        }
    }

    /// Records the price that the auction set for us, and the other winners.
    pub fn on_won(&mut self, id: &OfferKey, due: Price, co_fetchers: Vec<PeerId>) {
        if let Some(held) = self.held.get_mut(id) {
            held.due = Some(due);
            held.co_fetchers = co_fetchers;
        }
    }

    /// Removes an offer and returns it.
    pub fn take(&mut self, id: &OfferKey) -> Option<HeldOffer> {
        self.reaching.remove(id);
        self.bids.remove(id);
        let held = self.held.remove(id)?;
        if let Entry::Occupied(newest) = self.newest.entry((id.1, held.offer.job))
            && newest.get() == id
        {
            newest.remove();
        }
        Some(held)
    }

    /// All held offers of one job.
    pub fn of_job(&self, job: &JobId) -> Vec<OfferKey> {
        self.held
            .iter()
            .filter(|(_, held)| held.offer.job == *job)
            .map(|(&id, _)| id)
            .collect()
    }

    /// Offers of this author that wait for a connection to it.
    pub fn reaching(&self, author: &PeerId) -> Vec<OfferKey> {
        self.reaching
            .iter()
            .filter(|(_, of)| of == author)
            .copied()
            .collect()
    }

    /// The number of offers that wait for a connection.
    pub fn reaches(&self) -> usize {
        self.reaching.len()
    }

    /// The number of unanswered bids.
    pub fn bids(&self) -> usize {
        self.bids.len()
    }

    /// The number of unanswered bids for offers of this author, and of others behind its public
    /// prefix.
    pub fn bids_of(&self, author: &PeerId, prefix: Option<Prefix>) -> usize {
        let is_its = |((_, of), at): &(&OfferKey, &Option<Prefix>)| {
            of == author || (prefix.is_some() && **at == prefix)
        };
        self.bids.iter().filter(is_its).count()
    }
}
