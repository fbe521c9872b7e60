//! What becomes of a job when its owner has the result, or does not want it:
//! specs/protocol/jobs.md §10. And a job that takes over results of an earlier one.

use crate::{
    reduction::{final_task, merge, submitted},
    steps::right_outcome,
    world::{World, audited, id_of, job, millis, reduce, seconds},
};
use pocketmesh_protocol::{
    End, FanIn, FinalTask, Inputs, Item, JobOptions, ReduceError, ReduceSpec, Reply, Submission,
    compute::{Command, Event, Input, Record, status::Release},
};
use pocketmesh_types::{Exit, JobId, JobSpec, Outcome, PeerId, Target, UnixTime};

/// Gives a job to a peer, with a reduction or with results of an earlier job.
fn submit(
    world: &mut World,
    to: PeerId,
    job: &JobSpec,
    reduce: Option<ReduceSpec>,
    results: Vec<FinalTask>,
) -> JobId {
    let items = &mut world.node_mut(to).items;
    items.insert(Item::Blob(job.program));
    items.insert(Item::Tree(job.files.id));
    let command = Command::Submit(Box::new(Submission {
        job: job.clone(),
        inputs: Inputs::None,
        reduce,
        options: JobOptions::default(),
        results,
        blobs: Vec::new(),
        checkpoints: Vec::new(),
        placement: Default::default(),
    }));
    world.command(to, command);
    id_of(job)
}

/// Gives a command, and returns its reply.
fn ask(world: &mut World, to: PeerId, command: Command) -> Reply {
    world.command(to, command);
    world.run_for(millis(100));
    world.node(to).replies.last().unwrap().clone()
}

fn release_of(world: &World, requester: PeerId, job: JobId) -> Option<Release> {
    world.peer(requester).jobs().releases().get(&job)
}

fn is_kept(world: &World, requester: PeerId, job: JobId) -> bool {
    let peer = world.peer(requester);
    peer.jobs().kept(peer.settlement()).contains(&job)
}

#[test]
fn a_job_is_released_once_it_has_ended_and_a_restart_remembers_it() {
    let (mut world, requester, _) = World::mesh(601, 3);
    let id = world.submit_plain(requester, &job("count", 400, 2));
    let [fetched, removed] = [false, true].map(|remove| Command::Release { job: id, remove });
    world.run_for(millis(500));
    for command in [&fetched, &removed] {
        let reply = ask(&mut world, requester, command.clone());
        assert!(matches!(reply, Reply::Refused(_)), "{reply:?}");
    }
    world.finish(requester, id, seconds(60));
    let is_paid = |world: &World| world.peer(requester).settlement().is_settled(&id);
    assert!(world.run_until(world.now() + seconds(60), is_paid));

    for _ in 0..2 {
        let reply = ask(&mut world, requester, fetched.clone());
        assert_eq!(reply, Reply::Released);
    }
    world.run_for(seconds(1));
    let is_release = |record: &&Record| matches!(record, Record::Released { .. });
    let releases = world.records(requester).filter(is_release);
    assert_eq!(releases.count(), 1, "the second command changes nothing");
    world.restart(requester, millis(100));
    let release = release_of(&world, requester, id).unwrap();
    assert!(!release.is_removed && is_kept(&world, requester, id));

    let reply = ask(&mut world, requester, removed.clone());
    assert_eq!(reply, Reply::Released);
    assert!(release_of(&world, requester, id).unwrap().is_removed);
    assert!(!is_kept(&world, requester, id), "it leaves the journal");
    let reply = ask(&mut world, requester, removed);
    assert_eq!(reply, Reply::UnknownJob);
    world.restart(requester, millis(100));
    assert!(world.peer(requester).jobs().get(&id).is_none());
}

#[test]
fn a_job_that_is_removed_while_its_result_is_fetched_stays_removed() {
    let (mut world, requester, _) = World::mesh(606, 3);
    let id = world.run_to_end(requester, &job("count", 10, 2), seconds(60));
    world.run_for(millis(100));
    for remove in [true, false] {
        world.command(requester, Command::Release { job: id, remove });
    }
    world.run_for(millis(100));
    assert!(release_of(&world, requester, id).unwrap().is_removed);
}

#[test]
fn only_a_paid_job_is_compacted_and_a_restart_finds_it_unchanged() {
    let (mut world, requester, _) = World::mesh(604, 3);
    let spec = audited(job("count", 3_000, 1), Target::default());
    let id = world.submit_plain(requester, &spec);
    let state = |world: &World| {
        let peer = world.peer(requester);
        let job = peer.jobs().get(&id).unwrap();
        (
            job.is_compacted(),
            job.finals().len(),
            job.counts(),
            peer.settlement().cost_of(&id),
        )
    };
    for _ in 0..10_000 {
        world.run_for(millis(100));
        world.tell(requester, Input::ResultsSynced { job: id, bytes: 0 });
        assert_eq!(
            state(&world).0,
            world.peer(requester).settlement().is_settled(&id)
        );
        if state(&world).0 {
            break;
        }
    }
    world.run_for(seconds(1));
    let before = state(&world);
    assert_eq!((before.0, before.1), (true, 3_000));
    world.restart(requester, seconds(1));
    world.run_for(seconds(60));
    assert_eq!(state(&world), before);

    let records = world.records(requester).cloned().map(Into::into);
    let carried = records.filter_map(|record| world.peer(requester).carried(record, &[id].into()));
    // The submission, three leases, the end and the summary.
    assert_eq!(carried.count(), 6);
}

#[test]
fn a_removed_job_takes_the_levels_of_its_reduction_along() {
    let (mut world, requester, _) = World::mesh(602, 3);
    let id = world.submit_reduced(requester, &job("short", 12, 2), FanIn::Count(4));
    let _ = merge(&mut world, requester, id);
    let removed = Command::Release {
        job: id,
        remove: true,
    };
    assert_eq!(ask(&mut world, requester, removed), Reply::Released);
    let jobs = world.peer(requester).jobs();
    let levels = jobs.reduction(&id).unwrap().levels();
    assert!(!levels.is_empty() && levels.iter().all(|level| jobs.releases().is_removed(level)));
}

#[test]
fn outputs_of_failed_tasks_are_merged_only_on_request() {
    for partial in [false, true] {
        let (mut world, requester, _) = World::mesh(603, 3);
        let reduce = ReduceSpec {
            partial,
            ..reduce(FanIn::All)
        };
        let failing = job("failing", 12, 2);
        let program = Item::Blob(reduce.program);
        world.node_mut(requester).items.insert(program);
        let id = submit(&mut world, requester, &failing, Some(reduce), Vec::new());
        let merged = |world: &World| {
            let jobs = world.peer(requester).jobs();
            jobs.reduction(&id)?.outcome().cloned()
        };
        assert!(world.run_until(world.now() + seconds(60), |world| merged(world).is_some()));
        let is_refused = merged(&world) == Some(Err(ReduceError::TasksFailed(12)));
        assert_eq!(is_refused, !partial, "{:?}", merged(&world));
    }
}

#[test]
fn exit_codes_can_be_answers() {
    for (ok_codes, failed) in [(vec![], 20), (vec![0, 1], 0), (vec![0, 2], 20)] {
        let (mut world, requester, _) = World::mesh(604, 3);
        let job = JobSpec {
            ok_codes,
            ..job("failing", 20, 2)
        };
        let id = world.run_to_end(requester, &job, seconds(60));
        world.run_for(millis(100));
        let counts = world.shown(requester, id).counts();
        assert_eq!(counts.unsuccessful, failed, "{:?}", job.ok_codes);
    }
}

/// A dispute may correct a final result. Then the journal has two records about the task.
#[test]
fn after_a_restart_only_the_corrected_result_counts() {
    let job = job("count", 1, 2);
    let id = id_of(&job);
    let success = right_outcome(&job, 0);
    let failure = Outcome {
        exit: Exit::Code(1),
        ..success
    };
    for (first, last, failed) in [(failure, success, 0), (success, failure, 1)] {
        let (mut world, requester, _) = World::mesh(607, 0);
        let at = UnixTime(0);
        let result = |outcome| Record::Final {
            job: id,
            tasks: vec![final_task(0, Some(outcome))],
        };
        let end = End::Complete;
        world.kill(requester);
        let disk = vec![
            submitted(&job, None, None),
            result(first),
            result(last),
            Record::Closed {
                job: id,
                end,
                at,
                figures: None,
            },
        ];
        world.set_records(requester, disk);
        world.start(requester);
        let counts = world.shown(requester, id).counts();
        assert_eq!(counts.unsuccessful, failed);
    }
}

#[test]
fn results_of_an_earlier_job_are_not_computed_again() {
    let (mut world, requester, _) = World::mesh(605, 3);
    let earlier = job("count", 3_000, 1);
    let result = |task| final_task(task, Some(right_outcome(&earlier, task)));
    // More than one record can hold.
    let results: Vec<FinalTask> = (0..3_000)
        .filter(|task| task % 100 != 7)
        .map(result)
        .collect();
    let again = JobSpec {
        nonce: [1; 16],
        ..earlier.clone()
    };
    let id = submit(&mut world, requester, &again, None, results);
    world.complete(requester, id, seconds(60));
    let ran: Vec<u32> = world.executions("count").into_keys().collect();
    let missing: Vec<u32> = (0..30).map(|hundred| hundred * 100 + 7).collect();
    assert_eq!(ran, missing);
    assert_eq!(world.finals(requester, id).len(), 3_000);
    let events = world.node(requester).events.iter();
    let seats = events.filter_map(|(_, event)| match event {
        Event::Offered { seats, .. } => Some(*seats),
        _ => None,
    });
    assert_eq!(seats.max(), Some(30), "no worker is hired for the others");
}
