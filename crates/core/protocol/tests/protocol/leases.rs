//! Leases, from both sides: streaming, silence, hedges, returned tasks, and every way in which a
//! lease can end. specs/protocol/leases.md.

use crate::{
    steps::verified,
    world::{World, job, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::{
    Effect, End, Input, Inputs, Peer,
    compute::{self, Event, LeaseEnded},
};
use pocketmesh_types::{Credits, JobId, PeerId, PerGib, Price, Route, TaskInput};
use pocketmesh_wire::{
    Message,
    message::{Assign, Assigned, DeclineReason, EndReason, Lease},
};

const SILENT: LeaseEnded = LeaseEnded::Ended(EndReason::Silent);
const JOB_DONE: LeaseEnded = LeaseEnded::Ended(EndReason::JobDone);

fn over(world: &World, requester: PeerId, worker: PeerId) -> Vec<LeaseEnded> {
    let its = world.leases_over(requester).filter(|(of, _)| *of == worker);
    its.map(|(_, reason)| reason).collect()
}

#[test]
fn a_silent_worker_is_replaced() {
    for replicas in [1, 2] {
        let (mut world, requester, workers) = World::mesh_with(30, 3, &[(0, Behaviour::Silent)]);
        let id = world.run_right(requester, &job("count", 2_000, replicas), seconds(120));
        assert_eq!(over(&world, requester, workers[0])[0], SILENT);
        assert_eq!(
            world.worker(requester, id, workers[0]).owed,
            Credits::default()
        );
    }
}

#[test]
fn a_worker_that_never_finishes_does_not_block_a_job() {
    for replicas in [1, 2] {
        let (mut world, requester, workers) = World::mesh_with(31, 4, &[(0, Behaviour::Sleeper)]);
        let job = job("count", 20, replicas);
        let id = world.submit_plain(requester, &job);
        assert_eq!(
            world.finish(requester, id, seconds(20)),
            End::Complete,
            "hedges do its tasks"
        );
        world.assert_right(requester, &job, &Inputs::None);
        world.run_for(seconds(4));
        assert_eq!(over(&world, requester, workers[0]), [JOB_DONE]);
        let seen = world.peer(requester).reputation().of(&workers[0]);
        assert_eq!((seen.served, seen.failed), (0, 1));
    }
}

#[test]
fn workers_on_busy_devices_get_the_time_that_they_need() {
    let (mut world, requester, workers) = World::mesh(51, 4);
    for &worker in &workers {
        let node = world.node_mut(worker);
        node.speed = seconds(20);
        node.load = 20;
    }
    let mut job = job("count", 24, 1);
    job.limits.wall_ms = 30_000;
    world.run_right(requester, &job, seconds(6_000));
    for worker in workers {
        assert!(!over(&world, requester, worker).contains(&SILENT));
    }
}

#[test]
fn a_worker_whose_tasks_stand_still_is_found_by_its_heartbeats() {
    let (mut world, requester, workers) = World::mesh_with(52, 1, &[(0, Behaviour::Stalls)]);
    world.submit_plain(requester, &job("count", 20, 1));
    // The first heartbeat comes after 5 s and reports the last progress. Two more report none.
    world.run_for(seconds(13));
    assert_eq!(over(&world, requester, workers[0]), []);
    world.run_for(seconds(4));
    assert_eq!(over(&world, requester, workers[0]), [SILENT]);
}

#[test]
fn a_worker_that_claims_progress_for_ever_is_given_up() {
    let (mut world, requester, workers) = World::mesh_with(53, 1, &[(0, Behaviour::Pretends)]);
    world.submit_plain(requester, &job("count", 20, 1));
    // Twenty times twice the limit of 20 s and a minute.
    world.run_for(seconds(1_970));
    assert_eq!(over(&world, requester, workers[0]), []);
    world.run_for(seconds(40));
    assert_eq!(over(&world, requester, workers[0]), [SILENT]);
}

#[test]
fn a_worker_that_leaves_is_replaced() {
    let (mut world, requester, workers) = World::mesh(32, 3);
    let job = job("count", 1_000, 2);
    world.submit_plain(requester, &job);
    world.run_for(seconds(5));
    world.kill(workers[1]);
    world.complete_right(requester, &job, seconds(120));
    assert_eq!(
        over(&world, requester, workers[1]),
        [LeaseEnded::Disconnected]
    );
}

#[test]
fn a_worker_that_reconnects_in_time_loses_nothing_and_runs_nothing_twice() {
    for replicas in [1, 2] {
        let (mut world, requester, workers) = World::mesh(33, 3);
        let job = job("count", 1_000, replicas);
        let id = world.submit_plain(requester, &job);
        for _ in 0..5 {
            world.run_for(millis(1_700));
            world.disconnect(requester, workers[0]);
            world.run_for(millis(1_900));
            world.connect(requester, workers[0]);
        }
        world.complete_right(requester, &job, seconds(120));
        world.run_for(seconds(2));
        assert_eq!(over(&world, requester, workers[0]), [JOB_DONE]);
        let ran = &world.node(workers[0]).ran;
        assert!(
            ran.values().all(|&count| count == 1),
            "no task twice at one worker"
        );
        assert_eq!(
            world.worker(requester, id, workers[0]).accepted,
            ran.len() as u64,
            "all that it ran is accepted"
        );
    }
}

#[test]
fn a_restarted_worker_is_noticed_at_once_and_works_again() {
    let (mut world, requester, workers) = World::mesh(34, 2);
    let job = job("count", 1_000, 2);
    world.submit_plain(requester, &job);
    world.run_for(seconds(5));
    let accepted = world.node(workers[0]).accepted;
    world.restart(workers[0], millis(100));
    world.run_for(seconds(1));
    assert_eq!(
        over(&world, requester, workers[0]),
        [LeaseEnded::Declined(DeclineReason::Unknown)]
    );
    world.run_for(seconds(9));
    assert!(
        world.node(workers[0]).accepted > accepted + 50,
        "it has a new lease"
    );
    world.complete_right(requester, &job, seconds(120));
}

#[test]
fn tasks_that_take_long_are_hedged_by_idle_workers_only() {
    let (mut world, requester, _) = World::mesh_with(36, 3, &[(0, Behaviour::Moody)]);
    world.run_right(requester, &job("count", 300, 1), seconds(60));
    assert!(world.executions("count").values().all(|&count| count <= 2));
}

#[test]
fn returning_tasks_and_declining_leases_cost_no_reputation() {
    for behaviour in [Behaviour::HandsBack, Behaviour::Declines] {
        let (mut world, requester, workers) = World::mesh(37, 3);
        world.node_mut(workers[0]).behaviour = behaviour;
        let job = job("count", 300, 2);
        let id = world.submit_plain(requester, &job);
        assert_eq!(
            world.finish(requester, id, seconds(60)),
            End::Complete,
            "{behaviour:?}"
        );
        world.assert_right(requester, &job, &Inputs::None);
        for failure in [EndReason::Silent, EndReason::Refuted] {
            let failed = world.dismissed(requester, failure);
            assert!(!failed.contains(&workers[0]), "{behaviour:?}");
        }
        assert!(!world.worker(requester, id, workers[0]).excluded);
    }
}

#[test]
fn a_paused_device_returns_its_tasks_and_keeps_finished_results() {
    for replicas in [1, 2] {
        let (mut world, requester, workers) = World::mesh(38, 3);
        let job = job("count", 4_000, replicas);
        let id = world.submit_plain(requester, &job);
        world.run_for(seconds(4));
        world.tell(workers[0], Input::DeviceChanged { slots: 0 });
        world.run_for(seconds(2));
        assert_eq!(world.peer(workers[0]).load(), (0, 0), "it has left");
        assert_eq!(
            over(&world, requester, workers[0]),
            [LeaseEnded::Declined(DeclineReason::DevicePaused)]
        );
        let seen = world.worker(requester, id, workers[0]);
        assert!(
            seen.done > 20 && seen.accepted == seen.done,
            "all that it had committed to counts: {seen:?}"
        );
        world.run_for(seconds(2));
        world.tell(workers[0], Input::DeviceChanged { slots: 2 });
        world.run_for(seconds(40));
        assert!(
            world.worker(requester, id, workers[0]).accepted > seen.accepted,
            "it bids again"
        );
        world.complete_right(requester, &job, seconds(120));
    }
}

#[test]
fn a_finishing_device_completes_only_the_tasks_that_it_has_begun() {
    let (mut world, requester, workers) = World::mesh(38, 1);
    let worker = workers[0];
    world.node_mut(worker).speed = seconds(10);
    world.tell(worker, Input::DeviceChanged { slots: 1 });
    let id = world.submit_plain(requester, &job("count", 20, 1));
    world.run_for(seconds(5));
    assert_eq!(
        world.peer(worker).load(),
        (1, 2),
        "one task runs, one waits"
    );
    let bids = world.peer(worker).bidding().bid;
    world.tell(worker, Input::Finishing(true));
    world.run_for(seconds(60));
    assert_eq!(world.peer(worker).load(), (0, 0), "it has left");
    assert_eq!(world.peer(worker).bidding().bid, bids);
    assert_eq!(world.worker(requester, id, worker).accepted, 1);
    world.tell(worker, Input::Finishing(false));
    world.complete(requester, id, seconds(600));
}

/// A job's only worker stops so many seconds after `done` tasks. Each takes 10 to 12 s.
fn stopping_after(name: &str, done: u64, after: u64) -> (World, PeerId, PeerId, JobId) {
    let (mut world, requester, _) = World::mesh(38, 0);
    let worker = world.add(Behaviour::Honest, 1);
    world.node_mut(worker).speed = seconds(10);
    world.connect(requester, worker);
    let id = world.submit_plain(requester, &job(name, 20, 1));
    let end = world.now() + seconds(60);
    assert!(world.run_until(end, |it| it.peer(worker).execution().executed == done));
    world.run_for(seconds(after));
    world.tell(worker, compute::Input::Stopping);
    (world, requester, worker, id)
}

#[test]
fn a_worker_that_stops_delivers_a_task_that_is_nearly_done() {
    // The requester has to fetch large outputs, and the worker cannot tell when it has them.
    for (name, waits_in_full) in [("count", false), ("large", true)] {
        let (mut world, requester, worker, id) = stopping_after(name, 1, 8);
        let deadline = world.peer(worker).stop_deadline().expect("it waits");
        assert_eq!(deadline, world.now() + seconds(8));
        let is_early = world.run_until(deadline, |it| it.peer(worker).stop_deadline().is_none());
        assert_eq!(is_early, !waits_in_full);
        assert_eq!(world.peer(worker).load(), (0, 0), "it has taken no more");
        world.kill(worker);
        world.run_for(seconds(1));
        assert_eq!(world.worker(requester, id, worker).accepted, 2);
    }
}

#[test]
fn no_other_task_delays_a_stop() {
    // Nothing says how long the first task takes, and the second has only begun.
    for (done, after) in [(0, 9), (1, 3)] {
        let (world, _, worker, _) = stopping_after("count", done, after);
        assert_eq!(world.peer(worker).stop_deadline(), None);
    }
    let (mut world, requester, worker, _) = stopping_after("count", 1, 8);
    world.disconnect(requester, worker);
    assert_eq!(world.peer(worker).stop_deadline(), None);
}

#[test]
fn workers_that_leave_at_once_confirm_each_others_results_when_they_are_back() {
    let (mut world, requester, workers) = World::mesh(51, 2);
    let job = job("count", 2_000, 2);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(4));
    let pause = |world: &mut World, slots| {
        for &worker in &workers {
            world.tell(worker, Input::DeviceChanged { slots });
        }
    };
    pause(&mut world, 0);
    world.run_for(seconds(2));
    pause(&mut world, 2);
    world.complete_right(requester, &job, seconds(120));
    world.run_for(seconds(1));
    for &worker in &workers {
        let seen = world.worker(requester, id, worker);
        assert_eq!(
            (seen.done, seen.accepted),
            (2_000, 2_000),
            "nothing is lost"
        );
        assert_eq!(world.peer(worker).load(), (0, 0));
    }
}

#[test]
fn a_job_goes_on_although_all_its_workers_fail_at_most_tasks() {
    let (mut world, requester, workers) = World::mesh(52, 2);
    for &worker in &workers {
        world.node_mut(worker).behaviour = Behaviour::FailsMost;
    }
    world.run_right(requester, &job("count", 20, 2), seconds(900));
}

#[test]
fn a_worker_with_a_full_disk_returns_its_tasks_until_there_is_room() {
    let (mut world, requester, workers) = World::mesh(49, 3);
    let id = world.submit_plain(requester, &job("count", 6_000, 1));
    world.run_for(seconds(4));
    world.tell(workers[0], Input::DiskFull(true));
    world.run_for(seconds(2));
    assert_eq!(world.peer(workers[0]).load(), (0, 0), "it has left");
    let left = world.worker(requester, id, workers[0]);
    assert!(
        left.done > 20 && left.accepted == left.done && !left.excluded,
        "{left:?}"
    );
    world.tell(workers[0], Input::DiskFull(false));
    world.run_for(seconds(40));
    assert!(
        world.worker(requester, id, workers[0]).accepted > left.accepted,
        "it bids again"
    );
    world.complete(requester, id, seconds(120));
}

#[test]
fn a_requester_with_a_full_disk_assigns_nothing_until_there_is_room() {
    for replicas in [1, 2] {
        let (mut world, requester, workers) = World::mesh(50, 3);
        let job = job("count", 6_000, replicas);
        let id = world.submit_plain(requester, &job);
        world.run_for(seconds(4));
        world.tell(requester, Input::DiskFull(true));
        world.run_for(seconds(5));
        let done = world.shown(requester, id).progress().done;
        world.run_for(seconds(600));
        let progress = world.shown(requester, id).progress();
        assert!(done > 100 && progress.done == done, "{progress:?}");
        assert_eq!(world.end_of(requester, id), None);
        world.tell(requester, Input::DiskFull(false));
        world.complete_right(requester, &job, seconds(240));
        let is_blamed = |&worker: &PeerId| world.worker(requester, id, worker).excluded;
        assert!(!workers.iter().any(is_blamed), "nobody is blamed");
    }
}

#[test]
fn a_worker_is_not_blamed_for_outputs_that_a_shortage_has_cost() {
    for is_requester_short in [true, false] {
        let (mut world, requester, workers) =
            World::mesh_with(51, 1, &[(0, Behaviour::KeepsOutputs)]);
        let (worker, job) = (workers[0], job("large", 40, 1));
        world.submit_plain(requester, &job);
        while world.peer(requester).awaited().is_empty() {
            world.run_for(millis(1));
        }
        if is_requester_short {
            for item in world.peer(requester).awaited() {
                world.tell(requester, Input::NoRoom(item));
            }
        } else {
            world.tell(worker, Input::DiskFull(true));
        }
        world.node_mut(worker).behaviour = Behaviour::Honest;
        world.run_for(seconds(1));
        world.tell(worker, Input::DiskFull(false));
        // A worker that has withheld an output gets no lease for a minute.
        world.complete_right(requester, &job, seconds(45));
        let ends = over(&world, requester, worker);
        assert!(ends.len() > 1 && !ends.contains(&SILENT), "{ends:?}");
    }
}

#[test]
fn a_peer_that_cannot_be_paid_serves_nobody() {
    let (mut world, requester, workers) = World::mesh(48, 3);
    let id = world.submit_plain(requester, &job("count", 4_000, 1));
    world.run_for(seconds(4));
    let reason = "the disk is full".into();
    world.tell(workers[0], Input::CreditFailed { reason });
    world.run_for(seconds(2));
    assert_eq!(world.peer(workers[0]).load(), (0, 0), "it has left");
    let left = world.worker(requester, id, workers[0]);
    assert!(
        left.done > 20 && left.accepted == left.done,
        "what it has done is not lost: {left:?}"
    );
    world.tell(workers[0], Input::DeviceChanged { slots: 2 });
    world.complete(requester, id, seconds(120));
    assert_eq!(
        world.worker(requester, id, workers[0]).accepted,
        left.accepted,
        "and it no longer bids"
    );
}

#[test]
fn lost_acknowledgements_do_not_keep_a_worker_from_leaving() {
    let (mut world, requester, workers) = World::mesh(46, 2);
    world.submit_plain(requester, &job("count", 4_000, 1));
    world.run_for(seconds(2));
    world.lose = |message| matches!(message, Message::ClaimAck(_) | Message::Verdicts(_));
    world.run_for(seconds(1));
    world.lose = |_| false;
    world.disconnect(requester, workers[0]);
    world.run_for(seconds(1));
    world.connect(requester, workers[0]);
    world.run_for(seconds(1));
    world.tell(workers[0], Input::DeviceChanged { slots: 0 });
    world.run_for(seconds(1));
    assert_eq!(world.peer(workers[0]).load(), (0, 0));
}

#[test]
fn a_host_without_outcomes_gets_no_more_tasks() {
    let (mut world, requester, workers) = World::mesh_with(39, 3, &[(0, Behaviour::NoOutcome)]);
    world.run_right(requester, &job("count", 300, 1), seconds(60));
    assert!(world.runs_at(workers[0]) < 20);
}

#[test]
fn a_task_returned_three_times_is_run_here() {
    let (mut world, requester, workers) = World::mesh(40, 3);
    workers
        .iter()
        .for_each(|&worker| world.node_mut(worker).behaviour = Behaviour::NoOutcome);
    let id = world.run_right(requester, &job("count", 3, 1), seconds(60));
    assert_eq!(world.shown(requester, id).counts().own_runs, 3);
}

#[test]
fn a_worker_that_refuses_the_program_gets_no_further_lease() {
    let (mut world, requester, workers) = World::mesh(41, 3);
    world.node_mut(workers[0]).behaviour = Behaviour::RefusesProgram;
    world.run_complete(requester, &job("count", 3_000, 2), seconds(200));
    let reasons = over(&world, requester, workers[0]);
    assert_eq!(
        reasons,
        [LeaseEnded::Declined(DeclineReason::ProgramRefused)]
    );
}

#[test]
fn a_worker_forgets_a_requester_that_does_not_come_back() {
    let (mut world, requester, workers) = World::mesh(42, 2);
    world.submit_plain(requester, &job("count", 5_000, 2));
    world.run_for(seconds(3));
    world.kill(requester);
    world.run_for(seconds(610));
    assert_eq!(world.peer(workers[0]).load().0, 1, "it waits a while");
    world.run_for(seconds(10));
    for worker in workers {
        assert_eq!(world.peer(worker).load(), (0, 0));
        assert_eq!(world.peer(worker).next_deadline(), None, "no timer is left");
    }
}

#[test]
fn an_idle_lease_is_given_up() {
    let (mut world, requester, workers) = World::mesh(43, 1);
    world.lose = |message| matches!(message, Message::Assign(_));
    let mut job = job("count", 100, 1);
    job.limits.wall_ms = 600_000;
    world.submit_plain(requester, &job);
    world.run_for(seconds(110));
    assert_eq!(over(&world, requester, workers[0]), []);
    world.run_for(seconds(20));
    assert_eq!(
        over(&world, requester, workers[0]),
        [LeaseEnded::Declined(DeclineReason::Busy)]
    );
}

#[test]
fn a_requester_that_leaves_out_the_pricing_gets_no_worker_and_then_no_bid() {
    let mut world = World::new(47);
    let requester = world.add(Behaviour::HidesPricing, 0);
    let workers = world.add_honest(4, 1);
    world.connect_all(requester, &workers);
    let bids = |world: &World| world.node(requester).heard.get("bid").copied();

    world.submit_plain(requester, &job("first", 1_000, 2));
    world.run_for(seconds(1));
    assert_eq!(bids(&world), Some(4));
    world.submit_plain(requester, &job("second", 1_000, 2));
    world.run_for(seconds(3));
    assert_eq!(bids(&world), Some(4), "its next offer gets no bid");
    for worker in workers {
        let taken = world.events(worker, |event| matches!(event, Event::LeaseTaken { .. }));
        assert_eq!(taken, 0);
    }
}

#[test]
fn a_lease_that_pays_less_than_the_auction_says_is_declined() {
    for (behaviour, taken) in [(Behaviour::Honest, 6), (Behaviour::Underpays, 0)] {
        let mut world = World::new(47);
        let requester = world.add(behaviour, 0);
        let workers = world.add_honest(6, 1);
        for (at, &worker) in workers.iter().enumerate() {
            world.node_mut(worker).ask = Price(100 + 5 * at as u64);
            world.start(worker);
            world.connect(requester, worker);
        }
        world.submit_plain(requester, &job("count", 1_000, 2));
        world.run_for(seconds(1));
        let takes = |worker: &PeerId| {
            world.events(*worker, |event| matches!(event, Event::LeaseTaken { .. }))
        };
        assert_eq!(
            workers.iter().map(takes).sum::<usize>(),
            taken,
            "{behaviour:?}"
        );
    }
}

#[test]
fn a_worker_keeps_a_bounded_number_of_tasks() {
    let (mut world, requester, workers) = World::mesh(48, 1);
    world.lose = |message| matches!(message, Message::Assign(_));
    world.submit_plain(requester, &job("count", 100_000, 1));
    world.run_for(millis(200));
    let lease = world.tampering.leases[0];
    for chunk in 0..20 {
        let tasks = (chunk * 1_000..(chunk + 1) * 1_000).map(|task| Assigned {
            checkpoint: None,
            task,
            input: TaskInput::None,
        });
        let tasks = tasks.collect();
        world.send(requester, workers[0], Assign { lease, tasks });
    }
    world.tell(workers[0], Input::PeerDisconnected { peer: requester });
    let now = world.now();
    let peer = world.host_mut(workers[0]).peer.as_mut().unwrap();
    let connected = Input::PeerConnected {
        peer: requester,
        prefix: None,
        route: Route::Direct(None),
        is_compatible: true,
    };
    let effects = peer.handle(now, connected);
    let backlog = effects.into_iter().find_map(|effect| match effect {
        Effect::Send {
            message: Message::Heartbeat(heartbeat),
            ..
        } => Some(heartbeat.leases[0].unfinished),
        _ => None,
    });
    assert_eq!(backlog, Some(4_096));
}

type Change = fn(&mut Lease);

/// Lets a worker win a lease, and sends it what `change` makes of the real one. Returns why it
/// declines.
fn answer_to(change: Change) -> Option<DeclineReason> {
    let (mut world, requester, workers) = World::mesh(44, 1);
    world.lose = |message| matches!(message, Message::Lease(_));
    let job = job("count", 10, 1);
    world.submit_plain(requester, &job);
    world.run_for(millis(100));
    let mut lease = Lease {
        offer: world.first_bid(workers[0]),
        worker: workers[0],
        job,
        price: Price(125),
        heartbeat_ms: 5_000,
        commit_first: false,
        slice_tasks: 64,
        hold_back_tasks: 20,
        fee: Price(125).fee(100),
        ext: Default::default(),
    };
    change(&mut lease);
    let (before, message) = (world.peer(workers[0]).load().0, Message::from(lease));
    let wall = world.now();
    let peer: &mut Peer = world.host_mut(workers[0]).peer.as_mut().unwrap();
    let (from, message) = (requester, verified(requester, message));
    let effects = peer.handle(wall, Input::MessageReceived { from, message });
    let declined = effects.iter().find_map(|effect| match effect {
        Effect::Send {
            message: Message::Decline(decline),
            ..
        } => Some(decline.reason),
        _ => None,
    });
    assert_eq!(
        world.peer(workers[0]).load().0 == before,
        declined.is_some()
    );
    declined
}

#[test]
fn a_lease_that_is_not_as_offered_is_declined() {
    assert_eq!(answer_to(|_| {}), None);
    let changes: [(&str, Change); 6] = [
        ("price", |lease| lease.price = Price(124)),
        ("tasks", |lease| lease.job.tasks = 11),
        ("memory", |lease| lease.job.limits.memory *= 2),
        ("bytes", |lease| lease.job.per_gib = PerGib(1)),
        ("worker", |lease| lease.worker = PeerId([9; 32])),
        ("offer", |lease| lease.offer = Default::default()),
    ];
    for (what, change) in changes {
        let reason = answer_to(change);
        assert_eq!(reason, Some(DeclineReason::NotAsOffered), "{what}");
    }
}

#[test]
fn repeated_messages_change_nothing() {
    for replicas in [1, 2] {
        let (mut world, requester, _) = World::mesh(45, 3);
        world.copies = 2;
        let id = world.run_right(requester, &job("count", 200, replicas), seconds(60));
        let runs = world.executions("count");
        assert!(runs.values().all(|&count| count == u32::from(replicas)));
        let counts = world.shown(requester, id).counts();
        assert_eq!(counts.executions, u64::from(replicas) * 200);
        assert_eq!(counts.refuted, 0);
    }
}

/// At the end of a job, some workers are idle while others still fill their last batch.
#[test]
fn equally_fast_workers_cause_no_hedge() {
    for seed in 40..50 {
        let (mut world, requester, _) = World::mesh(seed, 3);
        world.run_complete(requester, &job("count", 200, 1), seconds(60));
        let executions: u32 = world.executions("count").values().sum();
        assert_eq!(executions, 200, "seed {seed}");
    }
}

#[test]
fn no_task_waits_at_one_worker_while_another_is_idle() {
    let (mut world, requester, workers) = World::mesh(1, 2);
    let slots = world.node(workers[0]).slots;
    world.set_speed(&workers, seconds(20));
    let few = job("few", 2 * u32::from(slots), 1);
    let id = world.submit_plain(requester, &few);
    world.run_for(seconds(5));
    for worker in workers {
        assert_eq!(
            world.worker(requester, id, worker).running,
            usize::from(slots)
        );
    }
}
