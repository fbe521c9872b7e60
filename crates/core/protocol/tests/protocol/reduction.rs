//! Reductions, in one run or with levels, and a requester that crashes at any moment of them.
//! specs/protocol/jobs.md §9.

use crate::{
    steps::crashes,
    world::{Crash, World, fuel, id_of, job, millis, reduce, seconds},
};
use pocketmesh_protocol::{
    End, FanIn, FinalTask, Inputs, Peer, ReduceError, ReduceSpec,
    compute::{Command, Event, Record, jobs::reduction::Reduction},
};
use pocketmesh_types::{Credits, JobId, JobSpec, Outcome, Output, PeerId, Price, TaskIndex};

type Merged = Result<Outcome, ReduceError>;

/// A job, how many outputs one run merges, and the expected result.
struct Case {
    job: JobSpec,
    fan_in: FanIn,
    is_expected: fn(&Merged) -> bool,
    /// The number of tasks of each level.
    levels: &'static [TaskIndex],
}

const TASKS: TaskIndex = 12;

/// Whether this is the output of every task, once and in order.
fn is_whole(merged: &Merged) -> bool {
    let whole: String = (0..TASKS).map(|task| format!("{task} ")).collect();
    merged
        .as_ref()
        .is_ok_and(|outcome| outcome.stdout == Output::of(whole.as_bytes()))
}

fn has_last_words(merged: &Merged) -> bool {
    let Err(ReduceError::Failed(why)) = merged else {
        return false;
    };
    why.ends_with(": last words")
}

fn has_failed(merged: &Merged) -> bool {
    matches!(merged, Err(ReduceError::Failed(_)))
}

fn is_over_budget(merged: &Merged) -> bool {
    matches!(merged, Err(ReduceError::BudgetSpent(_)))
}

/// The job can pay for all of its tasks, but not for any task of a level.
fn poor(job: JobSpec) -> JobSpec {
    let mut limits = job.limits;
    limits.fuel = fuel();
    let each = Price(100).cost(fuel()).0;
    JobSpec {
        limits,
        budget: Some(Credits(u128::from(2 * job.tasks + 1) * each)),
        ..job
    }
}

fn cases() -> Vec<Case> {
    let case = |job, fan_in, is_expected, levels| Case {
        job,
        fan_in,
        is_expected,
        levels,
    };
    let [short, failing] = ["short", "failing"].map(|name| job(name, TASKS, 2));
    vec![
        case(short.clone(), FanIn::Sizes, is_whole, &[]),
        case(short.clone(), FanIn::Count(3), is_whole, &[4, 2, 1]),
        case(failing.clone(), FanIn::All, has_last_words, &[]),
        case(failing, FanIn::Count(4), has_failed, &[3]),
        case(poor(short), FanIn::Count(4), is_over_budget, &[3]),
    ]
}

/// Runs until the reduction has ended, and returns its result.
pub fn merge(world: &mut World, requester: PeerId, id: JobId) -> Merged {
    let merged = |world: &World| {
        let jobs = world.host(requester).peer.as_ref()?.jobs();
        jobs.reduction(&id)?.outcome().cloned()
    };
    let end = world.now() + seconds(120);
    assert!(world.run_until(end, |world| merged(world).is_some()));
    merged(world).unwrap()
}

/// The number of tasks of each level.
fn levels(peer: &Peer, id: JobId) -> Vec<TaskIndex> {
    let jobs = peer.jobs();
    let levels = jobs.reduction(&id).map(Reduction::levels);
    let levels = levels.unwrap_or_default().iter();
    levels
        .map(|level| jobs.get(level).unwrap().spec().tasks)
        .collect()
}

/// A final task without outputs and workers.
pub fn final_task(task: TaskIndex, outcome: Option<Outcome>) -> FinalTask {
    FinalTask {
        task,
        outcome,
        stdout: None,
        stderr: None,
        workers: Vec::new(),
        input_len: 0,
        trusted: None,
        miss: None,
    }
}

/// The record of a job without inputs and options.
pub fn submitted(job: &JobSpec, reduce: Option<ReduceSpec>, level_of: Option<JobId>) -> Record {
    Record::Submitted {
        job: job.clone(),
        inputs: Inputs::None,
        own_slots: 0,
        fleet_only: false,
        trust: Default::default(),
        origins: Output::default(),
        answer_risk: None,
        deadline: None,
        at: pocketmesh_types::UnixTime(0),
        reduce,
        level_of,
        blobs: Vec::new(),
        require: Default::default(),
        placement: Default::default(),
    }
}

fn count(world: &World, requester: PeerId, is_meant: fn(&Record) -> bool) -> usize {
    let disk = world.records(requester);
    disk.filter(|record| is_meant(record)).count()
}

#[test]
fn a_program_merges_all_outputs_in_one_run_or_in_levels() {
    for (number, case) in cases().into_iter().enumerate() {
        let (mut world, requester, _) = World::mesh(501, 3);
        let id = world.submit_reduced(requester, &case.job, case.fan_in);
        let merged = merge(&mut world, requester, id);
        assert!((case.is_expected)(&merged), "case {number}: {merged:?}");
        assert_eq!(world.finals(requester, id).len(), TASKS as usize);
        assert_eq!(levels(world.peer(requester), id), case.levels);
        let reports = world.events(requester, |event| matches!(event, Event::Reduced { .. }));
        assert_eq!(reports, 1, "case {number}");
    }
}

#[test]
fn a_requester_that_crashes_at_any_record_reduces_its_job_once() {
    for (number, case) in cases().into_iter().enumerate() {
        let (mut world, requester, _) = World::mesh(502, 3);
        let id = world.submit_reduced(requester, &case.job, case.fan_in);
        let merged = merge(&mut world, requester, id);
        assert!((case.is_expected)(&merged), "case {number}: {merged:?}");
        let records = world.stored(requester);
        for crash in crashes(1..=records) {
            let (mut world, requester, _) = World::mesh(502, 3);
            let neighbours = world.neighbours(requester);
            world.node_mut(requester).crash = Some(crash);
            world.submit_reduced(requester, &case.job, case.fan_in);
            let died = world.run_to_crash(requester, seconds(120));
            assert!(died, "case {number}, {crash:?}");
            world.run_for(millis(700));
            world.start(requester);
            world.connect_all(requester, &neighbours);
            if crash == Crash::Before(1) {
                world.submit_reduced(requester, &case.job, case.fan_in);
            }
            let merged = merge(&mut world, requester, id);
            let what = format!("case {number}, {crash:?}");
            assert!((case.is_expected)(&merged), "{what}: {merged:?}");
            assert_eq!(levels(world.peer(requester), id), case.levels, "{what}");
            let is_submission = |record: &Record| matches!(record, Record::Submitted { .. });
            let is_result = |record: &Record| matches!(record, Record::Reduced { .. });
            assert_eq!(
                count(&world, requester, is_submission),
                1 + case.levels.len(),
                "{what}: no level is submitted twice"
            );
            assert_eq!(count(&world, requester, is_result), 1, "{what}");
        }
    }
}

#[test]
fn a_level_waits_for_late_workers_if_their_pay_counts_against_the_budget() {
    for budget in [None, Some(Credits(1 << 90))] {
        let (mut world, requester, workers) = World::mesh(503, 3);
        let job = JobSpec {
            budget,
            ..job("short", TASKS, 1)
        };
        // It is so slow that others repeat its tasks. Its results would be paid all the same.
        world.node_mut(workers[0]).speed = seconds(10);
        let id = world.submit_reduced(requester, &job, FanIn::Count(4));
        world.finish(requester, id, seconds(60));
        world.run_for(seconds(1));
        let jobs = world.peer(requester).jobs();
        assert!(jobs.get(&id).unwrap().live().next().is_some());
        assert_eq!(
            levels(world.peer(requester), id).is_empty(),
            budget.is_some(),
            "{budget:?}"
        );
        assert!(is_whole(&merge(&mut world, requester, id)));
        let jobs = world.peer(requester).jobs();
        let [first, ..] = jobs.reduction(&id).unwrap().levels() else {
            panic!("there are levels")
        };
        let paid = world.peer(requester).settlement().paid_for(&id);
        // The fee of its lease is still set aside then.
        let slow = world.worker(requester, id, workers[0]);
        let fee = slow.price.fee(job.program_len);
        assert_eq!(
            jobs.get(first).unwrap().spec().budget,
            budget.map(|budget| Credits(budget.0 - paid.0 - fee.0))
        );
    }
}

#[test]
fn stopping_a_job_that_is_being_reduced_stops_its_level() {
    let (mut world, requester, _) = World::mesh(504, 3);
    let id = world.submit_reduced(requester, &job("short", TASKS, 2), FanIn::Count(4));
    let end = world.now() + seconds(60);
    assert!(world.run_until(end, |world| {
        world.peer(requester).jobs().level_under_way(&id).is_some()
    }));
    world.command(requester, Command::Stop(id));
    assert_eq!(merge(&mut world, requester, id), Err(ReduceError::Stopped));
    assert_eq!(world.end_of(requester, id), Some(End::Complete));
}

#[test]
fn a_job_whose_budget_has_ended_is_not_reduced() {
    let (mut world, requester, _) = World::mesh(506, 3);
    let mut job = poor(job("short", TASKS, 2));
    job.budget = job.budget.map(|budget| Credits(budget.0 / 2));
    let whole = ReduceSpec {
        partial: false,
        ..reduce(FanIn::All)
    };
    let id = world.submit_with(requester, &job, Inputs::None, Some(whole), <_>::default());
    let merged = merge(&mut world, requester, id);
    let missing = TASKS - world.finals(requester, id).len() as TaskIndex;
    assert_eq!(merged, Err(ReduceError::TasksFailed(missing)));
}

/// The disk of a requester may lose outputs. Their results are then no longer final.
#[test]
fn a_job_that_lost_results_is_not_reduced() {
    let cases = [
        (End::Complete, 2, false, false),
        (End::Complete, 1, true, true),
        (End::Partial, 2, false, false),
        (End::Partial, 1, false, true),
    ];
    for (end, finals, own_lacks, level_lacks) in cases {
        for is_level in [false, true] {
            let (mut world, requester, _) = World::mesh(505, 0);
            let over = |job: &JobSpec, finals, end| {
                let id = id_of(job);
                let tasks = (0..finals).map(|task| final_task(task, None)).collect();
                let at = pocketmesh_types::UnixTime(0);
                [
                    Record::Final { job: id, tasks },
                    Record::Closed {
                        job: id,
                        end,
                        at,
                        figures: None,
                    },
                ]
            };
            let (own, level) = (job("short", 2, 1), job("short-reduce-1", 2, 1));
            let id = id_of(&own);
            let reduce = crate::world::reduce(FanIn::Sizes);
            let mut disk = vec![submitted(&own, Some(reduce), None)];
            if is_level {
                disk.extend(over(&own, 2, End::Complete));
                disk.push(submitted(&level, None, Some(id)));
                disk.extend(over(&level, finals, end));
            } else {
                disk.extend(over(&own, finals, end));
            }
            world.kill(requester);
            world.set_records(requester, disk);
            world.start(requester);
            let lacks = if is_level { level_lacks } else { own_lacks };
            let merged = merge(&mut world, requester, id);
            let is_refused = matches!(
                merged,
                Err(ReduceError::ResultsLost(_) | ReduceError::BudgetSpent(_))
            );
            assert_eq!(
                is_refused, lacks,
                "{end:?}, {finals} of 2, level: {is_level}"
            );
        }
    }
}
