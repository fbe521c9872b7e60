//! Days in the life of a site, with the real peers and real payments. specs/sites.md §4.
//!
//! The checker: no edge is paid for more time than it has served between passed challenges.

use pocketmesh_protocol::{
    Effect, Input, Record,
    services::sites::{self, Holding},
};
use pocketmesh_sim::{churn::device::Device, engine::disk::Entry, truth::identity_of};
use pocketmesh_types::{
    Credits, Hash, Instant, PeerId, ServiceSet,
    rental::HOUR,
    site::{Address, Offer, Outline, SiteName, Verdict},
};
use pocketmesh_wire::{Message, Verified};
use std::collections::{BTreeMap, VecDeque};

const NAME: SiteName = SiteName([7; 32]);
const BYTES: u64 = 2 << 30;
/// The fee, and the rent for these bytes.
const PER_HOUR: u128 = 600 * Credits::NANO.0;

struct Mesh {
    now: Instant,
    owner: PeerId,
    devices: BTreeMap<PeerId, Device>,
    outline: Outline,
    faults: BTreeMap<PeerId, Verdict>,
    queue: VecDeque<(PeerId, Input)>,
}

impl Mesh {
    /// Two of four candidates get a place. All of them bill three times what they may.
    fn new() -> Self {
        let peers = [0, 1, 2, 3, 4].map(|index| identity_of(1, index, 0));
        let mut mesh = Self {
            now: Instant::default(),
            owner: peers[0],
            devices: peers
                .map(|peer| (peer, Device::new(peer, Default::default())))
                .into(),
            outline: Outline {
                serial: 1,
                bytes: Some(BYTES),
                wanted: 2,
                ..Outline::default()
            },
            faults: BTreeMap::new(),
            queue: VecDeque::new(),
        };
        mesh.restart(mesh.owner, |_| false);
        mesh
    }

    fn roster(&self) -> Vec<PeerId> {
        self.outline.roster.iter().map(|edge| edge.peer).collect()
    }

    fn push(&mut self, to: PeerId, input: impl Into<Input>) {
        self.queue.push_back((to, input.into()));
    }

    fn restart(&mut self, who: PeerId, forgets: impl Fn(&Entry) -> bool) {
        for input in self
            .devices
            .get_mut(&who)
            .expect("a peer")
            .restart(self.now, forgets)
        {
            self.push(who, input);
        }
        for other in Vec::from_iter(self.devices.keys().copied().filter(|&it| it != who)) {
            for (to, peer) in [(who, other), (other, who)] {
                self.push(
                    to,
                    Input::PeerConnected {
                        peer,
                        prefix: None,
                        services: ServiceSet::all(),
                    },
                );
            }
        }
        self.push(
            self.owner,
            sites::Input::Outlined(NAME, Some(self.outline.clone())),
        );
        self.push(self.owner, sites::Input::Check(NAME));
        self.pass(0);
    }

    fn pass(&mut self, hours: u32) {
        let end = self.now + hours * HOUR;
        loop {
            while let Some((from, input)) = self.queue.pop_front() {
                for effect in self
                    .devices
                    .get_mut(&from)
                    .expect("a peer")
                    .handle(self.now, input)
                {
                    self.perform(from, effect);
                }
            }
            let deadlines = self
                .devices
                .iter()
                .filter_map(|(&peer, it)| Some((it.peer.next_deadline()?, peer)));
            let Some((at, peer)) = deadlines.min().filter(|(at, _)| *at <= end) else {
                return self.now = end;
            };
            self.now = self.now.max(at);
            self.push(peer, Input::DeadlineReached);
        }
    }

    fn offer(&self, peer: PeerId) -> Offer {
        let address = Address {
            socket: ([11, 0, 0, 1], 80).into(),
            host: None,
            has_tls: false,
        };
        Offer {
            address,
            prices: self.devices[&peer].peer.quote_site(NAME, self.owner),
            room: BYTES,
        }
    }

    fn perform(&mut self, from: PeerId, effect: Effect) {
        match effect {
            Effect::Send {
                to,
                message: mut content,
                attached,
            } => {
                if let Message::Bill(bill) = &mut content {
                    bill.0.units.end *= 3;
                }
                let message = Verified {
                    signer: from,
                    id: Hash::default(),
                    content,
                    attached,
                };
                self.push(to, Input::MessageReceived { from, message });
            }
            Effect::Sites(sites::Effect::Canvass(_)) => {
                let answers = |it: &&PeerId| {
                    **it != from && !matches!(self.faults.get(it), Some(Verdict::Failing(_)))
                };
                let offers = self
                    .devices
                    .keys()
                    .filter(answers)
                    .map(|&it| (it, self.offer(it)))
                    .collect();
                self.push(from, sites::Input::Canvassed(NAME, offers));
            }
            Effect::Sites(sites::Effect::Enrol(_, before, roster))
                if before == self.outline.roster =>
            {
                self.outline.roster = roster;
                self.push(
                    from,
                    sites::Input::Outlined(NAME, Some(self.outline.clone())),
                );
            }
            Effect::Sites(sites::Effect::Visit(_, edge, _)) => {
                self.push(
                    edge,
                    sites::Input::Held(
                        NAME,
                        Some(Holding {
                            publisher: from,
                            bytes: Some(BYTES),
                        }),
                    ),
                );
                self.push(edge, sites::Input::Asked(NAME, from));
                let passed = Verdict::Serving {
                    serial: 1,
                    offer: self.offer(edge),
                };
                self.push(
                    from,
                    sites::Input::Visited(
                        NAME,
                        edge,
                        self.faults.get(&edge).cloned().unwrap_or(passed),
                    ),
                );
            }
            _ => {}
        }
    }

    /// By both ledgers.
    fn hours_paid(&self, edge: PeerId) -> u128 {
        let standing = |at, of| self.devices[&at].peer.settlement().accounts().standing(&of);
        let given = standing(self.owner, edge).given;
        assert_eq!(given, standing(edge, self.owner).received);
        given.0.div_ceil(PER_HOUR)
    }
}

#[test]
fn each_hour_is_paid_once_whoever_restarts() {
    let mut mesh = Mesh::new();
    let roster = mesh.roster();
    for round in 0..24 {
        mesh.pass(2);
        mesh.restart([mesh.owner, roster[0]][round % 2], |_| false);
    }
    // The publisher is off for a week.
    mesh.now = mesh.now + 168 * HOUR;
    mesh.restart(mesh.owner, |_| false);
    assert_eq!(mesh.roster(), roster);
    assert_eq!([0, 1].map(|at| mesh.hours_paid(roster[at])), [48 + 168; 2]);
}

#[test]
fn a_planted_loss_of_the_newest_tabs_shows_as_hours_paid_twice() {
    let mut mesh = Mesh::new();
    mesh.pass(10);
    mesh.now = mesh.now + HOUR;
    mesh.restart(mesh.owner, |entry| {
        matches!(entry, Entry::Record(_, Record::Sites(sites::Record::Tab(.., Some(tab))))
            if tab.passed.is_some_and(|at| at.0 > 0))
    });
    assert_eq!(mesh.hours_paid(mesh.roster()[0]), 10 + 11);
}

#[test]
fn an_edge_with_a_fault_earns_no_more_and_is_replaced() {
    for fault in [
        Verdict::Altered,
        Verdict::Lost,
        Verdict::Failing("silent".into()),
        Verdict::Fetching(1),
    ] {
        let mut mesh = Mesh::new();
        let [faulty, sound] = mesh.roster()[..] else {
            panic!("two edges")
        };
        mesh.pass(5);
        mesh.faults.insert(faulty, fault.clone());
        mesh.pass(3);
        assert!(
            !mesh.roster().contains(&faulty) && mesh.roster().len() == 2,
            "{fault:?}"
        );
        assert_eq!(
            [faulty, sound].map(|it| mesh.hours_paid(it)),
            [5, 8],
            "{fault:?}"
        );
    }
}

#[test]
fn a_liar_is_not_hired_again_even_if_places_stay_free() {
    let mut mesh = Mesh::new();
    let liar = mesh.roster()[0];
    mesh.faults.insert(liar, Verdict::Altered);
    mesh.pass(1);
    mesh.faults.clear();
    mesh.outline.wanted = 4;
    mesh.restart(mesh.owner, |_| false);
    mesh.pass(24);
    assert_eq!((mesh.roster().len(), mesh.hours_paid(liar)), (3, 0));
}
