//! Requesters share slots: who goes first, and what happens to a long task that blocks others.
//! specs/protocol/leases.md §4.

use crate::world::{World, id_of, job, millis, model::Behaviour, seconds};
use pocketmesh_ledger::driver::Embedded;
use pocketmesh_protocol::Input;
use pocketmesh_types::{Credits, JobSpec, PeerId, Prefix};
use std::time::Duration;

/// A worker with one slot, and this number of requesters without any.
pub fn shared(seed: u64, requesters: usize) -> (World, PeerId, Vec<PeerId>) {
    let mut world = World::new(seed);
    let worker = world.add(Behaviour::Honest, 1);
    let requesters = world.add_honest(requesters, 0);
    world.connect_all(worker, &requesters);
    (world, worker, requesters)
}

/// A job whose tasks may take ten minutes.
pub fn patient(name: &str, tasks: u32) -> JobSpec {
    let mut job = job(name, tasks, 1);
    job.limits.wall_ms = 600_000;
    job
}

/// How long a new job takes.
fn time_of(world: &mut World, requester: PeerId, job: &JobSpec) -> Duration {
    let begun = world.now();
    world.run_complete(requester, job, seconds(600));
    world.now().since(begun)
}

/// Gives each requester more short tasks than can be run. Returns the percentages that they get.
pub fn parts_of(world: &mut World, requesters: &[PeerId]) -> Vec<u32> {
    let name = |requester: PeerId| format!("count {requester}");
    for &requester in requesters {
        world.submit_plain(requester, &job(&name(requester), 10_000, 1));
    }
    let runs = |world: &World| {
        let of = |&requester: &PeerId| world.executions(&name(requester)).values().sum::<u32>();
        Vec::from_iter(requesters.iter().map(of))
    };
    world.run_for(seconds(10));
    let before = runs(world);
    world.run_for(seconds(90));
    let after = runs(world);
    let all = after.iter().sum::<u32>() - before.iter().sum::<u32>();
    let part = |(after, before): (u32, u32)| (100 * (after - before) + all / 2) / all;
    after.into_iter().zip(before).map(part).collect()
}

#[track_caller]
pub fn assert_about(parts: &[u32], expected: &[u32]) {
    let is_near = |(part, expected): (&u32, &u32)| part.abs_diff(*expected) <= 3;
    assert!(parts.iter().zip(expected).all(is_near), "{parts:?}");
}

#[test]
fn a_requester_over_its_limit_of_debt_gets_as_much_as_a_new_key() {
    let (mut world, worker, requesters) = shared(9, 2);
    let base = Credits(1_000 * Credits::NANO.0);
    world.node_mut(worker).trust = Some(Embedded {
        base,
        per_mille: 0,
        max: base,
    });
    world.restart(worker, millis(1));
    let mut dear = job("dear", 2, 1);
    dear.args.push("10000".into());
    time_of(&mut world, requesters[0], &dear);
    world.run_for(seconds(5));
    assert!(world.paid(requesters[0], worker).1 > base.0);
    assert_about(
        &parts_of(&mut world, &[requesters[1], requesters[0]]),
        &[50, 50],
    );
}

#[test]
fn many_keys_behind_one_prefix_get_as_much_as_one() {
    let mut world = World::new(10);
    let worker = world.add(Behaviour::Honest, 1);
    let requesters = world.add_honest(7, 0);
    for (number, &requester) in requesters.iter().enumerate() {
        world.node_mut(requester).prefix = Some(Prefix::V4([11, 0, u8::from(number == 6)]));
        world.connect(worker, requester);
    }
    // The last one would find no room if that were counted by key.
    assert_about(&parts_of(&mut world, &requesters)[6..], &[50]);
}

/// Three strangers, after a friend that has run so many short tasks for the worker.
fn after_work_of(tasks: u32) -> (World, Vec<PeerId>) {
    let (mut world, worker, mut requesters) = shared(11, 3);
    let friend = world.add(Behaviour::Honest, 1);
    world.connect(worker, friend);
    time_of(&mut world, worker, &job("count for the worker", tasks, 1));
    world.run_for(seconds(20));
    world.tell(friend, Input::DeviceChanged { slots: 0 });
    requesters.insert(0, friend);
    (world, requesters)
}

#[test]
fn strangers_together_weigh_a_quarter_of_a_requester_that_has_worked() {
    let (mut world, requesters) = after_work_of(500);
    assert_about(&parts_of(&mut world, &requesters), &[80, 7, 7, 7]);
}

#[test]
fn a_sliver_of_work_is_soon_used_up() {
    let (mut world, requesters) = after_work_of(10);
    assert_about(&parts_of(&mut world, &requesters), &[25; 4]);
}

#[test]
fn endless_tasks_of_a_stranger_do_not_hold_the_slot_of_another() {
    let honest = job("count", 200, 1);
    let (mut world, _, requesters) = shared(1, 1);
    let alone = time_of(&mut world, requesters[0], &honest);
    assert!(alone > seconds(10));
    // The requester has either had the slot for long, or has just got it and the place behind it.
    for had in [seconds(2), seconds(30), seconds(300)] {
        let (mut world, worker, requesters) = shared(1, 2);
        world.submit_plain(requesters[1], &patient("endless", 50));
        world.run_for(had);
        assert!(
            world.peer(worker).load().1 >= 2,
            "one runs and one waits behind it"
        );
        let beside = time_of(&mut world, requesters[0], &honest);
        assert!(
            beside <= alone * 3 / 2 + seconds(5),
            "after {had:?}: {beside:?}, alone {alone:?}"
        );
    }
}

#[test]
fn two_strangers_with_long_tasks_share_a_slot_and_nothing_is_run_twice() {
    let (mut world, worker, requesters) = shared(2, 2);
    let jobs = ["long one", "long other"].map(|name| patient(name, 6));
    for (&requester, job) in requesters.iter().zip(&jobs) {
        world.submit_plain(requester, job);
        world.run_for(seconds(3));
    }
    // A task takes ten seconds. After a minute, each requester has had about half of the slot.
    world.run_for(seconds(60));
    let ended = |world: &World, at: usize| world.finals(requesters[at], id_of(&jobs[at])).len();
    assert!(ended(&world, 0).abs_diff(ended(&world, 1)) <= 1 && ended(&world, 0) >= 2);
    for (&requester, job) in requesters.iter().zip(&jobs) {
        world.complete(requester, id_of(job), seconds(120));
        assert!(world.ran_each_once(worker), "{:?}", world.node(worker).ran);
    }
}

#[test]
fn a_busy_device_returns_no_task_because_it_takes_long() {
    // A task takes more than three minutes by the clock. Its limit is 20 s.
    let (mut world, worker, requesters) = shared(7, 2);
    world.node_mut(worker).load = 20;
    let jobs = ["long one", "long other"].map(|name| job(name, 2, 1));
    for (&requester, job) in requesters.iter().zip(&jobs) {
        world.submit_plain(requester, job);
        world.run_for(seconds(3));
    }
    for (&requester, job) in requesters.iter().zip(&jobs) {
        world.complete(requester, id_of(job), seconds(1_800));
    }
    let ran = &world.node(worker).ran;
    assert!(ran.values().all(|&runs| runs == 1), "{ran:?}");
}

#[test]
fn long_tasks_of_many_strangers_all_finish() {
    let (mut world, _, requesters) = shared(3, 4);
    for &requester in &requesters {
        // These requesters can run tasks that were returned three times.
        world.node_mut(requester).slots = 0;
        world.submit_plain(requester, &patient(&format!("long {requester}"), 8));
    }
    for &requester in &requesters {
        let id = id_of(&patient(&format!("long {requester}"), 8));
        world.complete(requester, id, seconds(1_200));
    }
}

#[test]
fn a_covered_task_does_not_wait_behind_an_uncovered_one() {
    let mut world = World::new(4);
    let (worker, friend) = (
        world.add(Behaviour::Honest, 1),
        world.add(Behaviour::Honest, 1),
    );
    let stranger = world.add(Behaviour::Honest, 0);
    world.connect(worker, friend);
    world.connect(worker, stranger);
    // The friend works for the worker. The worker then owes it more than the friend's own job below
    // will cost.
    time_of(&mut world, worker, &job("count for the worker", 400, 1));
    world.run_for(seconds(20));
    let is_stranger = |peer: PeerId| world.peer(worker).settlement().is_stranger(&peer);
    assert!(!is_stranger(friend) && is_stranger(stranger));
    // The friend has four times the weight, however little the stranger was served before.
    time_of(&mut world, friend, &job("count for the friend", 200, 1));
    world.submit_plain(stranger, &patient("endless", 50));
    world.run_for(seconds(2));
    let beside = time_of(&mut world, friend, &job("count", 40, 1));
    assert!(beside < seconds(5), "{beside:?} for two seconds' work");
}

#[test]
fn a_peers_own_jobs_do_not_wait_behind_a_strangers() {
    let (mut world, worker, requesters) = shared(5, 1);
    world.submit_plain(requesters[0], &patient("endless", 50));
    world.run_for(seconds(10));
    // Nobody bids, so the worker runs its own job. It confirms each result itself.
    let other = world.add(Behaviour::NoOutcome, 1);
    world.connect(worker, other);
    world.run_complete(worker, &job("count", 3, 1), seconds(60));
}

#[test]
fn a_device_that_stops_working_returns_suspended_tasks_too() {
    let (mut world, worker, requesters) = shared(6, 2);
    for &requester in &requesters {
        world.submit_plain(requester, &patient(&format!("endless {requester}"), 5));
        world.run_for(seconds(5));
    }
    assert_eq!(world.peer(worker).load().0, 2);
    world.tell(worker, Input::DeviceChanged { slots: 0 });
    assert_eq!(world.peer(worker).load(), (0, 0));
    world.run_for(millis(100));
}

/// A worker that pauses in the middle of the first task of a job, and its requester.
fn paused_during(job: &JobSpec) -> (World, PeerId, PeerId) {
    let (mut world, worker, requesters) = shared(8, 1);
    world.tell(worker, Input::ShortPause(seconds(120)));
    world.submit_plain(requesters[0], job);
    world.run_for(seconds(7));
    world.tell(worker, Input::DeviceChanged { slots: 0 });
    world.run_for(seconds(100));
    assert_eq!(world.peer(worker).load(), (1, 1), "only that task stays");
    assert_eq!(world.peer(worker).execution().executed, 0);
    (world, worker, requesters[0])
}

#[test]
fn a_task_continues_after_a_short_pause() {
    let job = patient("long", 4);
    let (mut world, worker, requester) = paused_during(&job);
    world.tell(worker, Input::DeviceChanged { slots: 1 });
    // From its beginning, the task would take ten seconds.
    world.run_for(seconds(8));
    assert_eq!(world.peer(worker).execution().executed, 1);
    world.complete(requester, id_of(&job), seconds(600));
}

#[test]
fn a_suspended_task_is_returned_if_the_pause_proves_long() {
    let job = patient("long", 4);
    let (mut world, worker, _) = paused_during(&job);
    world.run_for(seconds(22));
    assert_eq!(world.peer(worker).load(), (0, 0));
    for news in [Input::ShortPause(Duration::ZERO), Input::DiskFull(true)] {
        let (mut world, worker, _) = paused_during(&job);
        world.tell(worker, news);
        assert_eq!(world.peer(worker).load(), (0, 0));
    }
}
