//! Audits after delivery: which results become final or invalidated, and who audits them.
//! specs/protocol/verification.md §4.

use crate::{
    steps::crashes,
    verification::refuted,
    world::{
        World, audited, job, millis,
        model::{Behaviour, checking_program},
        seconds,
    },
};
use pocketmesh_protocol::compute::{End, Event, Record, status::Counts};
use pocketmesh_types::{Auditors, JobId, JobSpec, PeerId, Regime, Target, TaskIndex};
use pocketmesh_wire::message::{Decline, DeclineReason};
use std::collections::{BTreeMap, BTreeSet};

pub fn target(by: Auditors) -> Target {
    Target {
        by,
        ..Target::default()
    }
}

pub fn audited_by(by: Auditors, name: &str, tasks: TaskIndex) -> JobSpec {
    audited(job(name, tasks, 1), target(by))
}

/// Fast workers, so that thousands of tasks take only seconds.
pub fn fast_mesh(
    seed: u64,
    workers: usize,
    liars: &[(usize, Behaviour)],
) -> (World, PeerId, Vec<PeerId>) {
    let (mut world, requester, workers) = World::mesh_with(seed, workers, liars);
    world.refit(&workers, millis(1), 16);
    world.node_mut(requester).speed = millis(1);
    (world, requester, workers)
}

pub fn run(world: &mut World, requester: PeerId, job: &JobSpec) -> (JobId, Counts) {
    let id = world.run_right(requester, job, seconds(600));
    (id, world.shown(requester, id).counts())
}

fn drawn(world: &World, requester: PeerId) -> BTreeMap<u32, (BTreeSet<TaskIndex>, bool)> {
    let mut drawn: BTreeMap<u32, (BTreeSet<TaskIndex>, bool)> = BTreeMap::new();
    for record in world.records(requester) {
        let Record::Drawn {
            window,
            audits,
            own,
            ..
        } = record
        else {
            continue;
        };
        let of_window = drawn.entry(window.0).or_default();
        of_window.1 |= own;
        assert!(
            audits.iter().all(|&task| of_window.0.insert(task)),
            "a result is drawn once"
        );
    }
    drawn
}

#[test]
fn a_big_job_runs_once_and_its_audits_go_to_others() {
    let (mut world, requester, _) = fast_mesh(1, 4, &[]);
    let job = audited_by(Auditors::Mesh, "big", 8_000);
    let (id, counts) = run(&mut world, requester, &job);
    let view = world.shown(requester, id);
    assert_eq!(view.plan().regime(), Regime::Big);
    assert_eq!(counts.own_runs, 0, "{counts:?}");
    assert!(
        counts.audits >= 4 * 100 && counts.audits < 8 * 106,
        "{counts:?}"
    );
    let executions = u64::from(world.executions("big").values().sum::<u32>());
    let hedged = executions - 8_000 - counts.audits;
    assert!(
        hedged < 100,
        "once each, the audits, and a few hedges at the end: {hedged}"
    );
    assert_eq!((counts.voided_windows, counts.refuted), (0, 0));
    let paid: u64 = view.workers().iter().map(|row| row.accepted).sum();
    assert_eq!(
        paid, executions,
        "audits and hedges are paid like any other seat"
    );
}

#[test]
fn nobody_audits_itself() {
    let (mut world, requester, _) = fast_mesh(2, 3, &[]);
    let job = audited_by(Auditors::Mesh, "big", 6_000);
    run(&mut world, requester, &job);
    for (worker, node) in &world.nodes {
        assert!(
            node.ran.values().all(|&times| times == 1),
            "{worker} ran a task twice"
        );
    }
}

#[test]
fn a_liar_is_found_and_its_windows_are_done_again() {
    for (seed, by) in [(3, Auditors::Mesh), (4, Auditors::Own)] {
        for behaviour in [Behaviour::Wrong, Behaviour::Sometimes(0.1)] {
            let (mut world, requester, workers) = fast_mesh(seed, 4, &[(1, behaviour)]);
            let job = audited_by(by, "big", 8_000);
            let (id, counts) = run(&mut world, requester, &job);
            assert_eq!(
                refuted(&world, requester),
                [workers[1]].into(),
                "{by:?} {behaviour:?}"
            );
            // The first batch of a worker is short, so little is lost.
            assert!(
                counts.voided_windows >= 1 && counts.dropped > 0,
                "{counts:?}"
            );
            let rows = world.shown(requester, id).workers();
            let (liars, honest): (Vec<_>, Vec<_>) =
                rows.iter().partition(|row| row.worker == workers[1]);
            assert!(honest.iter().all(|row| row.voided == 0));
            let accepted: u64 = liars.iter().map(|row| row.accepted).sum();
            assert!(accepted == 0 || behaviour != Behaviour::Wrong, "{accepted}");
        }
    }
}

#[test]
fn the_first_results_of_each_worker_are_audited_at_once() {
    let (mut world, requester, _) = fast_mesh(11, 4, &[(2, Behaviour::Wrong)]);
    let job = audited_by(Auditors::Mesh, "big", 8_000);
    run(&mut world, requester, &job);
    let mut first_windows: BTreeMap<PeerId, u32> = BTreeMap::new();
    let mut before_draw: BTreeMap<u32, usize> = BTreeMap::new();
    let mut drawn = BTreeSet::new();
    for record in world.records(requester) {
        match record {
            Record::Delivered {
                window,
                worker,
                tasks,
                ..
            } => {
                first_windows.entry(*worker).or_insert(window.0);
                if !drawn.contains(&window.0) {
                    *before_draw.entry(window.0).or_default() += tasks.len();
                }
            }
            Record::Drawn { window, .. } => drop(drawn.insert(window.0)),
            _ => {}
        }
    }
    assert_eq!(first_windows.len(), 4);
    for (worker, window) in first_windows {
        let results = before_draw[&window];
        assert!(
            results <= 64,
            "{worker}: {results} results without an audit"
        );
    }
}

#[test]
fn co_claimants_of_a_held_result_do_not_audit_it() {
    for seed in 0..12 {
        let (mut world, requester, workers) =
            fast_mesh(20 + seed, 3, &[(0, Behaviour::Sometimes(0.02))]);
        let job = audited_by(Auditors::Mesh, "held", 3_600);
        world.run_complete(requester, &job, seconds(600));
        for &worker in &workers[1..] {
            let node = world.node(worker);
            assert!(
                node.accepted as usize <= node.ran.len(),
                "a task is accepted once of each, seed {seed}"
            );
            assert!(node.ran.values().all(|&times| times == 1));
        }
    }
}

#[test]
fn a_small_job_is_confirmed_here_in_full() {
    let clique = [0, 1, 2].map(|at| (at, Behaviour::Colluding));
    let (mut world, requester, _) = fast_mesh(5, 4, &clique);
    let job = audited_by(Auditors::Auto, "small", 300);
    let (id, counts) = run(&mut world, requester, &job);
    assert_eq!(world.shown(requester, id).plan().regime(), Regime::Small);
    assert!(
        counts.own_runs >= 300,
        "three of four lie alike, and every result is right: {counts:?}"
    );
}

#[test]
fn a_job_of_any_size_completes_with_a_single_worker() {
    for tasks in [10, 100, 1_000] {
        let (mut world, requester, _) = fast_mesh(6, 1, &[]);
        world.node_mut(requester).speed = seconds(1);
        let job = audited_by(Auditors::Auto, "lone", tasks);
        run(&mut world, requester, &job);
    }
}

#[test]
fn a_job_too_large_to_confirm_here_is_cross_checked() {
    let (mut world, requester, _) = fast_mesh(6, 6, &[(2, Behaviour::Wrong)]);
    world.node_mut(requester).speed = seconds(2);
    let job = audited_by(Auditors::Auto, "middle", 400);
    let (id, counts) = run(&mut world, requester, &job);
    assert_eq!(world.shown(requester, id).plan().regime(), Regime::Middle);
    assert!(counts.own_runs < 120 && counts.audits > 0, "{counts:?}");
}

#[test]
fn a_job_too_large_to_confirm_here_keeps_windows_if_their_audits_are_few() {
    for liars in [
        &[][..],
        &[(2, Behaviour::Wrong)],
        &[(1, Behaviour::Colluding), (4, Behaviour::Colluding)],
    ] {
        let (mut world, requester, workers) = fast_mesh(9, 8, liars);
        world.node_mut(requester).speed = seconds(2);
        let job = audited_by(Auditors::Mesh, "cheap", 4_000);
        let (id, counts) = run(&mut world, requester, &job);
        let view = world.shown(requester, id);
        assert_eq!(view.plan().regime(), Regime::Big);
        let own_max = if liars.is_empty() { 100 } else { 400 };
        assert!(
            counts.own_runs < own_max && counts.audits > 400,
            "{counts:?}"
        );
        let named: BTreeSet<PeerId> = liars.iter().map(|&(at, _)| workers[at]).collect();
        assert_eq!(refuted(&world, requester), named);
        if liars.is_empty() {
            let ran = workers
                .iter()
                .flat_map(|worker| world.node(*worker).ran.values());
            let executions = u64::from(ran.sum::<u32>());
            assert!(executions < 4_000 * 3 / 2, "{executions}");
            let paid: u64 = view.workers().iter().map(|row| row.accepted).sum();
            assert_eq!(
                paid, executions,
                "each worker is paid once, whether or not it had committed before"
            );
            assert_eq!(counts.executions, executions, "and counted once");
        }
    }
}

#[test]
fn a_run_that_exposes_a_lie_and_a_large_job_finalises_its_task_once() {
    for seed in 0..40 {
        let liars: Vec<(usize, Behaviour)> =
            (0..6).map(|at| (at, Behaviour::Sometimes(0.15))).collect();
        let (mut world, requester, _) = fast_mesh(seed, 8, &liars);
        world.node_mut(requester).speed = millis(200);
        let job = audited_by(Auditors::Auto, "once", 1_700);
        run(&mut world, requester, &job);
        let finals = world.records(requester).filter_map(|record| match record {
            Record::Final { tasks, .. } => Some(tasks),
            _ => None,
        });
        let mut said = BTreeSet::new();
        for task in finals.flatten() {
            assert!(
                said.insert((task.task, format!("{:?}", task.outcome))),
                "task {} twice, seed {seed}",
                task.task
            );
        }
    }
}

#[test]
fn a_big_job_gets_no_more_workers_than_keep_its_audits_cheap() {
    let (mut world, requester, first) = fast_mesh(10, 4, &[]);
    world.set_speed(&first, seconds(1));
    let job = audited_by(Auditors::Mesh, "shared", 4_000);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(5));
    let more = world.add_honest(36, 2);
    world.connect_all(requester, &more);
    world.complete_right(requester, &job, seconds(600));
    let hired = world.shown(requester, id).hired();
    assert!((16..30).contains(&hired), "{hired}");
}

#[test]
fn no_window_is_final_before_its_audits_and_none_without() {
    let (mut world, requester, _) = fast_mesh(7, 4, &[]);
    let job = audited_by(Auditors::Own, "big", 5_000);
    run(&mut world, requester, &job);
    let drawn = drawn(&world, requester);
    let finals = world.records(requester).filter_map(|record| match record {
        Record::WindowFinal { window, .. } => Some(window.0),
        _ => None,
    });
    let finals: Vec<u32> = finals.collect();
    assert_eq!(
        finals.iter().copied().collect::<BTreeSet<u32>>(),
        drawn.keys().copied().collect()
    );
    let audits: BTreeSet<TaskIndex> = drawn
        .values()
        .flat_map(|(audits, _)| audits)
        .copied()
        .collect();
    let own: BTreeSet<TaskIndex> = world
        .node(requester)
        .ran
        .keys()
        .map(|(_, task)| *task)
        .collect();
    assert_eq!(own, audits, "we ran what was drawn, and nothing else");
    assert!(
        drawn
            .values()
            .all(|(audits, own)| *own && !audits.is_empty())
    );
}

#[test]
fn a_requester_that_crashes_at_any_record_continues_the_same_audits() {
    let (mut world, requester, _) = fast_mesh(8, 3, &[]);
    let job = audited_by(Auditors::Mesh, "big", 3_600);
    world.run_to_end(requester, &job, seconds(600));
    let records = world.host(requester).disk.len();
    for crash in crashes((1..records).step_by(records / 24 + 1)) {
        let (mut world, requester, workers) = fast_mesh(8, 3, &[]);
        world.node_mut(requester).crash = Some(crash);
        let id = world.submit_plain(requester, &job);
        world.run_to_crash(requester, seconds(300));
        let drawn_before = drawn(&world, requester);
        world.restart(requester, seconds(1));
        world.connect_all(requester, &workers);
        if world.peer(requester).jobs().get(&id).is_none() {
            continue;
        }
        world.complete_right(requester, &job, seconds(600));
        let after = drawn(&world, requester);
        for (window, (audits, _)) in drawn_before {
            assert!(
                after[&window].0.is_superset(&audits),
                "every drawn result is audited"
            );
        }
    }
}

#[test]
fn a_requester_that_voids_a_correct_result_is_no_longer_served() {
    let (mut world, requester, workers) = fast_mesh(9, 3, &[]);
    world.node_mut(requester).behaviour = Behaviour::Wrong;
    let unjust = audited_by(Auditors::Own, "unjust", 200);
    let id = world.submit_plain(requester, &unjust);
    world.run_for(seconds(60));
    assert_eq!(world.end_of(requester, id), None, "it has lost its workers");
    for &worker in &workers {
        let contested = |event: &Event| match event {
            Event::Contested { requester: by, .. } => *by == requester,
            _ => false,
        };
        let times = world.events(worker, contested);
        assert!(times > 0, "{worker} stands by its claim");
        assert!(
            world
                .records(worker)
                .any(|record| matches!(record, Record::Contested { .. }))
        );
    }
    // The worker remembers this after a restart, and for the requester's next job, which it would
    // judge correctly.
    world.node_mut(requester).behaviour = Behaviour::Honest;
    world.restart(workers[0], seconds(1));
    let next = job("next", 20, 1);
    let id = world.submit_plain(requester, &next);
    world.run_for(seconds(60));
    assert_eq!(world.end_of(requester, id), None);
    let mut ran = workers.iter().flat_map(|&at| world.node(at).ran.keys());
    assert!(ran.all(|(name, _)| name != "next"));
}

#[test]
fn a_worker_that_was_wrong_does_not_accuse_its_requester() {
    let (mut world, requester, workers) = fast_mesh(10, 4, &[(0, Behaviour::Wrong)]);
    let job = audited_by(Auditors::Own, "big", 6_000);
    world.submit_plain(requester, &job);
    world.run_until(world.now() + seconds(20), |world| {
        !refuted(world, requester).is_empty()
    });
    // Its device works again when it re-runs the task.
    world.node_mut(workers[0]).behaviour = Behaviour::Honest;
    world.run_for(seconds(60));
    let erred = world.events(workers[0], |event| matches!(event, Event::Erred { .. }));
    let contested = world.events(workers[0], |event| matches!(event, Event::Contested { .. }));
    assert!(erred > 0 && contested == 0, "{erred} {contested}");
}

/// The workers that the requester has banned for a refuted claim.
fn distrusted(world: &World, requester: PeerId) -> BTreeSet<PeerId> {
    let reputation = world.peer(requester).reputation();
    let peers = reputation.peers().map(|(&peer, _)| peer);
    peers
        .filter(|peer| reputation.is_distrusted(peer))
        .collect()
}

#[test]
fn liars_stay_refuted_in_jobs_of_any_size() {
    for (tasks, by) in [
        (300, Auditors::Auto),
        (8_000, Auditors::Mesh),
        (8_000, Auditors::Own),
    ] {
        let (mut world, requester, workers) = fast_mesh(11, 4, &[(3, Behaviour::Wrong)]);
        let job = audited_by(by, "any", tasks);
        run(&mut world, requester, &job);
        world.run_for(seconds(40));
        assert_eq!(
            distrusted(&world, requester),
            [workers[3]].into(),
            "{tasks} {by:?}"
        );
    }
}

#[test]
fn a_worker_that_our_second_run_acquits_is_not_banned_after_a_restart() {
    let (mut world, requester, _) = fast_mesh(13, 4, &[]);
    world.node_mut(requester).behaviour = Behaviour::WrongAtFirst;
    let id = world.submit_plain(requester, &audited_by(Auditors::Own, "any", 20));
    world.run_for(seconds(60));
    assert!(!refuted(&world, requester).is_empty());
    assert!(world.shown(requester, id).counts().contradictions > 0);
    assert_eq!(distrusted(&world, requester), BTreeSet::new());

    world.restart(requester, seconds(1));
    world.run_for(seconds(10));
    assert!(!refuted(&world, requester).is_empty(), "the journal has it");
    assert_eq!(distrusted(&world, requester), BTreeSet::new());
}

/// A requester whose first run of each task is wrong, and that takes longer for it than for a sync.
fn erring_mesh() -> (World, PeerId, Vec<PeerId>) {
    let (mut world, requester, workers) = fast_mesh(13, 4, &[]);
    world.node_mut(requester).behaviour = Behaviour::WrongAtFirst;
    world.node_mut(requester).speed = millis(500);
    (world, requester, workers)
}

#[test]
fn a_task_whose_two_runs_here_differ_has_no_outcome() {
    let (mut world, requester, _) = erring_mesh();
    let id = world.submit_plain(requester, &audited_by(Auditors::Own, "any", 1));
    assert_eq!(world.finish(requester, id, seconds(60)), End::Partial);
    let result = &world.finals(requester, id)[&0];
    assert_eq!(result.outcome, None);
    let why = result.stderr.as_ref().expect("a reason");
    assert!(why.starts_with(b"two runs on this device"));
}

#[test]
fn no_crash_hides_that_two_runs_here_differ() {
    let job = audited_by(Auditors::Own, "any", 1);
    let (mut world, requester, _) = erring_mesh();
    world.run_to_end(requester, &job, seconds(60));
    let mut after_refutation = 0;
    for crash in crashes(1..world.host(requester).disk.len()) {
        let (mut world, requester, workers) = erring_mesh();
        world.node_mut(requester).crash = Some(crash);
        let id = world.submit_plain(requester, &job);
        if !world.run_to_crash(requester, seconds(60)) || refuted(&world, requester).is_empty() {
            continue;
        }
        after_refutation += 1;
        world.restart(requester, seconds(1));
        world.connect_all(requester, &workers);
        world.finish(requester, id, seconds(60));
        let counts = world.shown(requester, id).counts();
        assert_eq!(counts.contradictions, 1, "{crash:?}");
        assert_eq!(distrusted(&world, requester), BTreeSet::new(), "{crash:?}");
    }
    assert!(after_refutation >= 4, "{after_refutation}");
}

#[test]
fn a_requester_that_cannot_run_the_tasks_lets_others_audit_them() {
    for tasks in [200, 6_000] {
        let (mut world, requester, _) = fast_mesh(14, 4, &[]);
        world.node_mut(requester).behaviour = Behaviour::BrokenHost;
        let job = audited_by(Auditors::Own, "any", tasks);
        run(&mut world, requester, &job);
    }
}

#[test]
fn such_a_requester_finds_a_second_worker_long_after_the_auction() {
    for check in [None, Some(checking_program())] {
        let (mut world, requester, workers) = fast_mesh(14, 4, &[]);
        world.node_mut(requester).behaviour = Behaviour::BrokenHost;
        world.set_speed(&workers, seconds(40));
        // The check of this job has no outcome.
        let job = audited_by(Auditors::Auto, "deep", 1);
        let (id, _) = run(&mut world, requester, &JobSpec { check, ..job });
        let view = world.shown(requester, id);
        assert!(view.plan().has_delegated());
    }
}

#[test]
fn audits_are_assigned_however_many_one_worker_has_done() {
    let (mut world, requester, workers) = fast_mesh(15, 4, &[]);
    // They are so slow that at most two tasks are assigned ahead.
    world.refit(&workers, millis(300), 1);
    let job = audited_by(Auditors::Mesh, "big", 8_000);
    let id = world.run_complete(requester, &job, seconds(2_000));
    let view = world.shown(requester, id);
    assert_eq!(
        (view.counts().own_runs, view.leases().len()),
        (0, 4),
        "no auditor waits until it gives up"
    );
}

#[test]
fn a_worker_refuted_in_one_job_loses_its_leases_in_all_jobs() {
    let (mut world, requester, workers) = fast_mesh(16, 4, &[(2, Behaviour::Wrong)]);
    // Two assignments for each task expose the liar at once. The audit batches of the other job
    // would take longer.
    let big = world.submit_plain(requester, &audited_by(Auditors::Mesh, "big", 40_000));
    world.run_for(millis(100));
    assert!(world.has_lease(requester, big, workers[2]));
    let small = world.submit_plain(requester, &job("small", 50, 2));
    world.finish(requester, small, seconds(60));
    assert_eq!(refuted(&world, requester), [workers[2]].into());
    let view = world.shown(requester, big);
    assert!(view.is_excluded(&workers[2]) && !world.has_lease(requester, big, workers[2]));
    assert!(!view.has_batch(&workers[2]));
}

#[test]
fn a_worker_cannot_save_its_held_results_by_leaving_before_it_is_refuted() {
    let (mut world, requester, workers) = fast_mesh(16, 4, &[]);
    let cheat = workers[2];
    let job_of = audited_by(Auditors::Mesh, "big", 400_000);
    let big = world.submit_plain(requester, &job_of);
    world.run_for(millis(500));
    let view = world.shown(requester, big);
    let lease = view.roster().leases_of(&cheat)[0];
    let reason = DeclineReason::Busy;
    world.send(cheat, requester, Decline { lease, reason });
    world.node_mut(cheat).behaviour = Behaviour::Wrong;
    // The audits of its last results take long, so that these are still held.
    for worker in workers.into_iter().filter(|&worker| worker != cheat) {
        world.node_mut(worker).speed = seconds(30);
    }
    let small = audited(job("small", 200, 1), Target::default());
    world.submit_plain(requester, &small);
    world.run_for(seconds(3));
    assert_eq!(refuted(&world, requester), [cheat].into());
    let view = world.shown(requester, big);
    let leases = view.leases().values();
    let its = leases.filter(|granted| granted.worker() == cheat);
    assert_eq!(its.count(), 1, "it was not hired again");
    assert!(!view.has_batch(&cheat) && view.counts().voided_windows > 0);
}
