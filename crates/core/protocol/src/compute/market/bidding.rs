//! The worker's side of the market: whether to bid for an offer, when, and at which price.
//! specs/protocol/bidding.md.
//!
//! The price is the peer's true cost, because the auction makes that the best bid
//! (specs/protocol/auction.md §4). A bid promises capacity to the offer's author. So no author gets
//! more than a share of the capacity that this peer can promise.

mod backoff;
mod no_bids;

use super::{
    auction, lottery,
    offers::{Board, HeldOffer, OfferKey, Stage},
    standing::{FIRST_HEARTBEAT, Wins},
};
use crate::{
    compute::{Event, Timer, worker::programs::Programs},
    context::Context,
    effect::Effect,
    settlement,
    support::GIFT_PRICE,
};
use alloc::collections::{BTreeMap, VecDeque};
use backoff::Backoffs;
use core::time::Duration;
use no_bids::NoBids;
use pocketmesh_ledger::priority::Owner;
use pocketmesh_types::{
    JobId, NoBidReason, OfferId, PeerId, Price, Tariff, fairness::FairQueue, limits,
};
use pocketmesh_wire::{
    Message, Verified, envelope,
    message::{
        Bid, Closing, Ext, Inquiry, Lease, Needs, Offer, OfferClosed, Probe, ProbeReply, Quote,
        Refusal, Standing,
    },
};

/// Busy leases and open bids for each slot. There are enough of them that a lost bid causes no idle
/// time. Guess.
const COMMITMENTS_PER_SLOT: usize = 4;
/// Further ones for authors with precedence.
const RESERVED_PER_SLOT: usize = 1;
/// Busy leases of one owner that count against the room of others. Guess.
const LEASES_COUNTED_PER_SLOT: usize = 2;
/// How long connecting to a requester may take, besides its round trips.
const REACH_WITHIN: Duration = Duration::from_secs(5);
/// The round trips of a connection through a relay: five to the relay, and five through it.
const REACH_ROUND_TRIPS: u32 = 10;
/// How long the answer and the lease may take after the auction closes, besides their way.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// The quotes that are remembered. A lease follows its quote within a round trip or two.
const QUOTES_MAX: usize = 256;

/// The number of busy leases of each owner. So more keys behind one prefix take no more room.
pub type Busy = BTreeMap<Owner, usize>;

/// Offers that wait for room are queued by what is known of their authors. So names that nobody can
/// reach do not delay those that are connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Queue {
    /// Projects, and authors with precedence.
    Known,
    /// Strangers that are connected.
    Here,
    /// Strangers that are not connected.
    Away,
}

impl Queue {
    fn of(context: &Context, author: &PeerId) -> Self {
        if context.settlement.has_precedence(author) {
            Self::Known
        } else if context.mesh.is_compatible(author) {
            Self::Here
        } else {
            Self::Away
        }
    }
}

const QUEUES: [Queue; 3] = [Queue::Known, Queue::Here, Queue::Away];

/// The bidding side of a peer.
///
/// An offer passes through these stages:
///
/// 1. [`on_offer`](Self::on_offer) holds it until this peer's round in the lottery.
/// 2. It then waits for room, which [`fill_room`](Self::fill_room) assigns to one author after
///    another.
/// 3. If its author is not connected, this peer tries to connect.
/// 4. This peer bids, and waits for the answer.
/// 5. [`on_closing`](Self::on_closing) checks the answer. After a win, [`take_won`](Self::take_won)
///    hands the offer over when the lease arrives.
///
/// A timer drops the offer if any stage takes too long.
#[derive(Debug)]
pub struct Bidding {
    board: Board,
    /// Offers that wait for room, one queue for each [`Queue`], by author.
    waiting: [FairQueue<PeerId, OfferKey>; 3],
    backoffs: Backoffs,
    no_bids: NoBids,
    wins: Wins,
    /// The inquiries that we have answered with a price, the newest first.
    quoted: VecDeque<(OfferKey, HeldOffer)>,
    counters: Counters,
}

impl Default for Bidding {
    fn default() -> Self {
        Self {
            board: Board::default(),
            waiting: QUEUES.map(|_| {
                FairQueue::new(
                    limits::OFFERS_PER_PERIOD_MAX as usize,
                    limits::OFFERS_HELD_MAX,
                )
            }),
            backoffs: Backoffs::default(),
            no_bids: NoBids::default(),
            wins: Wins::default(),
            quoted: VecDeque::new(),
            counters: Counters::default(),
        }
    }
}

/// What the bidding side has done since the peer started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Offers heard for the first time.
    pub heard: u64,
    pub bid: u64,
    /// Bids that won a lease.
    pub won: u64,
}

/// The capacity that this peer has already promised, and how much more it may promise.
struct Room<'a> {
    board: &'a Board,
    busy: &'a Busy,
    slots: usize,
    /// All busy leases, but for each owner at most [`LEASES_COUNTED_PER_SLOT`] for each slot.
    counted: usize,
}

impl<'a> Room<'a> {
    fn new(board: &'a Board, busy: &'a Busy, slots: u16) -> Self {
        let slots = usize::from(slots);
        let counted = busy
            .values()
            .map(|&leases| leases.min(LEASES_COUNTED_PER_SLOT * slots))
            .sum();
        Self {
            board,
            busy,
            slots,
            counted,
        }
    }

    /// The most commitments that we may have when we make one to an author in this queue.
    fn limit(&self, queue: Queue) -> usize {
        let reserved = if queue == Queue::Known {
            RESERVED_PER_SLOT
        } else {
            0
        };
        (COMMITMENTS_PER_SLOT + reserved) * self.slots
    }

    /// Whether there may be room for any author in this queue.
    fn is_left(&self, queue: Queue) -> bool {
        let to_bid = self.board.bids() + self.counted < self.limit(queue);
        let to_reach = self.board.reaches() < self.limit(queue);
        match queue {
            Queue::Known => to_bid || to_reach,
            Queue::Here => to_bid,
            Queue::Away => to_reach,
        }
    }

    /// Whether we may now bid for an offer of this author, or try to connect to it.
    fn is_for(&self, context: &Context, author: &PeerId, queue: Queue) -> bool {
        let limit = self.limit(queue);
        // specs/protocol/bidding.md §2: searches for authors have a limit of their own, so that
        // unreachable names take no room from connected peers.
        if !context.mesh.is_compatible(author) {
            return self.board.reaches() < limit && self.board.reaching(author).is_empty();
        }
        let owner = context.settlement.owner(context.applicant(*author));
        let leases = self.busy.get(&owner).copied().unwrap_or(0);
        let beyond = leases.saturating_sub(LEASES_COUNTED_PER_SLOT * self.slots);
        let taken = self.board.bids() + self.counted + beyond;
        // While a slot is free, anybody may have a bid.
        if taken < self.slots {
            return true;
        }
        let bids = self.board.bids_of(author, context.mesh.prefix_of(author));
        let is_first = if queue == Queue::Known {
            bids < self.slots
        } else {
            bids == 0
        };
        // Debt takes no room away: the same requester would get it under a new key.
        taken < limit && is_first
    }
}

impl Bidding {
    /// What the bidding side has done since the peer started.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// The number of offers that we have not bid for, by reason.
    pub fn not_bid(&self) -> &BTreeMap<NoBidReason, u64> {
        self.no_bids.counts()
    }

    /// A connected peer has made an offer that is out of date by our clock. Tells it so.
    pub fn on_expired(&mut self, context: &mut Context, id: OfferKey, offer: &Offer) {
        context.notify(heard(id, offer));
        let refusal = Refusal {
            reason: NoBidReason::Expired,
            limit: Some(context.wall().0),
        };
        self.no_bids.answer(context, id, refusal);
    }

    /// Tells a neighbour whether we would bid for such an offer of it now.
    pub fn on_probe(
        &mut self,
        context: &mut Context,
        programs: &Programs,
        from: PeerId,
        probe: &Probe,
        busy: &Busy,
    ) {
        if !self.no_bids.take_reply(from, context.now) {
            return;
        }
        let refusal = probe
            .needs
            .and_then(|needs| self.refusal_now(context, programs, &from, &needs, busy));
        context.send(
            from,
            ProbeReply {
                id: probe.id,
                refusal,
            },
        );
    }

    /// Answers an inquiry by the rules for any offer. That its author trusts us gives it no right.
    pub fn on_inquiry(
        &mut self,
        context: &mut Context,
        programs: &Programs,
        from: PeerId,
        inquiry: Inquiry,
        busy: &Busy,
    ) {
        if !self.no_bids.take_reply(from, context.now) {
            return;
        }
        let id = (inquiry.id(), from);
        let Inquiry(offer) = inquiry;
        self.counters.heard += 1;
        context.notify(heard(id, &offer));
        let needs = Needs::from(&offer);
        if let Some(refusal) = self.refusal_now(context, programs, &from, &needs, busy) {
            return self.no_bids.answer(context, id, refusal);
        }
        let quote = Quote {
            inquiry: id.0,
            price: ask(context, programs, &from, &needs),
            slots: context.capacity.slots(),
            speed: context.capacity.equipment().speed,
        };
        self.quoted
            .push_front((id, HeldOffer::quoted(context.now, offer, &quote)));
        self.quoted.truncate(QUOTES_MAX);
        self.counters.bid += 1;
        context.send(from, quote);
    }

    /// Returns the inquiry to which a lease belongs, if our quote still holds. Nothing was reserved
    /// for it, so idle `leases` count as well as busy ones.
    pub fn take_quoted(
        &mut self,
        context: &Context,
        programs: &Programs,
        id: OfferKey,
        leases: &Busy,
    ) -> Option<HeldOffer> {
        let place = self.quoted.iter().position(|(quoted, _)| *quoted == id)?;
        let (_, held) = self.quoted.remove(place)?;
        let refusal = self.refusal_now(context, programs, &id.1, &Needs::from(&held.offer), leases);
        self.counters.won += u64::from(refusal.is_none());
        refusal.is_none().then_some(held)
    }

    /// Handles a new offer. If we may bid for it, holds it until our round in the lottery.
    pub fn on_offer(&mut self, context: &mut Context, programs: &Programs, offer: Verified<Offer>) {
        let id = (OfferId(offer.id), offer.signer);
        self.counters.heard += 1;
        context.notify(heard(id, &offer.content));
        let wait = lottery::wait(
            lottery::ticket(id.0, context.config.me),
            offer.content.fraction,
        );
        // A requester that follows the rules takes bids no longer than this, once it has one. A
        // hostile one could say years, and would make us wait for its answer.
        let open =
            Duration::from_millis(u64::from(offer.content.closes_ms)).min(lottery::WINDOW_MAX);
        if wait > open {
            return self
                .no_bids
                .count(context, id, NoBidReason::NotDrawn.into());
        }
        let refusal = self.refusal(context, programs, &id.1, &Needs::from(&offer.content));
        if let Some(refusal) = refusal.or_else(|| too_long(context, programs, &offer.content)) {
            return self.no_bids.answer(context, id, refusal);
        }
        // A job has one auction at a time, so the previous one is closed. If we have bid in it, its
        // answer is on its way.
        if let Some(older) = self.board.newest(&id.1, &offer.content.job)
            && self
                .board
                .get(&older)
                .is_some_and(|held| !matches!(held.stage, Stage::Bid { .. }))
        {
            self.skip(context, &older);
        }
        if self.board.hold(id, offer.content, context.now + open) {
            context
                .timers
                .set(Timer::Offer(id.0, id.1), context.now + wait);
        } else {
            self.no_bids.count(context, id, NoBidReason::Busy.into());
        }
    }

    /// Why this peer would not bid for such an offer at once. `None` if it would.
    fn refusal_now(
        &self,
        context: &Context,
        programs: &Programs,
        from: &PeerId,
        needs: &Needs,
        busy: &Busy,
    ) -> Option<Refusal> {
        let room = Room::new(&self.board, busy, context.capacity.slots());
        let is_busy = !room.is_for(context, from, Queue::of(context, from));
        let refusal = self.refusal(context, programs, from, needs);
        refusal.or(is_busy.then_some(NoBidReason::Busy.into()))
    }

    /// Why this peer does not bid for this offer, however much room it has. `None` if it does.
    fn refusal(
        &self,
        context: &Context,
        programs: &Programs,
        author: &PeerId,
        offer: &Needs,
    ) -> Option<Refusal> {
        let config = &context.config;
        let applicant = context.applicant(*author);
        let is_welcome = context.admission.welcomes_members && context.mesh.has_invited(author);
        let is_stranger = || context.settlement.is_stranger(author);
        let support = context.admission.support_of(author);
        let may_run_long =
            || is_welcome || support.map_or_else(|| !is_stranger(), |it| it.long_tasks);
        let ask = ask(context, programs, author, offer);
        let is_served = || {
            let tariff = Tariff {
                price: ask,
                per_gib: offer.per_gib,
            };
            let cost = settlement::first_cost(tariff, offer.limits.fuel);
            let served = context.settlement.would_serve(applicant, cost, context.now);
            served.is_some()
        };
        let task_time_max = u64::try_from(config.task_time_max.as_millis()).unwrap_or(u64::MAX);
        // A denied requester learns nothing else about this device.
        let (reason, limit) = if !context.admission.admits(author, &offer.program) {
            (NoBidReason::Denied, None)
        } else if !context.serves(author) {
            (NoBidReason::Unjust, None)
        } else if !programs.are_accepted_from(author, context.now) {
            (NoBidReason::ProgramsRefused, None)
        } else if let Some(reason) = context.capacity.obstacle() {
            (reason, None)
        } else if !config.profile.covers(offer.profile) {
            (NoBidReason::OtherProfile, None)
        } else if offer.ceiling < ask {
            (NoBidReason::PriceTooLow, Some(ask.0))
        } else if offer.per_gib < config.floor_per_gib && support.is_none() {
            (NoBidReason::BytesPriceTooLow, Some(config.floor_per_gib.0))
        } else if offer.limits.memory > config.memory_max {
            (NoBidReason::MemoryTooLarge, Some(config.memory_max))
        } else if offer.limits.wall_ms > task_time_max && !may_run_long() {
            (NoBidReason::TimeTooLong, Some(task_time_max))
        } else if !is_served() {
            (NoBidReason::NoCredit, None)
        } else if !context.is_current(offer.expires, limits::OFFER_LIFE_MAX) {
            (NoBidReason::Expired, Some(context.wall().0))
        } else if self.backoffs.covers(*author, applicant.prefix, context.now) && is_stranger() {
            (NoBidReason::Silent, None)
        } else {
            return None;
        };
        Some(Refusal { reason, limit })
    }

    /// The timer of an offer has fired. Either our round in the lottery has come, or we have waited
    /// too long for room, for a connection, or for the answer to our bid.
    pub fn on_offer_timer(&mut self, context: &mut Context, id: OfferKey) {
        let Some(held) = self.board.get(&id) else {
            return;
        };
        match held.stage {
            Stage::Early => return self.wait_for_room(context, id),
            Stage::Waiting => self.no_bids.answer(context, id, NoBidReason::Busy.into()),
            Stage::Reaching => {
                self.no_bids
                    .count(context, id, NoBidReason::Unreachable.into());
                self.backoffs.on_unreached(id.1, context.now);
            }
            Stage::Bid { prefix, .. } => self.backoffs.on_unanswered(id.1, prefix, context.now),
        }
        self.drop_offer(context, &id);
    }

    /// Queues an offer until there is room for another bid.
    fn wait_for_room(&mut self, context: &mut Context, id: OfferKey) {
        let Some(closes) = self.board.get(&id).map(|held| held.closes) else {
            return;
        };
        let queue = Queue::of(context, &id.1);
        if self.waiting[queue as usize].push(id.1, id).is_ok() {
            self.board.set_stage(&id, Stage::Waiting);
            // specs/protocol/lottery.md §3: even a bid that arrives too late tells the requester
            // how many bidders there are. So the offer waits for at least a round.
            context.timers.set(
                Timer::Offer(id.0, id.1),
                closes.max(context.now + lottery::ROUND),
            );
        } else {
            self.no_bids.answer(context, id, NoBidReason::Busy.into());
            self.drop_offer(context, &id);
        }
    }

    /// Whether an offer waits for room.
    pub fn waits(&self) -> bool {
        self.waiting.iter().any(|queue| !queue.is_empty())
    }

    /// Bids for waiting offers while there is room. Authors are served in turn, those that we know
    /// first.
    pub fn fill_room(&mut self, context: &mut Context, programs: &Programs, busy: &Busy) {
        for queue in QUEUES {
            loop {
                let room = Room::new(&self.board, busy, context.capacity.slots());
                let waiting = &mut self.waiting[queue as usize];
                if waiting.is_empty() || !room.is_left(queue) {
                    break;
                }
                let Some((_, id)) =
                    waiting.next_where(|author| room.is_for(context, author, queue))
                else {
                    break;
                };
                self.bid_or_connect(context, programs, id);
            }
        }
    }

    /// There is room for this offer: bids for it, or first connects to its author.
    fn bid_or_connect(&mut self, context: &mut Context, programs: &Programs, id: OfferKey) {
        let Some(HeldOffer { offer, .. }) = self.board.get(&id) else {
            return;
        };
        if let Some(refusal) = self.refusal(context, programs, &id.1, &Needs::from(offer)) {
            self.no_bids.answer(context, id, refusal);
            self.drop_offer(context, &id);
        } else if context.mesh.is_compatible(&id.1) {
            self.bid(context, programs, id);
        } else {
            let contacts = offer.contacts.clone();
            self.board.set_stage(&id, Stage::Reaching);
            let within = REACH_WITHIN + context.mesh.own_round_trip() * REACH_ROUND_TRIPS;
            context
                .timers
                .set(Timer::Offer(id.0, id.1), context.now + within);
            context.emit(Effect::Connect {
                peer: id.1,
                contacts,
            });
        }
    }

    /// A peer has connected. Its offers no longer wait for a connection, but for room.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        self.backoffs.on_connected(peer);
        let waited = self.waiting[Queue::Away as usize].cancel(&peer);
        for id in waited.into_iter().chain(self.board.reaching(&peer)) {
            self.wait_for_room(context, id);
        }
    }

    /// Sends a bid, and waits for the answer.
    fn bid(&mut self, context: &mut Context, programs: &Programs, id: OfferKey) {
        let Some(HeldOffer { offer, closes, .. }) = self.board.get(&id) else {
            return;
        };
        let answered_by = (*closes).max(context.now) + ANSWER_WITHIN + context.mesh.leeway(&id.1);
        let price = ask(context, programs, &id.1, &Needs::from(offer));
        let bid = Message::from(Bid {
            offer: id.0,
            price,
            slots: context.capacity.slots(),
            speed: context.capacity.equipment().speed,
            expires: offer.expires,
            ext: Ext::new(),
        });
        let prefix = context.mesh.prefix_of(&id.1);
        self.board.set_stage(
            &id,
            Stage::Bid {
                id: envelope::id(&bid),
                prefix,
                price,
                slots: context.capacity.slots(),
            },
        );
        self.counters.bid += 1;
        context.timers.set(Timer::Offer(id.0, id.1), answered_by);
        context.send(id.1, bid);
        context.notify(Event::BidSent { offer: id.0 });
    }

    /// An auction has closed. Drops its offer unless we have bid.
    pub fn on_closed(&mut self, context: &mut Context, author: PeerId, closed: &OfferClosed) {
        let id = (closed.offer, author);
        if self
            .board
            .get(&id)
            .is_some_and(|held| !matches!(held.stage, Stage::Bid { .. }))
        {
            self.skip(context, &id);
        }
    }

    /// Handles the disclosure of a closed auction. If we won, the offer is held until the lease
    /// arrives. If the disclosure is wrong, we accept no lease.
    pub fn on_closing(&mut self, context: &mut Context, from: PeerId, closing: &Closing) {
        let id = (closing.offer, from);
        let Some(held) = self.board.get(&id) else {
            return;
        };
        let Stage::Bid {
            id: bid,
            prefix,
            price,
            ..
        } = held.stage
        else {
            return;
        };
        let checked = auction::check(&held.offer, closing, bid, price);
        context.notify(Event::BidAnswered {
            offer: closing.offer,
            requester: from,
            standing: closing.standing,
            honest: checked.is_ok(),
        });
        match checked {
            Ok(due) if closing.standing == Standing::Won => {
                self.counters.won += 1;
                let co_fetchers = auction::co_fetchers(closing, &context.config.me);
                self.board.on_won(&id, due, co_fetchers);
            }
            Ok(_) => {
                self.backoffs.on_answered(from, prefix);
                self.drop_offer(context, &id);
            }
            // A requester that lies about an auction is treated like one that never answers.
            Err(_) => {
                self.backoffs.on_unanswered(from, prefix, context.now);
                self.drop_offer(context, &id);
            }
        }
    }

    /// Removes and returns the offer to which a lease from `from` belongs, if we have bid for it.
    pub fn take_won(
        &mut self,
        context: &mut Context,
        from: PeerId,
        offer: &OfferId,
    ) -> Option<HeldOffer> {
        let id = (*offer, from);
        let Stage::Bid { prefix, .. } = self.board.get(&id)?.stage else {
            return None;
        };
        self.backoffs.on_answered(from, prefix);
        let held = self.drop_offer(context, &id)?;
        self.wins.insert(context.now, id, held.clone());
        Some(held)
    }

    /// Returns the offer that a standing lease has to keep, if we would bid for its job now at its
    /// price. `serves` says whether we work for a job. specs/protocol/leases.md §5.
    pub fn renew(
        &mut self,
        context: &mut Context,
        programs: &Programs,
        from: PeerId,
        lease: &Lease,
        busy: &Busy,
        serves: impl Fn(&JobId) -> bool,
    ) -> Option<HeldOffer> {
        let held = self.wins.renew(context, from, lease, serves)?;
        let needs = Needs::from(&held.offer);
        if self
            .refusal_now(context, programs, &from, &needs, busy)
            .is_some()
        {
            return None;
        }
        let at = context.now + FIRST_HEARTBEAT;
        context.timers.set_sooner(Timer::Heartbeat, at);
        Some(held)
    }

    /// We now work for this job, so its other offers no longer matter.
    pub fn on_served(&mut self, context: &mut Context, job: &JobId) {
        for id in self.board.of_job(job) {
            self.drop_offer(context, &id);
        }
    }

    /// Drops an offer that we have not bid for and no longer can, and counts what it waited for.
    fn skip(&mut self, context: &mut Context, id: &OfferKey) {
        let held = self.drop_offer(context, id);
        let reason = match held.map(|held| held.stage) {
            Some(Stage::Early) => NoBidReason::NotDrawn,
            Some(Stage::Waiting) => NoBidReason::Busy,
            Some(Stage::Reaching) => NoBidReason::Unreachable,
            Some(Stage::Bid { .. }) | None => return,
        };
        self.no_bids.count(context, *id, reason.into());
    }

    /// Stops holding an offer, and returns it.
    fn drop_offer(&mut self, context: &mut Context, id: &OfferKey) -> Option<HeldOffer> {
        context.timers.cancel(Timer::Offer(id.0, id.1));
        let held = self.board.take(id)?;
        if held.stage == Stage::Waiting {
            for queue in &mut self.waiting {
                queue.remove(&id.1, id);
            }
        }
        Some(held)
    }
}

/// The price that this peer bids. No ceiling is too low for a gift.
fn ask(context: &Context, programs: &Programs, author: &PeerId, offer: &Needs) -> Price {
    match context.admission.support_of(author) {
        Some(_) => GIFT_PRICE.min(offer.ceiling),
        None => programs.ask(context.config.ask, &offer.job),
    }
}

/// A device that keeps being killed would lose a long task. The first offer of a job cannot say how
/// long its tasks are.
fn too_long(context: &Context, programs: &Programs, offer: &Offer) -> Option<Refusal> {
    let longest = context.capacity.task_time()?;
    (programs.time_for(offer.expected_fuel?) > longest).then_some(Refusal {
        reason: NoBidReason::TimeTooLong,
        limit: u64::try_from(longest.as_millis()).ok(),
    })
}

fn heard(id: OfferKey, offer: &Offer) -> Event {
    Event::OfferHeard {
        offer: id.0,
        requester: id.1,
        needs: offer.into(),
        tasks: offer.tasks,
    }
}
