//! Inputs of tasks: the requester reads them when they are needed, and can lose them.
//! specs/protocol/jobs.md §8.

use crate::{
    auditing::{audited_by, target},
    world::{World, audited, id_of, job, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::{
    End, Inputs, Item,
    compute::{Event, Input},
};
use pocketmesh_types::{Auditors, BlobId, JobSpec, Target, TaskInput};
use std::collections::BTreeSet;

pub fn blobs(tasks: u32) -> Vec<TaskInput> {
    (0..tasks)
        .map(|task| TaskInput::Blob(BlobId::of(&task.to_le_bytes()), 1 << 20))
        .collect()
}

fn cut(world: &mut World, job: JobSpec) -> (JobSpec, Inputs) {
    let parts = blobs(job.tasks);
    world.cut(job, parts)
}

#[test]
fn only_the_inputs_of_tasks_in_work_are_held() {
    let (mut world, requester, _) = World::mesh(40, 3);
    let (job, inputs) = cut(&mut world, job("count", 2_000, 2));
    let id = world.submit(requester, &job, inputs);
    let mut most = 0;
    while world.end_of(requester, id).is_none() {
        world.run_for(millis(100));
        let held = world
            .node(requester)
            .items
            .iter()
            .filter(|item| matches!(item, Item::Blob(_)))
            .count();
        most = most.max(held);
    }
    assert!(most < 1_000, "{most} inputs at a time");
    world.assert_right(requester, &job, &inputs);
    world.run_for(seconds(60));
    assert!(
        world.node(requester).items.len() <= 3,
        "program, files, nothing else"
    );
}

#[test]
fn a_worker_discards_the_inputs_that_it_has_read_and_the_outputs_that_were_accepted() {
    let (mut world, requester, workers) = World::mesh(42, 4);
    let keepers = &workers[..2];
    for &keeper in keepers {
        world.node_mut(keeper).behaviour = Behaviour::KeepsOutputs;
    }
    let (job, inputs) = cut(&mut world, job("large", 60, 1));
    let id = world.submit(requester, &job, inputs);
    world.complete(requester, id, seconds(300));
    world.run_for(seconds(5));
    let inputs: BTreeSet<_> = (0..60u32)
        .map(|task| Item::Blob(BlobId::of(&task.to_le_bytes())))
        .collect();
    for worker in workers.iter().map(|&worker| world.node(worker)) {
        let read = worker.discarded.intersection(&inputs).count();
        // A run that is cancelled keeps its input.
        assert!((worker.accepted as usize..=worker.ran.len()).contains(&read));
        assert_eq!((worker.discarded.len() - read) as u64, worker.accepted);
    }
    let mut keepers = keepers.iter().map(|&keeper| world.node(keeper));
    assert!(keepers.any(|keeper| !keeper.discarded.is_empty() && keeper.accepted == 0));
    assert!(world.node(requester).discarded.is_empty());
}

#[test]
fn audits_and_own_runs_read_their_inputs_again() {
    for by in [Auditors::Own, Auditors::Mesh] {
        let (mut world, requester, workers) = World::mesh(41, 4);
        world.node_mut(workers[0]).behaviour = Behaviour::Sometimes(0.3);
        let (job, inputs) = cut(&mut world, audited_by(by, "count", 400));
        let id = world.submit(requester, &job, inputs);
        assert_eq!(
            world.finish(requester, id, seconds(600)),
            End::Complete,
            "{by:?}"
        );
        world.assert_right(requester, &job, &inputs);
        assert!(
            world.events(requester, |event| matches!(event, Event::Refuted { .. })) > 0,
            "{by:?}"
        );
    }
}

#[test]
fn a_task_without_its_input_is_given_up_and_the_others_finish() {
    for replicas in 1..=3 {
        let (mut world, requester, _) = World::mesh(42, 4);
        let (job, inputs) = cut(&mut world, job("count", 300, replicas));
        let lost = |task: usize| task % 3 == 1;
        let parts = world.inputs.get_mut(&id_of(&job)).unwrap();
        for task in (0..parts.len()).filter(|&task| lost(task)) {
            parts[task] = None;
        }
        let id = world.submit(requester, &job, inputs);
        assert_eq!(world.finish(requester, id, seconds(60)), End::Partial);
        for (task, result) in world.finals(requester, id) {
            assert_eq!(result.outcome.is_none(), lost(task as usize), "task {task}");
        }
    }
}

#[test]
fn inputs_that_vanish_end_the_job_and_keep_its_results() {
    for target in [None, Some(target(Auditors::Own)), Some(Target::default())] {
        let (mut world, requester, _) = World::mesh(43, 4);
        let plain = job("count", 600, 2);
        let (job, inputs) = cut(
            &mut world,
            target.map_or(plain.clone(), |target| audited(plain, target)),
        );
        let id = world.submit(requester, &job, inputs);
        world.run_until(world.now() + seconds(60), |world| {
            world.finals(requester, id).len() >= 50
        });
        let before = world.finals(requester, id);
        world.inputs.get_mut(&id).unwrap().fill(None);
        assert_eq!(world.finish(requester, id, seconds(60)), End::Partial);
        let after = world.finals(requester, id);
        assert_eq!(after.len(), 600);
        assert!(
            before
                .iter()
                .all(|(task, result)| after[task].outcome == result.outcome)
        );
    }
}

#[test]
fn a_worker_that_cannot_fetch_an_input_loses_no_task() {
    let (mut world, requester, workers) = World::mesh(44, 3);
    let (job, inputs) = cut(&mut world, job("count", 200, 1));
    world.submit(requester, &job, inputs);
    for _ in 0..40 {
        world.run_for(millis(50));
        // The requester's disk loses what it has just read. The workers find nothing, and ask
        // again.
        world
            .node_mut(requester)
            .items
            .retain(|item| *item == Item::Blob(job.program));
    }
    world.complete_right(requester, &job, seconds(240));
    assert_eq!(workers.len(), 3);
}

#[test]
fn the_loss_of_inputs_that_nobody_has_asked_for_is_ignored() {
    let (mut world, requester, _) = World::mesh(45, 2);
    let (job, inputs) = cut(&mut world, job("count", 50, 1));
    let id = world.submit(requester, &job, inputs);
    // The driver answers a request that nobody made.
    let parts = vec![(7, None), (8, None)];
    world.tell(requester, Input::PartsRead { job: id, parts });
    world.complete_right(requester, &job, seconds(60));
}
