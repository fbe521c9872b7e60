//! Whole peers that return to an earlier state of their disks. specs/protocol/settlement.md §8.

use crate::{
    auditing::{audited_by, fast_mesh},
    world::{World, id_of, job, millis, sealing, seconds},
};
use pocketmesh_ledger::{self as ledger, Audit, Entry};
use pocketmesh_protocol::{
    End, Inputs, Record,
    compute::{self, jobs::pairs::Paired},
};
use pocketmesh_types::{Auditors, JobId, PeerId, TaskIndex, limits};
use std::collections::BTreeSet;

/// The disk of a peer at one moment.
struct Backup(PeerId, Vec<Record>, Vec<ledger::Record>);

impl Backup {
    fn of(world: &World, peer: PeerId) -> Self {
        let host = world.host(peer);
        Self(peer, host.disk.clone(), host.credit.clone())
    }

    fn restore(&self, world: &mut World) {
        let neighbours = world.neighbours(self.0);
        world.kill(self.0);
        let host = world.host_mut(self.0);
        host.disk.clone_from(&self.1);
        host.credit.clone_from(&self.2);
        world.start(self.0);
        for other in neighbours {
            world.connect(self.0, other);
        }
    }
}

/// A client and its only worker.
struct Pair {
    world: World,
    client: PeerId,
    worker: PeerId,
    jobs: u32,
}

impl Pair {
    fn new() -> Self {
        let (world, client, workers) = fast_mesh(1, 1, &[]);
        Self {
            world,
            client,
            worker: workers[0],
            jobs: 0,
        }
    }

    fn submit(&mut self, tasks: u32) -> JobId {
        self.jobs += 1;
        let job = job(&format!("job {}", self.jobs), tasks, 1);
        self.world.submit(self.client, &job, Inputs::None)
    }

    /// Waits for less time than a worker would wait for a payment.
    fn finish(&mut self, job: JobId) {
        assert_eq!(
            self.world.finish(self.client, job, seconds(50)),
            End::Complete
        );
        self.world.run_for(seconds(5));
    }

    /// Runs a job, and checks that the worker has receipts for all of it.
    fn work(&mut self) {
        let job = self.submit(20);
        self.finish(job);
        assert_eq!(paid_seats(&self.world, self.worker, job).len(), 20);
    }

    fn assert_agreed(&self) {
        let (given, received) = self.world.paid(self.client, self.worker);
        assert_eq!(given, received);
        for peer in [self.client, self.worker] {
            let mut audit = Audit::new(peer);
            for (sequence, record) in (0..).zip(&self.world.host(peer).credit) {
                audit.take(sequence, record, &sealing::open).unwrap();
            }
        }
    }
}

/// The assignments of a job for which a peer's journal has receipts.
fn paid_seats(world: &World, peer: PeerId, job: JobId) -> Vec<(PeerId, TaskIndex)> {
    let mut seats = Vec::new();
    for record in &world.host(peer).credit {
        if let Entry::Paid(opened) | Entry::Received(opened) | Entry::CaughtUp(opened) =
            record.open(&sealing::open).unwrap()
        {
            let charges = opened.tasks().filter(|charge| charge.job == job);
            for &(start, end) in charges.flat_map(|charge| &charge.tasks) {
                seats.extend((start..end).map(|task| (opened.voucher.payee, task)));
            }
        }
    }
    seats
}

#[test]
fn either_side_or_both_are_restored_more_often_than_there_are_lanes() {
    for jobs_before in [0, 1] {
        for sides in [&[0][..], &[1], &[0, 1]] {
            let mut pair = Pair::new();
            let backups = [pair.client, pair.worker].map(|peer| {
                (0..jobs_before).for_each(|_| pair.work());
                Backup::of(&pair.world, peer)
            });
            pair.work();
            for _ in 0..=limits::LANES_PER_PEER_MAX {
                sides
                    .iter()
                    .for_each(|&side| backups[side].restore(&mut pair.world));
                pair.world.run_for(seconds(1));
                pair.assert_agreed();
                pair.work();
                pair.assert_agreed();
            }
        }
    }
}

#[test]
fn a_client_that_is_restored_into_a_running_job_pays_each_execution_once_at_most() {
    for records in [4, 9, 14, 25] {
        let mut pair = Pair::new();
        let job = pair.submit(600);
        let end = pair.world.now() + seconds(50);
        let client = pair.client;
        assert!(
            pair.world
                .run_until(end, |world| world.stored(client) >= records)
        );
        let backup = Backup::of(&pair.world, client);
        pair.finish(job);
        for _ in 0..2 {
            backup.restore(&mut pair.world);
            pair.finish(job);
            pair.assert_agreed();
            let executions: u32 = pair.world.executions("job 1").values().sum();
            assert_eq!(
                paid_seats(&pair.world, pair.worker, job).len(),
                executions as usize
            );
        }
    }
}

#[test]
fn after_a_restart_a_claim_beside_another_waits_for_the_audits() {
    let (mut world, client, workers) = fast_mesh(6, 3, &[]);
    // Slow audits, so that the results stay held.
    world.node_mut(client).speed = seconds(2);
    let job = audited_by(Auditors::Auto, "beside", 400);
    let id = id_of(&job);
    world.submit(client, &job, Inputs::None);
    let end = world.now() + seconds(600);
    let closes = |it: &compute::Record| matches!(it, compute::Record::Drawn { fills: false, .. });
    assert!(world.run_until(end, |world| world.records(client).any(closes)));
    // Release df2e8502 gives each task of such a job a second assignment.
    for record in &mut world.host_mut(client).disk {
        if let Record::Compute(compute::Record::Delivered { worker, tasks, .. }) = record {
            let other = workers[usize::from(*worker == workers[0])];
            tasks
                .iter_mut()
                .for_each(|task| task.workers = vec![*worker, other]);
        }
    }
    let paid = |world: &World| BTreeSet::from_iter(paid_seats(world, client, id));
    let seats = &beside(&world, client) - &paid(&world);
    world.restart(client, millis(1));
    assert_eq!(world.shown(client, id).plan().paired(), Paired::Some);
    world.run_for(millis(500));
    assert_eq!(&paid(&world) & &seats, BTreeSet::new());
    assert_eq!(world.finish(client, id, seconds(600)), End::Complete);
    world.run_for(seconds(20));
    assert!(paid(&world).is_superset(&seats));
}

/// The assignments whose claims agree with a result that another worker has delivered.
fn beside(world: &World, client: PeerId) -> BTreeSet<(PeerId, TaskIndex)> {
    let mut seats = BTreeSet::new();
    for record in world.records(client) {
        if let compute::Record::Delivered { worker, tasks, .. } = record {
            for task in tasks {
                let others = task.workers.iter().filter(|other| *other != worker);
                seats.extend(others.map(|&other| (other, task.task)));
            }
        }
    }
    seats
}
