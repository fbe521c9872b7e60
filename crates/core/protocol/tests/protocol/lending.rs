//! Native tasks on lent devices, and how they survive. specs/protocol/native.md.

use crate::{
    native::{allow, native, takes_lease},
    trust::{ONLY, grant, submit, trust},
    world::{World, model::Behaviour, seconds},
};
use pocketmesh_protocol::{
    End, Input, Inputs, Item, JobOptions, TrustOptions,
    admission::Admission,
    compute::{self, Event, NativeRun, NoOutcome, status::WaitReason},
};
use pocketmesh_types::{Bytes, JobId, JobSpec, Native, Output, PeerId, TaskInput};

/// A borrower, and lenders of two cores that it trusts. A task takes about 1,000 s.
pub fn lab(lenders: usize) -> (World, PeerId, Vec<PeerId>) {
    let (mut world, owner, lenders) = World::mesh(1, lenders);
    for &lender in &lenders {
        world.node_mut(lender).slots = 2;
        world.tell(lender, Input::DeviceChanged { slots: 2 });
        lend(&mut world, lender, owner);
    }
    trust(&mut world, owner, &lenders);
    world.set_speed(&[&lenders[..], &[owner]].concat(), seconds(1_000));
    (world, owner, lenders)
}

fn lend(world: &mut World, lender: PeerId, to: PeerId) {
    grant(world, lender, |it| {
        it.borrowers.entry(to).or_default();
    });
}

pub fn long(tasks: u32, change: impl FnOnce(&mut Native)) -> JobSpec {
    let mut job = native(tasks);
    job.limits.wall_ms = Native::default_limits().wall_ms;
    change(job.native.as_mut().unwrap());
    job
}

pub fn with_own_slot() -> JobOptions {
    JobOptions {
        own_slots: 1,
        trust: ONLY,
        ..JobOptions::default()
    }
}

pub fn running(world: &World, at: PeerId) -> usize {
    world.host(at).slots.running.len()
}

fn last_run(world: &World, at: PeerId) -> &NativeRun {
    world.node(at).native_runs.last().expect("a run")
}

/// The last run on this device saves a checkpoint.
pub fn save(world: &mut World, at: PeerId, text: &str) -> Output {
    let files = Output::of(text.as_bytes());
    let run = last_run(world, at).run.run;
    world.node_mut(at).items.insert(Item::Tree(files.id));
    world.tell(
        at,
        compute::Input::Checkpointed {
            run,
            files,
            bytes: 9,
        },
    );
    world.run_for(seconds(1));
    files
}

#[test]
fn a_native_task_needs_a_loan_and_trust_and_a_job_that_asks_for_lenders() {
    let (mut world, owner, others) = lab(3);
    trust(&mut world, owner, &others[..2]);
    grant(&mut world, others[1], |it| it.borrowers.clear());
    trust(&mut world, others[1], &[owner]);
    assert!(!takes_lease(&mut world, owner, others[1]));

    submit(&mut world, owner, &long(1, |_| {}), TrustOptions::default());
    let job = long(6, |_| {});
    let id = submit(&mut world, owner, &job, ONLY);
    world.complete_right(owner, &job, seconds(5_000));
    assert_eq!(world.runs_at(others[0]), 6);
    assert_eq!(*world.shown(owner, id).unchecked(), [(others[0], 6)].into());
    assert_eq!(world.paid(owner, others[0]), (0, 0));
    let run = last_run(&world, others[0]);
    assert!(run.is_confined);
    assert_eq!(run.memory, Some(world.node(others[0]).memory_max / 2));
}

#[test]
fn tasks_end_with_the_loan_the_admission_or_the_trust() {
    let (mut world, owner, lenders) = lab(3);
    submit(&mut world, owner, &long(6, |_| {}), ONLY);
    world.run_for(seconds(5));
    assert!(lenders.iter().all(|&it| running(&world, it) == 2));
    grant(&mut world, lenders[0], |it| it.borrowers.clear());
    let mut admission = Admission::default();
    admission.deny.requesters.insert(owner);
    world.tell(lenders[1], Input::AdmissionChanged(admission));
    trust(&mut world, owner, &lenders[..2]);
    assert!(lenders.iter().all(|&it| running(&world, it) == 0));

    trust(&mut world, owner, &lenders);
    assert_eq!(running(&world, lenders[2]), 2);
}

#[test]
fn tasks_go_only_where_they_fit() {
    let (mut world, owner, lenders) = lab(2);
    let job = long(4, |it| {
        it.needs.cores = Some(2);
        it.needs.labels = vec!["gpu".into()];
    });
    let id = submit(&mut world, owner, &job, ONLY);
    world.run_for(seconds(5));
    let wait = world.peer(owner).wait_of(&id).expect("it waits");
    assert_eq!(wait.reason, WaitReason::NeedsUnmet);
    grant(&mut world, lenders[1], |it| {
        it.borrowers
            .entry(owner)
            .or_default()
            .labels
            .insert("gpu".into());
    });
    assert_eq!([0, 1].map(|at| running(&world, lenders[at])), [0, 1]);
}

#[test]
fn a_device_that_lacks_a_command_fails_no_task_and_is_tried_again() {
    let (mut world, owner, lenders) = lab(1);
    allow(&mut world, owner, &[owner]);
    for device in [owner, lenders[0]] {
        world.node_mut(device).behaviour = Behaviour::RefusesProgram;
        world.set_speed(&[device], seconds(1));
    }
    let job = long(9, |_| {});
    let id = world.submit_with(owner, &job, Inputs::None, None, with_own_slot());
    world.run_for(seconds(500));
    let wait = world.peer(owner).wait_of(&id).expect("it waits");
    assert_eq!(wait.reason, WaitReason::NeedsUnmet);
    world.node_mut(lenders[0]).behaviour = Behaviour::Honest;
    world.complete_right(owner, &job, seconds(600));
}

#[test]
fn two_borrowers_share_a_device_and_lose_no_work() {
    for cores in [1, 2] {
        let (mut world, first, lenders) = lab(1);
        let second = world.add(Behaviour::Honest, 0);
        world.connect(second, lenders[0]);
        lend(&mut world, lenders[0], second);
        trust(&mut world, second, &lenders);
        world.set_speed(&lenders, seconds(100));
        let many = submit(&mut world, first, &long(20, |_| {}), ONLY);
        world.run_for(seconds(10));
        let job = long(2 / u32::from(cores), |it| it.needs.cores = Some(cores));
        submit(&mut world, second, &job, ONLY);
        world.complete_right(second, &job, seconds(245));
        assert!(world.finals(first, many).len() >= 2 - usize::from(cores));
        world.finish(first, many, seconds(2_000));
        assert_eq!(world.runs_at(lenders[0]), 20 + job.tasks);
    }
}

#[test]
fn tasks_go_on_while_their_requester_is_off() {
    for off in [1, 300, 50_000] {
        let (mut world, owner, lenders) = lab(3);
        let parts = (0..3).map(|it| TaskInput::Inline(Bytes(vec![it])));
        let (job, inputs) = world.cut(long(3, |_| {}), parts.collect());
        let id = world.submit_with(owner, &job, inputs, None, with_own_slot());
        world.run_for(seconds(100));
        world.restart(owner, seconds(off));
        assert_eq!(world.finish(owner, id, seconds(1_500)), End::Complete);
        let runs = lenders.iter().map(|&it| world.node(it).native_runs.len());
        assert_eq!(runs.sum::<usize>(), 3);
    }
}

#[test]
fn of_two_runs_the_one_that_is_further_ahead_stays() {
    let (mut world, owner, lenders) = lab(2);
    trust(&mut world, owner, &lenders[..1]);
    let job = long(2, |_| {});
    world.submit_with(owner, &job, Inputs::None, None, with_own_slot());
    world.run_for(seconds(500));
    world.kill(owner);
    world.start(owner);
    world.tell(lenders[1], Input::DeviceChanged { slots: 1 });
    world.connect(owner, lenders[1]);
    trust(&mut world, owner, &lenders);
    allow(&mut world, owner, &[owner]);
    world.run_for(seconds(100));
    let devices = [lenders[0], lenders[1], owner];
    assert_eq!(devices.map(|it| running(&world, it)), [2, 1, 1]);

    world.connect(owner, lenders[0]);
    world.run_for(seconds(2));
    assert_eq!(devices.map(|it| running(&world, it)), [2, 0, 0]);
    world.complete_right(owner, &job, seconds(1_000));
}

#[test]
fn a_checkpoint_outlives_its_devices_and_confines_every_later_run() {
    let (mut world, owner, mut lenders) = lab(3);
    let job = long(1, |it| it.checkpoints = true);
    let id = world.submit_with(owner, &job, Inputs::None, None, with_own_slot());
    let mut saved = Output::default();
    while !lenders.is_empty() {
        world.run_for(seconds(60));
        let at = lenders.iter().position(|&it| running(&world, it) > 0);
        let lender = lenders.remove(at.expect("the task runs"));
        assert_eq!(last_run(&world, lender).checkpoint, saved);
        save(&mut world, lender, "outdated");
        saved = save(&mut world, lender, &lender.to_string());
        world.kill(lender);
    }
    for text in ["here", "here again"] {
        world.restart(owner, seconds(1));
        allow(&mut world, owner, &[owner]);
        world.run_for(seconds(20));
        let run = last_run(&world, owner);
        assert_eq!((run.checkpoint, run.is_confined), (saved, true));
        saved = save(&mut world, owner, text);
    }
    world.finish(owner, id, seconds(1_500));
    assert!(world.finals(owner, id)[&0].trusted.is_some());
    assert!(world.shown(owner, id).checkpoints().saved().is_empty());
}

/// The last run on this device ends without an outcome, so many times.
fn fail(world: &mut World, at: PeerId, times: usize) {
    for _ in 0..times {
        let run = last_run(world, at).run.run;
        let ended = vec![(run, Err(NoOutcome::HostFailed))];
        world.tell(at, compute::Input::ExecutionsFinished(ended));
        world.run_for(seconds(10));
    }
}

fn losses(world: &World, owner: PeerId) -> usize {
    world.events(owner, |it| matches!(it, Event::CheckpointLost { .. }))
}

/// A borrower, its lender, and their job of one task with checkpoints, which has begun.
fn saving() -> (World, PeerId, PeerId, JobId) {
    let (mut world, owner, lenders) = lab(1);
    // The model does not know of the failures, and keeps a slot for each.
    world.node_mut(lenders[0]).slots = 16;
    let job = long(1, |it| it.checkpoints = true);
    let id = world.submit_with(owner, &job, Inputs::None, None, with_own_slot());
    world.run_for(seconds(60));
    (world, owner, lenders[0], id)
}

#[test]
fn a_checkpoint_that_fails_three_times_is_lost_once_and_its_owner_is_told() {
    let (mut world, owner, lender, id) = saving();
    save(&mut world, lender, "first");
    fail(&mut world, lender, 3);
    assert_eq!(losses(&world, owner), 1);
    assert!(last_run(&world, lender).checkpoint.is_empty());
    save(&mut world, lender, "anew");
    fail(&mut world, lender, 3);
    assert_eq!(world.finals(owner, id)[&0].outcome, None);
}

#[test]
fn a_checkpoint_stays_while_its_task_advances_or_its_owner_can_continue() {
    let (mut world, owner, lender, _) = saving();
    save(&mut world, lender, "first");
    fail(&mut world, lender, 2);
    let saved = save(&mut world, lender, "second");
    fail(&mut world, lender, 2);
    assert_eq!(last_run(&world, lender).checkpoint, saved);
    allow(&mut world, owner, &[owner]);
    fail(&mut world, lender, 1);
    assert_eq!(last_run(&world, owner).checkpoint, saved);
    assert_eq!(losses(&world, owner), 0);
}

#[test]
fn after_a_short_pause_tasks_go_on_and_free_cores_get_new_ones() {
    let (mut world, owner, lenders) = lab(1);
    let lender = lenders[0];
    world.tell(lender, Input::ShortPause(seconds(120)));
    let id = submit(&mut world, owner, &long(4, |_| {}), ONLY);
    for slots in [0, 2] {
        world.run_for(seconds(60));
        world.tell(lender, Input::DeviceChanged { slots });
        assert_eq!(running(&world, lender), usize::from(slots));
    }
    world.run_until(world.now() + seconds(2_000), |it| {
        !it.finals(owner, id).is_empty()
    });
    world.run_for(seconds(3));
    assert_eq!(world.node(lender).native_runs.len(), 3);
}
