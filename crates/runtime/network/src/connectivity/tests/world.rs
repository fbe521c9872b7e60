//! Devices that each run a [`Connectivity`], with a driver and a hash table of a few lines.
//!
//! It is as slow as the real ones at their worst. It has no relays, no mDNS and no discovery, so
//! that only the decisions under test can connect two devices.

use super::internet::{Internet, Kind, Line, Place};
use crate::{
    address::{self, Socket},
    address_book::Listing,
    config::{Config, Lookup, Rules},
    connectivity::{
        Action, Connectivity, Dials, Event, Neighbour, Outcome, Redial, Round, Situation,
    },
    nat::{
        assessment::Observation,
        mapping::{Answer, Forwarding, Request},
    },
    peers::Acquaintance,
};
use pocketmesh_types::{Nat, PeerId};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::{Duration, Instant},
};

/// That of an idle driver.
const TICK: Duration = Duration::from_secs(5);
/// A connection that is cut closes this much later, or that long after our own network has changed.
const SILENCE_NOTICED: Duration = Duration::from_secs(50);
const DOUBT_SETTLED: Duration = Duration::from_secs(5);
const RECORD_LIFE: Duration = Duration::from_secs(7200);
const MAPPING_LIFE: Duration = Duration::from_secs(7200);

pub struct Device {
    pub place: Place,
    pub config: Config,
    /// What it has decided while the world was recording.
    pub actions: Vec<Action>,
    /// `None` while it is off.
    machine: Option<Connectivity>,
    listings: BTreeMap<PeerId, Listing>,
    serials: BTreeMap<PeerId, u64>,
    links: BTreeMap<usize, Link>,
    forwarded: Forwarding,
    /// What it has asked its router or the table. The answer takes a tick.
    asked: Vec<Action>,
}

struct Link {
    /// The addresses of both ends. It is cut when they change.
    path: [(Place, Vec<IpAddr>); 2],
    end: Socket,
    seen_at: Socket,
    got_in: bool,
    closes: Option<Instant>,
}

pub struct World {
    pub internet: Internet,
    pub devices: Vec<Device>,
    pub is_recording: bool,
    has_lookup: bool,
    now: Instant,
    serial: u64,
    /// By the writer and the reader.
    table: BTreeMap<(PeerId, PeerId), (u64, Listing, Instant)>,
    /// When each pair of devices was last connected, or else introduced.
    together: BTreeMap<(usize, usize), Instant>,
}

fn id(device: usize) -> PeerId {
    PeerId([device as u8; 32])
}

impl World {
    pub fn new(has_lookup: bool) -> Self {
        Self {
            internet: Internet::default(),
            devices: Vec::new(),
            is_recording: false,
            has_lookup,
            now: Instant::now(),
            serial: 0,
            table: BTreeMap::new(),
            together: BTreeMap::new(),
        }
    }

    pub fn add(&mut self, router: usize, is_frugal: bool) -> usize {
        let number = self.devices.len();
        let mut config = Config::new([0; 32], "model");
        (config.is_closed, config.port_mapping, config.frugal) = (true, true, is_frugal);
        config.lookup = self.has_lookup.then(|| Lookup {
            mesh: id(99),
            nodes: Vec::new(),
            invitations: BTreeSet::new(),
        });
        self.devices.push(Device {
            place: Place {
                router,
                host: 2 + number as u8,
                port: 20_000 + 100 * number as u16,
            },
            config,
            actions: Vec::new(),
            machine: Some(Connectivity::default()),
            listings: BTreeMap::new(),
            serials: BTreeMap::new(),
            links: BTreeMap::new(),
            forwarded: Forwarding::default(),
            asked: Vec::new(),
        });
        number
    }

    /// Does what invitations and replies do: everybody learns all addresses once.
    pub fn introduce(&mut self) {
        let all = 0..self.devices.len();
        for at in all.clone() {
            let ip = self.internet.outer_ip(self.devices[at].place.router);
            self.note(at, Event::Located(ip));
        }
        self.run(3 * TICK);
        for (from, to) in all
            .clone()
            .flat_map(|from| all.clone().map(move |to| (from, to)))
        {
            self.send_listings(from, to, &[id(from)]);
            self.together.insert((from, to), self.now);
        }
    }

    pub fn switch(&mut self, at: usize, is_on: bool) {
        let device = &mut self.devices[at];
        device.machine = is_on.then(Connectivity::default);
        device.links.clear();
        device.asked.clear();
        let own = device.listings.get(&id(at)).into_iter();
        let mut saved = own
            .flat_map(Listing::on_internet)
            .filter_map(address::ip_of);
        if let Some(ip) = saved.find(IpAddr::is_ipv4) {
            drop(saved);
            self.note(at, Event::Located(ip));
        }
    }

    pub fn is_on(&self, at: usize) -> bool {
        self.devices[at].machine.is_some()
    }

    pub fn is_lookup_silent(&self, at: usize) -> bool {
        let machine = self.devices[at].machine.as_ref();
        machine.is_some_and(Connectivity::is_lookup_silent)
    }

    pub fn note(&mut self, at: usize, event: Event) {
        if let Some(machine) = &mut self.devices[at].machine {
            machine.note(self.now, event);
        }
    }

    pub fn run(&mut self, span: Duration) {
        (0..span.as_secs() / TICK.as_secs()).for_each(|_| self.step(TICK));
    }

    /// The same with few ticks, for a span in which nothing happens.
    pub fn skip(&mut self, span: Duration) {
        let stride = Duration::from_secs(3000);
        for _ in 0..span.as_secs() / stride.as_secs() {
            self.step(stride - TICK);
            self.step(TICK);
        }
    }

    /// Whether a connection works.
    pub fn are_connected(&self, one: usize, other: usize) -> bool {
        let link = self.devices[one].links.get(&other);
        link.is_some_and(|it| it.closes.is_none())
    }

    pub fn time_apart(&self, one: usize, other: usize) -> Duration {
        self.now - self.together[&(one, other)]
    }

    /// The pairs of PCs that the routers allow to connect, and that are not connected.
    pub fn strangers(&self) -> Vec<(usize, usize)> {
        let all = 0..self.devices.len();
        let pcs = all.filter(|&it| self.is_on(it) && !self.devices[it].config.frugal);
        let pairs = pcs.clone().flat_map(|a| pcs.clone().map(move |b| (a, b)));
        let pairs = pairs.filter(|&(a, b)| a < b && self.allows(a, b));
        pairs.filter(|&(a, b)| !self.are_connected(a, b)).collect()
    }

    pub fn allows(&self, one: usize, other: usize) -> bool {
        let [one, other] = [one, other].map(|it| self.devices[it].place);
        self.internet.allows(one, other)
    }

    fn step(&mut self, span: Duration) {
        self.now += span;
        for at in 0..self.devices.len() {
            if !self.is_on(at) {
                continue;
            }
            self.review_links(at);
            for action in std::mem::take(&mut self.devices[at].asked) {
                match action {
                    Action::AskRouter(request) => self.answer_as_router(at, &request),
                    Action::LookUp(round) => self.answer_as_table(at, &round),
                    _ => unreachable!(),
                }
            }
            let mut machine = self.devices[at].machine.take().unwrap();
            let actions = machine.decide(self.now, &self.situation(at));
            self.devices[at].machine = Some(machine);
            for action in actions {
                self.perform(at, &action);
                if self.is_recording {
                    self.devices[at].actions.push(action);
                }
            }
        }
    }

    fn path(&self, ends: [usize; 2]) -> [(Place, Vec<IpAddr>); 2] {
        ends.map(|it| {
            let place = self.devices[it].place;
            let mut ips = self.internet.ips(place);
            ips.push(self.internet.outer_ip(place.router));
            (place, ips)
        })
    }

    fn review_links(&mut self, at: usize) {
        for other in Vec::from_iter(self.devices[at].links.keys().copied()) {
            let works = self.devices[at].links[&other].path == self.path([at, other])
                && self.allows(at, other)
                && self.are_connected(other, at);
            let link = self.devices[at].links.get_mut(&other).unwrap();
            if works {
                self.together.insert((at, other), self.now);
            } else {
                link.closes.get_or_insert(self.now + SILENCE_NOTICED);
            }
            if link.closes.is_some_and(|it| it <= self.now) {
                self.devices[at].links.remove(&other);
                self.note(at, Event::Lost(id(other), Redial::Needless));
            }
        }
    }

    fn situation(&self, at: usize) -> Situation<'_> {
        let device = &self.devices[at];
        let remote = device.links.values().filter(|it| it.end.is_public());
        let observation = |link: &Link| Observation {
            observer: address::prefix_of(link.end.ip).unwrap(),
            seen_at: link.seen_at,
            got_in: link.got_in,
        };
        let neighbour = |(&other, link): (&usize, &Link)| {
            let machine = self.devices[other].machine.as_ref();
            let nat = machine.map(|it| it.reachability().nat);
            Neighbour {
                peer: id(other),
                is_live: true,
                is_remote: link.end.is_public(),
                is_public: nat == Some(Nat::Open) && !self.devices[other].config.frugal,
                is_direct_home: nat != Some(Nat::Open),
                direct_silence: Some(Duration::ZERO),
                group: None,
                acquaintance: Acquaintance::None,
                introduces_us: false,
                lists_us: None,
            }
        };
        Situation {
            me: id(at),
            config: &device.config,
            rules: Rules::default(),
            routes: self.internet.ips(device.place),
            listening: self.internet.sockets(device.place),
            circuits: Vec::new(),
            neighbours: device.links.iter().map(neighbour).collect(),
            ends: device.links.values().map(|it| it.end).collect(),
            observations: remote.clone().map(observation).collect(),
            silence: remote.clone().next().map(|_| Duration::ZERO),
            patience: TICK,
            is_in_doubt: device
                .links
                .values()
                .any(|it| it.closes.is_some_and(|it| it <= self.now + DOUBT_SETTLED)),
            has_tester: remote.count() > 0,
            may_relay: false,
            lacks_mdns: false,
            members: (0..self.devices.len()).map(id).collect(),
            listings: &device.listings,
            dials: Dials::default(),
        }
    }

    fn perform(&mut self, at: usize, action: &Action) {
        let device = &mut self.devices[at];
        match action {
            Action::Call(peer, addresses) => {
                let sockets = Vec::from_iter(addresses.iter().filter_map(Socket::of));
                self.note(at, Event::Dialled(sockets.clone()));
                sockets
                    .into_iter()
                    .for_each(|it| self.dial(at, peer.0[0].into(), it));
            }
            Action::ProbeAll => {
                let cut = device
                    .links
                    .values_mut()
                    .filter_map(|it| it.closes.as_mut());
                cut.for_each(|closes| *closes = (*closes).min(self.now + DOUBT_SETTLED));
            }
            Action::Test(sockets) => sockets.iter().for_each(|&it| self.test(at, it)),
            Action::List(listing) => {
                self.serial += 1;
                device.serials.insert(id(at), self.serial);
                device.listings.insert(id(at), listing.clone());
            }
            Action::PassOn { to, of } if device.links[&to.0[0].into()].closes.is_none() => {
                self.send_listings(at, to.0[0].into(), of);
            }
            Action::AskRouter(request) => device.asked.push(Action::AskRouter(request.clone())),
            Action::LookUp(round) => device.asked.push(Action::LookUp(round.clone())),
            _ => {}
        }
    }

    fn dial(&mut self, at: usize, other: usize, to: Socket) {
        let [from, place] = [at, other].map(|it| self.devices[it].place);
        let Some(source) = self.internet.send(from, to, self.now) else {
            return;
        };
        let arrives = self.internet.arrives(from, source, to, place, self.now);
        if !arrives || !self.is_on(other) || self.are_connected(at, other) {
            return;
        }
        let machine = self.devices[other].machine.as_ref().unwrap();
        let got_in = !machine.has_hole_for(&source, self.now);
        for (one, two, end, seen_at, got_in) in [
            (at, other, to, source, false),
            (other, at, source, to, got_in),
        ] {
            let link = Link {
                path: self.path([one, two]),
                end,
                seen_at,
                got_in,
                closes: None,
            };
            self.devices[one].links.insert(two, link);
            self.note(one, Event::Connected(id(two)));
            self.send_listings(one, two, &Vec::from_iter((0..self.devices.len()).map(id)));
        }
    }

    /// A neighbour dials from a port for which no hole is open.
    fn test(&mut self, at: usize, socket: Socket) {
        let links = self.devices[at].links.iter();
        let mut testers = links.filter(|(_, it)| it.end.is_public() && it.closes.is_none());
        let Some((&tester, _)) = testers.next() else {
            return;
        };
        let from = Place {
            port: 1,
            ..self.devices[tester].place
        };
        let source = self.internet.send(from, socket, self.now);
        let place = self.devices[at].place;
        let has_arrived =
            source.is_some_and(|it| self.internet.arrives(from, it, socket, place, self.now));
        self.note(at, Event::Tested(socket, has_arrived));
    }

    fn send_listings(&mut self, from: usize, to: usize, of: &[PeerId]) {
        for &peer in of {
            let sender = &self.devices[from];
            if let Some((&serial, listing)) =
                sender.serials.get(&peer).zip(sender.listings.get(&peer))
            {
                self.hear(to, peer, id(from), serial, listing.clone());
            }
        }
    }

    fn hear(&mut self, at: usize, peer: PeerId, from: PeerId, serial: u64, listing: Listing) {
        let device = &mut self.devices[at];
        if device.serials.get(&peer) < Some(&serial) {
            device.serials.insert(peer, serial);
            device.listings.insert(peer, listing);
            self.note(at, Event::Listed { peer, from });
        }
    }

    fn answer_as_router(&mut self, at: usize, request: &Request) {
        let router = self.devices[at].place.router;
        let answer = match request {
            Request::Check => {
                let mut sockets = self.devices[at].forwarded.sockets.iter();
                match sockets.all(|it| self.internet.is_mapped(router, it)) {
                    true => Answer::Intact,
                    false => Answer::Changed,
                }
            }
            Request::Map(sockets)
                if matches!(
                    self.internet.routers[router].kind,
                    Kind::Mapping | Kind::Double
                ) =>
            {
                let until = self.now + MAPPING_LIFE;
                let is_single = self.internet.routers[router].kind == Kind::Mapping;
                let sockets = sockets.iter().filter(|it| is_single || it.ip.is_ipv4());
                let sockets =
                    BTreeSet::from_iter(sockets.map(|&it| self.internet.map(router, it, until)));
                let ip = sockets.iter().map(|it| it.ip).find(IpAddr::is_ipv4);
                self.devices[at].forwarded = Forwarding { ip, sockets };
                Answer::Mapped {
                    forwarding: self.devices[at].forwarded.clone(),
                    life: MAPPING_LIFE,
                }
            }
            Request::Map(_) => Answer::Silent,
        };
        self.note(at, Event::Router(answer));
    }

    /// The table has only IPv4.
    fn answer_as_table(&mut self, at: usize, round: &Round) {
        let router = self.devices[at].place.router;
        let has_answers =
            self.internet.routers[router].is_up && self.internet.routers[router].line != Line::Ipv6;
        for &key in round.keys.iter().filter(|_| has_answers) {
            let record = self
                .table
                .get(&(key, id(at)))
                .filter(|it| self.now < it.2 + RECORD_LIFE);
            if let Some((serial, listing, _)) = record.cloned() {
                self.hear(at, key, key, serial, listing);
            }
        }
        let device = &self.devices[at];
        for &reader in round.readers.iter().filter(|_| has_answers) {
            let record = (
                device.serials[&id(at)],
                device.listings[&id(at)].clone(),
                self.now,
            );
            self.table.insert((id(at), reader), record);
        }
        let outer_ip = match self.internet.outer_ip(router) {
            IpAddr::V4(ip) if has_answers => Some(ip),
            _ => None,
        };
        let outcome = Outcome {
            has_answers,
            outer_ip,
            is_unpublished: !round.readers.is_empty() && !has_answers,
        };
        self.note(at, Event::LookedUp(outcome));
    }
}
