//! Audits by a checking program, with liars on both sides. specs/protocol/verification.md §11.

use crate::{
    auditing::{fast_mesh, run, target},
    payment::settled,
    steps::crashes,
    verification::refuted,
    world::{
        World, audited, job, millis,
        model::{Behaviour, checking_program},
        seconds,
    },
};
use pocketmesh_protocol::{Input, admission::Admission, compute::Event};
use pocketmesh_types::{
    Auditors, JobSpec, Policy, Regime, TaskIndex, TaskInput, job::Invalid, limits,
};

const BIG: TaskIndex = 4_000;

fn checked(name: &str, tasks: TaskIndex) -> JobSpec {
    JobSpec {
        check: Some(checking_program()),
        ..audited(job(name, tasks, 1), target(Auditors::Mesh))
    }
}

#[test]
fn a_small_job_has_every_result_audited_here_and_most_by_the_check() {
    let (mut world, requester, _) = fast_mesh(1, 2, &[]);
    let (_, counts) = run(&mut world, requester, &checked("small", 200));
    assert_eq!((counts.audits, counts.own_runs), (200, 200));
    assert!((160..190).contains(&counts.checks), "{counts:?}");
}

#[test]
fn workers_run_the_checks_of_a_big_job_and_are_paid_for_them() {
    let (mut world, requester, workers) = fast_mesh(2, 4, &[]);
    let job = checked("big", BIG);
    let (id, counts) = run(&mut world, requester, &job);
    assert!(counts.checks > counts.audits * 3 / 4, "{counts:?}");
    assert!(
        (1..counts.checks / 4).contains(&counts.own_runs),
        "{counts:?}"
    );
    assert_eq!(
        world.events(requester, |event| matches!(event, Event::Disputed { .. })),
        0
    );
    for &worker in &workers {
        assert!(world.ran_each_once(worker), "nobody checks itself");
    }
    let paid = settled(&mut world, requester, &workers);
    let view = world.shown(requester, id);
    let rows = view.workers();
    assert!(rows.iter().all(|row| row.accepted == row.done), "{rows:?}");
    let due = rows
        .iter()
        .map(|row| row.owed.0 + row.price.fee(job.programs_len()).0);
    assert_eq!(paid, due.sum::<u128>());
}

#[test]
fn a_job_that_is_too_long_to_check_here_gets_no_second_seats() {
    let (mut world, requester, _) = fast_mesh(3, 4, &[]);
    world.node_mut(requester).speed *= 25;
    let (id, counts) = run(&mut world, requester, &checked("long", 800));
    let view = world.shown(requester, id);
    assert_eq!(view.plan().regime(), Regime::Big);
    assert!(counts.own_runs < 400, "{counts:?}");
}

#[test]
fn lies_about_output_fuel_and_checks_are_all_refuted() {
    use Behaviour::{Chatters, Colluding, Guesses, Overbills, Sometimes, Wrong};
    let liars = [
        (Wrong, 200),
        (Sometimes(0.3), 200),
        (Chatters, 200),
        (Colluding, BIG),
        (Sometimes(0.1), BIG),
        (Overbills, BIG),
        (Guesses(0), BIG),
        (Guesses(1), BIG),
    ];
    for (seed, (liar, tasks)) in (4..).zip(liars) {
        let (mut world, requester, workers) = fast_mesh(seed, 4, &[(1, liar)]);
        let (id, _) = run(&mut world, requester, &checked("lies", tasks));
        assert_eq!(refuted(&world, requester), [workers[1]].into(), "{liar:?}");
        world.run_for(seconds(10));
        let view = world.shown(requester, id);
        assert_eq!(view.counts().contradictions, 0, "{liar:?}");
        for row in view.workers().iter().filter(|row| !row.excluded) {
            assert!(row.accepted >= row.done, "{liar:?} left {row:?} unpaid");
        }
    }
}

#[test]
fn a_slow_liar_is_refuted_after_the_end_of_the_job() {
    let (mut world, requester, workers) = fast_mesh(11, 4, &[(3, Behaviour::Wrong)]);
    world.node_mut(workers[3]).speed = seconds(1);
    // With these slots, each worker gets some of the tasks.
    world.refit(&workers[..3], millis(1), 4);
    let job = audited(checked("late", 17), target(Auditors::Auto));
    let (id, at_the_end) = run(&mut world, requester, &job);
    assert_eq!(at_the_end.refuted, 0);
    world.run_for(seconds(40));
    let view = world.shown(requester, id);
    assert!(view.counts().refuted > 0);
}

/// Such a task may have another result, and no input here, when its turn to run here comes.
#[test]
fn the_queued_audit_of_a_void_result_holds_up_no_others() {
    for seed in 0..20 {
        let (mut world, requester, workers) = fast_mesh(seed, 4, &[(1, Behaviour::Wrong)]);
        world.node_mut(requester).speed *= 2 + seed as u32;
        let parts = (0..200).map(|task| TaskInput::Inline(vec![task].into()));
        let (job, inputs) = world.cut(checked("small", 200), parts.collect());
        let id = world.submit(requester, &job, inputs);
        world.complete(requester, id, seconds(60));
        assert_eq!(refuted(&world, requester), [workers[1]].into());
    }
}

#[test]
fn a_check_that_fails_or_cannot_run_refutes_nobody() {
    for name in ["picky", "deep", "lost", "failing"] {
        for tasks in [20, BIG] {
            let (mut world, requester, _) = fast_mesh(20, 4, &[]);
            let (_, counts) = run(&mut world, requester, &checked(name, tasks));
            assert_eq!((counts.checks, counts.refuted), (0, 0), "{name}");
        }
    }
}

#[test]
fn a_steady_liar_is_found_in_spite_of_an_unsound_check() {
    let (mut world, requester, workers) = fast_mesh(21, 4, &[(1, Behaviour::Wrong)]);
    run(&mut world, requester, &checked("blind", BIG));
    assert_eq!(refuted(&world, requester), [workers[1]].into());
}

#[test]
fn no_crash_lets_a_result_of_a_small_job_pass_unchecked() {
    let job = checked("small", 24);
    let start = || fast_mesh(22, 2, &[(1, Behaviour::Sometimes(0.2))]);
    let (mut world, requester, _) = start();
    assert!(run(&mut world, requester, &job).1.refuted > 0);
    for crash in crashes(2..world.host(requester).disk.len()) {
        let (mut world, requester, workers) = start();
        world.node_mut(requester).crash = Some(crash);
        world.submit_plain(requester, &job);
        world.run_to_crash(requester, seconds(60));
        world.restart(requester, seconds(1));
        world.connect_all(requester, &workers);
        world.complete_right(requester, &job, seconds(600));
        assert!(!refuted(&world, requester).contains(&workers[0]));
    }
}

#[test]
fn an_allowed_program_does_not_bring_in_its_check() {
    let (mut world, requester, workers) = World::mesh(23, 2);
    let job = checked("small", 20);
    let mut admission = Admission::default();
    admission.allow.programs.insert(job.program);
    world.tell(workers[0], Input::AdmissionChanged(admission));
    run(&mut world, requester, &job);
    assert!(world.node(workers[0]).ran.is_empty());
}

#[test]
fn a_check_needs_audits_and_room_for_its_numbers() {
    let most = checked("most", limits::TASKS_PER_JOB_MAX / 2);
    assert_eq!(most.check(), Ok(()));
    assert!(most.has_task(2 * most.tasks - 1) && !most.has_task(2 * most.tasks));
    assert_eq!(checked("more", most.tasks + 1).check(), Err(Invalid::Check));
    let policy = Policy::Replicas(2);
    assert_eq!(JobSpec { policy, ..most }.check(), Err(Invalid::Check));
}
