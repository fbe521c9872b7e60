//! The steps that many tests take in a [`World`], and the questions that they ask of it.

use crate::world::{
    Crash, World, id_of, millis,
    model::{Behaviour, right, run_of},
};
use pocketmesh_protocol::{
    End, Inputs,
    compute::{Event, LeaseEnded, job::view::JobView, status::WorkerView},
};
use pocketmesh_types::{JobId, JobSpec, OfferId, Outcome, PeerId, TaskIndex};
use pocketmesh_wire::{Message, Verified, envelope, message::EndReason};
use std::{collections::BTreeSet, time::Duration};

/// The right outcome of a task without input.
pub fn right_outcome(job: &JobSpec, task: TaskIndex) -> Outcome {
    right(&run_of(job, task, &Inputs::None)).0.outcome
}

/// Crashes before and after each of these records.
pub fn crashes(records: impl Iterator<Item = usize>) -> impl Iterator<Item = Crash> {
    records.flat_map(|record| [Crash::Before(record), Crash::After(record)])
}

/// A message without attachments as it arrives from its signer.
pub fn verified(signer: PeerId, content: Message) -> Verified<Message> {
    Verified {
        signer,
        id: envelope::id(&content),
        content,
        attached: Vec::new(),
    }
}

impl World {
    /// A [`World::mesh`] in which the workers at these positions behave otherwise.
    pub fn mesh_with(
        seed: u64,
        workers: usize,
        odd: &[(usize, Behaviour)],
    ) -> (Self, PeerId, Vec<PeerId>) {
        let (mut world, requester, workers) = Self::mesh(seed, workers);
        for &(at, behaviour) in odd {
            world.node_mut(workers[at]).behaviour = behaviour;
        }
        (world, requester, workers)
    }

    pub fn add_honest(&mut self, count: usize, slots: u16) -> Vec<PeerId> {
        let add = |_| self.add(Behaviour::Honest, slots);
        (0..count).map(add).collect()
    }

    pub fn connect_all<'a>(&mut self, one: PeerId, others: impl IntoIterator<Item = &'a PeerId>) {
        for &other in others {
            self.connect(one, other);
        }
    }

    /// Sets the processor time that a task takes at these peers.
    pub fn set_speed<'a>(&mut self, peers: impl IntoIterator<Item = &'a PeerId>, speed: Duration) {
        for &peer in peers {
            self.node_mut(peer).speed = speed;
        }
    }

    /// Restarts workers with this speed and this number of slots.
    pub fn refit(&mut self, workers: &[PeerId], speed: Duration, slots: u16) {
        for &worker in workers {
            let node = self.node_mut(worker);
            (node.speed, node.slots) = (speed, slots);
            self.restart(worker, millis(1));
        }
    }

    /// Delivers a message without attachments at once.
    pub fn send(&mut self, from: PeerId, to: PeerId, message: impl Into<Message>) {
        self.inject(from, to, message.into(), Vec::new());
    }

    /// Submits a job whose tasks have no inputs.
    pub fn submit_plain(&mut self, to: PeerId, job: &JobSpec) -> JobId {
        self.submit(to, job, Inputs::None)
    }

    /// Asserts that a job completes in time.
    #[track_caller]
    pub fn complete(&mut self, requester: PeerId, job: JobId, within: Duration) {
        assert_eq!(self.finish(requester, job, within), End::Complete);
    }

    /// Asserts that a job completes in time, and that every result is right.
    #[track_caller]
    pub fn complete_right(&mut self, requester: PeerId, job: &JobSpec, within: Duration) {
        self.complete(requester, id_of(job), within);
        self.assert_right(requester, job, &Inputs::None);
    }

    /// Submits a job, and asserts that it ends in time, in any way.
    pub fn run_to_end(&mut self, requester: PeerId, job: &JobSpec, within: Duration) -> JobId {
        let id = self.submit_plain(requester, job);
        self.finish(requester, id, within);
        id
    }

    /// Submits a job, and asserts that it completes in time.
    #[track_caller]
    pub fn run_complete(&mut self, requester: PeerId, job: &JobSpec, within: Duration) -> JobId {
        let id = self.submit_plain(requester, job);
        self.complete(requester, id, within);
        id
    }

    /// Submits a job, and asserts that it completes in time, and that every result is right.
    #[track_caller]
    pub fn run_right(&mut self, requester: PeerId, job: &JobSpec, within: Duration) -> JobId {
        let id = self.submit_plain(requester, job);
        self.complete_right(requester, job, within);
        id
    }

    /// Runs until a peer has crashed, or for this time. Returns whether it has.
    pub fn run_to_crash(&mut self, peer: PeerId, within: Duration) -> bool {
        self.run_until(self.now() + within, |world| world.host(peer).peer.is_none())
    }

    /// A job as its requester sees it.
    #[track_caller]
    pub fn shown(&self, requester: PeerId, job: JobId) -> JobView<'_> {
        self.peer(requester).jobs().get(&job).unwrap()
    }

    /// A worker of a job as the requester sees it.
    #[track_caller]
    pub fn worker(&self, requester: PeerId, job: JobId, worker: PeerId) -> WorkerView {
        let mut views = self.shown(requester, job).workers().into_iter();
        views.find(|view| view.worker == worker).unwrap()
    }

    /// Whether a worker has a live lease of a job.
    pub fn has_lease(&self, requester: PeerId, job: JobId, worker: PeerId) -> bool {
        let view = self.shown(requester, job);
        view.live().any(|(_, granted)| granted.worker() == worker)
    }

    /// Executions at one peer.
    pub fn runs_at(&self, peer: PeerId) -> u32 {
        self.node(peer).ran.values().sum()
    }

    /// Whether a peer has run no task twice.
    pub fn ran_each_once(&self, peer: PeerId) -> bool {
        self.node(peer).ran.values().all(|&times| times == 1)
    }

    pub fn events_of(&self, peer: PeerId) -> impl Iterator<Item = &Event> {
        self.node(peer).events.iter().map(|(_, event)| event)
    }

    /// The number of offers that a requester has made.
    pub fn offers(&self, requester: PeerId) -> usize {
        self.events(requester, |event| matches!(event, Event::Offered { .. }))
    }

    /// The first offer that a worker has bid for.
    pub fn first_bid(&self, worker: PeerId) -> OfferId {
        let offer = self.events_of(worker).find_map(|event| match event {
            Event::BidSent { offer } => Some(*offer),
            _ => None,
        });
        offer.unwrap()
    }

    /// The leases of a requester that are over: whose they were, and why.
    pub fn leases_over(&self, requester: PeerId) -> impl Iterator<Item = (PeerId, LeaseEnded)> {
        self.events_of(requester).filter_map(|event| match event {
            Event::LeaseEnded { worker, reason, .. } => Some((*worker, *reason)),
            _ => None,
        })
    }

    /// The workers whose leases a requester has ended for this reason.
    pub fn dismissed(&self, requester: PeerId, why: EndReason) -> BTreeSet<PeerId> {
        self.leases_over(requester)
            .filter(|(_, reason)| *reason == LeaseEnded::Ended(why))
            .map(|(worker, _)| worker)
            .collect()
    }
}
