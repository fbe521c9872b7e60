//! The one queue of native jobs, and further attempts at their tasks. specs/protocol/native.md §6.

use crate::{
    lending::{lab, long, running, save, with_own_slot},
    native::allow,
    trust::{ONLY, grant, submit},
    world::{World, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::{
    End, Input, Inputs, JobOptions,
    capacity::Equipment,
    compute::{Command, Event, Placement, status::WaitReason},
};
use pocketmesh_types::{Exit, JobId, JobSpec, PeerId, Resources, Sent};

fn named(name: impl ToString, job: JobSpec) -> JobSpec {
    JobSpec {
        name: name.to_string(),
        ..job
    }
}

fn submit_placed(world: &mut World, owner: PeerId, job: &JobSpec, placement: Placement) -> JobId {
    let options = JobOptions {
        trust: ONLY,
        ..JobOptions::default()
    };
    world.submit_placed(owner, job, Inputs::None, None, (options, placement))
}

fn with_retries(retries: u16) -> Placement {
    Placement {
        retries,
        ..Placement::default()
    }
}

/// The number of final results with this exit code.
fn ended_with(world: &World, owner: PeerId, job: JobId, code: i32) -> usize {
    let exits = world.finals(owner, job).into_values();
    let exits = exits.filter_map(|result| Some(result.outcome?.exit));
    exits.filter(|exit| *exit == Exit::Code(code)).count()
}

fn set_aside(world: &World, owner: PeerId) -> Vec<PeerId> {
    let devices = world.events_of(owner).filter_map(|event| match event {
        Event::SetAside { device, .. } => Some(*device),
        _ => None,
    });
    devices.collect()
}

/// A device that fails each task at once, with this exit code.
fn spoil(world: &mut World, device: PeerId, code: i32) {
    world.node_mut(device).behaviour = Behaviour::Exits(code);
    world.set_speed(&[device], millis(10));
}

fn equip(world: &mut World, device: PeerId, gpus: u16, platform: &str) {
    let equipment = Equipment {
        own: Resources {
            gpus,
            ..Resources::default()
        },
        platform: platform.into(),
        can_mount: true,
        ..Equipment::default()
    };
    world.tell(device, Input::EquipmentChanged(equipment));
    world.run_for(seconds(1));
}

#[test]
fn jobs_of_one_task_fill_every_core_and_the_others_say_that_they_wait() {
    let (mut world, owner, lenders) = lab(2);
    allow(&mut world, owner, &[owner]);
    let jobs = Vec::from_iter((0..10).map(|number| {
        let job = named(number, long(1, |_| {}));
        world.submit_with(owner, &job, Inputs::None, None, with_own_slot())
    }));
    world.run_for(seconds(5));
    let busy = [owner, lenders[0], lenders[1]].map(|device| running(&world, device));
    assert_eq!(busy, [1, 2, 2]);
    let waits = jobs.iter().filter_map(|id| world.peer(owner).wait_of(id));
    let waits = Vec::from_iter(waits.map(|wait| wait.reason));
    assert_eq!(waits, vec![WaitReason::Queued; 5]);

    // Two rounds of at most 1,200 s.
    world.run_for(seconds(2_410));
    for id in jobs {
        assert_eq!(world.end_of(owner, id), Some(End::Complete));
    }
}

#[test]
fn a_new_job_gets_the_next_free_core_although_an_older_one_has_many_tasks() {
    let (mut world, owner, _) = lab(1);
    submit(&mut world, owner, &named("old", long(50, |_| {})), ONLY);
    world.run_for(seconds(5));
    let new = named("new", long(1, |_| {}));
    submit(&mut world, owner, &new, ONLY);
    world.complete_right(owner, &new, seconds(2_410));
}

#[test]
fn a_stream_of_new_jobs_does_not_starve_an_older_one() {
    let (mut world, owner, lenders) = lab(1);
    world.set_speed(&lenders, seconds(10));
    let sweep = submit(&mut world, owner, &named("sweep", long(500, |_| {})), ONLY);
    // Both cores could serve nothing but these.
    for number in 0..60 {
        submit(&mut world, owner, &named(number, long(1, |_| {})), ONLY);
        world.run_for(seconds(if number < 4 { 0 } else { 5 }));
    }
    let finished = world.finals(owner, sweep).len();
    assert!((6..30).contains(&finished), "{finished}");
}

#[test]
fn small_tasks_do_not_keep_a_large_one_waiting_for_ever() {
    let (mut world, owner, _) = lab(1);
    submit(&mut world, owner, &named("small", long(50, |_| {})), ONLY);
    world.run_for(seconds(5));
    let large = named("large", long(1, |it| it.needs.cores = Some(2)));
    submit(&mut world, owner, &large, ONLY);
    world.complete_right(owner, &large, seconds(2_410));
}

/// Submits so many jobs of one task, a millisecond apart.
fn submit_many(world: &mut World, owner: PeerId, count: u64, options: JobOptions) -> Vec<JobId> {
    Vec::from_iter((0..count).map(|number| {
        world.run_for(millis(1));
        let job = named(number, long(1, |_| {}));
        world.submit_with(owner, &job, Inputs::None, None, options)
    }))
}

/// How often the queue has read a job.
fn visits(world: &World, owner: PeerId) -> u64 {
    world.peer(owner).jobs().line().visits()
}

#[test]
fn many_waiting_jobs_keep_their_order_and_none_is_read_more_often_than_one_of_few() {
    let [few, many] = [50, 500].map(|count| {
        let (mut world, owner, _) = lab(0);
        allow(&mut world, owner, &[owner]);
        world.set_speed(&[owner], seconds(1));
        let jobs = submit_many(&mut world, owner, count, with_own_slot());
        world.run_for(seconds(2 * count));
        let closed = world.events_of(owner).filter_map(|event| match event {
            Event::JobClosed { job, .. } => Some(*job),
            _ => None,
        });
        assert_eq!(Vec::from_iter(closed), jobs);
        visits(&world, owner)
    });
    assert!(many <= 11 * few, "{few} and {many}");
}

#[test]
fn free_cores_that_no_waiting_job_may_use_do_not_make_the_queue_read_them_all() {
    let (mut world, owner, lenders) = lab(1);
    allow(&mut world, owner, &[owner]);
    let equipment = Equipment {
        own: Resources {
            cores: 8,
            ..Resources::default()
        },
        ..Equipment::default()
    };
    world.tell(owner, Input::EquipmentChanged(equipment));
    let elsewhere = JobOptions {
        own_slots: 0,
        ..with_own_slot()
    };
    submit_many(&mut world, owner, 100, elsewhere);
    world.run_for(seconds(120));
    assert_eq!(running(&world, lenders[0]), 2);
    // Four looks a second, each at all jobs, would be 48,000.
    let read = visits(&world, owner);
    assert!(read < 4_800, "{read}");
}

#[test]
fn many_waiting_jobs_go_on_after_a_restart() {
    let (mut world, owner, _) = lab(0);
    allow(&mut world, owner, &[owner]);
    world.set_speed(&[owner], seconds(1));
    let jobs = submit_many(&mut world, owner, 40, with_own_slot());
    world.run_for(seconds(2));
    // They wait for reports then, and only a timer ends that wait.
    world.restart(owner, seconds(1));
    world.run_for(seconds(2));
    allow(&mut world, owner, &[owner]);
    world.run_for(seconds(200));
    for id in jobs {
        assert_eq!(world.end_of(owner, id), Some(End::Complete));
    }
}

#[test]
fn a_device_that_fails_what_others_finish_fails_few_tasks_and_is_named() {
    // A shell that cannot find a command ends with 127, and a task beyond its loan with 122.
    for (code, failures_max) in [(127, 0), (122, 0), (1, 2)] {
        let (mut world, owner, lenders) = lab(2);
        spoil(&mut world, lenders[0], code);
        let id = submit(&mut world, owner, &long(40, |_| {}), ONLY);
        world.finish(owner, id, seconds(30_000));
        let failures = 40 - ended_with(&world, owner, id, 0);
        assert!(failures <= failures_max, "{failures} with code {code}");
        assert_eq!(set_aside(&world, owner), [lenders[0]]);
        assert!(world.runs_at(lenders[0]) <= 5);
    }
}

#[test]
fn a_command_that_fails_everywhere_ends_and_blames_no_device() {
    for code in [1, 122, 127] {
        let (mut world, owner, lenders) = lab(3);
        for &lender in &lenders {
            spoil(&mut world, lender, code);
        }
        let id = submit(&mut world, owner, &long(200, |_| {}), ONLY);
        world.finish(owner, id, seconds(300));
        assert_eq!(ended_with(&world, owner, id, code), 200);
        assert_eq!(set_aside(&world, owner), []);
    }
}

#[test]
fn a_failure_is_repeated_as_often_as_its_owner_has_asked_and_elsewhere_first() {
    for retries in [0, 1, 4] {
        let (mut world, owner, lenders) = lab(2);
        world.set_speed(&lenders, seconds(1));
        let job = named("failing", long(1, |_| {}));
        let id = submit_placed(&mut world, owner, &job, with_retries(retries));
        world.finish(owner, id, seconds(60));
        let runs = [0, 1].map(|at| world.runs_at(lenders[at]));
        assert_eq!(runs[0] + runs[1], 1 + u32::from(retries));
        assert_eq!(runs.contains(&0), retries == 0);
        assert_eq!(ended_with(&world, owner, id, 1), 1);
    }
}

#[test]
fn a_job_ends_at_its_limit_on_failures_which_a_restart_keeps() {
    for restarts in [false, true] {
        let (mut world, owner, lenders) = lab(1);
        spoil(&mut world, lenders[0], 1);
        world.set_speed(&lenders, seconds(30));
        let placement = Placement {
            max_failures: 5.try_into().ok(),
            ..Placement::default()
        };
        let id = submit_placed(&mut world, owner, &long(60, |_| {}), placement);
        world.run_for(seconds(45));
        if restarts {
            world.restart(owner, seconds(1));
        }
        assert_eq!(world.finish(owner, id, seconds(600)), End::FailedTooOften);
        // The lender has two cores.
        assert!((5..=8).contains(&world.runs_at(lenders[0])));
    }
}

#[test]
fn a_task_that_one_device_cannot_run_goes_to_another() {
    for broken in [0, 1] {
        let (mut world, owner, lenders) = lab(2);
        world.set_speed(&lenders, seconds(1));
        world.node_mut(lenders[broken]).behaviour = Behaviour::NoOutcome;
        let job = long(1, |_| {});
        submit(&mut world, owner, &job, ONLY);
        world.complete_right(owner, &job, seconds(4));
    }
}

#[test]
fn a_retry_continues_from_the_checkpoint_of_the_failure() {
    let (mut world, owner, lenders) = lab(1);
    let job = named("failing", long(1, |it| it.checkpoints = true));
    submit_placed(&mut world, owner, &job, with_retries(1));
    world.run_for(seconds(500));
    let files = save(&mut world, lenders[0], "step 9");
    world.run_for(seconds(800));
    let runs = &world.node(lenders[0]).native_runs;
    assert_eq!((runs.len(), runs[1].checkpoint), (2, files));
}

#[test]
fn an_excluded_device_gets_no_task_even_after_a_restart() {
    let (mut world, owner, lenders) = lab(2);
    let placement = Placement {
        excluded: [lenders[0]].into(),
        ..Placement::default()
    };
    let id = submit_placed(&mut world, owner, &long(6, |_| {}), placement);
    world.run_for(seconds(100));
    world.restart(owner, seconds(1));
    assert_eq!(world.finish(owner, id, seconds(4_000)), End::Complete);
    assert_eq!([0, 1].map(|at| world.runs_at(lenders[at])), [0, 6]);
}

#[test]
fn tasks_of_all_jobs_together_get_no_more_cards_than_a_device_lends() {
    let (mut world, owner, lenders) = lab(2);
    for &lender in &lenders {
        equip(&mut world, lender, 1, "linux-x86_64");
    }
    grant(&mut world, lenders[1], |it| {
        it.borrowers.entry(owner).or_default().has_gpu = true;
    });
    for name in ["one", "two"] {
        let job = named(name, long(2, |it| it.needs.gpus = Some(1)));
        submit(&mut world, owner, &job, ONLY);
    }
    world.run_for(seconds(5));
    assert_eq!([0, 1].map(|at| running(&world, lenders[at])), [0, 1]);
}

#[test]
fn sent_programs_go_only_to_their_platform_and_to_a_disk_with_room() {
    let (mut world, owner, lenders) = lab(3);
    for (&lender, platform) in lenders
        .iter()
        .zip(["linux-aarch64", "linux-x86_64", "linux-x86_64"])
    {
        equip(&mut world, lender, 0, platform);
    }
    grant(&mut world, lenders[1], |it| {
        it.borrowers.entry(owner).or_default().disk = Some(999);
    });
    let job = long(6, |it| {
        it.working_folder = "/home/ana".into();
        it.sent = vec![Sent {
            paths: vec!["env".into()],
            bytes: 1_000,
            platform: Some("linux-x86_64".into()),
            ..Sent::default()
        }];
    });
    submit(&mut world, owner, &job, ONLY);
    world.run_for(seconds(5));
    assert_eq!([0, 1, 2].map(|at| running(&world, lenders[at])), [0, 0, 2]);
}

#[test]
fn a_stop_keeps_what_a_task_returns_in_time_and_waits_for_no_other() {
    let (mut world, owner, lenders) = lab(2);
    world.set_speed(&lenders[..1], seconds(50));
    let id = submit(&mut world, owner, &long(20, |_| {}), ONLY);
    world.run_for(seconds(5));
    world.command(owner, Command::Stop(id));
    assert_eq!(world.finish(owner, id, seconds(130)), End::Stopped);
    assert!(world.node(lenders[0]).heard.contains_key("native-stop"));
    assert_eq!(world.finals(owner, id).len(), 2);
    world.run_for(seconds(1));
    assert_eq!(running(&world, lenders[1]), 0);
}

#[test]
fn short_tasks_that_wait_behind_a_long_one_move_to_a_free_core() {
    let (mut world, owner, lenders) = lab(2);
    world.set_speed(&lenders, millis(5));
    let job = long(3_000, |_| {});
    submit(&mut world, owner, &job, ONLY);
    world.run_for(seconds(1));
    world.set_speed(&lenders[..1], seconds(1_000));
    world.run_for(seconds(60));
    let id = crate::world::id_of(&job);
    assert_eq!(world.finals(owner, id).len(), 3_000 - 2);
}
