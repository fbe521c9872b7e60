//! Finds providers of a blob that nobody has named: searches the mesh, and dials the peers that it
//! finds.

use super::announcements::record_key;
use pocketmesh_network::{Handle, Multiaddr, Provider};
use pocketmesh_types::{BlobId, PeerId};
use tokio::sync::mpsc;

/// Connected providers that wait to be asked.
const FOUND_MAX: usize = 32;

/// Searches the mesh for providers of a blob. Returns them as soon as there is a connection to
/// them.
pub async fn search(network: &Handle, id: BlobId) -> Option<mpsc::Receiver<PeerId>> {
    let mut found = network.providers(record_key(id)).await.ok()?;
    let (reachable, receiver) = mpsc::channel(FOUND_MAX);
    let network = network.clone();
    tokio::spawn(async move {
        while let Some(provider) = found.recv().await {
            let network = network.clone();
            let reachable = reachable.clone();
            tokio::spawn(async move {
                let peer = provider.peer;
                if connect(&network, provider).await {
                    // The fetch may have ended.
                    let _ = reachable.send(peer).await;
                }
            });
        }
    });
    Some(receiver)
}

async fn connect(network: &Handle, provider: Provider) -> bool {
    let contacts = provider.addresses.iter().map(Multiaddr::to_vec).collect();
    network.reach(provider.peer, contacts).await.is_ok() && network.reached(provider.peer).await
}
