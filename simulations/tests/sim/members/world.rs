//! Whole peers of a closed mesh, behind doors that act like those of the network.
//!
//! The scenarios' world has made-up ids, with which no device could sign. These peers have keys.

use super::checker::{Checker, Seen};
use pocketmesh_protocol::{
    Command, CommandId, Config, Effect, Input, Peer, Record, Reply,
    membership::{self, Papers},
    settlement::SettlementConfig,
};
use pocketmesh_types::{
    Exclusion, Hash, Instant, PeerId, PerGib, Prefix, Price, ProfileId, Route, UnixTime,
};
use pocketmesh_wire::{
    Envelope, Key, Signer, Strict,
    invitation::{Terms, Ticket},
    membership::{Fact, Pass, Statement},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

pub const FOUNDER: usize = 0;
pub const VALID_FOR: Duration = Duration::from_secs(3600);
const MESH_SEED: [u8; 32] = [0xee; 32];
const BEGINNING: UnixTime = UnixTime(1_800_000_000_000);
/// All devices are behind one router.
const PREFIX: Prefix = Prefix::V4([11, 0, 1]);

/// A bug in what surrounds the peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// Connections open whatever the answer to a knock is.
    DoorOpen,
    /// Connections with a removed member stay open.
    LinksKept,
    /// A restart finds no statement on the disk.
    RecordsLost,
}

struct Device {
    id: PeerId,
    pass: Pass,
    disk: Vec<Record>,
    peer: Option<Peer>,
    /// What its network was told last.
    owners: BTreeMap<PeerId, Prefix>,
    shown: Vec<u8>,
    /// What it has asked of its driver, besides messages and records.
    effects: Vec<Effect>,
}

pub struct World {
    devices: Vec<Device>,
    /// Each connection in both directions, with the messages on their way.
    links: BTreeMap<(usize, usize), VecDeque<Vec<u8>>>,
    now: Instant,
    plant: Option<Plant>,
    pub checker: Checker,
}

fn key(at: usize) -> Key {
    Key::from_seed(&Hash::of(&at.to_le_bytes()).0)
}

pub fn id(at: usize) -> PeerId {
    key(at).peer()
}

fn config(at: usize, now: Instant) -> Config {
    Config {
        me: id(at),
        profile: ProfileId(Hash::default()),
        ask: Price(1),
        floor_per_gib: PerGib(0),
        slots: 0,
        memory_max: 0,
        task_time_max: Duration::ZERO,
        leases_per_job_max: 0,
        suspends: true,
        seed: Hash::of_parts("members", &[&id(at).0, &now.0.to_le_bytes()]).0,
        salt_key: [0; 32],
        settlement: SettlementConfig::new(|_| Err("nobody pays here".into())),
    }
}

impl World {
    /// A mesh whose founder is up.
    pub fn new(plant: Option<Plant>) -> Self {
        let founder = Key::from_seed(&MESH_SEED);
        let (mesh, peer) = (founder.peer(), id(FOUNDER));
        let facts = [
            Fact::Office {
                peer,
                serial: 1,
                is_deputy: true,
            },
            Fact::Member {
                ticket: mesh,
                peer,
                name: "server".into(),
                owner: "founder".into(),
            },
        ];
        let statements = facts.map(|it| Statement::sign(&mesh, it, &founder)).into();
        let mut world = Self {
            devices: Vec::new(),
            links: BTreeMap::new(),
            now: Instant::default(),
            plant,
            checker: Checker::default(),
        };
        world.add(Pass { mesh, statements }, Some("founder"));
        world
    }

    pub fn count(&self) -> usize {
        self.devices.len()
    }

    pub fn number_of(&self, device: PeerId) -> usize {
        let found = self.devices.iter().position(|it| it.id == device);
        found.expect("it is installed")
    }

    pub fn wall(&self) -> UnixTime {
        UnixTime(BEGINNING.0 + self.now.0 / 1000)
    }

    pub fn skip(&mut self, span: Duration) {
        self.now = self.now + span;
    }

    /// Starts a new device with this invitation. Returns its number.
    pub fn install(&mut self, ticket: &Ticket) -> usize {
        let pass = ticket.pass(&key(self.count()), format!("device-{}", self.count()));
        let is_in_time = self.wall() <= ticket.expires;
        self.add(pass, is_in_time.then_some(&*ticket.owner))
    }

    /// The same with an invitation that the device has signed itself.
    pub fn install_forger(&mut self) -> usize {
        let forger = key(self.count());
        let mesh = Key::from_seed(&MESH_SEED).peer();
        let ticket = Ticket::issue(mesh, Hash::default(), self.terms("ana", 9), &forger, None);
        let mut pass = ticket.pass(&forger, "forger".into());
        if self.count().is_multiple_of(2) {
            pass.statements[0].signer = forger.peer();
        }
        self.add(pass, None)
    }

    fn add(&mut self, pass: Pass, owner: Option<&str>) -> usize {
        let at = self.count();
        self.devices.push(Device {
            id: id(at),
            pass,
            disk: Vec::new(),
            peer: None,
            owners: BTreeMap::new(),
            shown: Vec::new(),
            effects: Vec::new(),
        });
        self.checker.observe(Seen::Installed { at, owner });
        self.start(at);
        at
    }

    /// A device enters again, with a new invitation.
    pub fn reinstall(&mut self, at: usize, ticket: &Ticket) {
        self.devices[at].pass = ticket.pass(&key(at), format!("device-{at}"));
        let owner = Some(&*ticket.owner);
        self.checker.observe(Seen::Installed { at, owner });
        self.start(at);
    }

    pub fn stop(&mut self, at: usize) {
        for other in self.neighbours(at) {
            self.disconnect(at, other);
        }
        self.devices[at].peer = None;
    }

    pub fn start(&mut self, at: usize) {
        self.stop(at);
        let mut peer = Peer::new(config(at, self.now));
        let device = &mut self.devices[at];
        if self.plant != Some(Plant::RecordsLost) {
            device.disk.iter().for_each(|it| peer.restore(it.clone()));
            // A checkpoint at each start, so that the next one reads what it has kept.
            let kept = device.disk.drain(..);
            let kept = Vec::from_iter(kept.filter_map(|it| peer.carried(it, &BTreeSet::new())));
            device.disk = kept;
        }
        peer.enter_mesh(Papers {
            pass: Some(device.pass.clone()),
            device: key(at),
            founder: (at == FOUNDER).then(|| Key::from_seed(&MESH_SEED)),
        });
        peer.own_fleet(Key::from_seed(&Hash::of(&id(at).0).0));
        let effects = peer.resume(self.now);
        device.peer = Some(peer);
        self.perform(at, effects);
        self.tell(at, Input::WallClock(self.wall()));
    }

    pub fn is_up(&self, at: usize) -> bool {
        self.devices[at].peer.is_some()
    }

    pub fn peer(&self, at: usize) -> &Peer {
        self.devices[at].peer.as_ref().expect("it is up")
    }

    /// What a device has asked of its driver since the last call, besides messages and records.
    pub fn take_effects(&mut self, at: usize) -> Vec<Effect> {
        std::mem::take(&mut self.devices[at].effects)
    }

    /// The devices that one takes for members.
    pub fn members(&self, of: usize) -> Vec<usize> {
        let is_member = |at: &usize| self.devices[of].owners.contains_key(&self.devices[*at].id);
        (0..self.count()).filter(is_member).collect()
    }

    pub fn neighbours(&self, at: usize) -> Vec<usize> {
        let links = self.links.range((at, 0)..(at + 1, 0));
        links.map(|(&(_, other), _)| other).collect()
    }

    /// `caller` dials `listener`. Both are up.
    pub fn connect(&mut self, caller: usize, listener: usize) -> Result<(), Exclusion> {
        if self.links.contains_key(&(caller, listener)) {
            return Ok(());
        }
        for (door, visitor) in [(listener, caller), (caller, listener)] {
            let knock = membership::Input::Knock {
                peer: id(visitor),
                pass: self.devices[visitor].shown.clone(),
            };
            let answer = self
                .tell(door, knock.into())
                .into_iter()
                .find_map(|it| match it {
                    Effect::Membership(membership::Effect::Answer(answer)) => Some(answer),
                    _ => None,
                });
            if self.plant != Some(Plant::DoorOpen) {
                answer.expect("a knock is answered at once")?;
            }
        }
        self.links.insert((caller, listener), VecDeque::new());
        self.links.insert((listener, caller), VecDeque::new());
        for (at, other) in [(caller, listener), (listener, caller)] {
            let connected = Input::PeerConnected {
                peer: id(other),
                prefix: Some(PREFIX),
                route: Route::Direct(Some(PREFIX)),
                is_compatible: true,
            };
            self.tell(at, connected);
            let group = self.peer(at).prefix_of(&id(other));
            self.checker.observe(Seen::Connected { at, other, group });
        }
        Ok(())
    }

    pub fn disconnect(&mut self, one: usize, other: usize) {
        if self.links.remove(&(one, other)).is_some() {
            self.links.remove(&(other, one));
            self.tell(one, Input::PeerDisconnected { peer: id(other) });
            self.tell(other, Input::PeerDisconnected { peer: id(one) });
        }
    }

    /// Delivers the next message of one of the connections that have any. Returns whether one has.
    pub fn deliver(&mut self, choice: usize) -> bool {
        let busy = self.links.iter_mut().filter(|(_, it)| !it.is_empty());
        let mut busy = Vec::from_iter(busy);
        let Some(nth) = choice.checked_rem(busy.len()) else {
            return false;
        };
        let (&(from, to), queue) = busy.swap_remove(nth);
        let bytes = queue.pop_front().expect("it is not empty");
        let message = Envelope::decode(&bytes).and_then(|it| it.open_direct(id(from), &Strict));
        self.checker.observe(Seen::Received { at: to, from });
        let received = Input::MessageReceived {
            from: id(from),
            message: message.expect("an honest message opens"),
        };
        self.tell(to, received);
        true
    }

    pub fn settle(&mut self) {
        while self.deliver(0) {}
    }

    pub fn terms(&self, owner: &str, devices: u16) -> Terms {
        Terms {
            owner: owner.into(),
            devices,
            expires: self.wall() + VALID_FOR,
        }
    }

    pub fn command(&mut self, at: usize, command: membership::Command) -> Option<Reply> {
        // Each start draws other secrets.
        self.skip(Duration::from_millis(1));
        let input = Input::Command {
            id: CommandId(0),
            command: Command::Membership(command),
        };
        self.tell(at, input).into_iter().find_map(|it| match it {
            Effect::Reply { reply, .. } => Some(reply),
            _ => None,
        })
    }

    /// Returns the effects that are answers.
    pub fn tell(&mut self, at: usize, input: Input) -> Vec<Effect> {
        let peer = self.devices[at].peer.as_mut().expect("it is up");
        let effects = peer.handle(self.now, input);
        self.perform(at, effects)
    }

    fn perform(&mut self, at: usize, effects: Vec<Effect>) -> Vec<Effect> {
        let mut answers = Vec::new();
        let mut stored = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send { to, message, .. } => {
                    let bytes = Envelope::seal(&message, Vec::new(), &key(at)).encode();
                    if let Some(to) = self
                        .neighbours(at)
                        .into_iter()
                        .find(|it| self.devices[*it].id == to)
                    {
                        self.links.entry((at, to)).or_default().push_back(bytes);
                    }
                }
                Effect::Store { id, record } => {
                    if let Record::Membership(record) = &record {
                        let statements = &record.statements;
                        self.checker.observe(Seen::Stored { at, statements });
                    }
                    self.devices[at].disk.push(record);
                    stored.push(id);
                }
                Effect::Membership(membership::Effect::Members { owners, pass }) => {
                    self.devices[at].owners = owners;
                    self.devices[at].shown = pass;
                }
                Effect::Disconnect { reason, .. } => panic!("device {at} bans for {reason}"),
                other => {
                    self.devices[at].effects.push(other.clone());
                    answers.push(other);
                }
            }
        }
        for other in self.neighbours(at) {
            let is_member = self.devices[at]
                .owners
                .contains_key(&self.devices[other].id);
            if !is_member
                && self.plant != Some(Plant::LinksKept)
                && self.plant != Some(Plant::DoorOpen)
            {
                self.disconnect(at, other);
            }
        }
        for record in stored {
            answers.extend(self.tell(at, Input::Stored { record }));
        }
        answers
    }
}
