//! Jobs that are checked as a whole, and results that run again because their worker was refuted.
//! specs/protocol/cross-checks.md §4, specs/protocol/verification.md §6.

use crate::{
    auditing::{audited_by, fast_mesh},
    steps::crashes,
    world::{
        Crash, World, job, millis,
        model::{Behaviour, checking_program},
        reduce, seconds,
    },
};
use pocketmesh_protocol::{AnswerRisk, FanIn, Inputs, JobOptions, compute::Record};
use pocketmesh_types::{Auditors, JobId, JobSpec, PeerId, Regime};
use std::collections::BTreeSet;

fn ran_once(world: &World, requester: PeerId, job: JobId) -> u64 {
    let reputation = world.peer(requester).reputation();
    let summary = world.shown(requester, job).summary(reputation);
    summary.ran_once.unwrap()
}

fn as_a_whole() -> JobOptions {
    JobOptions {
        answer_risk: Some(AnswerRisk::DEFAULT),
        ..JobOptions::default()
    }
}

#[test]
fn each_result_of_a_merged_job_runs_twice_however_large_it_is() {
    // The requester repeats each task of a single worker. Five check each other about three times.
    for (workers, most) in [(1, 13_000), (5, 26_000)] {
        let (mut world, requester, _) = fast_mesh(1, workers, &[]);
        let job = audited_by(Auditors::Auto, "short merged", 6_000);
        let id = world.submit_reduced(requester, &job, FanIn::All);
        world.complete_right(requester, &job, seconds(600));
        assert_eq!(world.shown(requester, id).plan().regime(), Regime::Middle);
        assert_eq!(ran_once(&world, requester, id), 0);
        let runs = world.executions("short merged");
        assert!(runs.values().all(|&runs| runs >= 2));
        assert!(runs.values().sum::<u32>() < most);
    }
}

#[test]
fn a_merged_job_has_a_risk_of_one_percent_and_a_stored_one_keeps_its_own() {
    let third = AnswerRisk(333_333_334);
    for (asked, expected) in [(None, AnswerRisk(10_000_000)), (Some(third), third)] {
        let (mut world, requester, _) = fast_mesh(1, 5, &[]);
        let job = audited_by(Auditors::Auto, "merged", 100);
        let options = JobOptions {
            answer_risk: asked,
            ..JobOptions::default()
        };
        let reduce = Some(reduce(FanIn::All));
        let id = world.submit_with(requester, &job, Inputs::None, reduce, options);
        world.run_for(millis(100));
        world.restart(requester, seconds(1));
        let plan = world.shown(requester, id).plan();
        assert_eq!(plan.answer_risk(), Some(expected));
    }
}

#[test]
fn a_checking_program_sees_each_result_of_such_a_job() {
    let (mut world, requester, _) = fast_mesh(1, 5, &[]);
    let job = JobSpec {
        check: Some(checking_program()),
        ..audited_by(Auditors::Auto, "checked", 6_000)
    };
    let id = world.submit_with(requester, &job, Inputs::None, None, as_a_whole());
    world.complete_right(requester, &job, seconds(600));
    assert_eq!(ran_once(&world, requester, id), 0);
}

#[test]
fn a_restart_leaves_no_result_of_such_a_job_unchecked() {
    let job = audited_by(Auditors::Auto, "whole", 5_000);
    for crash in crashes([20, 200, 500].into_iter()) {
        let (mut world, requester, workers) = fast_mesh(2, 5, &[(0, Behaviour::Sometimes(0.002))]);
        world.node_mut(requester).crash = Some(crash);
        let id = world.submit_with(requester, &job, Inputs::None, None, as_a_whole());
        assert!(world.run_to_crash(requester, seconds(600)));
        world.restart(requester, seconds(5));
        world.run_for(seconds(30));
        world.connect_all(requester, &workers);
        world.complete_right(requester, &job, seconds(1_500));
        assert_eq!(ran_once(&world, requester, id), 0);
    }
}

#[test]
fn the_levels_of_a_reduction_share_a_tenth_of_the_risk() {
    let risk = AnswerRisk::DEFAULT;
    let levels: f64 = (1..40).map(|it| risk.of_level(it).of_tasks()).sum();
    assert!((0.0098..=0.01).contains(&(risk.of_tasks() + levels)));
}

/// One worker lies in a job with a single replica, and is refuted in another job later.
fn with_late_refutation(crash: Option<Crash>) -> (World, PeerId, JobId) {
    let (mut world, requester, workers) = World::mesh_with(3, 3, &[(0, Behaviour::Wrong)]);
    world.refit(&workers, seconds(1), 2);
    world.node_mut(requester).crash = crash;
    let unchecked = job("unchecked", 120, 1);
    let id = world.submit_plain(requester, &unchecked);
    world.run_for(seconds(10));
    world.submit_plain(requester, &job("checked", 1, 3));
    if crash.is_some() {
        assert!(world.run_to_crash(requester, seconds(60)));
        world.restart(requester, seconds(1));
        world.connect_all(requester, &workers);
    }
    world.complete_right(requester, &unchecked, seconds(600));
    (world, requester, id)
}

#[test]
fn no_result_stays_if_all_workers_that_ran_it_are_refuted() {
    let clique = Vec::from_iter((0..4).map(|worker| (worker, Behaviour::Colluding)));
    let jobs = [
        audited_by(Auditors::Mesh, "cross-checked", 200),
        job("replicated", 200, 2),
    ];
    for job in &jobs {
        let mut with_reopened = 0;
        for seed in 1..=12 {
            let (mut world, requester, workers) = World::mesh_with(seed, 6, &clique);
            world.refit(&workers, seconds(1), 2);
            let id = world.submit_plain(requester, job);
            // After a restart, only the journal says who has confirmed a result.
            if seed % 2 == 0 {
                world.run_for(seconds(6));
                world.restart(requester, seconds(1));
                world.connect_all(requester, &workers);
            }
            world.run_for(seconds(600));
            let counts = world.shown(requester, id).counts();
            let refuted = BTreeSet::from_iter(world.records(requester).filter_map(refuted_in));
            if refuted.len() == clique.len() {
                world.complete_right(requester, job, seconds(1));
                with_reopened += u32::from(counts.reopened > 0);
            }
        }
        assert!(with_reopened >= 2, "{with_reopened} jobs ran results again");
    }
}

fn refuted_in(record: &Record) -> Option<PeerId> {
    match record {
        Record::Refuted { worker, .. } => Some(*worker),
        _ => None,
    }
}

#[test]
fn the_unchecked_results_of_a_refuted_worker_run_again_whenever_the_requester_crashes() {
    let (mut world, requester, id) = with_late_refutation(None);
    let reopened = world.shown(requester, id).counts().reopened;
    assert!(reopened >= 16, "{reopened}");
    assert_eq!(ran_once(&world, requester, id), 120);

    let disk = &world.host(requester).disk;
    let is_it = |it: &&pocketmesh_protocol::Record| {
        matches!(it.as_compute(), Some(Record::Reopened { .. }))
    };
    let before = disk.iter().take_while(|it| !is_it(it)).count();
    let credit = world.stored(requester) - disk.len();
    world.restart(requester, seconds(1));
    let view = world.shown(requester, id);
    assert_eq!(
        (view.finals().len(), view.counts().reopened),
        (120, reopened)
    );

    // Records about credit count for a crash too.
    for crash in crashes(before..before + credit) {
        with_late_refutation(Some(crash));
    }
}
