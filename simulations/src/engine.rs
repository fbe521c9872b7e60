//! The engine: drives [`Peer`](pocketmesh_protocol::Peer)s in virtual time, and carries out their
//! effects.
//!
//! The engine does what every driver must do, and draws no random numbers. A [`Model`] decides the
//! rest: how long things take, what fails, and what a sandbox computes. There are two models: the
//! [`World`](crate::World) of a scenario, and the scripted one of the protocol's tests.
//!
//! A model takes events from [`Core::next_event`] and passes them to [`happen`]. Peers are known by
//! their index; `at` is the peer at which something happens. Times are in microseconds.
//!
//! A model [intercepts](Model::intercept) the effects of the [services](crate::services). Any other
//! effect that takes time ends in [`Core::answer`].

pub mod blobs;
pub mod disk;
pub mod host;
pub mod network;
mod queue;
pub mod sandbox;

use blobs::Blobs;
use disk::{Disk, Entry, Write};
use host::{Boot, Host};
use network::{Flight, Network};
use pocketmesh_protocol::{Command, CommandId, Effect, Input, RunId, compute};
use pocketmesh_types::UnixTime;
use pocketmesh_wire::{Message, Verified};
use queue::Queue;
use sandbox::Sandbox;

/// One second of virtual time, in microseconds.
pub const SECOND: u64 = 1_000_000;
/// One millisecond, in microseconds.
pub const MS: u64 = 1_000;
/// The wall clock when a run begins.
pub const WALL_AT_START: UnixTime = UnixTime(1_700_000_000_000);

/// Holds the engine's state.
pub trait State {
    /// What the model knows about an execution.
    type Task;
    /// The model's own events.
    type Event;

    fn core(&self) -> &Core<Self::Task, Self::Event>;
    fn core_mut(&mut self) -> &mut Core<Self::Task, Self::Event>;
}

/// What surrounds the peers.
pub trait Model: Network + Disk + Sandbox + Blobs {
    /// What a peer starts with. Its host has already entered the new incarnation.
    fn boot(&mut self, at: u32) -> Boot;

    /// Sees each effect first. The engine carries out what this returns.
    fn intercept(&mut self, at: u32, effect: Effect) -> Option<Effect>;

    /// Sees an [answer](Core::answer) just before the peer does.
    fn on_answer(&mut self, at: u32, answer: &Input);

    /// Handles one of the model's own events.
    fn process(&mut self, event: Self::Event);

    /// When the monotonic clocks of all peers stop.
    fn clocks_stop_at(&self) -> u64 {
        u64::MAX
    }
}

/// A scheduled event.
#[derive(Debug)]
pub enum Event<E> {
    /// A direct message arrives over the connection with this epoch.
    Message {
        to: u32,
        from: u32,
        epoch: u32,
        message: Box<Verified<Message>>,
    },
    /// A gossip message reaches its next receiver.
    Gossip(Box<Flight>),
    /// Something happens on a device, unless its peer has stopped since.
    Local {
        at: u32,
        incarnation: u32,
        event: Local,
    },
    Model(E),
}

/// What happens on one device.
#[derive(Debug)]
pub enum Local {
    Written(Box<Write>),
    /// An execution may have finished.
    Finished(RunId),
    Answer(Box<Input>),
    /// The peer's next deadline may have been reached.
    Deadline,
}

/// The peers, the time, and the events to come.
#[derive(Debug)]
pub struct Core<T, E> {
    pub now: u64,
    pub hosts: Vec<Host<T>>,
    queue: Queue<Event<E>>,
    epochs: u32,
    tokens: u64,
    commands: u64,
}

impl<T, E> Core<T, E> {
    pub fn new(hosts: Vec<Host<T>>) -> Self {
        Self {
            now: 0,
            hosts,
            queue: Queue::default(),
            epochs: 0,
            tokens: 0,
            commands: 0,
        }
    }

    pub fn host(&self, at: u32) -> &Host<T> {
        &self.hosts[at as usize]
    }

    pub fn host_mut(&mut self, at: u32) -> &mut Host<T> {
        &mut self.hosts[at as usize]
    }

    /// Whether a peer is up, and still in this incarnation.
    pub fn is_current(&self, at: u32, incarnation: u32) -> bool {
        self.host(at).incarnation == incarnation && self.host(at).is_up()
    }

    /// What a correct wall clock shows.
    pub fn wall(&self) -> UnixTime {
        UnixTime(WALL_AT_START.0 + self.now / MS)
    }

    /// Advances the time to the next event and returns it. If there is none until `end`, advances
    /// the time to `end`.
    pub fn next_event(&mut self, end: u64) -> Option<Event<E>> {
        let (at, event) = self.queue.pop_until(end).unzip();
        self.now = self.now.max(at.unwrap_or(end));
        event
    }

    /// Schedules an event of the model after `span`.
    pub fn schedule(&mut self, span: u64, event: E) {
        self.schedule_at(self.now + span, event);
    }

    /// Schedules an event of the model at the time `due`.
    pub fn schedule_at(&mut self, due: u64, event: E) {
        self.queue.push(due, Event::Model(event));
    }

    /// Passes an input to a peer after `span`, unless the peer stops before.
    pub fn answer(&mut self, at: u32, span: u64, input: impl Into<Input>) {
        self.schedule_local(at, self.now + span, Local::Answer(Box::new(input.into())));
    }

    fn schedule_local(&mut self, at: u32, due: u64, event: Local) {
        let incarnation = self.host(at).incarnation;
        let event = Event::Local {
            at,
            incarnation,
            event,
        };
        self.queue.push(due, event);
    }
}

/// Handles an event whose time has come.
pub fn happen<M: Model>(model: &mut M, event: Event<M::Event>) {
    match event {
        Event::Message {
            to,
            from,
            epoch,
            message,
        } => network::receive(model, to, from, epoch, *message),
        Event::Gossip(flight) => network::pass_on(model, flight),
        Event::Local {
            at, incarnation, ..
        } if !model.core().is_current(at, incarnation) => {}
        Event::Local { at, event, .. } => match event {
            Local::Written(write) => disk::written(model, at, *write),
            Local::Finished(run) => sandbox::finished(model, at, run),
            Local::Answer(answer) => {
                model.on_answer(at, &answer);
                handle_input(model, at, *answer);
            }
            Local::Deadline => deadline(model, at),
        },
        Event::Model(event) => model.process(event),
    }
}

/// Passes an input to a peer, if it is up, and carries out the effects.
pub fn handle_input(model: &mut impl Model, at: u32, input: impl Into<Input>) {
    let now = model.core().now.min(model.clocks_stop_at());
    let host = model.core_mut().host_mut(at);
    let clock = host.clock(now);
    let Some(peer) = &mut host.peer else {
        return;
    };
    let effects = peer.handle(clock, input.into());
    perform_all(model, at, effects);
}

/// Gives a peer a command of its owner.
pub fn command(model: &mut impl Model, at: u32, command: impl Into<Command>) {
    let command = command.into();
    model.core_mut().commands += 1;
    let id = CommandId(model.core().commands);
    handle_input(model, at, Input::Command { id, command });
}

/// Carries out a peer's effects in order. Stops if one of them ends the peer.
fn perform_all(model: &mut impl Model, at: u32, effects: Vec<Effect>) {
    let incarnation = model.core().host(at).incarnation;
    for effect in effects {
        if !model.core().is_current(at, incarnation) {
            return;
        }
        if let Some(effect) = model.intercept(at, effect) {
            perform(model, at, effect);
        }
    }
    arm(model, at);
}

fn perform(model: &mut impl Model, at: u32, effect: Effect) {
    match effect {
        Effect::Send {
            to,
            message,
            attached,
        } => model.send(at, to, message, attached),
        Effect::Publish {
            message,
            near,
            depth,
        } => model.publish(at, message, near, depth),
        Effect::Connect { peer, contacts } => model.dial(at, peer, &contacts),
        Effect::Disconnect { peer, reason } => model.ban(at, peer, reason),
        Effect::Store { id, record } => model.write(at, Entry::Record(id, record)),
        Effect::StoreCredit { id, content } => model.write(at, Entry::credit(id, content)),
        Effect::Pay {
            id,
            receipts,
            voucher,
        } => model.write(at, Entry::payment(id, receipts, voucher)),
        Effect::AckPayment(ack) => network::acknowledge(model, at, ack),
        Effect::Fetch {
            item, len, from, ..
        } => blobs::fetch(model, at, item, len, &from),
        Effect::Compute(effect) => perform_compute(model, at, effect),
        // A model that has these services, or an owner, intercepts them.
        Effect::ReportGossip { .. }
        | Effect::Service(_)
        | Effect::Membership(_)
        | Effect::FormerMember { .. }
        | Effect::Reply { .. }
        | Effect::Notify(_) => {}
    }
}

fn perform_compute(model: &mut impl Model, at: u32, effect: compute::Effect) {
    use compute::Effect;
    match effect {
        Effect::Execute(run) => sandbox::execute(model, at, run),
        Effect::ExecuteNative(native) => sandbox::execute(model, at, native.run),
        // No process outlives its task here, and a restarted peer is told its consent again.
        Effect::EndNative(_) | Effect::ForgetConsent(_) | Effect::SuspendTrust { .. } => {}
        // A simulated command is of the worst kind: it ignores the request to end.
        Effect::Terminate(_) => {}
        Effect::Cancel(run) => sandbox::cancel(model, at, run),
        Effect::Suspend(run) => sandbox::suspend(model, at, run),
        Effect::Resume(run) => sandbox::resume(model, at, run),
        Effect::ReadParts { job, table, tasks } => blobs::read_parts(model, at, job, table, &tasks),
        Effect::ReadChecks { job, checks, .. } => blobs::read_checks(model, at, job, &checks),
        Effect::Gather { job, from, fan_in } => blobs::gather(model, at, job, from, fan_in),
        Effect::FindLargeFile { job, files } => blobs::find_large_file(model, at, job, files),
        Effect::SearchFile { asker, query } => blobs::search_file(model, at, asker, query),
        Effect::Discard { .. }
        | Effect::ReleaseCheckpoint { .. }
        | Effect::ReleaseParts { .. }
        | Effect::KeepAttempt(_)
        | Effect::KeepClaim { .. } => {}
    }
}

/// Schedules a peer's next deadline, unless an event is scheduled until then.
fn arm(model: &mut impl Model, at: u32) {
    let now = model.core().now;
    let have_clocks_stopped = now > model.clocks_stop_at();
    let host = model.core_mut().host_mut(at);
    let Some(due) = host.next_deadline().map(|due| due.max(now)) else {
        return;
    };
    if due < host.armed_deadline && !have_clocks_stopped {
        host.armed_deadline = due;
        model.core_mut().schedule_local(at, due, Local::Deadline);
    }
}

fn deadline(model: &mut impl Model, at: u32) {
    let now = model.core().now;
    let host = model.core_mut().host_mut(at);
    if now < host.armed_deadline {
        return;
    }
    host.armed_deadline = u64::MAX;
    if host.next_deadline().is_some_and(|due| due <= now) {
        // If heartbeats are due, they state it.
        sandbox::report_processor_time(model, at);
        handle_input(model, at, Input::DeadlineReached);
    } else {
        arm(model, at);
    }
}
