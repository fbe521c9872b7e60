//! Asks neighbours how large the mesh is, and tells them. specs/protocol/network.md §4.

use super::Driver;
use crate::{
    line::Window,
    mesh_size::{MeshSize, Report},
};
use futures::{AsyncReadExt, AsyncWriteExt, future::join_all};
use libp2p::Stream;
use pocketmesh_types::PeerId;
use std::{sync::atomic::Ordering, time::Duration};
use tokio::{sync::oneshot, time::timeout};

/// A person waits for the answers.
const ANSWER: Window = Window::new(Duration::from_secs(1), 3);
/// As many as a device dials. In a larger mesh, they are a sample.
const ASKED_MAX: usize = 32;

impl Driver {
    /// The estimated number of other peers in the mesh.
    pub(super) fn other_peers(&mut self) -> usize {
        let estimate = self.swarm.behaviour_mut().kademlia.estimate_mesh_size();
        estimate.max(self.connected_count())
    }

    pub(super) fn survey(&mut self, reply: oneshot::Sender<MeshSize>) {
        let own = self.own_report();
        let mut asked = self.mixed(|_, entry| entry.is_live());
        asked.truncate(ASKED_MAX);
        let answers = Vec::from_iter(asked.into_iter().map(|peer| self.ask_size(peer)));
        self.questions.tasks.spawn(async move {
            let answers = Vec::from_iter(join_all(answers).await.into_iter().flatten());
            // The caller may have stopped waiting for the reply.
            let _ = reply.send(MeshSize::of(own, &answers));
            None
        });
    }

    fn ask_size(&mut self, peer: PeerId) -> impl Future<Output = Option<Report>> + use<> {
        let (reply, opened) = oneshot::channel();
        self.open(peer, self.names.size(), reply);
        let asking = timeout(self.shared.line.time(ANSWER), async move {
            let mut bytes = [0; Report::BYTES];
            opened.await.ok()?.ok()?.read_exact(&mut bytes).await.ok()?;
            Some(Report::decode(bytes))
        });
        async move { asking.await.ok()? }
    }

    pub(super) fn tell_size(&mut self, asker: PeerId, mut stream: Stream) {
        if !self.questions.admits(asker) {
            return;
        }
        let bytes = self.own_report().encode();
        let telling = timeout(self.shared.line.time(ANSWER), async move {
            stream.write_all(&bytes).await?;
            stream.close().await
        });
        self.questions.tasks.spawn(async move {
            // Without an answer, the neighbour estimates our cores.
            let _ = telling.await;
            None
        });
    }

    fn own_report(&mut self) -> Report {
        Report {
            cores: self.shared.cores.load(Ordering::Relaxed),
            others: self.other_peers().try_into().unwrap_or(u32::MAX),
        }
    }
}
