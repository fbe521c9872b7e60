//! Finds providers of a blob that nobody has named: searches the mesh, and dials the peers that it
//! finds.

use super::announcements::record_key;
use pocketmesh_network::{Handle, Multiaddr, Provider};
use pocketmesh_types::{BlobId, PeerId};
use std::collections::BTreeSet;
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
                if is_connected(&network, peer).await || dial(&network, provider).await {
                    // The fetch may have ended.
                    let _ = reachable.send(peer).await;
                }
            });
        }
    });
    Some(receiver)
}

async fn is_connected(network: &Handle, peer: PeerId) -> bool {
    network
        .peers()
        .await
        .is_ok_and(|peers| peers.iter().any(|info| info.peer == peer))
}

/// Dials a provider at its addresses, until the peer that answers is the provider.
async fn dial(network: &Handle, provider: Provider) -> bool {
    let addresses: BTreeSet<Multiaddr> = provider.addresses.into_iter().collect();
    for address in addresses {
        match network.dial(address).await {
            Ok(peer) if peer == provider.peer => return true,
            Ok(_) => {}
            Err(error) => {
                tracing::debug!(peer = %provider.peer, %error, "failed to dial a provider")
            }
        }
    }
    false
}
