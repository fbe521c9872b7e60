//! A worker may only make claims about tasks that it was assigned, and a bounded number of its
//! claims is kept. specs/protocol/proofs.md §2.

use crate::{
    auditing::target,
    steps::right_outcome,
    world::{World, audited, id_of, job, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::Inputs;
use pocketmesh_types::{Auditors, ClaimId, JobId, JobSpec, LeaseId, PeerId, TaskIndex, limits};
use pocketmesh_wire::{
    Message, envelope,
    message::{Claim, Claimed},
};

/// The current lease of a worker.
fn lease_of(world: &World, requester: PeerId, job: &JobSpec, worker: PeerId) -> LeaseId {
    let view = world.shown(requester, id_of(job));
    let lease = view.live().find(|(_, granted)| granted.worker() == worker);
    *lease.unwrap().0
}

/// The tasks that were assigned under a lease.
fn given(world: &World, requester: PeerId, job: JobId, lease: LeaseId) -> Vec<TaskIndex> {
    let view = world.shown(requester, job);
    view.leases()[&lease].given().iter().collect()
}

fn claim(job: &JobSpec, lease: LeaseId, tasks: impl IntoIterator<Item = TaskIndex>) -> Message {
    let row = |task| Claimed {
        task,
        input: None,
        outcome: right_outcome(job, task),
        salt: None,
    };
    Claim {
        job: id_of(job),
        lease,
        profile: job.profile,
        results: tasks.into_iter().map(row).collect(),
    }
    .into()
}

#[test]
fn claims_about_unassigned_tasks_cost_the_lease_and_leave_nothing() {
    let (mut world, requester, workers) = World::mesh(400, 3);
    let job = job("count", 100_000, 1);
    world.node_mut(workers[0]).behaviour = Behaviour::Silent;
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(3));
    let lease = lease_of(&world, requester, &job, workers[0]);
    let given = world.shown(requester, id).leases()[&lease].given().clone();
    let others: Vec<TaskIndex> = (0..job.tasks)
        .filter(|task| !given.contains(*task))
        .take(100_000)
        .collect();
    let before = world.node(requester).claims.clone();
    for tasks in others.chunks(100) {
        let claim = claim(&job, lease, tasks.iter().copied());
        world.send(workers[0], requester, claim);
    }
    assert_eq!(
        world.node(requester).claims,
        before,
        "nothing of the flood was kept"
    );
    let banned = &world.node(requester).banned;
    assert_eq!(
        banned[..],
        [(workers[0], "a result of a task that it was not given")],
        "after the first claim"
    );
    let view = world.shown(requester, id);
    assert!(view.is_excluded(&workers[0]) && view.live().all(|(live, _)| *live != lease));
    assert!(
        view.leases()[&lease].given().is_empty(),
        "and nothing is remembered for it"
    );
}

#[test]
fn a_claim_about_the_tasks_of_another_worker_is_ignored() {
    let (mut world, requester, workers) = World::mesh(399, 2);
    let job = job("long", 8, 1);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(3));
    let lease = lease_of(&world, requester, &job, workers[0]);
    let tasks = given(&world, requester, id, lease);
    assert!(!tasks.is_empty());
    world.send(workers[1], requester, claim(&job, lease, tasks));
    world.run_for(seconds(1));
    assert!(world.finals(requester, id).is_empty());
    assert_eq!(world.shown(requester, id).counts().executions, 0);
    assert!(world.has_lease(requester, id, workers[0]));
    world.complete_right(requester, &job, seconds(120));
}

#[test]
fn one_unassigned_task_invalidates_a_whole_claim() {
    let (mut world, requester, workers) = World::mesh(401, 2);
    let job = job("count", 1_000, 1);
    world.node_mut(workers[0]).behaviour = Behaviour::Silent;
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(3));
    let lease = lease_of(&world, requester, &job, workers[0]);
    let mut tasks = given(&world, requester, id, lease);
    tasks.push(999);
    world.send(workers[0], requester, claim(&job, lease, tasks));
    assert_eq!(world.node(requester).banned.len(), 1);
    world.complete_right(requester, &job, seconds(120));
}

/// Messages arrive three times, acknowledgements get lost, connections break, and slow workers
/// claim after others have decided.
#[test]
fn repeated_and_late_messages_are_not_misbehaviour() {
    for (number, policy) in [(0, None), (1, Some(target(Auditors::Mesh)))] {
        let (mut world, requester, workers) = World::mesh(402 + number, 4);
        let plain = job("count", 3_000, 2);
        let job = policy.map_or(plain.clone(), |target| audited(plain, target));
        world.copies = 3;
        world.lose =
            |message| matches!(message, Message::ClaimAck(ack) if ack.claim.as_bytes()[0] % 2 == 0);
        world.node_mut(workers[1]).behaviour = Behaviour::Moody;
        let id = world.submit_plain(requester, &job);
        for _ in 0..5 {
            world.run_for(millis(1_300));
            world.disconnect(requester, workers[0]);
            world.run_for(millis(700));
            world.connect(requester, workers[0]);
        }
        world.complete(requester, id, seconds(600));
        world.run_for(seconds(60));
        world.assert_right(requester, &job, &Inputs::None);
        assert_eq!(world.node(requester).banned, [], "nobody was banned");
        assert!(!world.node(requester).claims.is_empty());
    }
}

/// Each claim states one new result, and repeats all old ones.
#[test]
fn kept_claims_are_bounded_by_the_tasks_that_were_assigned() {
    let (mut world, requester, workers) = World::mesh_with(404, 2, &[(0, Behaviour::Silent)]);
    world.node_mut(workers[0]).slots = 64;
    world.restart(workers[0], millis(10));
    let job = job("count", 100_000, 1);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(3));
    let lease = lease_of(&world, requester, &job, workers[0]);
    let (mut said, mut kept_rows, mut said_rows) = (Vec::new(), 0, 0);
    for _ in 0..400 {
        let tasks = given(&world, requester, id, lease);
        let Some(next) = tasks.into_iter().find(|task| !said.contains(task)) else {
            break;
        };
        said.push(next);
        let message = claim(&job, lease, said.iter().copied());
        let name = ClaimId(envelope::id(&message));
        world.send(workers[0], requester, message);
        said_rows += said.len();
        if world.node(requester).claims.contains(&name) {
            kept_rows += said.len();
        }
    }
    let bound = 2 * given(&world, requester, id, lease).len() + limits::TASKS_PER_MESSAGE_MAX;
    assert!(
        said_rows > 4 * bound,
        "{said_rows} rows are many more than {bound}"
    );
    assert!(
        kept_rows > 0 && kept_rows <= bound,
        "{kept_rows} of {said_rows} rows were kept, {bound} may be"
    );
    assert_eq!(world.node(requester).banned, [], "it was given all of them");
}
