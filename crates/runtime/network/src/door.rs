//! The door of a closed mesh: both ends of a new connection show their passes, before any protocol
//! of libp2p sees it. So an outsider gets no record, no gossip and no relay.
//! specs/protocol/membership.md §3.
//!
//! A pass is opaque here. The caller judges it, and says who the members are.

use crate::{
    address_book::LISTED_MEMBERS_MAX,
    event::{self, Event},
    traffic::Carrier,
};
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, future::poll_fn};
use libp2p::{
    Multiaddr, StreamProtocol,
    core::{ConnectedPoint, Endpoint, muxing::StreamMuxerExt},
    multiaddr::Protocol,
};
use parking_lot::Mutex;
use pocketmesh_types::{Exclusion, PeerId, Prefix, limits::PASS_BYTES_MAX};
use std::{
    collections::{BTreeMap, HashMap},
    io,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::timeout,
};

/// An empty stream of this protocol tells a caller without a pass that the mesh is closed.
pub(crate) const NOTICE: StreamProtocol = StreamProtocol::new("/pocketmesh/closed/1");
/// One round trip on the worst line, and a turn of each event loop.
const PASS_WITHIN: Duration = Duration::from_secs(15);
/// A caller that is not let in gets this long to read the reason.
const GRACE: Duration = Duration::from_secs(3);
/// Refusals that wait for the driver. It does not ask for those of the dials of libp2p.
const REFUSALS_MAX: usize = 64;
/// The first byte of a frame with a pass. That of a refusal is the number of its [`Exclusion`].
const WITH_PASS: u8 = 0;

/// A device that lets us in this soon after we were told of our removal has not heard of it.
const REMOVAL_STANDS_FOR: Duration = Duration::from_secs(60);

/// Who belongs to the mesh.
#[derive(Debug)]
pub struct Members {
    /// For each member, what stands for the prefix of its address.
    pub owners: BTreeMap<PeerId, Prefix>,
    /// What this peer shows.
    pub pass: Vec<u8>,
}

/// Why a connection has not passed the door.
#[derive(Debug, thiserror::Error)]
enum Shut {
    #[error("it refuses this device, because {0}")]
    ByPeer(Exclusion),
    #[error("the peer is not a member of this mesh")]
    ByUs,
    #[error("the peer has not proved its membership, so it may belong to an open mesh")]
    NoPass,
}

impl From<Shut> for io::Error {
    fn from(shut: Shut) -> Self {
        Self::other(shut)
    }
}

/// What the doors of others have said to this peer.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// By the address that was dialled. libp2p's errors keep only their text.
    refusals: HashMap<Multiaddr, Exclusion>,
    /// The last refusal that the driver has believed, unless a member has let us in since.
    pub(crate) exclusion: Option<Exclusion>,
    /// Whether the last member that has answered said that this peer is removed. Unlike `exclusion`,
    /// no stranger can cause it.
    pub(crate) is_removed: bool,
    told_of_removal: Option<Instant>,
}

impl Answers {
    fn note(&mut self, address: &Multiaddr, refusal: Option<Exclusion>) {
        if self.refusals.len() >= REFUSALS_MAX {
            self.refusals.clear();
        }
        if refusal == Some(Exclusion::Removed) {
            self.told_of_removal = Some(Instant::now());
        }
        match refusal {
            Some(refusal) => _ = self.refusals.insert(address.clone(), refusal),
            None if self
                .told_of_removal
                .is_some_and(|at| at.elapsed() < REMOVAL_STANDS_FOR) => {}
            None => self.exclusion = None,
        }
    }

    pub(crate) fn take_refusal(&mut self, address: &Multiaddr) -> Option<Exclusion> {
        self.refusals.remove(address)
    }
}

/// In an open mesh it lets everybody pass at once. Clones share all state.
#[derive(Debug, Clone)]
pub(crate) struct Door {
    is_closed: bool,
    /// `None` until the caller has named them. Connections wait for that.
    pub(crate) members: watch::Sender<Option<Members>>,
    pub(crate) answers: Arc<Mutex<Answers>>,
    /// Weak, because every handle has a door, and the events have to end with the network.
    knocks: mpsc::WeakSender<Event>,
}

impl Door {
    pub(crate) fn new(is_closed: bool, events: &event::Sender) -> Self {
        Self {
            is_closed,
            members: watch::Sender::new(None),
            answers: Arc::default(),
            knocks: events.weak_notices(),
        }
    }

    /// `None` in an open mesh, and for a peer that is no member.
    pub(crate) fn owner(&self, peer: &PeerId) -> Option<Prefix> {
        self.members.borrow().as_ref()?.owners.get(peer).copied()
    }

    /// Whether this is a closed mesh whose members keep an address book.
    pub(crate) fn is_small(&self) -> bool {
        let members = self.members.borrow();
        members
            .as_ref()
            .is_some_and(|it| it.owners.len() <= LISTED_MEMBERS_MAX)
    }

    /// The members, if they keep an address book.
    pub(crate) fn listed_members(&self) -> Vec<PeerId> {
        let members = self.members.borrow();
        let few = members
            .iter()
            .filter(|it| it.owners.len() <= LISTED_MEMBERS_MAX);
        few.flat_map(|it| it.owners.keys().copied()).collect()
    }

    pub(crate) fn admits(&self, peer: &PeerId) -> bool {
        !self.is_closed || self.owner(peer).is_some()
    }

    /// Fails unless each end of the connection admits the other.
    pub(crate) async fn pass(
        &self,
        peer: PeerId,
        connection: &mut impl Carrier,
        endpoint: &ConnectedPoint,
    ) -> io::Result<()> {
        if !self.is_closed {
            return Ok(());
        }
        let exchange = async {
            match called(endpoint) {
                Some(address) => self.call(peer, connection, address).await,
                None => self.answer(peer, connection).await,
            }
        };
        timeout(PASS_WITHIN, exchange).await?
    }

    async fn call(
        &self,
        peer: PeerId,
        connection: &mut impl Carrier,
        address: &Multiaddr,
    ) -> io::Result<()> {
        let own = self.own_pass().await?;
        let mut stream = Box::pin(poll_fn(|cx| connection.poll_outbound_unpin(cx)).await?);
        write(&mut stream, WITH_PASS, &own).await?;
        let answer = read(&mut stream).await.map_err(|_| Shut::NoPass)?;
        self.answers
            .lock()
            .note(address, answer.as_ref().err().copied());
        if self.owner(&peer).is_some() {
            self.answers.lock().is_removed = answer == Err(Exclusion::Removed);
        }
        let pass = answer.map_err(Shut::ByPeer)?;
        Ok(self.knock(peer, pass).await?.map_err(|_| Shut::ByUs)?)
    }

    /// The caller shows its pass first, so that a stranger learns no name by dialling.
    async fn answer(&self, peer: PeerId, connection: &mut impl Carrier) -> io::Result<()> {
        let mut stream = Box::pin(poll_fn(|cx| connection.poll_inbound_unpin(cx)).await?);
        let Ok(Ok(pass)) = read(&mut stream).await else {
            let mut stream = Box::pin(poll_fn(|cx| connection.poll_outbound_unpin(cx)).await?);
            stream.write_all(&proposal(NOTICE.as_ref())).await?;
            return turn_away(stream).await;
        };
        if let Err(exclusion) = self.knock(peer, pass).await? {
            write(&mut stream, exclusion as u8, &[]).await?;
            return turn_away(stream).await;
        }
        write(&mut stream, WITH_PASS, &self.own_pass().await?).await?;
        stream.close().await
    }

    async fn own_pass(&self) -> io::Result<Vec<u8>> {
        let mut members = self.members.subscribe();
        let named = members.wait_for(Option::is_some).await;
        let pass = named.ok().and_then(|it| Some(it.as_ref()?.pass.clone()));
        pass.ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Asks the network's caller. If it is far behind, the event is dropped and the connection fails.
    async fn knock(&self, peer: PeerId, pass: Vec<u8>) -> io::Result<Result<(), Exclusion>> {
        let (reply, answer) = oneshot::channel();
        let knock = Event::Knock { peer, pass, reply };
        let events = self.knocks.upgrade().ok_or(io::ErrorKind::NotConnected)?;
        drop(events.try_send(knock));
        answer.await.map_err(io::Error::other)
    }
}

/// The address that this end has called. `None` if it is the one that answers.
fn called(endpoint: &ConnectedPoint) -> Option<&Multiaddr> {
    let ConnectedPoint::Dialer {
        address,
        role_override,
        ..
    } = endpoint
    else {
        return None;
    };
    // To punch a hole, both ends dial. In QUIC each opens a connection of its own. In TCP they open
    // one together, and one end acts as the listener.
    let is_quic = !endpoint.is_relayed() && address.iter().any(|it| it == Protocol::QuicV1);
    (is_quic || *role_override == Endpoint::Dialer).then_some(address)
}

/// Keeps the connection until the peer has hung up, because closing it would drop our last bytes.
async fn turn_away(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    stream.flush().await?;
    let mut rest = stream.take(PASS_BYTES_MAX as u64);
    // However it ends, the answer is the same.
    let _ = timeout(GRACE, rest.read_to_end(&mut Vec::new())).await;
    Err(Shut::ByUs.into())
}

/// What multistream-select writes to propose a protocol with a short name.
fn proposal(protocol: &str) -> Vec<u8> {
    let line = |text: &str| [&[text.len() as u8 + 1], text.as_bytes(), b"\n"].concat();
    [line("/multistream/1.0.0"), line(protocol)].concat()
}

async fn write(stream: &mut (impl AsyncWrite + Unpin), kind: u8, pass: &[u8]) -> io::Result<()> {
    let len = u16::try_from(pass.len()).map_err(io::Error::other)?;
    let frame = [&[kind][..], &len.to_be_bytes(), pass].concat();
    stream.write_all(&frame).await?;
    stream.flush().await
}

/// Reads a pass, or a refusal.
async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Result<Vec<u8>, Exclusion>> {
    let mut head = [0; 3];
    stream.read_exact(&mut head).await?;
    let [kind, len @ ..] = head;
    let len = usize::from(u16::from_be_bytes(len));
    if len > PASS_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    if kind != WITH_PASS {
        return Ok(Err(
            Exclusion::of_number(kind).unwrap_or(Exclusion::Uninvited)
        ));
    }
    let mut pass = vec![0; len];
    stream.read_exact(&mut pass).await?;
    Ok(Ok(pass))
}
