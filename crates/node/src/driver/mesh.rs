//! What the protocol and the network tell each other, apart from messages.

use super::{Driver, LoopError};
use pocketmesh_api::Reach;
use pocketmesh_protocol::Input;
use pocketmesh_types::{Bytes, PeerId, Prefix};

impl Driver {
    /// Tells the protocol, the blob exchange and the owner of a new connection.
    pub(super) async fn on_connected(
        &mut self,
        peer: PeerId,
        prefix: Option<Prefix>,
    ) -> Result<(), LoopError> {
        self.report_relayed().await?;
        self.exchange.on_connected(peer, prefix);
        self.tell(Input::PeerConnected { peer, prefix }).await?;
        self.owner_log.on_connected(&self.peer);
        Ok(())
    }

    /// Tells the protocol the size of the mesh, the addresses of this peer, and the bytes that it
    /// has moved. Tells the network which peers matter, and what it may relay.
    pub(super) async fn report_mesh(&mut self) -> Result<(), LoopError> {
        for (peer, bytes) in self.exchange.sent() {
            self.tell(Input::Sent { peer, bytes }).await?;
        }
        self.report_relayed().await?;
        let members = self
            .peer
            .fleet()
            .list()
            .into_iter()
            .flat_map(|list| &list.members);
        let partners = members
            .map(|member| member.peer)
            .chain(self.peer.partners())
            .collect();
        // These fail only when the network has stopped, which the loop notices by itself.
        let _ = self.network.note_use(partners).await;
        let _ = self
            .network
            .set_relay(self.home.config().provide.relay_limits())
            .await;
        let peers = self.network.mesh_size().await.unwrap_or_default();
        let contacts = self.network.contacts().into_iter().map(Bytes).collect();
        self.tell(Input::Mesh { peers, contacts }).await
    }

    pub(super) async fn report_relayed(&mut self) -> Result<(), LoopError> {
        let readings = self.network.take_relayed();
        let per_gib = self.home.config().provide.relay_price;
        self.tell(Input::Relayed { readings, per_gib }).await
    }

    /// How others reach this peer, for its owner.
    pub fn reach(&self) -> Reach {
        let found = self.network.reachability();
        let full = |address| format!("{address}/p2p/{}", self.peer.me());
        Reach {
            nat: found.nat,
            advertised: found.addresses.iter().map(full).collect(),
            relays: found.relays,
            is_relay: found.is_relay,
            relayed: self.peer.settlement().relayed(),
        }
    }
}
