//! The offers of a job and their auctions. specs/protocol/auction.md, specs/protocol/jobs.md §3.

pub use super::winner::Winner;

use super::{
    auction::{self, Book, Device, Group, PriceList, SealedBid, Terms},
    lottery::{self, Reach, Turnout},
    refusals::Refusals,
    standing::{self, Award, Awards},
    turns::Turns,
};
use crate::{
    compute::{Event, Record, Timer, TrustOptions, status::Auctioned},
    context::Context,
    effect::Effect,
    reputation::deliveries::Workload,
};
use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_ledger::payment_batches::Terms as PaymentTerms;
use pocketmesh_types::{
    Fuel, Hash, Instant, JobId, JobSpec, LeaseId, OfferId, PeerId, Prefix, Price, TaskIndex,
    UnixTime, limits,
};
use pocketmesh_wire::{
    Message, envelope,
    message::{Bid, Ext, Inquiry, Lease, NativeLease, NoBid, Offer, OfferClosed, Quote, Standing},
};

/// The time between an auction and the next offer of a job without enough workers. It doubles while
/// auctions bring nobody.
const OFFER_AGAIN_MIN: Duration = Duration::from_secs(1);
/// The longest time between two offers of a job that could use more workers.
const OFFER_AGAIN_MAX: Duration = Duration::from_secs(30);
/// The shortest time between two offers when a worker or a peer has come or gone.
const OFFER_GAP: Duration = Duration::from_secs(5);
/// How often a job that its requester may finish alone considers asking for help.
const RECONSIDER: Duration = Duration::from_millis(250);
/// How much longer an auction is open if most peers are strangers, because they have to connect
/// first. Usually enough of them bid in the first round, and it closes with that.
const SEEK: Duration = Duration::from_secs(3);
/// The number of closed auctions whose late bids are answered. A bid may arrive several offers
/// later, and a worker ignores a requester that leaves it unanswered.
const ANSWERED_MAX: usize = 4;
/// The number of auctions that are kept for people to see.
const AUCTIONS_KEPT_MAX: usize = 256;

/// What a job wants at the moment of an offer.
#[derive(Debug, Clone, Copy)]
pub struct Demand {
    /// The number of leases.
    pub(crate) seats: usize,
    /// Whether its error bound rests on how its workers are chosen. Then it needs many bids.
    pub(super) needs_choice: bool,
    /// The number of tasks that are not final.
    pub(crate) tasks: TaskIndex,
    /// The length of all inputs together, in bytes.
    pub(super) input_bytes: u64,
    /// The mean fuel of a task, if it is known.
    pub(super) expected_fuel: Option<Fuel>,
}

/// What a lease states besides the job and its price.
#[derive(Debug, Clone)]
pub struct LeaseTerms {
    /// The time between two heartbeats of the worker.
    pub(super) heartbeat: Duration,
    /// Whether the worker has to commit to results before it claims them.
    pub(crate) commits_first: bool,
    pub(super) payment: PaymentTerms,
    /// The peers from which the worker can fetch the job's files.
    pub(crate) holders: Vec<PeerId>,
}

/// Whether a bidder can win.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Eligibility {
    Eligible,
    /// It already has a lease of the job, so its bid counts only for the turnout.
    Employed,
    /// It does not meet the requirements of the job. Its bid counts for nothing, so that the next
    /// offer goes further.
    Unfit,
    /// It has failed this job or another, or the owner has denied it.
    Distrusted,
}

/// The workers that a job has when an auction closes.
#[derive(Debug, Clone, Copy)]
pub struct Staff {
    pub(super) has_strangers: bool,
    /// The number of further workers without which it cannot go on.
    pub(super) needed: usize,
}

/// A closed auction.
#[derive(Debug)]
pub struct Closed {
    pub(crate) award: Award,
    /// The number of bids that took part.
    pub(crate) bids: usize,
    /// The groups that had the best chance in the lot.
    pub(crate) favoured: BTreeSet<Group>,
    /// The groups whose bids may still be on their way over a slow line.
    pub(crate) unheard: Vec<Group>,
}

/// Where a job finds its workers.
///
/// At most one auction is open at a time. [`offer`](Self::offer) publishes an offer and opens it.
/// The auction closes when its time is up or every peer has answered, and [`close`](Self::close)
/// names the winners. The last auctions are kept, because late bids show how many peers there are to hear
/// the next offer, and how slow their lines are. The market sends its own messages and sets its own
/// timers. It does not know who works on the job: the caller says how many workers are wanted, who
/// may bid, and which winners are [granted](Self::grant) a lease.
#[derive(Debug)]
pub struct Market {
    job: JobId,
    trust: TrustOptions,
    open: Option<Auction>,
    /// The closed auctions that still answer, the newest first.
    past: VecDeque<Auction>,
    history: Vec<Auctioned>,
    /// Those of the first auction in which a bidder met its price.
    prices: Option<PriceList>,
    dear_price: Option<Price>,
    /// The number of offers so far.
    offers: u32,
    /// That number when a lost worker last returned. Earlier offers were in vain for lack of it.
    offers_at_return: u32,
    /// The turn of the next offer, if it waits for one.
    turn: Option<Instant>,
    refusals: Refusals,
    /// The award by which the job got its first workers, until one of them fails.
    award: Option<Award>,
    /// That award, from the end of the job until the table takes it.
    passed_on: Option<Award>,
    /// Whether the job has had workers from an auction, its own or another.
    has_hired: bool,
}

/// An offer and its auction.
#[derive(Debug)]
struct Auction {
    offer: OfferId,
    seats: usize,
    book: Book,
    /// Who answered, which decides how far the next offer goes.
    turnout: Turnout,
    audience: Audience,
    expires: UnixTime,
    opened: Instant,
    /// Its deadline if no line were slow.
    soonest: Instant,
    /// Its deadline, by the bids so far.
    closes: Instant,
}

/// Who may bid in an auction.
#[derive(Debug)]
enum Audience {
    /// All peers are neighbours. These have not answered yet.
    Everybody(BTreeSet<PeerId>),
    /// The lottery picks them in rounds, until this many groups have bid.
    Sample { enough: usize },
}

impl Auction {
    /// A peer has answered. Returns whether there is a bid, and nobody is left to make another.
    fn on_answer(&mut self, peer: &PeerId) -> bool {
        let Audience::Everybody(awaited) = &mut self.audience else {
            return false;
        };
        awaited.remove(peer);
        awaited.is_empty() && !self.book.bids().is_empty()
    }

    /// The silent neighbours that would need longer than a round for an answer.
    fn unheard(&self, context: &Context, trust: TrustOptions) -> Vec<Group> {
        let Audience::Everybody(awaited) = &self.audience else {
            return Vec::new();
        };
        let is_far = |peer: &&PeerId| 2 * context.mesh.round_trip(peer) > lottery::ROUND;
        let group =
            |peer: &PeerId| Group::of_bidder(*peer, trust.group_by(context.mesh.group_of(peer)));
        awaited.iter().filter(is_far).map(group).collect()
    }

    /// Tells a peer how the closed auction went, if it has bid.
    fn answer(&self, context: &mut Context, peer: PeerId) {
        if let Some(closing) = self.book.closing_for(&peer) {
            context.send(peer, closing);
        }
    }

    /// Learns about a bidder's line from the time that its bid took.
    fn measure(&self, context: &mut Context, bidder: PeerId) {
        let ticket = lottery::ticket(self.offer, bidder);
        let waited = lottery::wait(ticket, self.turnout.reach().fraction);
        let took = context.now.since(self.opened).saturating_sub(waited);
        // The time includes gossip and perhaps a dial, so a timely bid gives only an upper bound.
        if context.now >= self.soonest || took < context.mesh.round_trip(&bidder) {
            context.mesh.on_round_trip(&bidder, took);
        }
    }

    /// Tells those who heard the offer that bids are no longer taken.
    fn closed(&self) -> Effect {
        let depth = self.turnout.reach().depth;
        let closed = OfferClosed {
            offer: self.offer,
            depth,
            expires: self.expires,
        };
        Effect::Publish {
            message: closed.into(),
            near: self.offer,
            depth,
        }
    }
}

impl Market {
    /// The market of a job that was never offered.
    pub fn new(job: JobId, trust: TrustOptions) -> Self {
        Self {
            job,
            trust,
            open: None,
            past: VecDeque::new(),
            history: Vec::new(),
            prices: None,
            dear_price: None,
            offers: 0,
            offers_at_return: 0,
            turn: None,
            refusals: Refusals::default(),
            award: None,
            passed_on: None,
            has_hired: false,
        }
    }

    /// The prefix by which the job groups a connected peer.
    pub fn prefix_of(&self, context: &Context, peer: &PeerId) -> Option<Prefix> {
        self.trust.group_by(context.mesh.group_of(peer))
    }

    /// A worker that is hired at the price that it has quoted.
    pub fn quoted(&self, context: &Context, worker: PeerId, quote: &Quote) -> Winner {
        let device = Device {
            slots: quote.slots,
            speed: quote.speed,
        };
        Winner {
            worker,
            prefix: self.prefix_of(context, &worker),
            ask: quote.price,
            price: quote.price,
            device,
        }
    }

    /// Whether an auction is open.
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Whether this is the offer of the open auction, or of a recent one.
    pub fn is_offering(&self, offer: &OfferId) -> bool {
        self.open
            .iter()
            .chain(&self.past)
            .any(|auction| auction.offer == *offer)
    }

    /// The closed auctions, the oldest first.
    pub fn history(&self) -> &[Auctioned] {
        &self.history
    }

    /// The highest price that is paid only because nobody else took the job.
    pub fn dear_price(&self) -> Option<Price> {
        self.dear_price
    }

    /// More workers would help now: brings the next offer forward.
    pub fn hurry(&self, context: &mut Context) {
        if self.open.is_some() {
            return;
        }
        let earliest = self
            .past
            .front()
            .map_or(Instant::default(), |last| last.opened + OFFER_GAP);
        let soon = context.now + OFFER_AGAIN_MIN;
        context
            .timers
            .set_sooner(Timer::OfferAgain(self.job), soon.max(earliest));
    }

    /// The job has lost all its workers, and one of them is back. The pauses between offers start
    /// again from the shortest.
    pub fn on_worker_returned(&mut self, context: &mut Context) {
        self.offers_at_return = self.offers;
        context
            .timers
            .set_sooner(Timer::OfferAgain(self.job), context.now + OFFER_AGAIN_MIN);
    }

    /// Workers are not wanted yet. Asks again soon.
    pub fn wait(&self, context: &mut Context) {
        context
            .timers
            .set(Timer::OfferAgain(self.job), context.now + RECONSIDER);
    }

    /// Plans the next offer. `has_enough` says whether the job has the workers that a task needs.
    ///
    /// The time between offers doubles while they bring nobody. In a large mesh, the next offer
    /// reaches other peers, so it comes soon while offers bring workers.
    pub fn plan_next(&self, context: &mut Context, has_enough: bool) {
        let in_vain = self
            .history
            .iter()
            .rev()
            .take((self.offers - self.offers_at_return).min(5) as usize)
            .take_while(|auctioned| auctioned.leases == 0)
            .count();
        let is_sample = |auction: &Auction| matches!(auction.audience, Audience::Sample { .. });
        let has_more = in_vain == 0 && self.past.front().is_some_and(is_sample);
        let wait = match (has_enough, has_more) {
            (true, true) => OFFER_GAP,
            (true, false) => OFFER_AGAIN_MAX,
            (false, _) => (OFFER_AGAIN_MIN * (1 << in_vain)).min(OFFER_AGAIN_MAX),
        };
        context
            .timers
            .set(Timer::OfferAgain(self.job), context.now + wait);
    }

    /// Whether it is the turn of this job to be offered. If not, the timer is set for its turn.
    pub fn has_turn(&mut self, context: &mut Context, turns: &mut Turns) -> bool {
        // A turn that the job has not used is lost, or the next offer could be one too many.
        let taken = self
            .turn
            .take()
            .filter(|&turn| turn + OFFER_GAP >= context.now);
        let turn = taken.unwrap_or_else(|| turns.take(context.now));
        let has_come = turn <= context.now;
        if !has_come {
            self.turn = Some(turn);
            context.timers.set(Timer::OfferAgain(self.job), turn);
        }
        has_come
    }

    /// How long the job still has to wait for its next offer because of other jobs. `None` if it
    /// does not.
    pub fn until_turn(&self, now: Instant) -> Option<Duration> {
        let turn = self.turn.filter(|&turn| turn > now)?;
        Some(turn.since(now))
    }

    /// Why peers do not bid.
    pub fn refusals(&self) -> &Refusals {
        &self.refusals
    }

    /// A peer says why it does not bid. Returns whether the open auction has all answers now.
    pub fn on_no_bid(&mut self, peer: PeerId, no_bid: &NoBid) -> bool {
        self.refusals.add(peer, no_bid);
        let open = self.open.as_mut().filter(|it| it.offer == no_bid.offer);
        open.is_some_and(|auction| auction.on_answer(&peer))
    }

    /// A peer is gone.
    pub fn on_disconnected(&mut self, peer: &PeerId) {
        self.refusals.remove(peer);
    }

    /// Publishes an offer and opens its auction. These `neighbours` could win it.
    pub fn offer(
        &mut self,
        context: &mut Context,
        job: &JobSpec,
        demand: &Demand,
        neighbours: Vec<PeerId>,
    ) {
        let round_trips = neighbours.iter().map(|peer| context.mesh.round_trip(peer));
        let round_trip = round_trips.max().unwrap_or_default();
        let wanted = if demand.needs_choice {
            limits::BIDS_WANTED
        } else {
            limits::BIDS_WANTED_MIN
        };
        let wanted = wanted.min(neighbours.len() + context.mesh.strangers());
        let bids_wanted = u16::try_from(wanted).expect("at most BIDS_WANTED");
        let peers = context.mesh.size();
        // Cheats ignore the lottery, so it is used only where the bids would be too many.
        let audience = if context.mesh.strangers() == 0 && peers <= limits::BIDS_PER_OFFER_MAX {
            Audience::Everybody(neighbours.into_iter().collect())
        } else {
            Audience::Sample { enough: wanted }
        };
        let share = match (&audience, self.past.front()) {
            (Audience::Everybody(_), _) => lottery::EVERYBODY,
            (Audience::Sample { .. }, Some(last)) => last.turnout.next_share(),
            (Audience::Sample { .. }, None) => lottery::first_share(bids_wanted, peers),
        };
        let nonce = context.secret();
        let reach = Reach::of(share, nonce.to_u64());
        let mut window = lottery::window(reach.fraction);
        if context.mesh.strangers() > 0 {
            window += SEEK;
        }
        let soonest = context.now + window;
        window += 2 * round_trip;
        let offer = Offer {
            bids_wanted,
            depth: reach.depth,
            fraction: reach.fraction,
            closes_ms: u32::try_from(window.as_millis()).expect("some seconds at most"),
            ..self.offer_to_one(context, job, demand, &nonce)
        };
        self.offers = self.offers.saturating_add(1);
        context.measures.on_offer();
        let message = Message::from(offer.clone());
        let id = OfferId(envelope::id(&message));
        let book = Book::new(nonce, Terms::of(id, &offer), context.now, window);
        let first_look = match audience {
            Audience::Everybody(_) => book.deadline(),
            Audience::Sample { .. } => context.now + lottery::ROUND_CLOSES,
        };
        context
            .timers
            .set(Timer::AuctionCloses(self.job), first_look);
        context.emit(Effect::Publish {
            message,
            near: id,
            depth: reach.depth,
        });
        context.notify(Event::Offered {
            job: self.job,
            offer: id,
            seats: offer.seats,
            peers,
        });
        self.open = Some(Auction {
            offer: id,
            seats: demand.seats,
            closes: book.deadline(),
            book,
            turnout: Turnout::new(id, reach, bids_wanted),
            audience,
            expires: offer.expires,
            opened: context.now,
            soonest,
        });
    }

    /// Asks one worker for its price. Returns the id of the inquiry.
    pub fn inquire(
        &self,
        context: &mut Context,
        job: &JobSpec,
        demand: &Demand,
        worker: PeerId,
    ) -> OfferId {
        let nonce = context.secret();
        let inquiry = Inquiry(self.offer_to_one(context, job, demand, &nonce));
        let id = inquiry.id();
        context.send(worker, inquiry);
        id
    }

    /// What the job would pay a worker that has quoted, had it won an auction.
    pub fn price_for(&self, context: &Context, job: &JobSpec, quoted: &Winner) -> Price {
        let without_bids = PriceList::of(&[], context.config.ask);
        let prices = self.prices.as_ref().unwrap_or(&without_bids);
        let others = prices.others(Group::of(quoted.worker, quoted.prefix));
        let chance = delivery_ppm(context, &quoted.worker).max(auction::RELIABLE_PPM);
        auction::price_among(&others, chance, job.max_price)
    }

    fn offer_to_one(
        &self,
        context: &Context,
        job: &JobSpec,
        demand: &Demand,
        nonce: &Hash,
    ) -> Offer {
        let reach = Reach::of(lottery::first_share(1, 1), 0);
        Offer {
            job: self.job,
            program: job.program,
            program_len: job.program_len,
            profile: job.profile,
            tasks: demand.tasks.max(1),
            input_bytes: demand.input_bytes,
            limits: job.limits,
            ceiling: job.max_price,
            per_gib: job.per_gib,
            expected_fuel: demand.expected_fuel,
            seats: u16::try_from(demand.seats).expect("at most LEASES_PER_JOB_MAX"),
            bids_wanted: 1,
            depth: reach.depth,
            fraction: reach.fraction,
            contacts: context.mesh.contacts().to_vec(),
            nonce_hash: auction::nonce_hash(nonce),
            closes_ms: 0,
            expires: context.wall() + limits::OFFER_LIFE,
            attempt: self.offers,
            ext: Ext::new(),
        }
    }

    /// Takes a sealed bid for the open auction, or for a recent one. Returns whether the open
    /// auction has all answers now.
    pub fn on_bid(
        &mut self,
        context: &mut Context,
        bidder: PeerId,
        id: Hash,
        bid: &Bid,
        eligibility: Eligibility,
    ) -> bool {
        let prefix = self.prefix_of(context, &bidder);
        let open = self.open.as_mut().filter(|it| it.offer == bid.offer);
        let is_late = open.is_none();
        let mut auctions = open.into_iter().chain(&mut self.past);
        let Some(auction) = auctions
            .find(|auction| auction.offer == bid.offer)
            .filter(|_| eligibility != Eligibility::Unfit)
        else {
            return false;
        };
        let sealed = seal(context, (bidder, prefix), id, bid);
        self.refusals.remove(&bidder);
        auction.turnout.on_bid(bidder, sealed.prefix);
        match eligibility {
            Eligibility::Distrusted => auction.book.turn_away(bidder, Standing::Distrusted),
            Eligibility::Employed | Eligibility::Unfit => {}
            Eligibility::Eligible => {
                if auction.book.bid_of(&bidder).is_none() {
                    auction.measure(context, bidder);
                }
                // The book keeps the reason for its answer.
                let _ = auction.book.on_bid(context.now, sealed);
            }
        }
        if is_late {
            // The others got their answer when the auction closed.
            auction.answer(context, bidder);
            if eligibility == Eligibility::Eligible && auction.book.bids().len() < auction.seats {
                self.hurry(context);
            }
            return false;
        }
        if !auction.book.bids().is_empty() {
            // A slow peer, or one that feigns it, must not keep those waiting that have bid.
            let at = auction.soonest.max(context.now + lottery::ROUND);
            auction.closes = auction.closes.min(at);
            let timer = Timer::AuctionCloses(self.job);
            context.timers.set_sooner(timer, auction.closes);
        }
        auction.on_answer(&bidder)
    }

    /// The timer of the open auction has fired. Returns whether the auction closes, and otherwise
    /// waits for another round. Within a round, it does not matter who bids first.
    pub fn is_over(&self, context: &mut Context) -> bool {
        let Some(auction) = &self.open else {
            return false;
        };
        let has_enough = match auction.audience {
            Audience::Everybody(_) => false,
            Audience::Sample { enough } => auction.book.groups() >= enough,
        };
        let is_over = has_enough || context.now >= auction.closes;
        if !is_over {
            let next = auction.closes.min(context.now + lottery::ROUND);
            context.timers.set(Timer::AuctionCloses(self.job), next);
        }
        is_over
    }

    /// Closes the open auction. A winner learns how it went with its [lease](Self::grant), and the
    /// others by [`announce`](Self::announce).
    pub fn close(&mut self, context: &mut Context, staff: Staff) -> Option<Closed> {
        let mut auction = self.open.take()?;
        context.timers.cancel(Timer::AuctionCloses(self.job));
        let book = &mut auction.book;
        // Prices that nobody works for any more would leave the job without help for good.
        let fresh = PriceList::of(book.bids(), context.config.ask);
        let is_raised = self.prices.as_ref().is_some_and(|prices| {
            !staff.has_strangers && !book.has_taker(prices) && book.has_taker(&fresh)
        });
        if (self.prices.is_none() || is_raised) && book.has_taker(&fresh) {
            self.prices = Some(fresh.clone());
        }
        let clearing = book.close(self.prices.as_ref().unwrap_or(&fresh), staff.needed);
        for seat in clearing.winners.iter().filter(|it| it.is_dear || is_raised) {
            self.dear_price = self.dear_price.max(Some(seat.price));
            context.notify(Event::HiredDear {
                job: self.job,
                worker: seat.bid.bidder,
                price: seat.price,
            });
        }
        let closed = Closed {
            award: Award {
                offer: auction.offer,
                closed: context.now,
                seats: auction.seats,
                winners: clearing.winners.iter().map(Winner::of).collect(),
            },
            bids: book.bids().len(),
            favoured: clearing.favoured,
            unheard: auction.unheard(context, self.trust),
        };
        if self.history.len() == AUCTIONS_KEPT_MAX {
            self.history.remove(0);
        }
        self.history.push(Auctioned {
            bids: closed.bids,
            leases: clearing.winners.len(),
            open_for: context.now.since(auction.opened),
        });
        self.past.truncate(ANSWERED_MAX - 1);
        self.past.push_front(auction);
        Some(closed)
    }

    /// Tells all but the `hired` that the last auction is closed. This comes after the leases,
    /// which would otherwise wait for a signature for each bidder.
    pub fn announce(&self, context: &mut Context, hired: &[PeerId]) {
        let Some(auction) = self.past.front() else {
            return;
        };
        context.emit(auction.closed());
        let others = context
            .mesh
            .compatible()
            .filter(|peer| !hired.contains(peer));
        for peer in others.copied().collect::<Vec<_>>() {
            auction.answer(context, peer);
        }
    }

    /// Takes the award of an earlier job's auction, if this job may begin with one.
    pub fn take_standing(
        &self,
        now: Instant,
        awards: &mut Awards,
        job: &JobSpec,
        seats: usize,
    ) -> Option<Award> {
        if self.has_hired || self.offers > 0 || !standing::suits(job) {
            return None;
        }
        awards.take(now, Workload::of(job), seats)
    }

    /// The winners of an award have got their leases.
    pub fn on_hired(&mut self, award: Award) {
        if !self.has_hired && !award.winners.is_empty() {
            self.has_hired = true;
            // The next job may find a cheaper worker, and its owner has to be told if not.
            self.award = self.dear_price.is_none().then_some(award);
        }
    }

    /// A lease has ended before the job. If it was a standing one, the auction is held at once.
    pub fn on_lease_failed(&mut self, context: &mut Context) {
        if self.award.take().is_some() && self.offers == 0 {
            context.timers.set(Timer::OfferAgain(self.job), context.now);
        }
    }

    /// This device cannot confirm the job's results, so the next such job needs an auction too.
    pub fn drop_award(&mut self) {
        self.award = None;
    }

    /// The job is finished. Leaves its award to the next one.
    pub fn pass_on(&mut self) {
        if let Some(award) = self.award.take() {
            self.passed_on = Some(award);
        }
    }

    /// The award that the job has left to the next one since the last call.
    pub fn take_passed_on(&mut self) -> Option<Award> {
        self.passed_on.take()
    }

    /// Grants a lease to a winner, and sends it.
    pub fn grant(
        &self,
        context: &mut Context,
        job: &JobSpec,
        offer: OfferId,
        winner: &Winner,
        terms: LeaseTerms,
    ) -> LeaseId {
        let &Winner { worker, price, .. } = winner;
        let payment = terms.payment;
        let fee = price.fee(job.programs_len());
        let message = lease_for(worker, price, job, offer, terms);
        let lease = LeaseId(envelope::id(&message));
        // Nothing waits for this record, because the results under the lease follow it in the
        // journal.
        context.store(Record::Granted {
            job: self.job,
            lease,
            worker,
            price,
            fee,
        });
        context
            .settlement
            .on_granted(lease, self.job, worker, job.tariff(price), fee, payment);
        // A standing or quoted lease has no auction of this job, and needs no answer.
        if let Some(auction) = self.past.front().filter(|it| it.offer == offer)
            && context.mesh.is_compatible(&worker)
        {
            auction.answer(context, worker);
        }
        context.send(worker, message);
        context.notify(Event::Leased {
            job: self.job,
            worker,
            price,
        });
        lease
    }

    /// The job has ended: withdraws the open offer, and plans no other.
    pub fn withdraw(&mut self, context: &mut Context) {
        if let Some(auction) = self.open.take() {
            context.emit(auction.closed());
        }
        context.timers.cancel(Timer::OfferAgain(self.job));
        context.timers.cancel(Timer::Inquire(self.job));
        context.timers.cancel(Timer::AuctionCloses(self.job));
    }

    /// Stops answering late bids.
    pub fn forget_past(&mut self) {
        self.past = VecDeque::new();
        self.prices = None;
    }
}

/// The chance that a worker delivers, by our own measurements.
fn delivery_ppm(context: &Context, worker: &PeerId) -> u32 {
    context.reputation.delivery_ppm(worker) / 100 * (100 + context.measures.premium(worker))
}

/// A bid, with what we know of its bidder.
fn seal(
    context: &Context,
    (bidder, prefix): (PeerId, Option<Prefix>),
    id: Hash,
    bid: &Bid,
) -> SealedBid {
    SealedBid {
        bidder,
        bid: id,
        ask: bid.price,
        delivery_ppm: delivery_ppm(context, &bidder),
        prefix,
        device: Device {
            slots: bid.slots,
            speed: bid.speed,
        },
    }
}

/// The message that grants a lease.
pub fn lease_for(
    worker: PeerId,
    price: Price,
    job: &JobSpec,
    offer: OfferId,
    terms: LeaseTerms,
) -> Message {
    let mut lease = Lease {
        offer,
        worker,
        job: job.clone(),
        price,
        heartbeat_ms: u32::try_from(terms.heartbeat.as_millis()).expect("seconds"),
        commit_first: terms.commits_first,
        slice_tasks: terms.payment.slice_tasks,
        hold_back_tasks: terms.payment.hold_back_tasks,
        fee: price.fee(job.programs_len()),
        ext: Ext::new(),
    };
    lease.set_holders(&terms.holders);
    if job.is_native() {
        NativeLease(lease).into()
    } else {
        lease.into()
    }
}
