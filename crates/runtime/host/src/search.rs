//! Finds providers of a blob that nobody has named: searches the mesh, and dials the peers that it
//! finds.

use pocketmesh_io::spawn;
use pocketmesh_network::{Handle, Multiaddr, Provider};
use pocketmesh_types::{BlobId, Hash, PeerId};
use tokio::sync::mpsc;

/// Connected providers that wait to be asked.
const FOUND_MAX: usize = 32;

/// The key of a blob's provider records. Strangers see it in every search, and with the blob's own
/// id they could download the blob.
pub fn record_key(id: BlobId) -> [u8; 32] {
    Hash::of_parts("pocketmesh provider record 1", &[id.as_bytes()]).0
}

/// A peer that passes parts on announces itself as the provider of this. The hash table does not
/// know the addresses of a peer behind a router otherwise.
pub fn topic_of(peer: PeerId) -> BlobId {
    BlobId(Hash::of_parts("pocketmesh taker 1", &[&peer.0]))
}

/// Searches the mesh for providers of a blob. Returns them as soon as there is a connection to
/// them.
pub async fn search(network: &Handle, id: BlobId) -> Option<mpsc::Receiver<PeerId>> {
    let mut found = network.providers(record_key(id)).await.ok()?;
    let (reachable, receiver) = mpsc::channel(FOUND_MAX);
    let network = network.clone();
    spawn(async move {
        while let Some(provider) = found.recv().await {
            let network = network.clone();
            let reachable = reachable.clone();
            spawn(async move {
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
