//! Whom a job hires over all of its auctions, and what it pays. specs/protocol/auction.md.

use crate::{
    auditing::audited_by,
    world::{World, job, millis, seconds},
};
use pocketmesh_protocol::{End, Inputs, compute::Event};
use pocketmesh_types::{Auditors, Credits, JobId, PeerId, Prefix, Price};
use pocketmesh_wire::Message;

fn mesh(asks: &[u64]) -> (World, PeerId, Vec<PeerId>) {
    let (mut world, requester, workers) = World::mesh(1, asks.len());
    for (&worker, &ask) in workers.iter().zip(asks) {
        world.node_mut(worker).ask = Price(ask);
    }
    world.refit(&workers, seconds(1), 1);
    (world, requester, workers)
}

fn prices(world: &World, requester: PeerId) -> Vec<u64> {
    let leases = world.events_of(requester).filter_map(|event| match event {
        Event::Leased { price, .. } => Some(price.0),
        _ => None,
    });
    leases.collect()
}

fn dear_price(world: &World, requester: PeerId, job: JobId) -> Option<Price> {
    let reputation = world.peer(requester).reputation();
    world.shown(requester, job).summary(reputation).dear_price
}

#[test]
fn a_worker_that_is_too_dear_is_not_hired_by_a_later_auction() {
    let (mut world, requester, _) = mesh(&[100, 100, 100, 100, 100, 1_000]);
    let id = world.run_right(requester, &job("many", 400, 1), seconds(600));
    assert!(world.offers(requester) > 1);
    assert_eq!(prices(&world, requester), [125; 5]);
    assert_eq!(dear_price(&world, requester, id), None);
}

#[test]
fn a_second_bidder_does_not_move_the_price_of_the_first() {
    for (ask, hired) in [(800, 1), (1, 2)] {
        let (mut world, requester, _) = mesh(&[100, ask]);
        world.run_right(requester, &job("two", 20, 1), seconds(600));
        assert_eq!(prices(&world, requester), [125].repeat(hired));
    }
}

#[test]
fn a_dear_worker_is_hired_if_nobody_else_can_take_the_job_and_the_owner_is_told() {
    let (mut world, requester, _) = mesh(&[700]);
    let id = world.run_right(requester, &job("alone", 4, 1), seconds(60));
    assert_eq!(prices(&world, requester), [700]);
    assert_eq!(dear_price(&world, requester, id), Some(Price(700)));
    let is_told = |event: &Event| matches!(event, Event::HiredDear { .. });
    assert_eq!(world.events(requester, is_told), 1);
}

#[test]
fn it_is_not_hired_if_the_requester_can() {
    let (mut world, requester, _) = mesh(&[700]);
    world.node_mut(requester).speed = seconds(1);
    let id = world.submit_here(requester, &job("here", 100, 1), Inputs::None, 1);
    world.complete(requester, id, seconds(120));
    assert!(world.offers(requester) > 0);
    assert!(prices(&world, requester).is_empty());
}

#[test]
fn a_dear_first_bidder_does_not_set_the_price_of_later_ones() {
    let (mut world, requester, _) = mesh(&[700]);
    let id = world.submit_plain(requester, &job("later", 100, 1));
    world.run_for(seconds(3));
    let later = world.add_honest(1, 1);
    world.connect_all(requester, &later);
    world.complete(requester, id, seconds(600));
    assert_eq!(prices(&world, requester), [700, 125]);
}

#[test]
fn prices_are_set_anew_when_nobody_works_for_them_any_more() {
    let (mut world, requester, workers) = mesh(&[100, 100, 100, 100, 400, 400, 400]);
    let id = world.submit_plain(requester, &job("left", 60, 1));
    world.run_for(seconds(3));
    workers[..4].iter().for_each(|&it| world.kill(it));
    world.complete(requester, id, seconds(600));
    assert_eq!(
        prices(&world, requester),
        [125, 125, 125, 125, 500, 500, 500]
    );
    assert_eq!(dear_price(&world, requester, id), Some(Price(500)));
}

#[test]
fn an_auction_waits_for_every_neighbour_but_no_longer_than_a_round() {
    for (is_one_silent, within) in [(false, 0..300), (true, 1_000..1_100)] {
        let (mut world, requester, workers) = mesh(&[[100].repeat(80), vec![2_000]].concat());
        if is_one_silent {
            world.lose = |message| matches!(message, Message::NoBid(_));
        }
        let id = world.submit_plain(requester, &job("all", 2, 1));
        world.run_for(seconds(2));
        let first = world.shown(requester, id).auctioned()[0];
        assert_eq!(first.bids, workers.len() - 1);
        assert!(within.contains(&first.open_for.as_millis()), "{first:?}");
    }
}

#[test]
fn a_winner_that_is_away_at_the_close_keeps_its_group() {
    let (mut world, requester, workers) = mesh(&[100, 100, 100, 2_000]);
    for &worker in &workers[..2] {
        world.node_mut(worker).prefix = Some(Prefix::V4([8; 3]));
        world.restart(worker, millis(1));
    }
    world.lose = |message| matches!(message, Message::NoBid(_));
    let id = world.submit_plain(requester, &job("away", 40, 1));
    world.run_for(millis(600));
    world.disconnect(requester, workers[0]);
    world.run_for(millis(600));
    let census = world.shown(requester, id).roster().census();
    assert_eq!((census.workers, census.groups), (3, 2));
}

#[test]
fn a_budget_that_covers_what_workers_ask_brings_a_whole_result() {
    let run = |budget| {
        let (mut world, requester, _) = mesh(&[100; 3]);
        world.node_mut(requester).speed = seconds(1);
        let mut job = job("short budget", 100, 1);
        job.limits.fuel.0 = 2_000_000;
        job.budget = budget;
        let id = world.submit_plain(requester, &job);
        let end = world.finish(requester, id, seconds(600));
        let view = world.shown(requester, id);
        let owed: u128 = view.workers().iter().map(|row| row.owed.0).sum();
        (end, view.counts().own_runs, owed)
    };
    let (_, own_runs, owed) = run(None);
    assert_eq!(own_runs, 0);
    let (end, own_runs, _) = run(Some(Credits(owed * 84 / 100)));
    assert_eq!(end, End::Complete);
    assert!((15..=22).contains(&own_runs), "{own_runs}");
    assert_eq!(run(Some(Credits(owed / 2))).0, End::Partial);
}

#[test]
fn the_first_auction_hires_the_checkers_too() {
    let (mut world, requester, _) = mesh(&[100; 60]);
    world.node_mut(requester).speed = seconds(30);
    let job = audited_by(Auditors::Auto, "checkers", 20);
    let id = world.submit_here(requester, &job, Inputs::None, 4);
    world.complete(requester, id, seconds(600));
    assert!(world.shown(requester, id).auctioned()[0].leases > 40);
}
