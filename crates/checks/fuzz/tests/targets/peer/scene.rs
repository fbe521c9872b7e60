//! The peer under test, everything that it has sent and requested, and the checks after every
//! input.

use super::messages::{self, FLEET_KEY, Known, ME, STRANGERS, WALL_AT_START};
use crate::targets::any_signer::{AnySigner, open};
use arbitrary::{Result, Unstructured};
use pocketmesh_ledger::record::Payment;
use pocketmesh_protocol::{
    Command, CommandId, Config, Effect, Executed, FanIn, FleetCommand, Gathered, Groups, Input,
    Inputs, Item, JobOptions, NoOutcome, Peer, RecordId, ReduceSpec, Reply, RunId, Submission,
    TrustOptions, compute,
    services::relay,
    settlement::{SettlementConfig, StoreId},
};
use pocketmesh_types::{
    BlobId, Bytes, Hash, Instant, JobId, JobSpec, LeaseId, OfferId, Output, PeerId, PerGib, Prefix,
    Price, Relayed, Route, Statement, TaskIndex, TaskInput, UnixTime, limits,
};
use pocketmesh_wire::{Key, Message, Signer, Verified, envelope, fleet::Invitation, statement};
use std::time::Duration;

const SLOTS: u16 = 2;
/// The most effects of one input. A message names at most 1,024 tasks, and each may have a few
/// effects.
const EFFECTS_MAX: usize = 8 * limits::TASKS_PER_MESSAGE_MAX;
/// Space for the header, seal and framing of an envelope.
const ENVELOPE_BYTES: usize = 512;

/// Something that the peer waits for until it is on disk.
enum Storing {
    Record(RecordId),
    Kept(StoreId),
    Paid(StoreId, Payment),
}

/// The peer with its surroundings.
pub struct Scene {
    peer: Peer,
    now: Instant,
    known: Known,
    runs: Vec<RunId>,
    items: Vec<Item>,
    reading: Vec<(JobId, Vec<TaskIndex>)>,
    storing: Vec<Storing>,
}

impl Scene {
    /// A peer that knows nobody.
    pub fn new() -> Self {
        let config = Config {
            me: ME,
            profile: messages::profile(),
            ask: Price(100),
            floor_per_gib: PerGib(0),
            slots: SLOTS,
            suspends: true,
            task_time_max: Duration::from_secs(600),
            leases_per_job_max: limits::LEASES_PER_JOB_MAX,
            memory_max: 1 << 40,
            seed: [3; 32],
            salt_key: [4; 32],
            settlement: SettlementConfig::new(open),
        };
        let mut scene = Self {
            peer: Peer::new(config),
            now: Instant::default(),
            known: Known::default(),
            runs: Vec::new(),
            items: Vec::new(),
            reading: Vec::new(),
            storing: Vec::new(),
        };
        scene.peer.own_fleet(Key::from_seed(&FLEET_KEY));
        scene.feed(Input::WallClock(UnixTime(WALL_AT_START)));
        scene
    }

    /// A stranger offers a job, the peer bids, and the stranger grants a lease.
    pub fn take_lease(&mut self, job: usize) {
        let requester = STRANGERS[0];
        self.feed(connected(requester, None));
        let offer = messages::offer(job, 0, self.wall());
        let id = OfferId(envelope::id(&offer));
        self.known.offers.push(id);
        self.feed(Input::GossipHeard {
            token: 0,
            depth: 0,
            message: verified(requester, offer, Vec::new()),
        });
        let lease = messages::lease(job, id, Price(100));
        self.receive(requester, lease);
        for item in std::mem::take(&mut self.items) {
            self.feed(Input::Fetched { item, found: true });
        }
    }

    /// The owner submits a job, and all strangers bid for it.
    pub fn submit_job(&mut self, job: usize) {
        self.feed(Input::Mesh {
            peers: STRANGERS.len(),
            contacts: Vec::new(),
        });
        for peer in STRANGERS {
            self.feed(connected(peer, None));
        }
        self.feed(command(
            0,
            submit(messages::job(job).clone(), None, JobOptions::default()),
        ));
        self.store_all();
        let Some(&offer) = self.known.offers.last() else {
            return;
        };
        for (from, price) in STRANGERS.into_iter().zip(100..) {
            self.receive(from, messages::bid(offer, Price(price), self.wall()));
        }
        self.go_on();
    }

    /// Any input. Most refer to something that the peer has sent or requested.
    pub fn any_input(&mut self, rng: &mut Unstructured<'_>) -> Result<Input> {
        let peer = *rng.choose(&STRANGERS)?;
        Ok(match rng.int_in_range(0..=31)? {
            0..=2 => {
                let pause = *rng.choose(&[0, 1, 50, 1_000, 10_000, 600_000])?;
                self.now = self
                    .peer
                    .next_deadline()
                    .filter(|_| pause == 0)
                    .unwrap_or(self.now);
                self.now = self.now + Duration::from_millis(pause);
                Input::DeadlineReached
            }
            3 => connected(peer, rng.arbitrary::<Option<_>>()?.map(Prefix::V6)),
            4 => Input::PeerDisconnected { peer },
            5..=8 => {
                let at = rng.choose_index(self.runs.len())?;
                let outcome = messages::outcome(rng)?;
                let inline = vec![messages::output_of(&outcome)];
                let took = Duration::from_millis(rng.int_in_range(0..=100_000)?);
                let result = if rng.ratio(1, 16)? {
                    Err(failure(rng)?)
                } else {
                    Ok(Executed {
                        outcome,
                        inline,
                        took,
                    })
                };
                Input::Compute(compute::Input::ExecutionsFinished(vec![(
                    self.runs.swap_remove(at),
                    result,
                )]))
            }
            9 => {
                let at = rng.choose_index(self.items.len())?;
                Input::Fetched {
                    item: self.items.swap_remove(at),
                    found: rng.arbitrary()?,
                }
            }
            10..=12 => {
                let at = rng.choose_index(self.storing.len())?;
                stored(self.storing.swap_remove(at))
            }
            13 => {
                let at = rng.choose_index(self.reading.len())?;
                let (job, tasks) = self.reading.swap_remove(at);
                let input = rng
                    .arbitrary::<bool>()?
                    .then(|| TaskInput::Inline(Bytes(vec![7; 100])));
                Input::Compute(compute::Input::PartsRead {
                    job,
                    parts: tasks
                        .into_iter()
                        .map(|task| (task, input.clone()))
                        .collect(),
                })
            }
            14 => self.any_event(rng, peer)?,
            15 | 16 => self.any_gossip(rng, peer)?,
            _ => {
                let accounts = self.peer.settlement().accounts();
                let said = messages::any_message(rng, &self.known, accounts, self.wall())?;
                received(said.from, said.message, said.attached)
            }
        })
    }

    /// A rare input: from the owner, the device, the network or the clock.
    fn any_event(&mut self, rng: &mut Unstructured<'_>, peer: PeerId) -> Result<Input> {
        let job = usize::from(rng.arbitrary::<u8>()?);
        Ok(match rng.int_in_range(0..=12)? {
            11 | 12 => Input::GrantsChanged(super::trust::grants(rng)?),
            10 => {
                let run = *rng.choose(&self.runs)?;
                let received = Duration::from_micros(rng.arbitrary()?);
                Input::Compute(compute::Input::ProcessorTime(vec![(run, received)]))
            }
            9 => command(3, Command::Fleet(self.any_fleet_command(rng, peer)?)),
            what @ (0 | 1) => {
                let reduce = ReduceSpec {
                    program: BlobId::default(),
                    program_len: 1,
                    args: Vec::new(),
                    fan_in: FanIn::Sizes,
                    partial: false,
                };
                let options = JobOptions {
                    own_slots: rng.int_in_range(0..=2)?,
                    trust: TrustOptions {
                        only: rng.arbitrary()?,
                        checks: rng.ratio(1, 4)?,
                        ..TrustOptions::default()
                    },
                    deadline: *rng.choose(&[None, Some(UnixTime(WALL_AT_START))])?,
                    ..JobOptions::default()
                };
                let job = if rng.ratio(1, 4)? {
                    messages::native_job()
                } else {
                    messages::job(job).clone()
                };
                command(1, submit(job, (what == 1).then_some(reduce), options))
            }
            2 if rng.ratio(1, 4)? => Input::Compute(compute::Input::ResultsSynced {
                job: messages::job_id(job),
                bytes: rng.arbitrary()?,
            }),
            2 => {
                let job = messages::job_id(job);
                let remove = rng.arbitrary()?;
                let commands = [
                    compute::Command::Stop(job),
                    compute::Command::Abandon(job),
                    compute::Command::Pause(job),
                    compute::Command::Resume { job, budget: None },
                    compute::Command::Release { job, remove },
                ];
                command(2, rng.choose(&commands)?.clone())
            }
            3 => Input::DeviceChanged {
                slots: rng.int_in_range(0..=SLOTS)?,
            },
            4 => Input::Mesh {
                peers: rng.arbitrary()?,
                contacts: vec![Bytes(vec![1; 8]); 2],
            },
            5 if rng.arbitrary()? => {
                let [by_us, for_us, accepted] = rng.arbitrary::<[u32; 3]>()?.map(u64::from);
                let relayed = Relayed {
                    by_us,
                    for_us,
                    accepted,
                    streams: 1,
                };
                Input::Relay(relay::Input::Counted {
                    readings: [(peer, relayed)].into(),
                    per_gib: PerGib(1),
                })
            }
            5 => Input::Sent {
                peer,
                bytes: rng.arbitrary()?,
            },
            6 => Input::WallClock(UnixTime(rng.arbitrary()?)),
            7 => Input::Compute(compute::Input::Gathered {
                job: messages::job_id(job),
                result: gathered(rng)?,
            }),
            _ => Input::CreditFailed {
                reason: "the disk is full".into(),
            },
        })
    }

    fn any_fleet_command(&self, rng: &mut Unstructured<'_>, peer: PeerId) -> Result<FleetCommand> {
        let name = "desktop".into();
        Ok(match rng.int_in_range(0..=3)? {
            0 => FleetCommand::Invite { name },
            1 => FleetCommand::Join {
                invitation: Invitation {
                    owner: Key::from_seed(&FLEET_KEY).peer(),
                    device: peer,
                    contacts: Vec::new(),
                    secret: Hash([12; 32]),
                    expires: self.wall(),
                },
                name,
            },
            2 => FleetCommand::Remove(peer.to_string()),
            _ => FleetCommand::Leave,
        })
    }

    fn any_gossip(&mut self, rng: &mut Unstructured<'_>, author: PeerId) -> Result<Input> {
        let message = if rng.ratio(1, 4)? {
            messages::closed(*rng.choose(&self.known.offers)?, self.wall())
        } else {
            let offer = messages::offer(
                usize::from(rng.arbitrary::<u8>()?),
                rng.arbitrary()?,
                self.wall(),
            );
            self.known.offers.push(OfferId(envelope::id(&offer)));
            offer
        };
        let depth = u8::from(rng.ratio(1, 16)?);
        Ok(Input::GossipHeard {
            token: rng.arbitrary()?,
            depth,
            message: verified(author, message, Vec::new()),
        })
    }

    /// Passes an input to the peer and checks the effects.
    pub fn feed(&mut self, input: Input) {
        let effects = self.peer.handle(self.now, input);
        assert!(
            effects.len() <= EFFECTS_MAX,
            "one input has {} effects",
            effects.len()
        );
        for effect in effects {
            self.record(effect);
        }
        assert!(
            self.peer.next_deadline().is_none_or(|at| at > self.now),
            "nothing that is due is left undone"
        );
        let (leases, _) = self.peer.load();
        assert!(
            leases <= limits::LEASES_PER_WORKER_MAX,
            "{leases} leases are held at once"
        );
    }

    fn receive(&mut self, from: PeerId, message: Message) {
        if let Message::Lease(lease) = &message {
            let id = LeaseId(envelope::id(&message));
            self.known.grant(id, from, lease);
        }
        self.feed(received(from, message, Vec::new()));
    }

    fn record(&mut self, effect: Effect) {
        match effect {
            Effect::Send {
                to,
                message,
                attached,
            } => {
                check(&message, &attached);
                self.known.record(to, &message);
            }
            Effect::Publish { message, near, .. } => {
                check(&message, &[]);
                self.known.offers.push(near);
            }
            Effect::Compute(compute::Effect::ExecuteNative(native)) => {
                assert!(native.is_confined && self.peer.consent().lends_to(&native.requester));
                self.runs.push(native.run.run);
            }
            Effect::Compute(compute::Effect::Execute(run)) => self.runs.push(run.run),
            Effect::Fetch { item, .. } => self.items.push(item),
            Effect::Compute(compute::Effect::ReadParts { job, tasks, .. }) => {
                self.reading.push((job, tasks))
            }
            Effect::Compute(compute::Effect::ReadChecks { job, checks, .. }) => {
                let numbers = checks.iter().map(|check| check.number);
                self.reading.push((job, numbers.collect()));
            }
            Effect::Store { id, .. } => self.storing.push(Storing::Record(id)),
            Effect::StoreCredit { id, .. } => self.storing.push(Storing::Kept(id)),
            Effect::Pay {
                id,
                receipts,
                voucher,
            } => {
                let seal = |statement: Statement| statement::seal(&statement, &AnySigner(ME));
                let receipts = receipts
                    .into_iter()
                    .map(|receipt| seal(Statement::Receipt(receipt)))
                    .collect();
                let payment = Payment {
                    receipts,
                    voucher: seal(Statement::Voucher(voucher)),
                };
                self.storing.push(Storing::Paid(id, payment));
            }
            Effect::Reply {
                reply: Reply::Invited(invitation),
                ..
            } => self.known.secrets.push(invitation.secret),
            Effect::AckPayment(ack) => assert!(Statement::PaymentAck(ack).check().is_ok()),
            _ => {}
        }
    }

    /// Stores everything that the peer waits for.
    fn store_all(&mut self) {
        while !self.storing.is_empty() {
            for storing in std::mem::take(&mut self.storing) {
                self.feed(stored(storing));
            }
        }
    }

    /// Lets the time pass until the peer has granted leases.
    fn go_on(&mut self) {
        for _ in 0..4 {
            if let Some(next) = self
                .peer
                .next_deadline()
                .filter(|_| self.known.leases.len() < STRANGERS.len())
            {
                self.now = next;
                self.feed(Input::DeadlineReached);
                self.store_all();
            }
        }
    }

    fn wall(&self) -> UnixTime {
        UnixTime(WALL_AT_START + self.now.0 / 1_000)
    }
}

fn gathered(rng: &mut Unstructured<'_>) -> Result<core::result::Result<Gathered, String>> {
    Ok(match rng.int_in_range(0..=3)? {
        0 => Err("an output is missing".into()),
        1 => Ok(Gathered::Joined(TaskInput::None)),
        2 => Ok(Gathered::Single(messages::outcome(rng)?)),
        _ => Ok(Gathered::Groups(Groups {
            table: Output::default(),
            tasks: rng.int_in_range(0..=3)?,
            inputs: Inputs::None,
        })),
    })
}

fn failure(rng: &mut Unstructured<'_>) -> Result<NoOutcome> {
    let explained = NoOutcome::Explained(Bytes(b"why\n".to_vec()));
    let failures = [NoOutcome::HostFailed, NoOutcome::ProgramRefused, explained];
    Ok(rng.choose(&failures)?.clone())
}

fn connected(peer: PeerId, prefix: Option<Prefix>) -> Input {
    Input::PeerConnected {
        peer,
        prefix,
        route: Route::Direct(prefix),
        is_compatible: true,
    }
}

fn received(from: PeerId, message: Message, attached: Vec<Bytes>) -> Input {
    let message = verified(from, message, attached);
    Input::MessageReceived { from, message }
}

fn command(id: u64, command: impl Into<Command>) -> Input {
    let (id, command) = (CommandId(id), command.into());
    Input::Command { id, command }
}

fn submit(job: JobSpec, reduce: Option<ReduceSpec>, options: JobOptions) -> compute::Command {
    compute::Command::Submit(Box::new(Submission {
        job,
        inputs: Inputs::None,
        reduce,
        options,
        results: Vec::new(),
        blobs: Vec::new(),
        placement: Default::default(),
        checkpoints: Vec::new(),
    }))
}

fn stored(storing: Storing) -> Input {
    match storing {
        Storing::Record(record) => Input::Stored { record },
        Storing::Kept(id) => Input::CreditStored { id },
        Storing::Paid(id, payment) => Input::Paid { id, payment },
    }
}

fn verified(signer: PeerId, content: Message, attached: Vec<Bytes>) -> Verified<Message> {
    Verified {
        signer,
        id: envelope::id(&content),
        content,
        attached,
    }
}

/// Checks that other peers can read a message of the peer.
fn check(message: &Message, attached: &[Bytes]) {
    let kind = message.kind();
    let body = message.encode_body();
    let attached: usize = attached.iter().map(|blob| blob.len() + 8).sum();
    assert!(
        body.len() <= kind.bytes_max(),
        "{} of {} bytes",
        kind.name(),
        body.len()
    );
    assert!(
        body.len() + attached + ENVELOPE_BYTES <= limits::MESSAGE_BYTES_MAX,
        "{} is too long",
        kind.name()
    );
    assert_eq!(message.check(), Ok(()), "{}", kind.name());
    assert_eq!(Message::decode_body(kind, &body).as_ref(), Ok(message));
}
