//! The offers of a job and their auctions. specs/protocol/auction.md, specs/protocol/jobs.md §3.

use crate::{
    compute::{
        Event, Record, Timer,
        auction::{self, Book, SealedBid, Terms},
        jobs::refusals::Refusals,
        lottery::{self, Reach, Turnout},
        standing::{self, Award, Awards},
        status::Auctioned,
        turns::Turns,
    },
    context::Context,
    effect::Effect,
    reputation::deliveries::Workload,
};
use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_ledger::slices::Terms as PaymentTerms;
use pocketmesh_types::{
    Arch, Fuel, Hash, Instant, JobId, JobSpec, LeaseId, OfferId, PeerId, Price, TaskIndex,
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
/// first. Usually the auction has enough bids before that, and closes.
const SEEK: Duration = Duration::from_secs(3);
/// The number of closed auctions whose late bids are answered. A bid may arrive several offers
/// later, and a worker ignores a requester that leaves it unanswered.
const ANSWERED_MAX: usize = 4;
/// The number of auctions that are kept for people to see.
const AUCTIONS_KEPT_MAX: usize = 256;
/// One auction in this many has no premiums, so that newcomers get work.
/// specs/protocol/factors.md §3.
const LEVEL_ONE_IN: u8 = 4;

/// A bidder's device, as the bidder describes it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Device {
    /// The number of tasks that it runs at once.
    pub(super) slots: u16,
    pub(super) arch: Arch,
    /// Only a quote states it. Otherwise 0.
    pub(super) speed: u32,
}

/// What a job wants at the moment of an offer.
#[derive(Debug, Clone, Copy)]
pub struct Demand {
    /// The number of leases.
    pub(super) seats: usize,
    /// The number of peers that could bid.
    pub(super) free: usize,
    /// The longest round trip to one of them.
    pub(super) round_trip: Duration,
    /// The number of tasks that are not final.
    pub(super) tasks: TaskIndex,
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
    pub(super) commits_first: bool,
    pub(super) payment: PaymentTerms,
    /// The peers from which the worker can fetch the job's files.
    pub(super) holders: Vec<PeerId>,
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

/// A winner of an auction.
#[derive(Debug, Clone, Copy)]
pub struct Winner {
    pub(super) worker: PeerId,
    pub(super) price: Price,
    pub(super) device: Device,
}

impl Winner {
    /// A worker that is hired at the price that it has quoted.
    pub(super) fn quoted(worker: PeerId, quote: &Quote) -> Self {
        let device = Device {
            slots: quote.slots,
            arch: quote.arch,
            speed: quote.speed,
        };
        Self {
            worker,
            price: quote.price,
            device,
        }
    }
}

/// A closed auction.
#[derive(Debug)]
pub struct Closed {
    pub(super) award: Award,
    /// The number of bids that took part.
    pub(super) bids: usize,
}

/// Where a job finds its workers.
///
/// At most one auction is open at a time. [`offer`](Self::offer) publishes an offer and opens it.
/// The auction closes when it has enough bids or its time is up, and [`close`](Self::close) names
/// the winners. The last auctions are kept, because late bids show how many peers there are to hear
/// the next offer, and how slow their lines are. The market sends its own messages and sets its own
/// timers. It does not know who works on the job: the caller says how many workers are wanted, who
/// may bid, and which winners are [granted](Self::grant) a lease.
#[derive(Debug)]
pub struct Market {
    job: JobId,
    open: Option<Auction>,
    /// The closed auctions that still answer, the newest first.
    past: VecDeque<Auction>,
    history: Vec<Auctioned>,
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
    devices: BTreeMap<PeerId, Device>,
    expires: UnixTime,
    opened: Instant,
    /// Its deadline if no line were slow.
    soonest: Instant,
    /// Whether a measured record counts in it.
    has_premiums: bool,
}

impl Auction {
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
    pub fn new(job: JobId) -> Self {
        Self {
            job,
            open: None,
            past: VecDeque::new(),
            history: Vec::new(),
            offers: 0,
            offers_at_return: 0,
            turn: None,
            refusals: Refusals::default(),
            award: None,
            passed_on: None,
            has_hired: false,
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
    /// The time between offers doubles while they bring nobody. Bidders that lost although there is
    /// work left may soon bid again, and at once if they are the rest of the job's `one_group`:
    /// waiting would bring no competitor.
    pub fn plan_next(&self, context: &mut Context, has_enough: bool, one_group: bool) {
        let in_vain = self
            .history
            .iter()
            .rev()
            .take((self.offers - self.offers_at_return).min(5) as usize)
            .take_while(|auctioned| auctioned.leases == 0)
            .count();
        let has_losers = self
            .history
            .last()
            .is_some_and(|auctioned| auctioned.bids > auctioned.leases);
        let wait = match (has_enough, has_losers) {
            (_, true) if one_group => RECONSIDER,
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

    /// A peer says why it does not bid.
    pub fn on_no_bid(&mut self, peer: PeerId, no_bid: &NoBid) {
        self.refusals.add(peer, no_bid);
    }

    /// A peer is gone.
    pub fn on_disconnected(&mut self, peer: &PeerId) {
        self.refusals.remove(peer);
    }

    /// Publishes an offer and opens its auction.
    pub fn offer(&mut self, context: &mut Context, job: &JobSpec, demand: &Demand) {
        let &Demand { seats, free, .. } = demand;
        // Two thirds of the bids can win.
        let enough = (seats + seats / 2).clamp(limits::BIDS_WANTED_MIN, limits::BIDS_WANTED);
        let bids_wanted = u16::try_from(free.min(enough)).expect("at most BIDS_WANTED");
        let peers = context.mesh.size();
        let share = match self.past.front() {
            Some(last) => last.turnout.next_share(),
            None => lottery::first_share(bids_wanted, peers),
        };
        let nonce = context.secret();
        let reach = Reach::of(share, nonce.to_u64());
        let mut window = lottery::window(reach.fraction);
        if context.mesh.strangers() > 0 {
            window += SEEK;
        }
        let soonest = context.now + window;
        window += 2 * demand.round_trip;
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
        context
            .timers
            .set(Timer::AuctionCloses(self.job), book.deadline());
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
            seats,
            book,
            turnout: Turnout::new(id, reach, bids_wanted),
            devices: BTreeMap::new(),
            expires: offer.expires,
            opened: context.now,
            soonest,
            has_premiums: !nonce.0[31].is_multiple_of(LEVEL_ONE_IN),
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
    /// auction has enough bids now.
    pub fn on_bid(
        &mut self,
        context: &mut Context,
        bidder: PeerId,
        id: Hash,
        bid: &Bid,
        eligibility: Eligibility,
    ) -> bool {
        let is_late = self
            .open
            .as_ref()
            .is_none_or(|auction| auction.offer != bid.offer);
        let mut auctions = self.open.iter_mut().chain(&mut self.past);
        let Some(auction) = auctions
            .find(|auction| auction.offer == bid.offer)
            .filter(|_| eligibility != Eligibility::Unfit)
        else {
            return false;
        };
        let prefix = context.mesh.prefix_of(&bidder);
        self.refusals.remove(&bidder);
        auction.turnout.on_bid(bidder, prefix);
        let premium = if auction.has_premiums {
            context.measures.premium(&bidder)
        } else {
            0
        };
        let sealed = SealedBid {
            bidder,
            bid: id,
            price: bid.price,
            delivery_ppm: context.reputation.delivery_ppm(&bidder) / 100 * (100 + premium),
            prefix,
        };
        match eligibility {
            Eligibility::Distrusted => auction.book.turn_away(bidder, Standing::Distrusted),
            Eligibility::Employed | Eligibility::Unfit => {}
            Eligibility::Eligible => {
                let is_new = !auction.book.holds(&bidder);
                // The book keeps the reason for its answer.
                let _ = auction.book.on_bid(context.now, sealed);
                if is_new {
                    auction.measure(context, bidder);
                }
                if is_new && auction.book.holds(&bidder) {
                    let device = Device {
                        slots: bid.slots,
                        arch: bid.arch,
                        speed: 0,
                    };
                    auction.devices.insert(bidder, device);
                }
            }
        }
        if is_late {
            // The others got their answer when the auction closed.
            auction.answer(context, bidder);
            if eligibility == Eligibility::Eligible && auction.book.entries().len() < auction.seats
            {
                self.hurry(context);
            }
            return false;
        }
        if !auction.book.entries().is_empty() {
            // A slow peer, or one that feigns it, must not keep those waiting that have bid.
            let at = auction.soonest.max(context.now + lottery::ROUND);
            context
                .timers
                .set_sooner(Timer::AuctionCloses(self.job), at);
        }
        auction.book.is_full()
    }

    /// Closes the open auction. A winner learns how it went with its [lease](Self::grant), and the
    /// others by [`announce`](Self::announce).
    pub fn close(&mut self, context: &mut Context) -> Option<Closed> {
        let mut auction = self.open.take()?;
        context.timers.cancel(Timer::AuctionCloses(self.job));
        let clearing = auction.book.close();
        let winner = |seat: &auction::Seat| Winner {
            worker: seat.bidder,
            price: seat.price,
            device: auction
                .devices
                .get(&seat.bidder)
                .copied()
                .unwrap_or_default(),
        };
        let closed = Closed {
            award: Award {
                offer: auction.offer,
                closed: context.now,
                seats: auction.seats,
                winners: clearing.winners.iter().map(winner).collect(),
            },
            bids: auction.book.entries().len(),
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
            .connected()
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
            self.award = Some(award);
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
            && context.mesh.is_connected(&worker)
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
