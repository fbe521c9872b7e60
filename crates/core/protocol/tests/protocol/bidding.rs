//! The worker's side of the market: for which offers it bids, and when. specs/protocol/bidding.md.

use crate::world::{World, contact_of, job, millis, model::Behaviour, seconds};
use pocketmesh_protocol::{End, Input, compute::Event};
use pocketmesh_types::{PeerId, PerGib, Prefix, Price};
use pocketmesh_wire::message::{Bid, Standing};

fn bids(world: &World, worker: PeerId) -> u64 {
    world.peer(worker).bidding().bid
}

fn answers(world: &World, worker: PeerId) -> Vec<(Standing, bool)> {
    let events = world.events_of(worker).filter_map(|event| match event {
        Event::BidAnswered {
            standing, honest, ..
        } => Some((*standing, *honest)),
        _ => None,
    });
    events.collect()
}

#[test]
fn offers_that_do_not_fit_are_not_bid_for() {
    let fits = job("count", 10, 1);
    let (mut too_cheap, mut too_large) = (fits.clone(), fits.clone());
    too_cheap.max_price = Price(99);
    too_large.limits.memory = 9 << 30;
    for (job, wanted) in [(fits, 1), (too_cheap, 0), (too_large, 0)] {
        let (mut world, requester, workers) = World::mesh(80, 1);
        world.submit_plain(requester, &job);
        world.run_for(millis(300));
        assert_eq!(bids(&world, workers[0]), wanted);
        assert_eq!(world.peer(workers[0]).bidding().heard, 1);
    }
}

#[test]
fn a_worker_with_a_floor_for_bytes_bids_only_where_they_are_paid() {
    for (per_gib, wanted) in [(0, 0), (9, 0), (10, 1)] {
        let (mut world, requester, workers) = World::mesh(80, 1);
        world.node_mut(workers[0]).floor_per_gib = PerGib(10);
        world.restart(workers[0], millis(1));
        let mut job = job("count", 10, 1);
        job.per_gib = PerGib(per_gib);
        world.submit_plain(requester, &job);
        world.run_for(millis(500));
        assert_eq!(bids(&world, workers[0]), wanted, "{per_gib}");
    }
}

#[test]
fn a_device_that_may_not_work_does_not_bid() {
    let (mut world, requester, workers) = World::mesh(81, 1);
    world.tell(workers[0], Input::DeviceChanged { slots: 0 });
    let id = world.submit_plain(requester, &job("count", 10, 1));
    world.run_for(seconds(10));
    assert_eq!(bids(&world, workers[0]), 0);
    world.tell(workers[0], Input::DeviceChanged { slots: 1 });
    assert_eq!(
        world.finish(requester, id, seconds(60)),
        End::Complete,
        "it hears the next offer"
    );
}

#[test]
fn a_busy_worker_does_not_bid() {
    let (mut world, requester, workers) = World::mesh(82, 1);
    world.node_mut(workers[0]).speed = seconds(10);
    world.tell(workers[0], Input::DeviceChanged { slots: 1 });
    for name in ["a", "b", "c", "d", "e", "f"] {
        world.submit_plain(requester, &job(name, 50, 1));
        world.run_for(seconds(1));
    }
    assert_eq!(world.peer(workers[0]).load().0, 4, "four leases a slot");
}

#[test]
fn requesters_that_answer_no_bid_take_few_and_none_from_an_honest_one() {
    let time_of = |mutes: usize| {
        let (mut world, requester, workers) = World::mesh(83, 4);
        let mutes: Vec<PeerId> = (0..mutes)
            .map(|_| world.add(Behaviour::NeverAnswers, 0))
            .collect();
        for &mute in &mutes {
            world.connect_all(mute, &workers);
        }
        for second in 0..30 {
            for &mute in &mutes {
                for name in ["one", "other"] {
                    world.submit_plain(mute, &job(&format!("{name} {second} {mute}"), 50, 1));
                }
            }
            world.run_for(seconds(1));
        }
        let taken = |mute: &PeerId| world.node(*mute).heard.get("bid").copied().unwrap_or(0);
        // Two slots are free, so a worker bids twice at first. Each unanswered bid then occupies
        // its place for at least ten seconds.
        assert!(
            mutes.iter().map(taken).all(|bids| bids <= 4 * 5),
            "{:?}",
            mutes.iter().map(taken).collect::<Vec<_>>()
        );
        let begun = world.now();
        world.run_complete(requester, &job("count", 100, 1), seconds(60));
        assert_eq!(
            world.node(requester).heard.get("bid"),
            Some(&4),
            "every worker has bid at once"
        );
        world.now().since(begun)
    };
    let (alone, beside) = (time_of(0), time_of(6));
    assert!(beside <= alone * 3 / 2, "{beside:?}, and {alone:?} alone");
}

#[test]
fn an_offer_that_finds_no_room_is_bid_for_when_there_is_some() {
    let (mut world, requester, workers) = World::mesh(90, 1);
    world.tell(workers[0], Input::DeviceChanged { slots: 1 });
    // The first bid takes the slot. A stranger may have only one open bid, so its other offers wait
    // for the answer.
    for name in ["a", "b", "c"] {
        world.submit_plain(requester, &job(name, 5, 1));
    }
    world.run_for(millis(500));
    assert_eq!(bids(&world, workers[0]), 3);
    assert_eq!(world.offers(requester), 3, "each was offered once");
}

#[test]
fn one_requester_with_many_jobs_does_not_keep_others_from_having_a_lease() {
    let (mut world, requester, workers) = World::mesh(91, 1);
    let other = world.add(Behaviour::Honest, 0);
    world.connect(other, workers[0]);
    world.tell(workers[0], Input::DeviceChanged { slots: 1 });
    for name in ["long a", "long b", "long c", "long d", "long e"] {
        world.submit_plain(requester, &job(name, 50, 1));
        world.run_for(seconds(1));
    }
    assert_eq!(world.peer(workers[0]).load().0, 4, "four leases a slot");
    world.run_complete(other, &job("count", 10, 1), seconds(5));
}

#[test]
fn a_strangers_tasks_may_not_exceed_this_devices_time_limit() {
    for (minutes, wanted) in [(10, 1), (11, 0)] {
        let (mut world, requester, workers) = World::mesh(92, 1);
        let mut job = job("count", 10, 1);
        job.limits.wall_ms = minutes * 60_000;
        world.submit_plain(requester, &job);
        world.run_for(millis(500));
        assert_eq!(bids(&world, workers[0]), wanted, "{minutes}");
    }
}

#[test]
fn a_late_bid_is_ignored_and_its_bidder_told_so() {
    let (mut world, requester, workers) = World::mesh(84, 2);
    let id = world.submit_plain(requester, &job("count", 500, 1));
    world.run_for(seconds(1));
    let late = world.add(Behaviour::Honest, 1);
    world.connect(requester, late);
    let expires = world.wall() + seconds(30);
    let bid = Bid {
        offer: world.first_bid(workers[0]),
        price: Price(1),
        slots: 1,
        speed: 0,
        expires,
        ext: Default::default(),
    };
    world.send(late, requester, bid);
    world.run_for(millis(100));
    assert_eq!(
        world.node(late).heard.get("closing"),
        Some(&1),
        "it learns that it is late"
    );
    assert!(!world.has_lease(requester, id, late));
}

#[test]
fn every_bidder_learns_how_it_went_and_can_check_it() {
    let (mut world, requester, workers) = World::mesh(85, 12);
    world.submit_plain(requester, &job("count", 4, 2));
    world.run_for(seconds(1));
    for &worker in &workers {
        let answers = answers(&world, worker);
        assert_eq!(answers.len(), 1);
        assert!(answers[0].1, "the result can be recomputed");
    }
    let won = workers
        .iter()
        .filter(|&&worker| answers(&world, worker)[0].0 == Standing::Won)
        .count();
    assert_eq!(won, 8);
}

#[test]
fn one_public_prefix_has_one_seat_of_a_task() {
    let (mut world, requester, _) = World::mesh(86, 0);
    let workers = world.add_honest(6, 2);
    for &worker in &workers {
        world.node_mut(worker).prefix = Some(Prefix::V4([8, 8, 8]));
        world.connect(requester, worker);
    }
    let other = world.add(Behaviour::Honest, 2);
    world.connect(requester, other);
    let id = world.run_right(requester, &job("count", 200, 2), seconds(120));
    for task in world.finals(requester, id).values() {
        assert!(
            task.workers.contains(&other),
            "no task has two seats behind one prefix"
        );
    }
}

/// A mesh of `peers` in which the requester is connected to the first `connected` ones, and the
/// others to nobody.
fn sparse(seed: u64, peers: usize, connected: usize) -> (World, PeerId, Vec<PeerId>) {
    let mut world = World::new(seed);
    let requester = world.add(Behaviour::Honest, 0);
    let workers = world.add_honest(peers, 2);
    world.connect_all(requester, &workers[..connected]);
    let contacts = vec![contact_of(requester)];
    world.tell(requester, Input::Mesh { peers, contacts });
    (world, requester, workers)
}

#[test]
fn strangers_connect_in_order_to_bid() {
    let (mut world, requester, workers) = sparse(86, 40, 2);
    world.run_complete(requester, &job("count", 400, 2), seconds(120));
    let worked = |worker: &&PeerId| world.runs_at(**worker) > 0;
    assert!(
        workers[2..].iter().filter(worked).count() > 10,
        "most of the work is done by strangers"
    );
}

#[test]
fn in_a_large_mesh_an_offer_goes_to_a_part_of_it_and_brings_as_many_bids_as_wanted() {
    let (mut world, requester, workers) = sparse(87, 4_000, 10);
    let id = world.submit_plain(requester, &job("count", 40, 2));
    world.run_until(world.now() + seconds(8), |world| {
        world
            .events_of(requester)
            .any(|event| matches!(event, Event::AuctionClosed { .. }))
    });
    let heard = workers
        .iter()
        .filter(|&&worker| world.peer(worker).bidding().heard > 0)
        .count();
    let bid = workers
        .iter()
        .filter(|&&worker| bids(&world, worker) > 0)
        .count();
    assert!(
        (100..1_000).contains(&heard),
        "{heard} of 4,000 heard the offer"
    );
    assert!((40..160).contains(&bid), "{bid} bid for it");
    world.complete(requester, id, seconds(120));
}

#[test]
fn a_requester_that_cannot_be_reached_does_not_keep_a_worker_from_bidding() {
    let (mut world, requester, workers) = World::mesh(88, 1);
    let far = world.add(Behaviour::Honest, 0);
    let (peers, contacts) = (40, vec![contact_of(requester)]);
    world.tell(far, Input::Mesh { peers, contacts });
    for name in ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"] {
        world.submit_plain(far, &job(name, 50, 1));
    }
    world.run_for(seconds(1));
    let id = world.submit_plain(requester, &job("busy", 10, 1));
    world.run_for(millis(500));
    assert_eq!(
        bids(&world, workers[0]),
        1,
        "it searches for the others, and bids for the connected one"
    );
    world.complete(requester, id, seconds(5));
}

#[test]
fn a_worker_reconnects_to_a_lost_requester_at_the_offers_contacts() {
    let (mut world, requester, workers) = sparse(89, 1, 1);
    let id = world.submit_plain(requester, &job("count", 400, 1));
    world.run_for(seconds(2));
    assert!(world.peer(workers[0]).load().0 > 0, "it has a lease");
    world.disconnect(requester, workers[0]);
    world.complete(requester, id, seconds(60));
    let leases = world
        .events_of(requester)
        .filter(|event| matches!(event, Event::Leased { .. }));
    assert_eq!(leases.count(), 1, "the lease has outlived the connection");
}
