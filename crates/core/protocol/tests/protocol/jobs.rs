//! A job's life, from submission to its end. specs/protocol/jobs.md.

use crate::{
    parts::blobs,
    steps::crashes,
    world::{Crash, World, id_of, job, millis, model::Behaviour, seconds, with_files},
};
use pocketmesh_protocol::{
    End, Inputs, Reply,
    compute::{Command, Event, Record},
};
use pocketmesh_types::{Bytes, Hash, JobSpec, Output, ProfileId, TaskInput};

fn inline_inputs(tasks: u32) -> Vec<TaskInput> {
    (0..tasks)
        .map(|task| TaskInput::Inline(Bytes(vec![task as u8; 4096])))
        .collect()
}

#[test]
fn a_job_completes_with_every_task_right_and_no_seat_wasted() {
    for replicas in 1..=3 {
        for workers in [1, 2, 3, 5, 20] {
            for tasks in [1, 7, 300] {
                if workers < usize::from(replicas) {
                    continue;
                }
                let (mut world, requester, _) = World::mesh(7, workers);
                world.run_right(requester, &job("count", tasks, replicas), seconds(60));
                let run: u32 = world.executions("count").values().sum();
                let needed = tasks * u32::from(replicas);
                assert!(
                    run <= needed + needed / 10 + 1,
                    "{replicas} of {workers}: {run} runs for {needed} seats"
                );
            }
        }
    }
}

#[test]
fn inputs_and_outputs_of_any_size_cross_the_mesh() {
    let cut = [
        ("small", Some(inline_inputs(100))),
        ("large", Some(blobs(100))),
        ("large", None),
    ];
    for (name, parts) in cut {
        let (mut world, requester, _) = World::mesh(8, 4);
        let job = job(name, 100, 2);
        let (job, inputs) =
            parts.map_or((job.clone(), Inputs::None), |parts| world.cut(job, parts));
        world.submit(requester, &job, inputs);
        world.complete_right(requester, &job, seconds(60));
    }
}

#[test]
fn files_reach_every_worker_and_come_back() {
    let (mut world, requester, _) = World::mesh(11, 4);
    let job = with_files(job("count", 100, 2));
    world.run_right(requester, &job, seconds(60));
}

#[test]
fn the_first_result_is_there_within_a_fifth_of_a_second() {
    let (mut world, requester, workers) = World::mesh(9, 4);
    world.set_speed(&workers, millis(1));
    world.run_to_end(requester, &job("count", 1, 2), millis(200));
}

#[test]
fn a_job_waits_for_workers_and_goes_on_when_they_come() {
    let (mut world, requester, _) = World::mesh(10, 2);
    let job = job("count", 200, 3);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(60));
    assert_eq!(
        world.end_of(requester, id),
        None,
        "two workers cannot make three replicas"
    );
    let view = world.shown(requester, id);
    assert_eq!(view.finals().len(), 0);
    let open = view.task_states().len();
    assert!(open <= 2 * 64, "they do not run ahead forever: {open}");
    let late = world.add(Behaviour::Honest, 2);
    world.connect(requester, late);
    world.complete_right(requester, &job, seconds(60));
    assert!(world.executions("count").values().all(|&count| count == 3));
}

#[test]
fn a_job_waits_in_an_empty_mesh() {
    let (mut world, requester, _) = World::mesh(11, 0);
    let id = world.submit_plain(requester, &job("count", 10, 1));
    world.run_for(seconds(600));
    assert_eq!(world.offers(requester), 0, "nobody would hear it");
    let worker = world.add(Behaviour::Honest, 1);
    world.connect(requester, worker);
    world.finish(requester, id, seconds(10));
}

#[test]
fn many_jobs_within_a_minute_are_all_offered_in_their_turn() {
    let (mut world, requester, _) = World::mesh(25, 3);
    let ids: Vec<_> = (0..200)
        .map(|number| {
            world.run_for(millis(250));
            let job = job(&format!("count {number}"), 1, 1);
            world.submit_plain(requester, &job)
        })
        .collect();
    for id in ids {
        world.complete(requester, id, seconds(90));
    }
    assert_eq!(
        world.offers(requester),
        200,
        "no offer was dropped by the others, and so none was repeated"
    );
}

#[test]
fn a_late_peer_gets_work() {
    let (mut world, requester, _) = World::mesh(12, 2);
    let job = job("count", 3_000, 1);
    world.submit_plain(requester, &job);
    world.run_for(seconds(10));
    let late = world.add(Behaviour::Honest, 2);
    world.connect(requester, late);
    world.run_for(seconds(10));
    let accepted = world.node(late).accepted;
    assert!(accepted > 100, "{accepted} tasks after ten seconds");
    world.complete_right(requester, &job, seconds(120));
}

#[test]
fn a_requester_works_for_others_too() {
    let mut world = World::new(14);
    let peers = world.add_honest(4, 2);
    for (at, &one) in peers.iter().enumerate() {
        world.connect_all(one, &peers[at + 1..]);
    }
    let jobs: Vec<_> = (0..4)
        .map(|at| job(&format!("count{at}"), 100, 2))
        .collect();
    for (&peer, job) in peers.iter().zip(&jobs) {
        world.submit_plain(peer, job);
    }
    for (&peer, job) in peers.iter().zip(&jobs) {
        world.complete_right(peer, job, seconds(120));
    }
}

#[test]
fn a_failing_program_is_a_result() {
    let (mut world, requester, _) = World::mesh(15, 3);
    let id = world.run_right(requester, &job("failing", 20, 2), seconds(60));
    assert_eq!(world.shown(requester, id).counts().unsuccessful, 20);
}

#[test]
fn an_impossible_job_is_refused() {
    let (mut world, requester, _) = World::mesh(16, 1);
    let other_profile = JobSpec {
        profile: Default::default(),
        ..job("count", 1, 1)
    };
    world.submit_plain(requester, &job("count", 0, 1));
    world.submit_plain(requester, &other_profile);
    // Inputs without a table, a table without inputs, and the table of other tasks.
    let no_table = Inputs::Cut {
        bytes: 7,
        longest: 7,
        names: Output::default(),
    };
    world.submit(requester, &job("count", 2, 1), no_table);
    let (cut, inputs) = world.cut(job("count", 2, 1), inline_inputs(2));
    world.submit_plain(requester, &cut);
    world.submit(requester, &JobSpec { tasks: 3, ..cut }, inputs);
    let replies = &world.node(requester).replies;
    assert_eq!(replies.len(), 5);
    let is_refusal = |reply: &Reply| matches!(reply, Reply::Refused(_));
    assert!(replies.iter().all(is_refusal));
    assert!(world.host(requester).disk.is_empty());
}

#[test]
fn a_job_is_submitted_once() {
    let (mut world, requester, _) = World::mesh(17, 1);
    let job = job("count", 10, 1);
    let id = world.submit_plain(requester, &job);
    world.submit_plain(requester, &job);
    world.finish(requester, id, seconds(60));
    world.submit_plain(requester, &job);
    let refused = |reply: &&Reply| matches!(reply, Reply::Refused(_));
    assert_eq!(
        world.node(requester).replies.iter().filter(refused).count(),
        2
    );
    assert!(world.executions("count").values().all(|&count| count == 1));
}

#[test]
fn stopping_keeps_what_was_accepted_and_frees_the_workers() {
    let (mut world, requester, workers) = World::mesh(18, 3);
    let id = world.submit_plain(requester, &job("count", 5_000, 2));
    world.run_for(seconds(5));
    world.command(requester, Command::Stop(id));
    world.run_for(millis(500));
    assert_eq!(world.end_of(requester, id), Some(End::Stopped));
    assert!(world.finals(requester, id).len() > 50);
    for worker in workers {
        assert_eq!(world.peer(worker).load(), (0, 0), "no lease is left");
        let seen = world.shown(requester, id);
        assert!(seen.live().next().is_none());
    }
    world.run_for(seconds(30));
    assert_eq!(
        world.events(requester, |event| matches!(event, Event::JobClosed { .. })),
        1
    );
    world.command(requester, Command::Stop(id));
    let another = id_of(&crate::world::job("another", 1, 1));
    world.command(requester, Command::Stop(another));
    let replies = &world.node(requester).replies;
    assert_eq!(
        replies[replies.len() - 2..],
        [Reply::Stopped, Reply::UnknownJob]
    );
}

#[test]
fn a_job_stopped_while_its_auction_is_open_grants_nothing() {
    let (mut world, requester, _) = World::mesh(19, 3);
    let id = world.submit_plain(requester, &job("count", 10, 1));
    world.run_for(millis(10));
    assert!(world.shown(requester, id).is_offered());
    world.command(requester, Command::Stop(id));
    world.run_for(seconds(30));
    assert_eq!(
        world.events(requester, |event| matches!(event, Event::Leased { .. })),
        0
    );
}

/// How many records a run of this job stores without a crash.
fn records_of(seed: u64) -> usize {
    let (mut world, requester, _) = World::mesh(seed, 3);
    world.run_to_end(requester, &job("count", 30, 2), seconds(60));
    world.stored(requester)
}

#[test]
fn a_requester_that_crashes_at_any_record_continues_and_repeats_nothing_final() {
    let records = records_of(20);
    assert!(records > 10, "{records}");
    for crash in crashes(1..=records) {
        let (mut world, requester, _) = World::mesh(20, 3);
        let job = job("count", 30, 2);
        let neighbours = world.neighbours(requester);
        world.node_mut(requester).crash = Some(crash);
        let id = world.submit_plain(requester, &job);
        let died = world.run_to_crash(requester, seconds(60));
        assert!(died, "{crash:?}");
        let final_then = world.finals(requester, id);
        world.run_for(millis(700));
        let runs_then = world.executions("count");
        world.start(requester);
        world.connect_all(requester, &neighbours);
        if crash == Crash::Before(1) {
            world.submit_plain(requester, &job);
        }
        assert_eq!(
            world.finish(requester, id, seconds(60)),
            End::Complete,
            "{crash:?}"
        );
        world.assert_right(requester, &job, &Inputs::None);
        let runs_now = world.executions("count");
        for task in final_then.keys() {
            assert_eq!(
                runs_now[task], runs_then[task],
                "{crash:?}: task {task} was final and ran again"
            );
        }
        let ends = world
            .records(requester)
            .filter(|record| matches!(record, Record::Closed { .. }))
            .count();
        assert_eq!(ends, 1, "{crash:?}");
    }
}

#[test]
fn a_requester_that_crashes_repeatedly_still_completes_its_job() {
    let (mut world, requester, _) = World::mesh(21, 4);
    let job = job("count", 400, 2);
    world.submit_plain(requester, &job);
    for _ in 0..6 {
        world.run_for(millis(2_300));
        world.restart(requester, millis(900));
    }
    world.complete_right(requester, &job, seconds(120));
}

#[test]
fn an_upgrade_to_another_profile_stops_a_job_and_keeps_its_results() {
    let (mut world, requester, _) = World::mesh(21, 4);
    let id = world.submit_plain(requester, &job("count", 4000, 2));
    world.run_for(seconds(5));
    let done = world.finals(requester, id).len();
    assert!(done > 0);
    world.node_mut(requester).profile = ProfileId(Hash::of(b"newer"));
    world.restart(requester, seconds(1));
    assert_eq!(world.finish(requester, id, seconds(60)), End::Stopped);
    let progress = world.shown(requester, id).progress();
    assert_eq!(progress.done as usize, done);
}

#[test]
fn a_finished_job_is_known_after_a_restart_and_nothing_is_done_for_it() {
    let (mut world, requester, _) = World::mesh(22, 2);
    let id = world.run_to_end(requester, &job("count", 10, 2), seconds(60));
    world.run_for(seconds(1));
    world.restart(requester, seconds(1));
    let offers = world.offers(requester);
    world.run_for(seconds(60));
    let progress = world.shown(requester, id).progress();
    assert_eq!(progress.done, 10);
    assert_eq!(world.offers(requester), offers);
    assert_eq!(world.peer(requester).next_deadline(), None, "it sleeps");
}

#[test]
fn ten_million_tasks_take_no_more_memory_than_their_windows() {
    let (mut world, requester, workers) = World::mesh(23, 3);
    for &worker in &workers {
        let node = world.node_mut(worker);
        (node.speed, node.slots) = (millis(1), 8);
    }
    let id = world.submit_plain(requester, &job("count", 10_000_000, 2));
    for _ in 0..10 {
        world.run_for(millis(500));
        let view = world.shown(requester, id);
        let ballots = view.task_states().len();
        assert!(ballots <= 3 * 4 * 512, "{ballots} ballots");
        assert!(view.wanting() <= ballots);
        let rows = view.finals().ranges().count();
        assert!(rows <= ballots + 1, "{rows} ranges");
    }
    assert!(world.finals(requester, id).len() > 5_000);
}

#[test]
fn same_seed_and_inputs_make_the_same_run() {
    let run = || {
        let (mut world, requester, workers) = World::mesh(24, 5);
        world.keep_log = true;
        world.node_mut(workers[0]).behaviour = Behaviour::Sometimes(0.2);
        world.run_to_end(requester, &job("count", 200, 2), seconds(60));
        world.log
    };
    let log = run();
    assert!(log.len() > 100);
    assert_eq!(log, run());
}
