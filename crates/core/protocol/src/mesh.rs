//! What this peer knows about the mesh: who is connected, which of these belong to its fleet, how
//! slow the lines to them are, how many others there are, and how they can reach this peer.

use crate::input::{Transferred, Uploading};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{Bytes, Instant, JobId, PeerId, Prefix, Route, limits};

/// The longest round trip that counts. A peer can delay its answers, and so buy patience, but no
/// more than this allows. Two full DSL queues and a relay take about 3 s.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(8);
/// The round trips that an answer may take beyond its fixed time, for lost packets and queues that
/// grow. *Guess*.
const ROUND_TRIPS_ALLOWED: u32 = 4;
/// A transfer counts as moving for this long after each byte. So 250 bytes a second suffice, which
/// a hundred workers get from a line of 256 kbit/s.
const MOVING_PER_BYTE: Duration = Duration::from_millis(4);
/// The most time that bytes add up to. On a slow line, they leave their buffers in bursts.
const MOVING_MAX: Duration = Duration::from_secs(10);
/// The rate of an upload is forgotten after this time. It may have been low only because the
/// household was using the line. *Guess*.
const UPLOAD_KNOWN_FOR: Duration = Duration::from_secs(600);

/// The other peers, as the driver has reported them.
#[derive(Debug, Default)]
pub struct Mesh {
    connected: BTreeMap<PeerId, Neighbour>,
    /// The network's estimate of the number of other peers; 0 until there is one.
    estimate: usize,
    contacts: Vec<Bytes>,
    members: BTreeMap<PeerId, u16>,
    /// Of all members of a closed mesh, so that none sheds its owner by disconnecting.
    owners: BTreeMap<PeerId, Prefix>,
    heirs: BTreeMap<PeerId, PeerId>,
    /// The last report on each job, with its time.
    uploads: BTreeMap<JobId, (Instant, Uploading)>,
}

#[derive(Debug)]
struct Neighbour {
    /// That of its address, if that is public.
    prefix: Option<Prefix>,
    route: Route,
    /// Whether it has our protocol number.
    is_compatible: bool,
    /// Zero until it is measured.
    round_trip: Duration,
    /// Until when bulk data counts as moving.
    moves_until: Instant,
    /// Until when our own line counts as the bottleneck of that data.
    fills_line_until: Instant,
}

impl Mesh {
    /// A peer has connected.
    pub fn on_connected(
        &mut self,
        peer: PeerId,
        prefix: Option<Prefix>,
        route: Route,
        is_compatible: bool,
    ) {
        let neighbour = Neighbour {
            prefix,
            route,
            is_compatible,
            round_trip: Duration::ZERO,
            moves_until: Instant::default(),
            fills_line_until: Instant::default(),
        };
        self.connected.insert(peer, neighbour);
    }

    /// An answer of a peer took this long. The estimate rises at once and falls by halves, because
    /// a queue that was full is likely to fill again.
    pub fn on_round_trip(&mut self, peer: &PeerId, time: Duration) {
        if let Some(neighbour) = self.connected.get_mut(peer) {
            let time = time.min(ROUND_TRIP_MAX);
            neighbour.round_trip = time.max((neighbour.round_trip + time) / 2);
        }
    }

    /// The round trip to a peer. Zero if it is not connected, or not measured.
    pub fn round_trip(&self, peer: &PeerId) -> Duration {
        let neighbour = self.connected.get(peer);
        neighbour.map_or(Duration::ZERO, |neighbour| neighbour.round_trip)
    }

    /// The round trip to the nearest neighbour, which is mostly that of our own line.
    pub fn own_round_trip(&self) -> Duration {
        let times = self
            .connected
            .values()
            .map(|neighbour| neighbour.round_trip);
        times.min().unwrap_or_default()
    }

    /// What the line to a peer adds to the time in which it has to answer.
    pub fn leeway(&self, peer: &PeerId) -> Duration {
        self.round_trip(peer) * ROUND_TRIPS_ALLOWED
    }

    /// Bulk data has moved to or from a peer.
    pub fn on_transferred(&mut self, now: Instant, data: Transferred) {
        let Some(neighbour) = self.connected.get_mut(&data.peer) else {
            return;
        };
        let earned = MOVING_PER_BYTE * u32::try_from(data.bytes).unwrap_or(u32::MAX);
        neighbour.moves_until = (neighbour.moves_until.max(now) + earned).min(now + MOVING_MAX);
        if data.is_line_full {
            neighbour.fills_line_until = neighbour.moves_until;
        }
    }

    /// Whether bulk data is moving to or from a peer.
    pub fn is_transferring(&self, now: Instant, peer: &PeerId) -> bool {
        let neighbour = self.connected.get(peer);
        neighbour.is_some_and(|neighbour| now < neighbour.moves_until)
    }

    /// Whether it is, and would move no faster with another peer.
    pub fn waits_for_our_line(&self, now: Instant, peer: &PeerId) -> bool {
        let neighbour = self.connected.get(peer);
        neighbour.is_some_and(|neighbour| now < neighbour.fills_line_until)
    }

    /// The data of a job fills our line.
    pub fn on_uploading(&mut self, now: Instant, job: JobId, upload: Uploading) {
        self.uploads
            .retain(|_, (at, _)| now.since(*at) < UPLOAD_KNOWN_FOR);
        self.uploads.insert(job, (now, upload));
    }

    /// How a job's upload stood, if it has lately filled our line.
    pub fn upload(&self, now: Instant, job: &JobId) -> Option<Uploading> {
        let &(at, upload) = self.uploads.get(job)?;
        (now.since(at) < UPLOAD_KNOWN_FOR).then_some(upload)
    }

    /// A peer has disconnected.
    pub fn on_disconnected(&mut self, peer: &PeerId) {
        self.connected.remove(peer);
    }

    /// Stores the network's report: its estimate of the number of other peers, and our addresses.
    pub fn on_report(&mut self, estimate: usize, contacts: Vec<Bytes>) {
        let fits = |contact: &Bytes| contact.len() <= limits::CONTACT_BYTES_MAX;
        self.estimate = estimate;
        self.contacts = contacts
            .into_iter()
            .filter(fits)
            .take(limits::CONTACTS_MAX)
            .collect();
    }

    /// Connected peers, of any release.
    pub fn connected(&self) -> impl Iterator<Item = &PeerId> {
        self.connected.keys()
    }

    /// Whether a peer is connected.
    pub fn is_connected(&self, peer: &PeerId) -> bool {
        self.connected.contains_key(peer)
    }

    /// The connected peers with our protocol number. Only these can share jobs with us.
    pub fn compatible(&self) -> impl Iterator<Item = &PeerId> {
        let neighbours = self.connected.iter();
        neighbours.filter_map(|(peer, neighbour)| neighbour.is_compatible.then_some(peer))
    }

    /// Whether a peer is connected, and has our protocol number.
    pub fn is_compatible(&self, peer: &PeerId) -> bool {
        let neighbour = self.connected.get(peer);
        neighbour.is_some_and(|neighbour| neighbour.is_compatible)
    }

    /// The connected members of our fleet that run tasks now, and how many each runs at once.
    pub fn members(&self) -> &BTreeMap<PeerId, u16> {
        &self.members
    }

    /// Sets the connected members of our fleet that run tasks, with their slots.
    pub fn set_members(&mut self, members: BTreeMap<PeerId, u16>) {
        self.members = members;
    }

    /// The prefix of a connected peer's address, if that is public. In a closed mesh, its owner.
    pub fn prefix_of(&self, peer: &PeerId) -> Option<Prefix> {
        let owner = self.owners.get(peer).copied();
        owner.or_else(|| self.connected.get(peer)?.prefix)
    }

    /// The prefix by which jobs group a connected peer. It differs from the above behind a relay.
    pub fn group_of(&self, peer: &PeerId) -> Option<Prefix> {
        let owner = self.owners.get(peer).copied();
        owner.or_else(|| self.connected.get(peer)?.route.group())
    }

    pub fn set_owners(
        &mut self,
        owners: BTreeMap<PeerId, Prefix>,
        heirs: BTreeMap<PeerId, PeerId>,
    ) {
        self.owners = owners;
        self.heirs = heirs;
    }

    /// Whether this is a closed mesh, to which the peer belongs.
    pub fn has_invited(&self, peer: &PeerId) -> bool {
        self.owners.contains_key(peer)
    }

    /// The device that has replaced a removed one.
    pub fn heir_of(&self, peer: &PeerId) -> Option<PeerId> {
        self.heirs.get(peer).copied()
    }

    /// The estimated number of peers that this one is not connected to. The network's estimate is
    /// rough, so it counts only if it says that most peers are strangers; otherwise this is 0.
    pub fn strangers(&self) -> usize {
        let strangers = self.estimate.saturating_sub(self.connected.len());
        if strangers > self.connected.len() {
            strangers
        } else {
            0
        }
    }

    /// The number of [`compatible`](Self::compatible) peers and [`strangers`](Self::strangers).
    pub fn size(&self) -> usize {
        self.compatible().count() + self.strangers()
    }

    /// Addresses at which this peer can be reached.
    pub fn contacts(&self) -> &[Bytes] {
        &self.contacts
    }
}
