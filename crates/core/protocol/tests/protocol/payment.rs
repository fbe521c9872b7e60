//! Payment between whole peers: every accepted result is paid exactly once, whatever crashes, and
//! nobody has more at stake than was agreed. specs/protocol/settlement.md §4.

use crate::{
    auditing::{audited_by, fast_mesh, target},
    world::{
        Crash, World, audited, fuel, job, millis, model::Behaviour, sealing::task_receipts, seconds,
    },
};
use pocketmesh_ledger::{
    Audit, driver::Backing, payment_batches::Terms, priority::Unpaid, record::Content,
};
use pocketmesh_protocol::{
    End, Input, Inputs,
    compute::{Command, Event, LeaseEnded},
};
use pocketmesh_types::{
    Auditors, BlobId, Credits, Fuel, JobId, JobSpec, PeerId, PerGib, Price, RangeSet, Target,
    TaskInput, limits,
};
use pocketmesh_wire::{Message, message::DeclineReason};
use std::collections::BTreeMap;

/// The tasks that a requester has paid, by worker. Checks that no assignment is paid twice, and
/// that every record passes an audit.
fn paid_seats(world: &World, requester: PeerId, job: JobId) -> BTreeMap<PeerId, RangeSet> {
    let mut audit = Audit::new(requester);
    let mut seats: BTreeMap<PeerId, RangeSet> = BTreeMap::new();
    for (sequence, record) in (0..).zip(&world.host(requester).credit) {
        audit
            .take(sequence, record, &crate::world::sealing::open)
            .unwrap();
        let Content::Paid(payment) = &record.content else {
            continue;
        };
        for (receipt, charge) in task_receipts(payment).filter(|(_, charge)| charge.job == job) {
            let paid = seats.entry(receipt.payee).or_default();
            assert!(
                charge
                    .tasks
                    .iter()
                    .all(|&(start, end)| paid.insert_range(start..end)),
                "a seat is paid twice"
            );
        }
    }
    seats
}

/// The number of assignments that a requester has paid, and of those that it has accepted.
fn paid_and_accepted(world: &World, requester: PeerId, job: JobId) -> (u64, u64) {
    let paid: u32 = paid_seats(world, requester, job)
        .values()
        .map(RangeSet::len)
        .sum();
    let leases = world.shown(requester, job).leases().values();
    let accepted = leases.map(|lease| lease.service().accepted).sum();
    (paid.into(), accepted)
}

/// The contents of a peer's records about credit.
fn booked(world: &World, peer: PeerId) -> impl Iterator<Item = &Content> {
    world.host(peer).credit.iter().map(|record| &record.content)
}

/// The rate for a GiB: a multiple of 2²¹, so that every byte costs a whole number of atto-credits.
const PER_GIB: PerGib = PerGib(1 << 21);

/// A job that pays for bytes. The inputs of its tasks differ in length: a third are tiny, a third
/// are sent along, and a third are blobs.
fn moving(world: &mut World, job: JobSpec) -> (JobSpec, Inputs) {
    let input = |task: u32| match task % 3 {
        0 => TaskInput::Inline(Vec::new().into()),
        1 => TaskInput::Inline(vec![7; task as usize % (limits::INLINE_BYTES_MAX + 1)].into()),
        _ => TaskInput::Blob(BlobId::of(&task.to_le_bytes()), (1 << 20) + u64::from(task)),
    };
    let inputs = (0..job.tasks).map(input).collect();
    let per_gib = PER_GIB;
    world.cut(JobSpec { per_gib, ..job }, inputs)
}

/// Checks that every receipt is for the inputs and outputs of its tasks. Returns the total number
/// of bytes.
fn bytes_paid(world: &World, requester: PeerId, job: JobId) -> u64 {
    let finals = world.finals(requester, job);
    let bytes = |task: u32| {
        let input = world.inputs[&job][task as usize]
            .as_ref()
            .map_or(0, TaskInput::len);
        input + finals[&task].outcome.unwrap().bytes()
    };
    let paid = booked(world, requester).filter_map(|content| match content {
        Content::Paid(payment) => Some(task_receipts(payment).map(|(_, charge)| charge)),
        _ => None,
    });
    let mut sum = 0;
    for receipt in paid.flatten().filter(|receipt| receipt.job == job) {
        let moved: u64 = receipt
            .tasks
            .iter()
            .flat_map(|&(start, end)| start..end)
            .map(bytes)
            .sum();
        assert_eq!(
            (receipt.bytes, receipt.per_gib),
            (moved, PER_GIB),
            "{:?}",
            receipt.tasks
        );
        sum += moved;
    }
    sum
}

/// Checks that every payee has received what it was promised. Returns the sum.
pub fn settled(world: &mut World, requester: PeerId, workers: &[PeerId]) -> u128 {
    world.run_for(seconds(20));
    let paid = workers.iter().map(|&worker| {
        let (given, received) = world.paid(requester, worker);
        assert_eq!(given, received);
        given
    });
    paid.sum()
}

#[test]
fn every_accepted_seat_is_paid_with_its_fee_and_no_other() {
    let (mut world, requester, workers) = World::mesh(1, 4);
    let (job, inputs) = moving(&mut world, job("count", 300, 2));
    let id = world.submit(requester, &job, inputs);
    world.finish(requester, id, seconds(120));
    let paid = settled(&mut world, requester, &workers);
    let view = world.shown(requester, id);
    let due = view.leases().values().map(|lease| {
        let fee = if lease.service().accepted > 0 {
            lease.price().expect("a stranger").fee(job.program_len).0
        } else {
            0
        };
        lease.service().owed.0 + fee
    });
    assert_eq!(paid, due.sum::<u128>());
    assert!(
        bytes_paid(&world, requester, id) > 200 << 20,
        "each blob went to two"
    );
    let (seats, accepted) = paid_and_accepted(&world, requester, id);
    assert_eq!(seats, accepted);
    let closed = booked(&world, requester).filter(|content| **content == Content::Closed(id));
    assert_eq!(closed.count(), 1);
}

#[test]
fn a_big_job_is_paid_while_its_windows_fill_and_its_audits_too() {
    let (mut world, requester, workers) = fast_mesh(2, 4, &[]);
    let job = audited_by(Auditors::Mesh, "big", 8_000);
    let (job, inputs) = moving(&mut world, job);
    let id = world.submit(requester, &job, inputs);
    let given = |world: &World| {
        workers
            .iter()
            .map(|&worker| world.paid(requester, worker).0)
            .sum::<u128>()
    };
    let early = world.run_until(world.now() + seconds(60), |world| given(world) > 0);
    assert!(
        early && world.end_of(requester, id).is_none(),
        "nothing is final yet"
    );
    world.complete(requester, id, seconds(600));
    settled(&mut world, requester, &workers);
    let (seats, accepted) = paid_and_accepted(&world, requester, id);
    assert_eq!(
        seats, accepted,
        "audits and hedges are seats like any other"
    );
    assert!(bytes_paid(&world, requester, id) > 0);
}

#[test]
fn each_seat_is_paid_once_whatever_record_the_requester_crashes_at() {
    for (number, crash) in (3..60)
        .step_by(4)
        .flat_map(|at| [(at, Crash::Before(at)), (at, Crash::After(at))])
    {
        let (mut world, requester, workers) = World::mesh(20, 3);
        let (job, inputs) = moving(&mut world, job("count", 60, 2));
        world.node_mut(requester).crash = Some(crash);
        let id = world.submit(requester, &job, inputs);
        let died = world.run_to_crash(requester, seconds(60));
        if !died {
            assert!(number > 30, "{crash:?}");
            continue;
        }
        world.run_for(millis(500));
        world.start(requester);
        world.connect_all(requester, &workers);
        assert_eq!(
            world.finish(requester, id, seconds(120)),
            End::Complete,
            "{crash:?}"
        );
        settled(&mut world, requester, &workers);
        let paid = paid_seats(&world, requester, id);
        for (task, result) in world.finals(requester, id) {
            for worker in result.workers {
                assert!(
                    paid.get(&worker).is_some_and(|paid| paid.contains(task)),
                    "{crash:?}: {task} is not paid"
                );
            }
        }
        bytes_paid(&world, requester, id);
    }
}

#[test]
fn an_unpaid_worker_stops_at_its_limit_and_gives_the_lease_up() {
    let (mut world, requester, workers) = World::mesh(3, 1);
    world.node_mut(workers[0]).speed = millis(1);
    world.lose = |message| matches!(message, Message::Payment(_));
    let id = world.submit_plain(requester, &job("count", 4_000, 1));
    world.run_for(seconds(30));
    let run = world.executions("count").len();
    let most = Terms::default().exposure_tasks(Some(fuel()));
    assert!(run <= most && run + 64 > most, "{run} of {most}");
    world.run_for(seconds(150));
    let declined = |event: &Event| matches!(event, Event::LeaseEnded { .. });
    assert!(
        world.events(requester, declined) > 0,
        "the lease is given up"
    );
    assert_eq!(world.end_of(requester, id), None);
    world.lose = |_| false;
    world.disconnect(requester, workers[0]);
    world.connect(requester, workers[0]);
    assert_eq!(
        world.finish(requester, id, seconds(300)),
        End::Complete,
        "and a new one is accepted once payments arrive"
    );
    let paid = settled(&mut world, requester, &workers);
    assert!(paid > 0);
}

/// Fast workers reach their limits of unpaid and of open tasks all the time. Whatever makes room
/// must also fill it.
#[test]
fn workers_with_short_tasks_never_wait_for_a_timer() {
    // At three times the usual fuel, tasks are still short, and a payment batch has only 333.
    let plain = |replicas| JobSpec {
        args: vec!["{index}".into(), "3".into()],
        ..job("count", 6_000, replicas)
    };
    let checked = |by| audited(plain(1), target(by));
    let cases = [
        ("one replica", 1, plain(1)),
        ("two replicas", 2, plain(2)),
        ("own audits", 2, checked(Auditors::Own)),
        ("audits by others", 4, checked(Auditors::Mesh)),
    ];
    for (name, count, job) in cases {
        let (mut world, requester, workers) = World::mesh(5, count);
        world.node_mut(requester).speed = millis(1);
        world.refit(&workers, millis(1), 16);
        world.run_for(seconds(1));
        world.keep_log = true;
        world.run_complete(requester, &job, seconds(60));
        let assigns = world.log.iter().filter(|(.., kind, _)| *kind == "assign");
        let times: Vec<_> = assigns.map(|(at, ..)| *at).collect();
        let pauses = times.windows(2).map(|pair| pair[1].since(pair[0]));
        let longest = pauses.max().expect("several assignments");
        // Three delays of a message and some writes, but well below the period of a sweep.
        assert!(longest < millis(100), "{name}: {longest:?}");
    }
}

#[test]
fn a_refuted_worker_forfeits_unpaid_results() {
    let (mut world, requester, workers) = fast_mesh(4, 4, &[(1, Behaviour::Sometimes(0.1))]);
    let job = audited(job("big", 8_000, 1), Target::default());
    let id = world.run_complete(requester, &job, seconds(600));
    settled(&mut world, requester, &workers);
    let liar = workers[1];
    let forfeited = booked(&world, requester).filter_map(|content| match content {
        Content::Forfeited { payee, tasks, .. } if *payee == liar => Some(tasks),
        _ => None,
    });
    let count: u32 = forfeited.flatten().map(|(start, end)| end - start).sum();
    assert!(count >= limits::HOLD_BACK_TASKS, "{count}");
    paid_seats(&world, requester, id);
}

#[test]
fn a_stopped_job_pays_for_what_was_delivered() {
    let (mut world, requester, workers) = World::mesh(5, 3);
    let id = world.submit_plain(requester, &job("count", 5_000, 1));
    world.run_for(seconds(5));
    world.command(requester, Command::Stop(id));
    assert_eq!(world.finish(requester, id, seconds(30)), End::Stopped);
    settled(&mut world, requester, &workers);
    let (paid, _) = paid_and_accepted(&world, requester, id);
    let finals = world
        .finals(requester, id)
        .values()
        .map(|result| result.workers.len())
        .sum::<usize>();
    assert!(finals > 0 && paid as usize >= finals, "{paid} of {finals}");
}

#[test]
fn a_worker_that_has_left_is_dialled_for_its_pay() {
    let (mut world, requester, workers) = World::mesh(5, 3);
    let id = world.submit_plain(requester, &job("count", 5_000, 1));
    world.run_for(seconds(5));
    world.disconnect(requester, workers[0]);
    world.unreachable.insert((workers[0], requester));
    world.command(requester, Command::Stop(id));
    world.run_for(seconds(30));

    let (given, received) = world.paid(requester, workers[0]);
    assert!(given > received);
    assert_eq!(world.node(requester).dialled, [workers[0]].into());
    world.connect(requester, workers[0]);
    settled(&mut world, requester, &workers);
}

#[test]
fn a_worker_that_demands_credit_accepts_no_work_from_strangers() {
    let (mut world, requester, workers) = World::mesh(6, 2);
    world.node_mut(workers[0]).unpaid = Unpaid::None;
    world.restart(workers[0], millis(1));
    world.run_complete(requester, &job("count", 40, 1), seconds(60));
    assert_eq!(world.paid(requester, workers[0]), (0, 0));
    assert!(settled(&mut world, requester, &workers) > 0);
    // A peer that has worked for it is served, because the debts cancel out.
    let back = crate::world::job("back", 10, 1);
    world.node_mut(requester).slots = 2;
    world.restart(requester, millis(1));
    world.run_complete(workers[1], &back, seconds(60));
    world.run_for(seconds(20));
    let standing = world
        .peer(requester)
        .settlement()
        .accounts()
        .standing(&workers[1]);
    assert!(
        standing.received.0 > 0 && standing.owes_us.0 == 0,
        "{standing:?}"
    );
}

#[test]
fn what_a_vault_has_paid_is_booked_once_however_often_it_is_reported() {
    let (mut world, requester, workers) = World::mesh(77, 2);
    world.run_complete(requester, &job("count", 40, 2), seconds(60));
    settled(&mut world, requester, &workers);
    let worker = workers[0];
    let owed = world.paid(requester, worker).1;
    let backing = Backing {
        paid_to_us: Credits(owed / 2),
        ..Backing::default()
    };
    for _ in 0..3 {
        world.tell(worker, Input::Backings([(requester, backing)].into()));
        world.tell(worker, Input::Backings([(requester, backing)].into()));
        world.run_for(seconds(1));
        let accounts = world.peer(worker).settlement().accounts();
        assert_eq!(accounts.standing(&requester).settled, Credits(owed / 2));
        assert_eq!(accounts.standing(&requester).owes_us.0, owed - owed / 2);
        world.restart(worker, seconds(1));
        world.run_for(seconds(2));
    }
}

#[test]
fn a_job_stays_within_its_budget_and_ends_with_the_results_it_could_pay() {
    for (seed, policy) in [(7, 1), (8, 2)] {
        let (mut world, requester, workers) = World::mesh(seed, 3);
        let mut job = job("count", 200, policy);
        let worst = Price(100).cost(fuel()).0;
        job.limits.fuel = fuel();
        job.budget = Some(Credits(20 * worst));
        let id = world.submit_plain(requester, &job);
        assert_eq!(world.finish(requester, id, seconds(120)), End::Partial);
        assert_eq!(
            world.events(requester, |event| matches!(
                event,
                Event::BudgetSpent { .. }
            )),
            1
        );
        let paid = settled(&mut world, requester, &workers);
        assert!(paid <= 20 * worst && paid > 0, "{paid} of {}", 20 * worst);
    }
    // The budget must cover what a task may write, and what it reads. A third of the tasks move a
    // MiB, at two thousand nano-credits.
    let (mut world, requester, workers) = World::mesh(7, 3);
    let mut dear = job("count", 200, 1);
    (dear.limits.fuel, dear.limits.output) = (fuel(), 1 << 20);
    dear.budget = Some(Credits(1 << 46));
    let (dear, inputs) = moving(&mut world, dear);
    let id = world.submit(requester, &dear, inputs);
    assert_eq!(world.finish(requester, id, seconds(120)), End::Partial);
    let paid = settled(&mut world, requester, &workers);
    assert!(paid <= 1 << 46 && paid > 1 << 45, "{paid}");
    let (mut world, requester, _) = World::mesh(9, 3);
    let enough = pocketmesh_types::JobSpec {
        budget: Some(Credits(1 << 90)),
        ..job("count", 200, 2)
    };
    world.run_complete(requester, &enough, seconds(120));
}

#[test]
fn nobody_waits_for_a_payment_to_a_worker_that_is_gone() {
    let (mut world, requester, workers) = World::mesh(12, 3);
    let id = world.submit_plain(requester, &job("count", 3_000, 1));
    world.lose = |message| matches!(message, Message::Payment(_));
    world.run_for(seconds(11));
    // Its first payment was lost, and a second one has to wait for the first.
    world.kill(workers[0]);
    world.lose = |_| false;
    world.complete(requester, id, seconds(120));
    let has_paid_others = |world: &World| {
        let peer = world.peer(requester);
        let is_here = |worker: &PeerId| peer.peers().any(|other| other == worker);
        !peer.settlement().pays_soon(&id, is_here)
    };
    assert!(world.run_until(world.now() + seconds(60), has_paid_others));
    assert!(!world.peer(requester).settlement().is_settled(&id));
}

#[test]
fn nobody_waits_for_a_connected_worker_that_acknowledges_no_payment() {
    let (mut world, requester, _) = World::mesh(12, 1);
    world.lose = |message| matches!(message, Message::Payment(_));
    for name in ["paid", "behind the first payment"] {
        let id = world.run_to_end(requester, &job(name, 2, 1), seconds(60));
        world.run_for(seconds(3));
        let settlement = world.peer(requester).settlement();
        assert_eq!(settlement.is_settled(&id), name == "paid");
        assert!(!settlement.pays_soon(&id, |_| true));
    }
}

#[test]
fn what_a_program_cost_with_other_arguments_does_not_price_a_job() {
    let (mut world, requester, workers) = World::mesh(11, 2);
    world.run_to_end(requester, &job("count", 2, 2), seconds(60));
    let dear = JobSpec {
        nonce: [1; 16],
        args: vec!["{index}".into(), "20".into()],
        ..job("count", 200, 2)
    };
    let id = world.run_complete(requester, &dear, seconds(60));
    let offers = world.expected.iter().filter(|(of, _)| *of == id);
    let expected: Vec<Option<Fuel>> = offers.map(|&(_, expected)| expected).collect();
    let measured = Some(Fuel(20 * fuel().0));
    assert!(
        expected[0].is_none() && expected[1..].iter().all(|it| *it == measured),
        "only its own tasks count: {expected:?}"
    );
    let is_dearer = |event: &Event| {
        let dearer = LeaseEnded::Declined(DeclineReason::DearerThanOffered);
        matches!(event, Event::LeaseEnded { reason, .. } if *reason == dearer)
    };
    assert_eq!(world.events(requester, is_dearer), 0);
    settled(&mut world, requester, &workers);
    let paid = paid_seats(&world, requester, id);
    for (task, result) in world.finals(requester, id) {
        assert!(
            result
                .workers
                .iter()
                .all(|worker| paid[worker].contains(task)),
            "task {task} is paid"
        );
    }
}
