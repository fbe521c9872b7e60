//! What a job waits for, as its requester sees it, and its deadline. specs/protocol/jobs.md §1
//! and §11.

use crate::{
    execution::config,
    offers::offer,
    world::{World, job, millis, model::Behaviour, seconds},
};
use pocketmesh_ledger::priority::Unpaid;
use pocketmesh_protocol::{
    End, Input, Inputs, JobOptions,
    compute::{
        market::{demand::Market, turns::Turns},
        status::{Refused, WaitReason},
    },
    context::Context,
};
use pocketmesh_types::{JobId, JobSpec, NoBidReason, PeerId, PerGib, Price, limits};
use std::collections::BTreeMap;

fn reason(world: &World, requester: PeerId, job: JobId) -> Option<WaitReason> {
    world.peer(requester).wait_of(&job).map(|wait| wait.reason)
}

/// Makes a worker or a job such that the worker does not bid.
type Spoil = fn(&mut World, PeerId, &mut JobSpec);

#[test]
fn requester_and_worker_learn_why_nobody_bids() {
    let restart = |world: &mut World, worker| world.restart(worker, millis(1));
    let cases: [(NoBidReason, Option<u64>, Spoil); 8] = [
        (NoBidReason::Paused, None, |world, worker, _| {
            world.tell(worker, Input::DeviceChanged { slots: 0 })
        }),
        (NoBidReason::DiskFull, None, |world, worker, _| {
            world.tell(worker, Input::DiskFull(true))
        }),
        (NoBidReason::JournalFailed, None, |world, worker, _| {
            let reason = "a test".into();
            world.tell(worker, Input::CreditFailed { reason })
        }),
        (NoBidReason::PriceTooLow, Some(100), |_, _, job| {
            job.max_price = Price(99)
        }),
        (
            NoBidReason::BytesPriceTooLow,
            Some(10),
            |world, worker, _| world.node_mut(worker).floor_per_gib = PerGib(10),
        ),
        (NoBidReason::MemoryTooLarge, Some(8 << 30), |_, _, job| {
            job.limits.memory = 9 << 30
        }),
        (NoBidReason::TimeTooLong, Some(600_000), |_, _, job| {
            job.limits.wall_ms = 600_001
        }),
        (NoBidReason::NoCredit, None, |world, worker, _| {
            world.node_mut(worker).unpaid = Unpaid::None
        }),
    ];
    for (why, limit, spoil) in cases {
        let (mut world, requester, workers) = World::mesh(500, 1);
        let mut job = job("count", 10, 1);
        let is_setting = matches!(why, NoBidReason::BytesPriceTooLow | NoBidReason::NoCredit);
        spoil(&mut world, workers[0], &mut job);
        if is_setting {
            restart(&mut world, workers[0]);
        }
        let id = world.submit_plain(requester, &job);
        world.run_for(seconds(1));
        let refused = Refused {
            reason: why,
            peers: 1,
            limit,
        };
        assert_eq!(
            reason(&world, requester, id),
            Some(WaitReason::Refused { refused, peers: 1 })
        );
        let counted: Vec<_> = world.peer(workers[0]).not_bid().keys().copied().collect();
        assert_eq!(counted, [why]);
    }
}

#[test]
fn a_worker_that_keeps_being_killed_bids_only_for_short_tasks() {
    for (longest, is_refused) in [(millis(0), true), (seconds(3600), false)] {
        let (mut world, requester, workers) = World::mesh(502, 2);
        let [first, phone] = workers[..] else {
            unreachable!()
        };
        world.tell(phone, Input::DeviceChanged { slots: 0 });
        world.submit_plain(requester, &crate::scheduler::patient("long", 40));
        // Now the requester knows how much fuel a task takes.
        world.run_for(seconds(25));
        world.tell(first, Input::DeviceChanged { slots: 0 });
        world.tell(phone, Input::TaskTime(Some(longest)));
        world.tell(phone, Input::DeviceChanged { slots: 2 });
        world.run_for(seconds(120));
        let phone = world.peer(phone);
        let has_refused = phone.not_bid().contains_key(&NoBidReason::TimeTooLong);
        assert_eq!(has_refused, is_refused);
        assert_eq!(phone.execution().executed == 0, is_refused);
    }
}

#[test]
fn a_worker_that_can_bid_again_is_no_reason_any_more() {
    let (mut world, requester, workers) = World::mesh(501, 1);
    world.tell(workers[0], Input::DeviceChanged { slots: 0 });
    let id = world.submit_plain(requester, &job("long", 10, 1));
    world.run_for(seconds(1));
    assert!(reason(&world, requester, id).is_some());
    world.tell(workers[0], Input::DeviceChanged { slots: 2 });
    world.run_for(seconds(35));
    assert_eq!(reason(&world, requester, id), None, "it works");
    world.complete(requester, id, seconds(120));
    assert_eq!(reason(&world, requester, id), None);
}

#[test]
fn a_flood_of_offers_gets_few_answers() {
    let (mut world, requester, workers) = World::mesh(502, 1);
    world.tell(workers[0], Input::DeviceChanged { slots: 0 });
    let expires = world.wall() + seconds(60);
    for number in 0..100 {
        world.gossip(requester, workers[0], offer(number, expires));
    }
    world.run_for(millis(500));
    assert_eq!(world.node(requester).heard.get("no-bid"), Some(&32));
    let paused = BTreeMap::from([(NoBidReason::Paused, 100)]);
    assert_eq!(*world.peer(workers[0]).not_bid(), paused);
}

#[test]
fn peers_that_do_not_answer_are_told_apart_from_those_that_refuse() {
    let (mut world, requester, _) = World::mesh(503, 2);
    world.lose = |_| true;
    let id = world.submit_plain(requester, &job("count", 10, 1));
    world.run_for(millis(100));
    assert_eq!(
        reason(&world, requester, id),
        Some(WaitReason::Bids { peers: 2 })
    );
    world.run_for(seconds(40));
    let reason = reason(&world, requester, id);
    assert!(
        matches!(reason, Some(WaitReason::NoAnswer { offers: 2.. })),
        "{reason:?}"
    );
}

#[test]
fn a_job_without_peers_says_so_at_once() {
    let (mut world, requester, _) = World::mesh(504, 0);
    let id = world.submit_plain(requester, &job("count", 10, 1));
    world.run_for(seconds(1));
    assert_eq!(reason(&world, requester, id), Some(WaitReason::NoPeers));
}

#[test]
fn a_task_that_lacks_a_second_worker_says_why_there_is_none() {
    let (mut world, requester, workers) = World::mesh(505, 2);
    world.tell(workers[1], Input::DeviceChanged { slots: 0 });
    let id = world.submit_plain(requester, &job("count", 10, 2));
    world.run_for(seconds(20));
    let refused = Refused {
        reason: NoBidReason::Paused,
        peers: 1,
        limit: None,
    };
    assert_eq!(
        reason(&world, requester, id),
        Some(WaitReason::FewWorkers {
            workers: 1,
            seats: 2,
            refused: Some(refused),
        })
    );
}

#[test]
fn a_job_whose_workers_all_lied_waits_for_others() {
    let mut world = World::new(506);
    let requester = world.add(Behaviour::Honest, 0);
    for _ in 0..2 {
        let worker = world.add(Behaviour::Wrong, 2);
        world.connect(requester, worker);
    }
    let id = world.submit_plain(requester, &job("count", 300, 2));
    world.run_for(seconds(60));
    assert_eq!(
        reason(&world, requester, id),
        Some(WaitReason::Distrusted { peers: 2 })
    );
}

#[test]
fn a_job_that_is_one_of_many_says_when_its_turn_comes() {
    let (mut world, requester, _) = World::mesh(507, 1);
    let mut last = JobId::default();
    for number in 0..130 {
        last = world.submit_plain(requester, &job(&format!("count {number}"), 10, 1));
    }
    world.run_for(seconds(1));
    let Some(WaitReason::Turn { left }) = reason(&world, requester, last) else {
        panic!("{:?}", reason(&world, requester, last));
    };
    assert!(left > seconds(60) && left < seconds(65), "{left:?}");
}

#[test]
fn a_turn_that_has_passed_is_no_reason_to_wait() {
    let mut context = Context::new(config(0));
    let mut turns = Turns::default();
    for _ in 0..limits::OFFERS_PER_PERIOD_MAX {
        turns.take(context.now);
    }
    let mut market = Market::new(JobId::default(), Default::default());
    assert!(!market.has_turn(&mut context, &mut turns));
    let left = market.until_turn(context.now).unwrap();
    assert_eq!(market.until_turn(context.now + left), None);
}

/// Submits a job that has half a minute.
fn submit_for_half_a_minute(world: &mut World, requester: PeerId, job: &JobSpec) -> JobId {
    let options = JobOptions {
        own_slots: 0,
        fleet_only: false,
        deadline: Some(world.wall() + seconds(30)),
        ..JobOptions::default()
    };
    world.submit_with(requester, job, Inputs::None, None, options)
}

#[test]
fn a_job_that_nobody_takes_ends_at_its_deadline_and_says_why() {
    let (mut world, requester, _) = World::mesh(508, 0);
    let id = submit_for_half_a_minute(&mut world, requester, &job("count", 10, 1));
    world.run_for(seconds(29));
    assert_eq!(world.end_of(requester, id), None);
    assert_eq!(world.finish(requester, id, seconds(2)), End::Expired);
    let view = world.shown(requester, id);
    assert_eq!(view.waited_for(), Some(WaitReason::NoPeers));
}

#[test]
fn a_job_keeps_its_results_at_its_deadline_and_its_workers_stop() {
    for restarts in [false, true] {
        let (mut world, requester, workers) = World::mesh(509, 2);
        let id = submit_for_half_a_minute(&mut world, requester, &job("count", 1_000_000, 1));
        world.run_for(seconds(10));
        if restarts {
            world.restart(requester, seconds(1));
        }
        assert_eq!(world.finish(requester, id, seconds(22)), End::Expired);
        let finals = world.finals(requester, id).len();
        assert!(finals > 100, "{finals}");
        let view = world.shown(requester, id);
        assert_eq!(view.waited_for(), None, "its workers were busy");
        world.run_for(seconds(30));
        assert_eq!(world.peer(workers[0]).load().1, 0, "nothing runs any more");
        assert_eq!(world.finals(requester, id).len(), finals);
    }
}

#[test]
fn a_job_says_that_its_workers_are_silent_before_it_gives_them_up() {
    let (mut world, requester, workers) = World::mesh(1, 1);
    world.node_mut(workers[0]).speed = seconds(50);
    let id = world.submit_plain(requester, &job("long", 1, 1));
    world.run_for(seconds(12));
    assert_eq!(
        world.peer(requester).wait_of(&id),
        None,
        "heartbeats arrive"
    );
    world.node_mut(workers[0]).behaviour = Behaviour::Silent;
    let is_told = |world: &World| {
        let wait = world.peer(requester).wait_of(&id);
        wait.is_some_and(|wait| wait.reason == WaitReason::Silent { workers: 1 })
    };
    assert!(world.run_until(world.now() + seconds(12), is_told));
}
