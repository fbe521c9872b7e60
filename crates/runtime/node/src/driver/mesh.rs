//! The protocol's side of the network: seals and sends its messages, and lets gossip in.
//!
//! A call to the network fails only when the network has stopped. The loop notices that by itself,
//! so nothing here reports it.

use super::gossip::{GossipFilter, PendingGossip, RawGossip};
use pocketmesh_network::{DisconnectReason, GossipToken, Handle, Hindrance, Members};
use pocketmesh_protocol::{Input, Peer, Transferred, membership};
use pocketmesh_types::{Acceptance, Bytes, Exclusion, Instant, OfferId, PeerId};
use pocketmesh_wire::{Envelope, Key, Message};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::oneshot;

type DoorReply = oneshot::Sender<Result<(), Exclusion>>;

/// The network, with this peer's key.
pub struct Mesh {
    network: Handle,
    key: Arc<Key>,
    /// Limits the signature checks that each neighbour may cause.
    gossip_filter: GossipFilter,
    /// The gossip that the protocol is judging.
    pending_gossip: PendingGossip,
    /// The knock that the protocol is judging. It answers within the same step.
    pending_knock: Option<DoorReply>,
    /// The bulk bytes of each worker and requester of ours at the last report.
    transferred: BTreeMap<PeerId, u64>,
    /// The name that the network was last told.
    name: Option<String>,
}

impl Mesh {
    pub fn new(network: Handle, key: Arc<Key>) -> Self {
        Self {
            network,
            key,
            gossip_filter: GossipFilter::default(),
            pending_gossip: PendingGossip::default(),
            pending_knock: None,
            transferred: BTreeMap::new(),
            name: None,
        }
    }

    pub fn network(&self) -> &Handle {
        &self.network
    }

    pub fn seal(&self, message: &Message, attached: Vec<Bytes>) -> Vec<u8> {
        Envelope::seal(message, attached, &*self.key).encode()
    }

    pub fn send(&self, to: PeerId, sealed: Vec<u8>) {
        if let Err(error) = self.network.send(to, sealed) {
            tracing::debug!(peer = %to, %error, "failed to send a message");
        }
    }

    pub async fn publish(&self, message: &Message, near: OfferId, depth: u8) {
        let sealed = self.seal(message, Vec::new());
        if let Err(error) = self.network.publish(near.0.0, depth, sealed).await {
            tracing::warn!(%error, "failed to gossip an offer");
        }
    }

    pub async fn connect(&self, peer: PeerId, contacts: Vec<Bytes>) {
        let contacts = contacts.into_iter().map(|contact| contact.0).collect();
        let _ = self.network.reach(peer, contacts).await;
    }

    pub async fn ban(&self, peer: PeerId, reason: &'static str) {
        let reason = DisconnectReason::Misbehaved(reason);
        let _ = self.network.disconnect(peer, reason).await;
    }

    /// Opens gossip for the protocol to judge, or refuses it at once.
    pub async fn on_gossip(
        &mut self,
        token: GossipToken,
        raw: RawGossip<'_>,
        peer: &Peer,
        now: Instant,
    ) -> Option<Input> {
        let RawGossip { source, depth, .. } = raw;
        match self.gossip_filter.open(peer, now, raw) {
            Ok(message) => Some(Input::GossipHeard {
                token: self.pending_gossip.put(token),
                depth,
                message,
            }),
            Err(verdict) => {
                tracing::debug!(%source, depth, ?verdict, "refused gossip");
                let _ = self.network.report(token, verdict).await;
                None
            }
        }
    }

    /// Passes on what the protocol thinks of gossip.
    pub async fn report_gossip(&mut self, token: u64, acceptance: Acceptance) {
        if let Some(token) = self.pending_gossip.take(token) {
            let _ = self.network.report(token, acceptance).await;
        }
    }

    /// Returns the input with which the protocol judges a pass.
    pub fn on_knock(&mut self, peer: PeerId, pass: Vec<u8>, reply: DoorReply) -> Input {
        self.pending_knock = Some(reply);
        membership::Input::Knock { peer, pass }.into()
    }

    pub fn on_membership(&mut self, effect: membership::Effect) {
        match effect {
            membership::Effect::Members { owners, pass } => {
                self.network.set_members(Members { owners, pass });
            }
            // The connection may have failed meanwhile.
            membership::Effect::Answer(answer) => {
                _ = self.pending_knock.take().map(|reply| reply.send(answer));
            }
        }
    }

    pub async fn rename(&mut self, name: &Option<String>) {
        if self.name != *name {
            self.name.clone_from(name);
            let _ = self.network.rename(name.clone()).await;
        }
    }

    /// Tells the network which peers matter.
    pub async fn note_partners(&self, peer: &Peer, is_frugal: bool, others: Vec<PeerId>) {
        let members = peer.fleet().listed().map(|member| member.peer);
        // A frugal device dials its colleagues and the partners of services only when it needs them.
        let of_services = peer.services().partners().filter(|_| !is_frugal);
        let grants = peer.consent().grants();
        let granted = grants.trusted.iter().chain(grants.borrowers.keys());
        let granted = granted.filter(|it| !is_frugal && !peer.denied().contains(it));
        let partners = members
            .chain(peer.partners())
            .chain(granted.copied())
            .chain(of_services)
            .chain(others)
            .collect();
        let _ = self.network.note_use(partners).await;
    }

    /// The bulk data that has moved to and from our workers and requesters since the last call.
    pub fn report_transfers(&mut self, partners: impl IntoIterator<Item = PeerId>) -> Vec<Input> {
        let before = std::mem::take(&mut self.transferred);
        let mut reports = Vec::new();
        for peer in partners {
            let total = self.network.transferred(peer);
            self.transferred.insert(peer, total);
            let bytes = total.saturating_sub(before.get(&peer).copied().unwrap_or(total));
            if bytes > 0 {
                let is_line_full = matches!(
                    self.network.hindrance(peer),
                    Some(Hindrance::OwnLine | Hindrance::OwnLimit)
                );
                reports.push(Input::Transferred(Transferred {
                    peer,
                    bytes,
                    is_line_full,
                }));
            }
        }
        reports
    }

    /// The size of the mesh, and the addresses of this peer.
    pub async fn report(&self) -> Input {
        let peers = self.network.mesh_size().await.unwrap_or_default();
        let contacts = self.network.contacts().into_iter().map(Bytes).collect();
        Input::Mesh { peers, contacts }
    }
}
