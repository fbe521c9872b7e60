//! Which of several workers that claim a result attaches its outputs: one of them, and another one
//! if that is lost. specs/protocol/verification.md §2.

use crate::{
    verification::{ask_terms, change_seat, claimed, lease, outcome, sit},
    world::{World, job, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::{
    compute::verification::task_state::{AskTerms, Stage, TaskState},
    input::Item,
};
use pocketmesh_types::{BlobId, Hash, Instant, LeaseId, Outcome, PeerId, TaskIndex, limits};
use pocketmesh_wire::message::EndReason;
use std::collections::BTreeMap;

/// Runs a job whose outputs are just small enough to attach, and does something every 700 ms.
fn run(
    world: &mut World,
    requester: PeerId,
    tasks: TaskIndex,
    replicas: u8,
    mut happens: impl FnMut(&mut World, u32),
) {
    let job = job("wordy", tasks, replicas);
    let id = world.submit_plain(requester, &job);
    let mut times = 0;
    while world.end_of(requester, id).is_none() && times < 40 {
        world.run_for(millis(700));
        happens(world, times);
        times += 1;
    }
    world.complete_right(requester, &job, seconds(300));
}

/// How often the outputs of each task were attached.
fn brought(world: &World) -> BTreeMap<TaskIndex, u32> {
    let mut times = BTreeMap::new();
    for ((_, task), count) in &world.brought {
        *times.entry(*task).or_default() += count;
    }
    times
}

#[test]
fn one_of_all_claimants_attaches_the_outputs() {
    for replicas in [2, 3] {
        let (mut world, requester, workers) = World::mesh(80, 4);
        run(&mut world, requester, 400, replicas, |_, _| {});
        let brought = brought(&world);
        assert_eq!(brought.len(), 400);
        assert!(brought.values().all(|&times| times == 1), "{brought:?}");
        let content = 400 * limits::INLINE_BYTES_MAX as u64;
        let others = world.bytes_to[&requester] - content;
        assert!(
            others < content / 2,
            "{others} bytes beside the content, once"
        );
        // A different worker is asked for each task, so no uplink carries the outputs for all.
        let shares = workers
            .iter()
            .map(|at| world.brought.keys().filter(|(from, _)| from == at).count());
        assert!(
            shares.clone().all(|share| share > 30),
            "{:?}",
            shares.collect::<Vec<_>>()
        );
    }
}

#[test]
fn a_reconnected_worker_is_asked_for_the_same_outputs_as_before() {
    for replicas in [2, 3] {
        let (mut world, requester, workers) = World::mesh(81, 4);
        run(&mut world, requester, 600, replicas, |world, times| {
            let gone = workers[times as usize % 4];
            world.disconnect(requester, gone);
            world.run_for(millis(300));
            world.connect(requester, gone);
        });
        let executions = world.executions("wordy");
        for task in 0..600 {
            let senders = world.brought.keys().filter(|key| key.1 == task).count();
            // An assignment beyond the replicas may attach the outputs too.
            let hedges = executions[&task] as usize - usize::from(replicas);
            assert!((1..=1 + hedges).contains(&senders), "task {task}");
        }
        let hedged = executions.values().filter(|&&runs| runs > replicas.into());
        assert!(hedged.count() <= 12, "98 % have exactly one sender");
    }
}

#[test]
fn another_worker_attaches_the_outputs_if_the_first_is_lost() {
    for seed in 0..10 {
        for replicas in [2, 3] {
            let (mut world, requester, workers) = World::mesh(100 + seed, 7);
            world.node_mut(workers[0]).behaviour = Behaviour::Withholds;
            world.node_mut(workers[1]).behaviour = Behaviour::Moody;
            let restarts = |world: &mut World, times: u32| match times % 4 {
                1 => world.restart(workers[2], millis(50)),
                3 => world.restart(workers[3], seconds(4)),
                _ => {}
            };
            run(&mut world, requester, 300, replicas, restarts);
        }
    }
}

#[test]
fn a_restarted_requester_asks_for_the_outputs_again() {
    for seed in 0..5 {
        let (mut world, requester, _) = World::mesh(120 + seed, 4);
        run(&mut world, requester, 400, 2, |world, times| {
            if times % 3 == 1 {
                world.restart(requester, millis(200));
            }
        });
    }
}

#[test]
fn a_worker_that_withholds_requested_outputs_loses_its_lease_and_its_partner_does_not() {
    for replicas in [2, 3] {
        let (mut world, requester, workers) = World::mesh_with(82, 5, &[(1, Behaviour::Mute)]);
        run(&mut world, requester, 200, replicas, |_, _| {});
        // It has withheld something that it owed.
        let silent = world.dismissed(requester, EndReason::Silent);
        assert_eq!(silent, [workers[1]].into());
        assert!(world.brought.keys().all(|(from, _)| *from != workers[1]));
    }
}

#[test]
fn outputs_attached_by_a_liar_do_not_count() {
    for replicas in [2, 3] {
        for seed in 0..10 {
            let (mut world, requester, workers) = World::mesh(130 + seed, 5);
            world.node_mut(workers[0]).behaviour = Behaviour::Sometimes(0.1);
            world.node_mut(workers[1]).behaviour = Behaviour::Reneges;
            run(&mut world, requester, 200, replicas, |_, _| {});
        }
    }
}

// One task state.

fn worker(number: u8) -> PeerId {
    PeerId([number; 32])
}

/// Worker `number` takes an assignment and commits.
fn bind(ballot: &mut TaskState, number: u8) {
    let stage = Stage::Committed(Hash([number; 32]));
    sit(ballot, number, Instant(0), stage);
}

fn claim(ballot: &mut TaskState, number: u8, says: Outcome) {
    change_seat(ballot, number, |seat| seat.stage = claimed(says));
}

/// Asks these workers to reveal. Returns those that need not attach their outputs.
fn ask(ballot: &mut TaskState, wanted: usize, numbers: &[u8]) -> Vec<u8> {
    numbers.iter().for_each(|&number| bind(ballot, number));
    let leases: Vec<LeaseId> = numbers.iter().map(|&number| lease(number)).collect();
    let digest_only = ballot.ask(&leases, &ask_terms(wanted, Instant(1)));
    digest_only.into_iter().map(|lease| lease.0.0[0]).collect()
}

#[test]
fn the_first_worker_asked_attaches_the_outputs_and_the_next_if_it_is_lost() {
    let mut ballot = TaskState::default();
    assert_eq!(ask(&mut ballot, 2, &[2, 1]), [1]);
    ballot.leave(&lease(1));
    assert_eq!(ask(&mut ballot, 2, &[3]), [3], "the first is still asked");
    claim(&mut ballot, 2, outcome("right"));
    ballot.leave(&lease(3));
    assert_eq!(ask(&mut ballot, 2, &[4]), [4], "or has claimed");
    ballot.leave(&lease(2));
    assert_eq!(ask(&mut ballot, 2, &[5]), [0; 0], "it is lost");
    assert_eq!(ask(&mut TaskState::default(), 1, &[1]), [0; 0], "alone");
    assert_eq!(ask(&mut TaskState::default(), 3, &[1, 2, 3]), [2, 3]);
}

#[test]
fn fewer_workers_than_must_agree_omit_their_outputs() {
    let mut ballot = TaskState::default();
    assert_eq!(ask(&mut ballot, 2, &[1, 2]), [2]);
    assert_eq!(
        ask(&mut ballot, 2, &[3]),
        [0; 0],
        "otherwise the two without outputs could be the only ones left"
    );
    let mut ballot = TaskState::default();
    assert_eq!(ask(&mut ballot, 3, &[1, 2]), [2]);
    assert_eq!(ask(&mut ballot, 3, &[3, 4]), [3]);
}

#[test]
fn nobody_attaches_outputs_that_are_already_here() {
    let mut ballot = TaskState::default();
    ballot.on_own_outcome(outcome("right"), Vec::new());
    assert_eq!(
        ask(&mut ballot, 2, &[1, 2]),
        [1, 2],
        "our own run has produced the outputs here"
    );
    let mut ballot = TaskState::default();
    bind(&mut ballot, 1);
    let terms = AskTerms {
        wanted: 1,
        is_here: true,
        now: Instant(1),
    };
    assert_eq!(
        ballot.ask(&[lease(1), lease(2)], &terms),
        [lease(1)].into(),
        "a worker without a seat is not asked"
    );
    assert!(
        ballot.ask(&[lease(1)], &terms).is_empty(),
        "nor is anybody asked twice"
    );
}

#[test]
fn all_claimants_hold_large_outputs_and_only_those_asked_hold_small_ones() {
    let (right, small) = (outcome("right"), limits::INLINE_BYTES_MAX as u64);
    let mut ballot = TaskState::default();
    ask(&mut ballot, 3, &[1, 2, 3]);
    claim(&mut ballot, 1, right);
    claim(&mut ballot, 2, right);
    claim(&mut ballot, 3, outcome("wrong"));
    let item = BlobId::of(b"right");
    assert_eq!(
        ballot.output_sources(&right, &Item::Blob(item), small),
        [worker(1)]
    );
    assert_eq!(
        ballot.output_sources(&right, &Item::Blob(item), small + 1),
        [worker(1), worker(2)]
    );
    assert_eq!(
        ballot.output_sources(&right, &Item::Tree(item), 1),
        [worker(1), worker(2)],
        "a list of files is never attached"
    );
}
