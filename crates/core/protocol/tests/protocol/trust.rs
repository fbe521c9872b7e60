//! What follows from trusting a worker. specs/protocol/trust.md.

use crate::world::{World, audited, job, model::Behaviour, seconds};
use pocketmesh_protocol::{
    Input, Inputs, JobOptions, TrustOptions, compute::status::WaitReason, consent::Grants,
};
use pocketmesh_types::{JobId, JobSpec, NoBidReason, PeerId, Price, Target};

pub const ONLY: TrustOptions = TrustOptions {
    only: true,
    checks: false,
    assumes_independent: false,
};

pub fn grant(world: &mut World, at: PeerId, change: impl FnOnce(&mut Grants)) {
    change(&mut world.node_mut(at).grants);
    world.tell(at, Input::GrantsChanged(world.node(at).grants.clone()));
    world.run_for(seconds(1));
}

pub fn trust(world: &mut World, at: PeerId, workers: &[PeerId]) {
    grant(world, at, |it| {
        it.trusted = workers.iter().copied().collect()
    });
}

pub fn submit(world: &mut World, at: PeerId, job: &JobSpec, trust: TrustOptions) -> JobId {
    let options = JobOptions {
        trust,
        ..JobOptions::default()
    };
    world.submit_with(at, job, Inputs::None, None, options)
}

fn checked(tasks: u32) -> JobSpec {
    audited(job("sum", tasks, 1), Target::default())
}

#[test]
fn trusted_workers_run_each_task_once_without_an_auction_and_are_paid() {
    let (mut world, owner, workers) = World::mesh(1, 3);
    trust(&mut world, owner, &workers);
    let job = checked(90);
    let id = submit(&mut world, owner, &job, TrustOptions::default());
    world.complete_right(owner, &job, seconds(20));
    world.run_for(seconds(20));
    assert_eq!(world.offers(owner), 0);
    assert_eq!(world.shown(owner, id).counts().executions, 90);
    assert!((3..30).contains(&world.runs_at(owner)), "spot checks");
    assert!(workers.iter().all(|&it| world.paid(owner, it).0 > 0));
    assert!(world.peer(owner).jobs().are_over());

    world.restart(owner, seconds(1));
    assert_eq!(world.shown(owner, id).unchecked().values().sum::<u64>(), 90);
}

#[test]
fn a_wrong_result_suspends_the_trust_even_after_the_end_of_its_job() {
    for tasks in [8, 400] {
        let (mut world, owner, workers) = World::mesh(2, 1);
        world.node_mut(workers[0]).behaviour = Behaviour::Wrong;
        trust(&mut world, owner, &workers);
        world.set_speed(&[owner, workers[0]], seconds(2));
        let id = world.submit_here(owner, &checked(tasks), Inputs::None, 2);
        world.finish(owner, id, seconds(900));
        world.run_for(seconds(20));
        assert!(world.node(owner).grants.trusted.is_empty(), "{tasks}");
        let shown = world.shown(owner, id);
        assert!(shown.is_excluded(&workers[0]));
        assert!((1..20).contains(&shown.unchecked()[&workers[0]]));

        world.node_mut(workers[0]).behaviour = Behaviour::Honest;
        trust(&mut world, owner, &workers);
        trust(&mut world, workers[0], &[owner]);
        submit(&mut world, owner, &checked(3), ONLY);
        world.complete_right(owner, &checked(3), seconds(60));
    }
}

#[test]
fn a_job_that_asks_for_checks_believes_nobody() {
    for only in [false, true] {
        let (mut world, owner, workers) = World::mesh(3, 4);
        world.node_mut(workers[0]).behaviour = Behaviour::Wrong;
        trust(&mut world, owner, &workers[..3]);
        world.set_speed(&[&workers[..], &[owner]].concat(), seconds(2));
        let job = checked(200);
        let id = submit(
            &mut world,
            owner,
            &job,
            TrustOptions {
                only,
                checks: true,
                ..ONLY
            },
        );
        world.complete_right(owner, &job, seconds(900));
        assert!(world.shown(owner, id).unchecked().is_empty());
        assert_eq!(world.offers(owner) == 0, only);
        assert_eq!(world.runs_at(workers[3]) == 0, only);
    }
}

#[test]
fn a_trusted_worker_keeps_its_own_terms_and_the_job_says_so() {
    let (mut world, owner, workers) = World::mesh(4, 2);
    trust(&mut world, owner, &workers[..1]);
    let job = JobSpec {
        max_price: Price(1),
        ..checked(10)
    };
    let id = submit(&mut world, owner, &job, ONLY);
    world.run_for(seconds(5));
    world.restart(owner, seconds(1));
    world.run_for(seconds(100));
    let reason = world.peer(owner).wait_of(&id).expect("it waits").reason;
    let WaitReason::NoTrusted {
        refused: Some(refused),
    } = reason
    else {
        panic!("{reason:?}");
    };
    assert_eq!(refused.reason, NoBidReason::PriceTooLow);
    assert_eq!(world.offers(owner), 0);
}

#[test]
fn a_worker_that_is_no_longer_trusted_goes_on_as_a_stranger() {
    let (mut world, owner, workers) = World::mesh(5, 1);
    trust(&mut world, owner, &workers);
    world.set_speed(&workers, seconds(2));
    let job = checked(60);
    let id = submit(&mut world, owner, &job, TrustOptions::default());
    world.run_for(seconds(9));
    trust(&mut world, owner, &[]);
    let before = world.shown(owner, id).unchecked().clone();
    world.complete_right(owner, &job, seconds(300));
    assert!(before[&workers[0]] > 0);
    assert_eq!(*world.shown(owner, id).unchecked(), before);
}
