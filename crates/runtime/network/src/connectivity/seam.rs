//! What passes between [`Connectivity`](super::Connectivity) and the driver. Only data.

use crate::{
    address::Socket,
    address_book::Listing,
    config::{Config, Rules},
    introduction::Route,
    nat::{
        assessment::Observation,
        mapping::{Answer, Request},
    },
    peers::Acquaintance,
};
use libp2p::Multiaddr;
use pocketmesh_types::{PeerId, Prefix};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

/// How things stand.
pub(crate) struct Situation<'a> {
    pub me: PeerId,
    pub config: &'a Config,
    pub rules: Rules,
    /// Our addresses on the default routes of IPv4 and IPv6.
    pub routes: Vec<IpAddr>,
    pub listening: Vec<Socket>,
    /// Our addresses through the public relays that have accepted us.
    pub circuits: Vec<Multiaddr>,
    pub neighbours: Vec<Neighbour>,
    /// The far ends of all direct connections.
    pub ends: Vec<Socket>,
    pub observations: Vec<Observation>,
    /// The time since the last sign of life from anybody on the internet, while one is connected.
    pub silence: Option<Duration>,
    /// After this time, the answer to a probe is overdue.
    pub patience: Duration,
    /// Whether a connection may be dead, and has not answered its probe yet.
    pub is_in_doubt: bool,
    /// Whether a neighbour tests addresses.
    pub has_tester: bool,
    /// Whether the owner's limits leave room for relaying.
    pub may_relay: bool,
    /// Whether the owner wants mDNS, and the system does not let libp2p run it.
    pub lacks_mdns: bool,
    /// The members of a closed mesh that keeps listings. Otherwise it is empty.
    pub members: Vec<PeerId>,
    pub listings: &'a BTreeMap<PeerId, Listing>,
    pub dials: Dials,
}

/// A peer with a connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Neighbour {
    pub peer: PeerId,
    /// Whether messages can be sent to it.
    pub is_live: bool,
    /// Whether its connection crosses the internet.
    pub is_remote: bool,
    /// Whether it is a server that everybody can dial.
    pub is_public: bool,
    /// Whether it has no public address, and is connected without a relay.
    pub is_direct_home: bool,
    /// The time since the last sign of life on its direct connection, if it has one.
    pub direct_silence: Option<Duration>,
    pub group: Option<Prefix>,
    pub acquaintance: Acquaintance,
    /// Whether it is a relay of ours that names its other clients.
    pub introduces_us: bool,
    /// Whether it may name us to them, as we have last told it.
    pub lists_us: Option<bool>,
}

/// The dials under way.
#[derive(Debug, Default)]
pub(crate) struct Dials {
    pub count: usize,
    /// How many go to homes that a relay has named.
    pub of_homes: usize,
    pub peers: BTreeSet<PeerId>,
    /// Whether this device saves data, and has a public neighbour or is about to get one.
    pub are_spared: bool,
}

impl Situation<'_> {
    pub(super) fn serves(&self) -> bool {
        self.rules.lets_serve(self.config)
    }

    pub(super) fn count(&self, fits: impl Fn(&Neighbour) -> bool) -> usize {
        self.neighbours.iter().filter(|it| fits(it)).count()
    }

    pub(super) fn neighbour(&self, peer: PeerId) -> Option<&Neighbour> {
        self.neighbours.iter().find(|it| it.peer == peer)
    }

    pub(super) fn has_remote_neighbour(&self) -> bool {
        self.neighbours.iter().any(|it| it.is_remote)
    }
}

/// Something has happened.
#[derive(Debug)]
pub(crate) enum Event {
    /// The device has slept.
    Woke,
    /// One of the addresses on which we listen is gone.
    AddressExpired,
    /// A dial of these sockets has begun, for whatever reason.
    Dialled(Vec<Socket>),
    Connected(PeerId),
    /// A neighbour on the internet has not answered a probe in time.
    Overdue,
    /// The last connection with a peer has ended.
    Lost(PeerId, Redial),
    /// That peer was a home which we kept, or our last way to find homes.
    HomeLost,
    /// A relay has named some of its clients.
    HomesNamed(Vec<Route>),
    /// A neighbour has dialled one of our addresses, and says whether that has arrived.
    Tested(Socket, bool),
    Router(Answer),
    /// The owner, or an earlier run, says which address the router has.
    Located(IpAddr),
    /// The book has a new listing of `peer`, from a neighbour or from that peer itself.
    Listed {
        peer: PeerId,
        from: PeerId,
    },
    /// A device that we do not know as a member waits to be dialled, and is dialling us.
    Reply {
        peer: Option<PeerId>,
        addresses: Vec<Multiaddr>,
    },
    /// This device has an invitation, and its reply is to travel through the lookup.
    Invited {
        by: PeerId,
    },
    /// A [`Round`] has ended.
    LookedUp(Outcome),
}

/// What a lost peer means to us.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Redial {
    /// We were in the middle of work with it.
    Needed,
    Needless,
    /// We have disconnected it.
    Unwanted,
}

/// What the driver is to do.
#[derive(Debug, PartialEq)]
pub(crate) enum Action {
    /// Dial all these addresses of a member at once.
    Call(PeerId, Vec<Multiaddr>),
    /// Dial one address, which may have a host name, and may leave open who answers.
    CallAddress(Multiaddr),
    /// Dial a peer in every way that is known.
    Redial(PeerId),
    /// Dial a client of a relay, which may become a neighbour.
    DialHome {
        relay: PeerId,
        home: PeerId,
    },
    /// Do not close this home's connection when it is idle.
    KeepHome(PeerId),
    /// Ask a relay for homes, and tell it whether it may name us.
    AskForHomes {
        relay: PeerId,
        is_listed: bool,
    },
    Probe(PeerId),
    ProbeAll,
    /// Let the failed dials of candidates and bootstrap peers be repeated at once.
    ForgiveDials,
    /// Have neighbours dial us there.
    Test(BTreeSet<Socket>),
    /// Name these addresses for hole punching.
    Punch {
        sockets: BTreeSet<Socket>,
        needs_ipv6: bool,
    },
    /// Tell all neighbours our addresses and roles.
    Announce,
    /// Tell the local network that we listen there.
    AnnounceNearby(Vec<Socket>),
    AskRouter(Request),
    /// Sign this listing, and put it into the book.
    List(Listing),
    /// The book has changed, and should be saved.
    SaveListings,
    /// Send a neighbour the listings of these members.
    PassOn {
        to: PeerId,
        of: Vec<PeerId>,
    },
    LookUp(Round),
}

/// One visit of the hash table outside the mesh.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Round {
    /// The keys of the members and invitations whose records are read.
    pub keys: Vec<PeerId>,
    /// The keys of those for whom our listing is published.
    pub readers: Vec<PeerId>,
    /// Whether it is published for our inviter, with the key of our invitation.
    pub replies: bool,
}

/// How a [`Round`] has ended.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Outcome {
    /// Whether any node has answered.
    pub has_answers: bool,
    /// Where most of them see us.
    pub outer_ip: Option<Ipv4Addr>,
    /// Whether a record of ours has found no node that stores it.
    pub is_unpublished: bool,
}
