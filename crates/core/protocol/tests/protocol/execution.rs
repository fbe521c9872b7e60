//! The worker's side of a lease by itself: what it runs, keeps, sends and gives up.
//! specs/protocol/leases.md §3.

use crate::{
    offers::open_offer,
    world::{fuel, id_of, job, millis, profile, sealing::open, seconds},
};
use pocketmesh_ledger::priority::{Owner, Unpaid};
use pocketmesh_protocol::{
    self as protocol, Config, Effect, Executed, Item, NoOutcome, RunId,
    compute::{
        self, Event,
        market::offers::{HeldOffer, Stage},
        worker::{
            earning::UNPAID_MAX,
            execution::{Counters, Execution},
            lease::{WorkerLease, cost::Cost, terms::LeaseTerms},
        },
    },
    context::Context,
    settlement::SettlementConfig,
};
use pocketmesh_types::{
    BlobId, Bytes, Fuel, Hash, Instant, JobSpec, LeaseId, Outcome, Output, PeerId, PerGib, Price,
    TaskInput, limits,
};
use pocketmesh_wire::{
    Message, envelope,
    message::{
        Assign, Assigned, ClaimAck, Decline, DeclineReason, Lease, Offer, ReturnReason, Verdicts,
        Void,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
    time::Duration,
};

const ME: PeerId = PeerId([1; 32]);
const REQUESTER: PeerId = PeerId([2; 32]);
const OTHER: PeerId = PeerId([3; 32]);

fn outcome(text: &str) -> Outcome {
    Outcome {
        fuel: fuel(),
        ..crate::verification::outcome(text)
    }
}

fn executed(text: &str) -> Executed {
    Executed {
        outcome: outcome(text),
        inline: vec![Bytes(text.as_bytes().to_vec())],
        took: Duration::ZERO,
    }
}

fn lease_of(job: &JobSpec, commit_first: bool) -> Lease {
    Lease {
        offer: Default::default(),
        worker: ME,
        job: job.clone(),
        price: Price(100),
        heartbeat_ms: 5_000,
        commit_first,
        slice_tasks: 256,
        hold_back_tasks: 20,
        fee: Price(100).fee(job.program_len),
        ext: Default::default(),
    }
}

fn held_of(job: &JobSpec) -> HeldOffer {
    let offer = Offer {
        job: id_of(job),
        program: job.program,
        program_len: job.program_len,
        profile: job.profile,
        tasks: job.tasks,
        limits: job.limits,
        ceiling: job.max_price,
        per_gib: job.per_gib,
        nonce_hash: Default::default(),
        closes_ms: 400,
        ..open_offer(0, Default::default())
    };
    let stage = Stage::Bid {
        id: Default::default(),
        prefix: None,
        price: config(1).ask,
        slots: 1,
    };
    HeldOffer {
        offer,
        closes: Default::default(),
        stage,
        due: None,
        co_fetchers: Vec::new(),
    }
}

/// What a worker with this number of slots is told at its start.
pub fn config(slots: u16) -> Config {
    Config {
        me: ME,
        profile: profile(),
        ask: Price(100),
        floor_per_gib: PerGib(0),
        slots,
        memory_max: 1 << 40,
        task_time_max: seconds(600),
        leases_per_job_max: limits::LEASES_PER_JOB_MAX,
        suspends: true,
        seed: [3; 32],
        salt_key: [4; 32],
        settlement: SettlementConfig::new(open),
    }
}

/// What a worker did in response to one event.
#[derive(Debug, Default, PartialEq)]
struct Done {
    started: Vec<RunId>,
    cancelled: Vec<RunId>,
    suspended: Vec<RunId>,
    resumed: Vec<RunId>,
    fetched: Vec<Item>,
    /// The results in each batch.
    claimed: Vec<usize>,
    declined: Vec<(LeaseId, DeclineReason)>,
    handed_back: Vec<(Vec<u32>, ReturnReason)>,
    contested: usize,
}

impl Done {
    fn why_declined(&self) -> Option<DeclineReason> {
        self.declined.first().map(|&(_, reason)| reason)
    }

    fn of(effects: Vec<Effect>) -> Self {
        let mut done = Self::default();
        for effect in effects {
            match effect {
                Effect::Compute(compute::Effect::Execute(run)) => done.started.push(run.run),
                Effect::Compute(compute::Effect::Cancel(run)) => done.cancelled.push(run),
                Effect::Compute(compute::Effect::Suspend(run)) => done.suspended.push(run),
                Effect::Compute(compute::Effect::Resume(run)) => done.resumed.push(run),
                Effect::Fetch { item, .. } => done.fetched.push(item),
                Effect::Send { message, .. } => match message {
                    Message::Claim(claim) => done.claimed.push(claim.results.len()),
                    Message::Decline(Decline { lease, reason }) => {
                        done.declined.push((lease, reason))
                    }
                    Message::ReturnTasks(back) => done.handed_back.push((back.tasks, back.reason)),
                    _ => {}
                },
                Effect::Notify(protocol::Event::Compute(Event::Contested { .. })) => {
                    done.contested += 1
                }
                _ => {}
            }
        }
        done
    }
}

struct Worker {
    execution: Execution,
    context: Context,
}

impl Worker {
    fn new(slots: u16) -> Self {
        Self {
            execution: Execution::default(),
            context: Context::new(config(slots)),
        }
    }

    fn act(&mut self, act: impl FnOnce(&mut Execution, &mut Context)) -> Done {
        act(&mut self.execution, &mut self.context);
        Done::of(self.context.take_effects())
    }

    /// Grants a lease for this offer.
    fn grant(&mut self, lease: Lease, held: HeldOffer) -> (LeaseId, Done) {
        let id = LeaseId(envelope::id(&lease.clone().into()));
        let done = self.act(|execution, context| {
            execution.on_lease(context, REQUESTER, id, lease, Some(held));
        });
        (id, done)
    }

    /// Accepts a lease of a job whose program is already here.
    fn lease(&mut self, from: PeerId, job: &JobSpec) -> LeaseId {
        let lease = lease_of(job, false);
        let id = LeaseId(envelope::id(&lease.clone().into()));
        let served =
            self.execution
                .on_lease(&mut self.context, from, id, lease, Some(held_of(job)));
        assert_eq!(served, Some(id_of(job)));
        self.execution
            .on_fetched(&mut self.context, Item::Blob(job.program), true);
        id
    }

    fn assign(&mut self, from: PeerId, lease: LeaseId, tasks: &[(u32, TaskInput)]) -> Done {
        let tasks = assigned(tasks);
        self.act(|execution, context| execution.on_assign(context, from, Assign { lease, tasks }))
    }

    fn finish(&mut self, run: RunId, text: &str) -> Done {
        self.act(|execution, context| {
            assert!(execution.on_finished(context, run, &Ok(executed(text))))
        })
    }

    /// Finishes a task that took this long.
    fn finish_in(&mut self, run: RunId, took: Duration) -> Done {
        let result = Ok(Executed {
            took,
            ..executed("right")
        });
        self.act(|execution, context| assert!(execution.on_finished(context, run, &result)))
    }

    fn refuse(&mut self, run: RunId) -> Done {
        self.act(|execution, context| {
            assert!(execution.on_finished(context, run, &Err(NoOutcome::ProgramRefused)))
        })
    }

    fn void(
        &mut self,
        job: &JobSpec,
        lease: LeaseId,
        task: u32,
        input: TaskInput,
        text: &str,
    ) -> Done {
        let void = Void {
            job: id_of(job),
            lease,
            task,
            claim: Default::default(),
            input,
            outcome: outcome(text),
        };
        self.act(|execution, context| execution.on_void(context, REQUESTER, &void))
    }

    fn waited(&self) -> u64 {
        self.execution.counters().waited
    }

    fn fetched(&mut self, blob: BlobId, found: bool) -> Done {
        self.act(|execution, context| execution.on_fetched(context, Item::Blob(blob), found))
    }
}

fn assigned(tasks: &[(u32, TaskInput)]) -> Vec<Assigned> {
    let assign = |(task, input)| Assigned {
        task,
        input,
        checkpoint: None,
    };
    tasks.iter().cloned().map(assign).collect()
}

fn verdicts(job: &JobSpec, lease: LeaseId, accepted: Range<u32>) -> Verdicts {
    Verdicts {
        job: id_of(job),
        lease,
        accepted: accepted.collect(),
        owed: Default::default(),
    }
}

/// These tasks, without inputs.
fn plain(tasks: Range<u32>) -> Vec<(u32, TaskInput)> {
    tasks.map(|task| (task, TaskInput::None)).collect()
}

#[test]
fn tasks_run_as_far_as_the_memory_allows_and_their_files_count_once() {
    let mut job = job("model", 20, 1);
    job.limits.memory = 600 << 20;
    job.files = Output::of(b"a list of files");
    // If all four slots can work, as many tasks again wait in the sandbox.
    for (files_mib, started) in [(0, 1), (400, 3), (500, 8)] {
        let mut worker = Worker::new(4);
        worker.context.config.memory_max = 1000 << 20;
        let id = worker.lease(REQUESTER, &job);
        worker.act(|execution, context| {
            execution.on_files_measured(job.files.id, files_mib << 20);
            execution.on_fetched(context, Item::Tree(job.files.id), true);
        });
        let runs = worker.assign(REQUESTER, id, &plain(0..20)).started;
        assert_eq!(runs.len(), started);
        assert_eq!(worker.finish_in(runs[0], seconds(1)).started.len(), 1);
    }
}

#[test]
fn a_job_without_files_gets_no_memory_for_the_tree_that_it_names() {
    let mut job = job("greedy", 20, 1);
    job.limits.memory = 600 << 20;
    job.files.id = Output::of(b"a list of files").id;
    let mut worker = Worker::new(4);
    worker.context.config.memory_max = 1000 << 20;
    let id = worker.lease(REQUESTER, &job);
    worker.act(|execution, _| execution.on_files_measured(job.files.id, 500 << 20));
    assert_eq!(worker.assign(REQUESTER, id, &plain(0..20)).started.len(), 1);
}

#[test]
fn tasks_that_each_need_all_memory_take_turns() {
    let mut worker = Worker::new(4);
    let mut running = BTreeSet::new();
    for number in 2..5 {
        let job = job(&format!("large {number}"), 1, 1);
        worker.context.config.memory_max = job.limits.memory;
        let from = PeerId([number; 32]);
        let id = worker.lease(from, &job);
        running.extend(worker.assign(from, id, &plain(0..1)).started);
    }
    let mut begun = running.clone();
    for _ in 0..120 {
        worker.context.now = worker.context.now + seconds(1);
        let done = worker.act(Execution::start_runs);
        running.retain(|run| !done.suspended.contains(run) && !done.cancelled.contains(run));
        running.extend(done.started.iter().chain(&done.resumed));
        begun.extend(done.started);
        assert_eq!(running.len(), 1);
        assert!(worker.execution.running() <= 2);
    }
    assert_eq!(begun.len(), 3);
}

#[test]
fn a_result_waits_until_its_fuel_is_believable() {
    let mut job = job("count", 1, 1);
    job.limits.fuel = Fuel(job.limits.memory / 2 + 250_000_000_000);
    let mut worker = Worker::new(2);
    let id = worker.lease(REQUESTER, &job);
    let run = worker.assign(REQUESTER, id, &plain(0..1)).started[0];
    let mut warm = executed("right");
    warm.outcome.fuel = job.limits.fuel;
    let done =
        worker.act(|execution, context| assert!(execution.on_finished(context, run, &Ok(warm))));
    assert!(done.claimed.is_empty());
    // Its bid stated one slot, and the requester knows of no second one.
    for (elapsed, claims) in [(1999, 0), (2000, 1)] {
        worker.context.now = Instant::default() + millis(elapsed);
        let done = worker.act(|execution, context| execution.flush(context, id));
        assert_eq!(done.claimed.len(), claims);
    }
}

#[test]
fn tasks_that_burn_far_more_than_offered_are_returned_unless_begun() {
    let job = job("count", 100, 1);
    for (expected, is_given_up) in [
        (Some(fuel().0 / 8 - 1), true),
        (Some(fuel().0 / 8), false),
        (None, false),
    ] {
        let mut worker = Worker::new(2);
        let mut held = held_of(&job);
        held.offer.expected_fuel = expected.map(Fuel);
        let (id, _) = worker.grant(lease_of(&job, false), held);
        worker
            .execution
            .on_fetched(&mut worker.context, Item::Blob(job.program), true);
        let mut runs = worker.assign(REQUESTER, id, &plain(0..20)).started;
        assert_eq!(runs.len(), 4);
        for seen in 1..=2 {
            let done = worker.finish(runs.remove(0), "right");
            assert_eq!(done.handed_back, [], "{seen} tasks tell little");
            runs.extend(done.started);
        }
        let done = worker.finish(runs.remove(0), "right");
        if !is_given_up {
            assert_eq!(done.handed_back, [], "{expected:?}");
            continue;
        }
        // Three tasks are finished, and three have begun.
        assert_eq!(
            done.handed_back,
            [((6..20).collect(), ReturnReason::DearerThanOffered)]
        );
        assert_eq!(done.started, []);
        let late = worker.assign(REQUESTER, id, &plain(30..31));
        assert_eq!(
            late.handed_back,
            [(vec![30], ReturnReason::DearerThanOffered)]
        );
        let claimed: usize = runs
            .into_iter()
            .flat_map(|run| worker.finish(run, "right").claimed)
            .chain(done.claimed)
            .sum();
        assert_eq!(claimed, 6, "all tasks that had begun are delivered");
        let verdicts = verdicts(&job, id, 0..6);
        let done =
            worker.act(|execution, context| execution.on_verdicts(context, REQUESTER, &verdicts));
        assert_eq!(done.declined, [(id, DeclineReason::DearerThanOffered)]);
    }
}

/// A job with a program of its own.
fn job_of(number: u8) -> JobSpec {
    job(&format!("program {number}"), 100, 1)
}

#[test]
fn a_slow_job_is_returned_and_costs_more_from_then_on() {
    let mut worker = Worker::new(1);
    for number in [1, 2] {
        let id = worker.lease(OTHER, &job_of(number));
        let runs = worker.assign(OTHER, id, &plain(0..1)).started;
        assert_eq!(worker.finish_in(runs[0], seconds(1)).handed_back, []);
    }
    let job = job_of(3);
    let id = worker.lease(REQUESTER, &job);
    let runs = worker.assign(REQUESTER, id, &plain(0..10)).started;
    let done = worker.finish_in(runs[0], seconds(30));
    assert_eq!(
        done.handed_back,
        [((2..10).collect(), ReturnReason::DearerThanOffered)]
    );
    assert_eq!(
        [done.claimed, worker.finish_in(runs[1], seconds(30)).claimed],
        [[1], [1]],
        "all finished and begun tasks are delivered"
    );
    let ask =
        |worker: &Worker, job: &JobSpec| worker.execution.programs().ask(Price(100), &id_of(job));
    assert_eq!(
        [ask(&worker, &job), ask(&worker, &job_of(1))],
        [Price(3000), Price(100)]
    );
    // A requester that pays for the time is served like any other.
    let again = JobSpec { tasks: 50, ..job };
    let mut lease = lease_of(&again, false);
    (lease.price, lease.fee) = (Price(3000), Price(3000).fee(again.program_len));
    let (id, _) = worker.grant(lease, held_of(&again));
    worker.fetched(again.program, true);
    let runs = worker.assign(REQUESTER, id, &plain(0..10)).started;
    assert_eq!(worker.finish_in(runs[0], seconds(30)).handed_back, []);
}

#[test]
fn a_requester_of_several_invalid_programs_is_not_served_for_a_while() {
    let mut worker = Worker::new(8);
    let ids: Vec<LeaseId> = (1..=4)
        .map(|number| worker.lease(REQUESTER, &job_of(number)))
        .collect();
    let other = worker.lease(OTHER, &job_of(5));
    let runs: Vec<RunId> = ids[..3]
        .iter()
        .flat_map(|&id| worker.assign(REQUESTER, id, &plain(0..1)).started)
        .collect();
    let refused = |id| (id, DeclineReason::ProgramRefused);
    assert_eq!(worker.refuse(runs[0]).declined, [refused(ids[0])]);
    assert_eq!(worker.refuse(runs[1]).declined, [refused(ids[1])]);
    assert_eq!(
        worker.refuse(runs[2]).declined,
        [refused(ids[2]), refused(ids[3])],
        "the last program is not even compiled"
    );
    let job = job_of(6);
    let (id, done) = worker.grant(lease_of(&job, false), held_of(&job));
    assert_eq!(done.declined, [refused(id)]);
    assert_eq!(
        worker.assign(OTHER, other, &plain(0..1)).started.len(),
        1,
        "others are served"
    );
    worker.context.now = worker.context.now + seconds(600);
    let (_, done) = worker.grant(lease_of(&job, false), held_of(&job));
    assert_eq!(done.declined, []);
}

#[test]
fn a_lease_that_pays_less_for_bytes_than_its_offer_said_is_declined() {
    let job = JobSpec {
        per_gib: PerGib(10),
        ..job("bytes", 10, 1)
    };
    for (offered, reason) in [(11, Some(DeclineReason::NotAsOffered)), (10, None)] {
        let mut held = held_of(&job);
        held.offer.per_gib = PerGib(offered);
        let (_, done) = Worker::new(1).grant(lease_of(&job, false), held);
        assert_eq!(done.why_declined(), reason, "{offered}");
    }
}

#[test]
fn accepting_a_lease_fetches_its_program_and_files() {
    let list = Output::of(b"a list");
    for files in [Output::of(b""), list] {
        let job = JobSpec {
            files,
            ..job("files", 10, 1)
        };
        let (_, done) = Worker::new(1).grant(lease_of(&job, false), held_of(&job));
        let files = (files == list).then_some(Item::Tree(list.id));
        let wanted = [Item::Blob(job.program)].into_iter().chain(files);
        assert_eq!(done.fetched, wanted.collect::<Vec<_>>());
    }
}

#[test]
fn a_lease_with_unfair_terms_or_without_credit_is_declined() {
    let job = job("terms", 10, 1);
    let fair = lease_of(&job, false);
    let changed = |change: fn(&mut Lease)| {
        let mut lease = fair.clone();
        change(&mut lease);
        (lease, Unpaid::Idle)
    };
    let unfair = Some(DeclineReason::NotAsOffered);
    let leases = [
        (changed(|_| {}), None),
        (changed(|lease| lease.fee.0 += 1), None),
        (changed(|lease| lease.fee.0 -= 1), unfair),
        (
            changed(|lease| lease.slice_tasks = limits::SLICE_TASKS_MAX + 1),
            unfair,
        ),
        (
            changed(|lease| lease.hold_back_tasks = limits::HOLD_BACK_TASKS + 1),
            unfair,
        ),
        ((fair.clone(), Unpaid::None), Some(DeclineReason::NoCredit)),
    ];
    for ((lease, unpaid), reason) in leases {
        let mut worker = Worker::new(1);
        let mut config = config(1);
        config.settlement.unpaid = unpaid;
        worker.context = Context::new(config);
        let about = format!("{lease:?}, {unpaid:?}");
        let (_, done) = worker.grant(lease, held_of(&job));
        assert_eq!(done.why_declined(), reason, "{about}");
    }
}

#[test]
fn an_unpaid_lease_is_given_up_after_a_minute() {
    let job = job("unpaid", 100, 1);
    let mut worker = Worker::new(2);
    let lease = Lease {
        slice_tasks: 1,
        hold_back_tasks: 1,
        ..lease_of(&job, false)
    };
    let (id, _) = worker.grant(lease, held_of(&job));
    worker
        .execution
        .on_fetched(&mut worker.context, Item::Blob(job.program), true);
    let began = worker.assign(REQUESTER, id, &plain(0..20)).started;
    assert_eq!(began.len(), 2, "a slice and the reserve");
    for run in began {
        assert_eq!(
            worker.finish(run, "right").started,
            [],
            "no further task begins"
        );
    }
    let waits = worker.context.now;
    // An audit takes as long as a task, and nothing is paid before it.
    let patience = UNPAID_MAX + job.wall();
    for (waited, declined) in [
        (patience, vec![]),
        (patience + millis(1), vec![(id, DeclineReason::NoCredit)]),
    ] {
        worker.context.now = waits + waited;
        assert_eq!(worker.act(Execution::heartbeat).declined, declined);
    }
}

#[test]
fn the_sandbox_queues_one_task_for_each_slot() {
    let mut worker = Worker::new(3);
    let job = job("count", 100, 1);
    let lease = worker.lease(REQUESTER, &job);
    assert!(worker.execution.leases().serves(&id_of(&job)));
    let started = worker.assign(REQUESTER, lease, &plain(0..50)).started;
    assert_eq!((started.len(), worker.execution.running()), (6, 6));
    assert_eq!(
        worker.finish(started[0], "right").started.len(),
        1,
        "one ends, one begins"
    );
}

#[test]
fn leases_are_served_in_turn() {
    let mut worker = Worker::new(3);
    let names = ["one", "two", "three"];
    let ids: Vec<_> = names
        .iter()
        .map(|name| worker.lease(REQUESTER, &job(name, 10, 1)))
        .collect();
    // No task may begin before all leases have tasks.
    worker.context.capacity.set_slots(0);
    ids.iter()
        .for_each(|&id| drop(worker.assign(REQUESTER, id, &plain(0..4))));
    worker.context.capacity.set_slots(3);
    worker.execution.start_runs(&mut worker.context);
    let begun = worker.context.take_effects().into_iter();
    let begun: Vec<String> = begun
        .filter_map(|effect| match effect {
            Effect::Compute(compute::Effect::Execute(run)) => Some(run.name),
            _ => None,
        })
        .collect();
    assert_eq!(begun.len(), 6);
    let first: BTreeSet<_> = begun[..3].iter().map(String::as_str).collect();
    assert_eq!(first, BTreeSet::from(names), "{begun:?}");
    assert_eq!(begun[..3], begun[3..]);
}

/// These tasks, each with an input of its own.
fn with_inputs(tasks: Range<u32>) -> Vec<(u32, TaskInput)> {
    tasks
        .map(|task| (task, TaskInput::Blob(input_of(task), 5_000)))
        .collect()
}

fn input_of(task: u32) -> BlobId {
    BlobId::of(&task.to_le_bytes())
}

#[test]
fn inputs_are_fetched_while_earlier_tasks_run_and_the_next_task_waits_for_none() {
    let mut worker = Worker::new(1);
    let lease = worker.lease(REQUESTER, &job("count", 100, 1));
    worker.act(|_, _| {});
    let done = worker.assign(REQUESTER, lease, &with_inputs(0..20));
    assert_eq!(
        (done.fetched, done.started),
        (
            vec![Item::Blob(input_of(0)), Item::Blob(input_of(1))],
            vec![]
        )
    );
    // Inputs arrive as soon as they are requested, and the next task begins whenever one ends.
    let (mut running, mut fetched) = (Vec::new(), VecDeque::from([0, 1]));
    for finished in 0..20 {
        while let Some(task) = fetched.pop_front() {
            let done = worker.fetched(input_of(task), true);
            running.extend(done.started);
            fetched
                .extend((0..20).filter(|&task| done.fetched.contains(&Item::Blob(input_of(task)))));
        }
        assert_eq!(
            running.len(),
            2.min(20 - finished),
            "the slot is never without work"
        );
        let done = worker.finish_in(running.remove(0), Duration::from_millis(10));
        running.extend(done.started);
        fetched.extend((0..20).filter(|&task| done.fetched.contains(&Item::Blob(input_of(task)))));
    }
}

#[test]
fn a_requester_that_delivers_no_inputs_occupies_few_fetches() {
    let mut worker = Worker::new(2);
    let lease = worker.lease(REQUESTER, &job("mute", 4_096, 1));
    worker.act(|_, _| {});
    let asked = worker
        .assign(REQUESTER, lease, &with_inputs(0..4_096))
        .fetched;
    assert_eq!(asked.len(), 4, "two a slot");
    // Tasks whose input cannot be found are returned, and only then is the next input requested.
    let done = worker.fetched(input_of(0), false);
    assert_eq!(
        done.handed_back,
        [(vec![0], ReturnReason::InputUnavailable)]
    );
    assert_eq!(done.fetched, [Item::Blob(input_of(4))]);
    assert_eq!(worker.execution.awaited().count(), 4);
    // Nothing is needed after the lease has ended.
    worker.act(|execution, context| execution.on_end(context, REQUESTER, lease));
    assert_eq!(worker.execution.awaited().count(), 0);
}

#[test]
fn more_inputs_are_requested_if_tasks_finish_faster_than_inputs_arrive() {
    let mut worker = Worker::new(1);
    let lease = worker.lease(REQUESTER, &job("short", 4_096, 1));
    worker.act(|_, _| {});
    let mut wanted = worker
        .assign(REQUESTER, lease, &with_inputs(0..4_096))
        .fetched;
    let mut most = 0;
    for _ in 0..12 {
        // One round trip: all requested inputs arrive, and their tasks finish before the next ones
        // are here.
        let mut next = Vec::new();
        for item in wanted {
            let done = worker.act(|execution, context| execution.on_fetched(context, item, true));
            next.extend(done.fetched);
            for run in done.started {
                next.extend(worker.finish(run, "right").fetched);
            }
        }
        most = most.max(next.len());
        wanted = next;
    }
    assert!((100..=256).contains(&most), "{most} at a time");
}

#[test]
fn batches_and_the_queue_grow_with_the_backlog_of_short_tasks() {
    // The size of the last batch and the number of runs in the sandbox, at a steady quota.
    let steady = |quota: u32, took: Duration| {
        let mut worker = Worker::new(1);
        let job = job("count", 10_000, 1);
        let id = LeaseId::default();
        worker
            .execution
            .on_unpaid_lease(&mut worker.context, REQUESTER, id, lease_of(&job, false));
        worker.fetched(job.program, true);
        let mut runs = VecDeque::from(worker.assign(REQUESTER, id, &plain(0..quota)).started);
        let mut last = 0..quota;
        while last.end < 2_000 {
            let done = worker.finish_in(runs.pop_front().expect("a run"), took);
            runs.extend(done.started);
            for claimed in done.claimed {
                last = last.end..last.end + claimed as u32;
                runs.extend(worker.assign(REQUESTER, id, &plain(last.clone())).started);
            }
        }
        (last.len(), runs.len())
    };
    assert_eq!(steady(2, seconds(1)), (1, 2));
    assert_eq!(steady(512, Duration::from_millis(1)), (128, 5));
    assert_eq!(steady(512, Duration::from_micros(10)), (256, 257));
}

#[test]
fn what_was_executed_accepted_and_refuted_is_counted_once() {
    let mut worker = Worker::new(2);
    let job = job("count", 100, 1);
    let lease = worker.lease(REQUESTER, &job);
    for run in worker.assign(REQUESTER, lease, &plain(0..3)).started {
        worker.finish(run, "right");
    }
    let verdicts = verdicts(&job, lease, 0..2);
    for (from, accepted) in [(OTHER, 0), (REQUESTER, 2), (REQUESTER, 2)] {
        worker.act(|execution, context| execution.on_verdicts(context, from, &verdicts));
        assert_eq!(worker.execution.counters().accepted, accepted);
    }
    worker.void(&job, lease, 2, TaskInput::None, "wrong");
    assert_eq!(
        worker.execution.counters(),
        Counters {
            executed: 3,
            accepted: 2,
            refuted: 1,
            waited: 0
        }
    );
}

#[test]
fn an_input_that_arrives_after_a_slot_went_idle_counts_as_waited_for() {
    let job = job("count", 10, 1);
    let blob = |task: u32| BlobId(Hash([task as u8; 32]));
    let input = |task| (task, TaskInput::Blob(blob(task), 10_000));
    let inputs = |tasks: Range<u32>| tasks.map(input).collect::<Vec<_>>();
    let mut worker = Worker::new(2);
    let lease = worker.lease(REQUESTER, &job);
    worker.assign(REQUESTER, lease, &inputs(0..5));
    // Two slots are idle. Further inputs arrive before they are needed, except those that never
    // arrive.
    let mut runs = Vec::new();
    for (task, waited) in [(0, 1), (1, 2), (2, 2), (3, 2)] {
        runs.extend(worker.fetched(blob(task), true).started);
        assert_eq!(worker.waited(), waited, "after input {task}");
    }
    for run in runs {
        worker.finish(run, "right");
    }
    worker.fetched(blob(4), false);
    assert_eq!(
        worker.waited(),
        2,
        "a lost input no longer counts as waited for"
    );
    // Nothing runs, so inputs are waited for again: once for each slot, if several tasks have the
    // same input.
    let same = [5, 6, 7].map(|task| (task, TaskInput::Blob(blob(5), 10_000)));
    worker.assign(REQUESTER, lease, &same);
    worker.fetched(blob(5), true);
    assert_eq!(worker.waited(), 4);
    // The same holds for tasks of several leases.
    let mut worker = Worker::new(1);
    for name in ["one", "other"] {
        let lease = worker.lease(REQUESTER, &crate::world::job(name, 10, 1));
        worker.assign(REQUESTER, lease, &inputs(0..1));
    }
    worker.fetched(blob(0), true);
    assert_eq!(worker.waited(), 1);
}

#[test]
fn only_the_unjust_requester_loses_its_leases() {
    let [first, second, others] = ["first", "second", "other"].map(|name| job(name, 10, 1));
    let mut worker = Worker::new(4);
    let leases =
        [(REQUESTER, &first), (REQUESTER, &second), (OTHER, &others)].map(|(from, job)| {
            let lease = worker.lease(from, job);
            (lease, worker.assign(from, lease, &plain(0..2)).started)
        });
    let [(lease, runs), (next, more), _] = leases;
    worker.finish(runs[0], "right");
    let mut done = worker.void(&first, lease, 0, TaskInput::None, "right");
    assert_eq!(
        done.contested, 1,
        "the void states the same outcome as our claim"
    );
    let declined = BTreeMap::from([lease, next].map(|lease| (lease, DeclineReason::Unjust)));
    assert_eq!(
        done.declined.into_iter().collect::<BTreeMap<_, _>>(),
        declined
    );
    done.cancelled.sort();
    assert_eq!(done.cancelled, [runs[1], more[0], more[1]]);
    assert_eq!(
        (
            worker.execution.leases().count(),
            worker.execution.running()
        ),
        (1, 2)
    );
}

#[test]
fn a_void_about_another_input_is_no_evidence() {
    let mut worker = Worker::new(1);
    let job = job("count", 10, 1);
    let lease = worker.lease(REQUESTER, &job);
    let started = worker.assign(REQUESTER, lease, &plain(0..2)).started;
    worker.finish(started[0], "right");
    let unheard = worker.void(&job, lease, 1, TaskInput::None, "wrong");
    assert_eq!(unheard, Done::default(), "nothing was claimed of it");
    let other = TaskInput::Inline(Bytes(b"another".to_vec()));
    assert_eq!(
        worker.void(&job, lease, 0, other, "wrong").declined,
        [(lease, DeclineReason::Unjust)]
    );
}

#[test]
fn a_void_without_its_input_is_no_evidence_and_few_are_verified_at_once() {
    let mut worker = Worker::new(4);
    let job = job("count", 10, 1);
    let lease = worker.lease(REQUESTER, &job);
    let input = BlobId::of(b"input");
    let large = TaskInput::Blob(input, 5_000);
    let mut tasks = plain(1..5);
    tasks.push((0, large.clone()));
    let mut started = worker.assign(REQUESTER, lease, &tasks).started;
    started.extend(worker.fetched(input, true).started);
    started
        .iter()
        .for_each(|&run| drop(worker.finish(run, "right")));
    assert_eq!(
        worker.void(&job, lease, 0, large, "wrong").fetched,
        [Item::Blob(input)]
    );
    for task in 1..4 {
        let done = worker.void(&job, lease, task, TaskInput::None, "wrong");
        assert_eq!(done.started.len(), 1, "it is run again");
    }
    assert_eq!(
        worker.void(&job, lease, 4, TaskInput::None, "wrong"),
        Done::default(),
        "four at once"
    );
    assert_eq!(
        worker.fetched(BlobId::of(b"another"), false),
        Done::default()
    );
    let done = worker.fetched(input, false);
    assert_eq!(
        (done.contested, done.declined),
        (1, vec![(lease, DeclineReason::Unjust)])
    );
}

#[test]
fn a_paused_device_stops_what_runs_and_leaves_when_its_results_are_delivered() {
    let mut worker = Worker::new(2);
    let job = job("count", 10, 1);
    let lease = worker.lease(REQUESTER, &job);
    let started = worker.assign(REQUESTER, lease, &plain(0..10)).started;
    let started = [started.clone(), worker.finish(started[0], "right").started].concat();
    worker.context.capacity.set_slots(0);
    worker.execution.on_device_changed(&mut worker.context);
    let effects = worker.context.take_effects();
    let claim = effects.iter().find_map(|effect| match effect {
        Effect::Send {
            message: message @ Message::Claim(_),
            ..
        } => Some(pocketmesh_types::ClaimId(envelope::id(message))),
        _ => None,
    });
    let done = Done::of(effects);
    assert_eq!(
        (done.cancelled.as_slice(), done.declined),
        (&started[1..], Vec::new())
    );
    assert_eq!(worker.execution.running(), 0);
    let ack = ClaimAck {
        lease,
        claim: claim.unwrap(),
    };
    let done = worker.act(|execution, context| execution.on_ack(context, REQUESTER, &ack));
    assert_eq!(done.declined, [(lease, DeclineReason::DevicePaused)]);
}

#[test]
fn a_lease_without_requests_is_given_up_after_two_minutes() {
    let mut worker = Worker::new(1);
    let lease = worker.lease(REQUESTER, &job("count", 10, 1));
    let (asked, limit) = (worker.context.now, seconds(120));
    for (waited, declined) in [
        (limit, vec![]),
        (limit + seconds(5), vec![(lease, DeclineReason::Busy)]),
    ] {
        worker.context.now = asked + waited;
        assert_eq!(
            worker.act(Execution::heartbeat).declined,
            declined,
            "after {waited:?}"
        );
    }
}

// One lease.

fn granted(job: &JobSpec, commit_first: bool) -> WorkerLease {
    let lease = lease_of(job, commit_first);
    let cost = Cost::new(config(1).ask, lease.price, None);
    let terms = LeaseTerms::new(REQUESTER, Owner::Peer(REQUESTER), Vec::new(), lease);
    WorkerLease::new(&Context::new(config(1)), terms, cost, 1)
}

/// Runs tasks of a lease to their outcome.
fn work(lease: &mut WorkerLease, tasks: Range<u32>, text: &str) {
    for (task, input) in plain(tasks) {
        lease.take_tasks(vec![Assigned {
            task,
            input,
            checkpoint: None,
        }]);
        assert_eq!(lease.start(RunId(0)).unwrap().0, task);
        lease.finish(task, executed(text));
    }
}

#[test]
fn tasks_beyond_the_end_of_the_job_are_ignored() {
    let mut lease = granted(&job("count", 10, 1), false);
    lease.take_tasks(assigned(&[(10, TaskInput::None), (9, TaskInput::None)]));
    assert_eq!(lease.backlog().tasks(), [9]);
}

#[test]
fn a_batch_is_bounded_in_results_and_bytes() {
    let (job, context) = (job("count", 1_000, 1), Context::new(config(1)));
    let batches = |commit_first, tasks, text: &str| {
        let mut lease = granted(&job, commit_first);
        work(&mut lease, tasks, text);
        let mut rows = Vec::new();
        while let Some(commit) = lease.next_commit(LeaseId::default(), &context) {
            rows.push(commit.commits.len());
        }
        while let Some((message, _)) = lease.next_claim(LeaseId::default(), &context) {
            rows.push(match message {
                Message::Claim(claim) => claim.results.len(),
                other => panic!("{other:?}"),
            });
        }
        rows
    };
    for commit_first in [true, false] {
        assert_eq!(
            batches(commit_first, 0..300, "right"),
            [256, 44],
            "{commit_first}"
        );
    }
    let large = "x".repeat(limits::INLINE_BYTES_MAX);
    let fit = limits::MESSAGE_BYTES_TARGET / limits::INLINE_BYTES_MAX;
    assert_eq!(batches(false, 0..40, &large), [fit, 40 - fit]);
}

#[test]
fn forgotten_tasks_are_neither_run_nor_waited_for() {
    let blob = TaskInput::Blob(BlobId::of(b"input"), 5_000);
    let large = TaskInput::Blob(BlobId::of(b"another"), 6_000);
    let mut lease = granted(&job("count", 20, 1), false);
    let tasks = |lease: &mut WorkerLease, inputs: &[(u32, TaskInput)]| {
        lease.take_tasks(assigned(inputs));
        lease.next_inputs(10)
    };
    work(&mut lease, 0..1, "right");
    tasks(&mut lease, &plain(1..4));
    let blobs = [(4, blob.clone()), (5, blob.clone()), (6, large.clone())];
    tasks(&mut lease, &blobs);
    assert_eq!(lease.start(RunId(1)).unwrap().0, 1);
    lease.forget(&[0, 1, 2, 4, 6, 19].into());
    assert_eq!(
        (lease.backlog().tasks(), lease.backlog().count()),
        (vec![3, 5], 2),
        "one is done, and one was never here"
    );
    assert_eq!(lease.start(RunId(2)).unwrap().0, 3);
    assert_eq!(
        tasks(&mut lease, &[(4, blob), (6, large)]),
        [(BlobId::of(b"another"), 6_000)],
        "it is fetched again"
    );
    lease.on_arrived(Item::Blob(BlobId::of(b"input")));
    let started = std::iter::from_fn(|| lease.start(RunId(3))).map(|(task, _)| task);
    assert_eq!(started.collect::<Vec<_>>(), [5, 4]);
    for task in [3, 4, 5] {
        lease.finish(task, executed("right"));
    }
    assert!(!lease.backlog().is_empty());
    lease.forget(&[6].into());
    assert!(lease.backlog().is_empty() && !lease.is_empty());
}

#[test]
fn a_salt_depends_on_task_lease_and_peer_and_is_reproducible() {
    let salts = |number: u8, salt_key: [u8; 32]| {
        let mut lease = granted(&job("count", 10, 2), true);
        work(&mut lease, 0..2, "right");
        let context = Context::new(Config {
            salt_key,
            ..config(1)
        });
        let id = LeaseId(Hash([number; 32]));
        lease.next_commit(id, &context);
        lease.reveal(&[0, 1], false);
        match lease.next_claim(id, &context) {
            Some((Message::Claim(claim), _)) => claim
                .results
                .into_iter()
                .filter_map(|row| row.salt)
                .collect(),
            other => panic!("{other:?}"),
        }
    };
    let all: [BTreeSet<Hash>; 3] = [salts(1, [4; 32]), salts(2, [4; 32]), salts(1, [5; 32])];
    assert_eq!(
        all.iter().flatten().collect::<BTreeSet<_>>().len(),
        6,
        "no two are alike"
    );
    assert_eq!(salts(1, [4; 32]), all[0]);
}

#[test]
fn outputs_are_attached_only_once_they_are_asked_for() {
    let mut lease = granted(&job("count", 100, 2), true);
    let context = Context::new(config(1));
    work(&mut lease, 0..40, &"x".repeat(limits::INLINE_BYTES_MAX));
    let next = |lease: &mut WorkerLease| match lease.next_claim(LeaseId::default(), &context) {
        Some((Message::Claim(claim), attached)) => (claim.results.len(), attached.len()),
        _ => (0, 0),
    };
    assert_eq!(next(&mut lease), (0, 0), "commitments come first");
    let tasks: Vec<u32> = (0..40).collect();
    lease.reveal(&tasks, true);
    assert_eq!(
        next(&mut lease),
        (40, 0),
        "and all of them fit in one message"
    );
    lease.on_connected(context.now);
    assert_eq!(
        next(&mut lease),
        (40, 0),
        "repeating the claim adds nothing"
    );
    lease.reveal(&[7, 9, 99], false);
    assert_eq!(next(&mut lease), (2, 2));
}

#[test]
fn a_bounded_number_of_claims_is_kept_for_a_reconnecting_requester() {
    let mut lease = granted(&job("count", 1_025, 1), false);
    let context = Context::new(config(1));
    for task in 0..1_025 {
        work(&mut lease, task..task + 1, "right");
        assert!(lease.next_claim(LeaseId::default(), &context).is_some());
    }
    lease.on_connected(context.now);
    let again = std::iter::from_fn(|| lease.next_claim(LeaseId::default(), &context));
    let rows = again.map(|(message, _)| match message {
        Message::Claim(claim) => claim.results.len(),
        _ => 0,
    });
    assert_eq!(rows.sum::<usize>(), 1_024);
}

#[test]
fn the_last_twenty_thousand_claimed_results_are_remembered() {
    let last = 2 * limits::WINDOW_RESULTS_MAX;
    let mut lease = granted(&job("count", last + 1, 1), false);
    work(&mut lease, 0..1, "right");
    assert_eq!(
        lease.results().claimed(0).map(|claimed| claimed.outcome),
        Some(outcome("right")),
        "before the requester has it"
    );
    assert_eq!(
        (lease.settle(&[0]).len(), lease.settle(&[0]).len()),
        (1, 0),
        "accepted once"
    );
    for task in 1..last {
        work(&mut lease, task..task + 1, "right");
        assert_eq!(lease.settle(&[task]).len(), 1);
    }
    assert!(lease.results().claimed(0).is_some());
    work(&mut lease, last..last + 1, "right");
    lease.settle(&[last]);
    assert!(lease.results().claimed(0).is_none() && lease.results().claimed(1).is_some());
}

#[test]
fn each_task_starts_in_a_second_of_its_own_unless_its_profile_is_older() {
    let older = job("clocks", limits::TASKS_PER_JOB_MAX, 1);
    let newest = JobSpec {
        profile: older.profile.newest().with_input_names(),
        ..older.clone()
    };
    let offset = |job: &JobSpec, task| {
        protocol::Run::of_task(RunId(0), job, &id_of(job), task, TaskInput::None).clock_offset
    };
    for task in (1..1000).chain([older.tasks - 1]) {
        assert!(offset(&older, task).is_zero());
        let gap = offset(&newest, task) - offset(&newest, task - 1);
        assert!((seconds(1)..seconds(3)).contains(&gap), "{gap:?}");
    }
    assert!(offset(&newest, 0) <= seconds(1));
    let other = JobSpec {
        nonce: [1; 16],
        ..newest.clone()
    };
    assert_ne!(offset(&other, 0), offset(&newest, 0));
}
