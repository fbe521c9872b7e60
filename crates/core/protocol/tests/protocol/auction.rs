//! Auctions: which bids count, what seats pay, who gets them, and which lies a bidder can find.
//! specs/protocol/auction.md.

use crate::offers::open_offer;
use core::time::Duration;
use pocketmesh_protocol::compute::market::auction::{
    Book, Cheat, Clearing, Device, NEWCOMER_PPM, PRICE_MAX, PriceList, SealedBid, Terms, check,
    co_fetchers, nonce_hash, price_of, score,
};
use pocketmesh_types::{Hash, Instant, OfferId, PeerId, Prefix, Price, UnixTime, limits};
use pocketmesh_wire::message::{Closing, Offer, Pricing, Standing};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use std::collections::BTreeSet;

const CLOSES: Duration = Duration::from_millis(400);
const OPENED: Instant = Instant(1_000_000);
const OWN: Price = Price(100);
const CEILING: Price = Price(1_000);

pub fn peer(number: u64) -> PeerId {
    PeerId(Hash::of_parts("test peer", &[&number.to_le_bytes()]).0)
}

fn nonce(number: u64) -> Hash {
    Hash::of_parts("test nonce", &[&number.to_le_bytes()])
}

fn bid(number: u64, ask: u64) -> SealedBid {
    let bidder = peer(number);
    SealedBid {
        bidder,
        bid: Hash::of_parts("test bid", &[&bidder.0, &ask.to_le_bytes()]),
        ask: Price(ask),
        delivery_ppm: NEWCOMER_PPM,
        prefix: None,
        device: Device::default(),
    }
}

fn bids(asks: &[u64]) -> Vec<SealedBid> {
    (0..).zip(asks).map(|(at, &ask)| bid(at, ask)).collect()
}

fn behind(address: u8, bid: SealedBid) -> SealedBid {
    let prefix = Some(Prefix::V4([address; 3]));
    SealedBid { prefix, ..bid }
}

fn offer(round: u64, seats: u16) -> Offer {
    Offer {
        ceiling: CEILING,
        seats,
        nonce_hash: nonce_hash(&nonce(round)),
        ..open_offer(0, UnixTime(0))
    }
}

fn book(round: u64, seats: u16, bids: &[SealedBid]) -> Book {
    let terms = Terms::of(OfferId::default(), &offer(round, seats));
    let mut book = Book::new(nonce(round), terms, OPENED, CLOSES);
    for bid in bids {
        let _ = book.on_bid(OPENED, *bid);
    }
    book
}

/// The first auction of a job that needs one worker at least.
fn closed(round: u64, seats: u16, bids: &[SealedBid]) -> (Book, Clearing) {
    let mut book = book(round, seats, bids);
    let clearing = book.close(&PriceList::of(book.bids(), OWN), 1);
    (book, clearing)
}

fn pay(clearing: &Clearing, bidder: PeerId) -> Option<u64> {
    let seat = clearing.winners.iter().find(|it| it.bid.bidder == bidder);
    seat.map(|seat| seat.price.0)
}

/// What each bidder is paid if there are seats for all.
fn prices(bids: &[SealedBid]) -> Vec<Option<u64>> {
    let (_, clearing) = closed(0, 512, bids);
    bids.iter().map(|bid| pay(&clearing, bid.bidder)).collect()
}

struct TestRng(ChaCha8Rng);

impl TestRng {
    fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    /// A number from `least` to `most`.
    fn range(&mut self, least: u64, most: u64) -> u64 {
        least + self.0.next_u64() % (most - least + 1)
    }

    fn shuffle<T>(&mut self, list: &mut [T]) {
        for end in (1..list.len()).rev() {
            list.swap(end, self.range(0, end as u64) as usize);
        }
    }
}

// Which bids count.

#[test]
fn a_bid_counts_once_until_the_deadline_and_within_the_ceiling() {
    let mut book = book(0, 9, &[]);
    let last = OPENED + (CLOSES - Duration::from_micros(1));
    assert_eq!(book.on_bid(last, bid(0, 100)), Ok(()));
    assert_eq!(book.on_bid(last, bid(0, 100)), Ok(()), "delivered twice");
    assert_eq!(book.on_bid(last, bid(0, 99)), Err(Standing::SecondBid));
    assert_eq!(
        book.on_bid(last, bid(1, 1_001)),
        Err(Standing::AboveCeiling)
    );
    assert_eq!(book.on_bid(last, bid(1, 1_000)), Ok(()), "it was lowered");
    assert_eq!(book.on_bid(OPENED + CLOSES, bid(2, 1)), Err(Standing::Late));
    assert_eq!(book.bids(), [bid(0, 100), bid(1, 1_000)]);
    assert_eq!(book.closing_for(&peer(0)), None, "it is still open");
}

#[test]
fn a_flood_of_early_names_takes_no_other_groups_place() {
    let flood = (0..5_000).map(|name| behind(1, bid(name, 1)));
    let others = (5_000..5_100).map(|name| bid(name, 100));
    let book = book(0, 9, &Vec::from_iter(flood.chain(others)));
    assert_eq!(book.bids().len(), limits::BIDS_PER_OFFER_MAX);
    assert_eq!(book.groups(), 101);
}

#[test]
fn the_order_of_the_bids_makes_no_difference() {
    let mut rng = TestRng::new(2);
    for (round, count) in [(0, 3), (1, 40), (2, 300)] {
        let mut bids = random_bids(&mut rng, count);
        let (_, first) = closed(round, 20, &bids);
        rng.shuffle(&mut bids);
        assert_eq!(closed(round, 20, &bids).1, first);
    }
}

// Prices.

#[test]
fn a_price_can_be_recovered_from_its_score() {
    let mut rng = TestRng::new(1);
    for _ in 0..20_000 {
        let most = 1 << rng.range(0, 44);
        let price = Price(rng.range(0, most).min(PRICE_MAX.0));
        let ppm = rng.range(1, 1_000_000) as u32;
        assert_eq!(
            price_of(score(price, ppm), ppm),
            price,
            "with a chance of {ppm} in a million"
        );
    }
    assert_eq!(price_of(score(PRICE_MAX, 1), 1), PRICE_MAX);
    assert_eq!(
        score(Price(PRICE_MAX.0 + 1), 1),
        u64::MAX,
        "the first score that saturates"
    );
}

#[test]
fn a_price_is_a_quarter_above_the_median_of_the_others_and_the_requester() {
    assert_eq!(prices(&bids(&[100; 3])), [Some(125); 3]);
    assert_eq!(prices(&bids(&[1])), [Some(125)]);
    assert_eq!(
        prices(&bids(&[99, 110, 120, 137, 1_000])),
        [Some(150), Some(150), Some(137), Some(137), None]
    );
    assert_eq!(prices(&bids(&[900; 3])), [Some(1_000); 3], "the ceiling");
}

#[test]
fn of_two_medians_the_one_nearer_to_the_requesters_price_counts() {
    assert_eq!(prices(&bids(&[1, 120, 160, 200]))[0], Some(150));
    assert_eq!(prices(&bids(&[1, 20, 40, 80]))[0], Some(100));
}

#[test]
fn one_bid_neither_raises_the_price_nor_makes_an_honest_worker_too_dear() {
    for honest in 1..=8 {
        for ask in [0, 1, 99, 126, 800, CEILING.0] {
            let all = bids(&[[100].repeat(honest), vec![ask]].concat());
            let (book, clearing) = closed(0, 9, &all);
            for bid in &all[..honest] {
                assert_eq!(pay(&clearing, bid.bidder), Some(125), "{all:?}");
                let told = book.closing_for(&bid.bidder).unwrap();
                assert_eq!(check(&offer(0, 9), &told, bid.bid, bid.ask), Ok(Price(125)));
            }
            let of_other = pay(&clearing, all[honest].bidder);
            assert_eq!(of_other, (ask <= 125).then_some(125), "{all:?}");
        }
    }
}

#[test]
fn many_keys_at_one_address_are_one_entry_and_do_not_set_their_own_price() {
    let mut all = bids(&[100; 3]);
    all.extend((3..35).map(|name| behind(1, bid(name, 1_000))));
    all.push(behind(1, bid(35, 120)));
    let paid = prices(&all);
    assert_eq!(paid[..3], [Some(125); 3]);
    assert_eq!(paid[3..], [[None].repeat(32), vec![Some(125)]].concat());
}

#[test]
fn a_record_moves_the_pay_but_locks_nobody_out_at_the_usual_price() {
    let with = |number, delivery_ppm| SealedBid {
        delivery_ppm,
        ..bid(number, 100)
    };
    let mut all = bids(&[100; 4]);
    all.extend([with(4, 990_000), with(5, 100_000)]);
    assert_eq!(prices(&all)[3..], [Some(125), Some(137), Some(111)]);

    let mut among_the_best = Vec::from_iter((0..5).map(|number| with(number, 990_000)));
    among_the_best.push(with(5, 100_000));
    assert_eq!(prices(&among_the_best)[5], Some(101));
    for round in 0..20 {
        let (_, clearing) = closed(round, 5, &among_the_best);
        assert_eq!(pay(&clearing, peer(5)), None, "it is last in the lot");
        assert_eq!(clearing.favoured.len(), 5);
    }
}

#[test]
fn a_dear_bidder_gets_what_it_asks_only_if_the_job_needs_it() {
    let all = bids(&[100, 100, 100, 900, 500]);
    let paid = |needed| {
        let clearing = book(0, 9, &all).close(&PriceList::of(&all, OWN), needed);
        let dear = clearing.winners.into_iter().filter(|seat| seat.is_dear);
        Vec::from_iter(dear.map(|seat| seat.price.0))
    };
    assert_eq!([3, 4, 5].map(paid), [vec![], vec![500], vec![500, 900]]);
}

/// Some bidders share an address, and some have a record.
fn random_bids(rng: &mut TestRng, count: u64) -> Vec<SealedBid> {
    let random = |number| {
        let bid = SealedBid {
            delivery_ppm: rng.range(70, 99) as u32 * 10_000,
            ..bid(number, rng.range(20, 300))
        };
        match rng.range(0, 9) {
            address @ 0..2 => behind(address as u8, bid),
            _ => bid,
        }
    };
    (0..count).map(random).collect()
}

/// The first bidder's pay for a gigafuel. If it is not hired at once, it may bid alone in a later
/// auction of the job, with any of these prices.
fn best_pay(round: u64, seats: u16, all: &[SealedBid], later: &[u64]) -> Option<u64> {
    let (_, first) = closed(round, seats, all);
    let list = PriceList::of(all, OWN);
    let again = |&ask| {
        let ask = Price(ask);
        let mut alone = book(round + 1, 1, &[SealedBid { ask, ..all[0] }]);
        pay(&alone.close(&list, 0), all[0].bidder)
    };
    pay(&first, all[0].bidder).or_else(|| later.iter().filter_map(again).max())
}

#[test]
fn no_worker_earns_more_by_asking_above_its_cost() {
    let mut rng = TestRng::new(3);
    let mut hired = 0;
    for round in 0..1_000 {
        let count = rng.range(4, 30);
        let mut all = random_bids(&mut rng, count);
        let seats = rng.range(1, 2 * count) as u16;
        let cost = all[0].ask.0;
        let honest = best_pay(round, seats, &all, &[cost]);
        hired += u32::from(honest.is_some());
        let higher = [
            cost + 1,
            cost * 11 / 10,
            cost * 13 / 10,
            2 * cost,
            CEILING.0,
        ];
        for ask in higher {
            all[0].ask = Price(ask);
            let greedy = best_pay(round, seats, &all, &higher);
            assert!(greedy <= honest, "{greedy:?} for {ask}, in {all:?}");
        }
    }
    assert!(hired > 500, "{hired}");
}

// The lot.

#[test]
fn neither_a_low_price_nor_more_keys_win_the_lot_more_often() {
    let mut all = Vec::from_iter((0..16).map(|number| bid(number, 100)));
    all.extend((16..19).map(|number| bid(number, 1)));
    all.extend((19..51).map(|number| behind(1, bid(number, 99))));
    let mut wins = [0; 20];
    for round in 0..2_000 {
        for seat in closed(round, 5, &all).1.winners {
            let number = all.iter().position(|bid| *bid == seat.bid).unwrap();
            wins[number.min(19)] += 1;
        }
    }
    // A quarter of 2,000 each, give or take four standard deviations.
    assert!(wins.iter().all(|it| (422..578).contains(it)), "{wins:?}");
}

#[test]
fn further_devices_of_a_group_get_the_seats_that_other_groups_leave() {
    let mut all = bids(&[100; 3]);
    all.extend((3..13).map(|number| behind(1, bid(number, 100))));
    let (_, clearing) = closed(0, 7, &all);
    let groups = BTreeSet::from_iter(clearing.winners.iter().map(|it| it.bid.group()));
    assert_eq!((clearing.winners.len(), groups.len()), (7, 4));
}

// What a bidder checks.

/// The answers to twelve bidders, of whom two are too dear and six are hired.
fn answers() -> Vec<(SealedBid, Closing)> {
    let all = bids(&[[100].repeat(10), vec![126, 1_000]].concat());
    let (book, _) = closed(0, 6, &all);
    let answer = |bid: SealedBid| (bid, book.closing_for(&bid.bidder).unwrap());
    all.into_iter().map(answer).collect()
}

fn answer(standing: Standing) -> (SealedBid, Closing) {
    let mut all = answers().into_iter();
    all.find(|(_, told)| told.standing == standing).unwrap()
}

fn checked((bid, told): &(SealedBid, Closing)) -> Result<Price, Cheat> {
    check(&offer(0, 6), told, bid.bid, bid.ask)
}

#[test]
fn each_bidder_learns_its_reason_its_price_and_who_works_beside_it() {
    let all = answers();
    let count = |standing| all.iter().filter(|it| it.1.standing == standing).count();
    let standings = [Standing::Won, Standing::NotDrawn, Standing::TooDear];
    assert_eq!(standings.map(count), [6, 4, 2]);
    for answer @ (bid, told) in &all {
        assert_eq!(checked(answer), Ok(bid.ask.max(Price(125))));
        let beside = co_fetchers(told, &bid.bidder).len();
        assert_eq!(beside, if told.standing == Standing::Won { 5 } else { 0 });
    }
}

#[test]
fn a_bidder_finds_each_lie_about_its_bid() {
    let with = |change: fn(&mut Closing)| {
        let mut answer = answer(Standing::NotDrawn);
        change(&mut answer.1);
        checked(&answer).unwrap_err()
    };
    assert_eq!(with(|it| it.nonce = nonce(1)), Cheat::OtherNonce);
    assert_eq!(with(|it| it.pricing = None), Cheat::NoPricing);
    assert_eq!(
        with(|it| it.pricing.as_mut().unwrap().bid = nonce(1)),
        Cheat::OtherBid
    );
    let (listed, right) = (113, 112);
    assert_eq!(
        with(|it| it.pricing.as_mut().unwrap().score += 1),
        Cheat::WrongScore { listed, right }
    );
    assert_eq!(
        with(|it| it.standing = Standing::TooDear),
        Cheat::NotTooDear(Price(125))
    );
    assert_eq!(
        with(|it| it.standing = Standing::AboveCeiling),
        Cheat::NotAboveCeiling
    );
}

#[test]
fn no_answer_makes_a_bidder_panic() {
    let mut rng = TestRng::new(7);
    for _ in 0..10_000 {
        let ask = rng.range(0, u64::MAX - 1) >> rng.range(0, 63);
        let bid = bid(0, ask);
        let told = answer_of_anything(&mut rng, &bid);
        let due = checked(&(bid, told));
        assert!(due.is_ok_and(|due| due >= bid.ask), "{due:?}");
    }
}

fn answer_of_anything(rng: &mut TestRng, bid: &SealedBid) -> Closing {
    let delivery_ppm = rng.range(0, 2_000_000) as u32;
    let others = (0..rng.range(0, 3)).map(|_| rng.range(0, u64::MAX - 1));
    Closing {
        offer: OfferId::default(),
        nonce: nonce(0),
        standing: Standing::Won,
        pricing: Some(Pricing {
            bid: bid.bid,
            score: score(bid.ask, delivery_ppm),
            delivery_ppm,
            others: others.collect(),
            winners: Vec::new(),
        }),
    }
}
