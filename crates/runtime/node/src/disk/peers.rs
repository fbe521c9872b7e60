//! Saves the known peers, so that a restarted daemon needs no bootstrap address. They are in sled,
//! because the mesh can always provide them again. The addresses of members have a file, since
//! homes cannot meet without them.

use pocketmesh_home::{Home, layout};
use pocketmesh_io::{OnDamage, StateFile, spawn_blocking};
use pocketmesh_network::{Handle, KnownNodes, Multiaddr, SignedListing};
use pocketmesh_store::{
    Index,
    index::{Tree, UseError},
};
use pocketmesh_types::PeerId;
use pocketmesh_wire::cbor;
use std::sync::Arc;

/// The name of their tree in the index.
pub const TREE: &str = "peers";
/// The tree with the nodes of the lookup, and their key in it.
const LOOKUP_TREE: &str = "lookup";
const NODES: &[u8] = b"nodes";
/// The most peers that are saved: as many as a start dials.
const SAVED_MAX: usize = 64;

/// The address book of a closed mesh.
pub fn listings(home: &Home) -> StateFile<Vec<SignedListing>> {
    StateFile::new(layout::ADDRESSES.path(home.dir()), OnDamage::Reset)
}

/// Loads the saved peers with their addresses.
pub fn load(tree: &Tree) -> Vec<(PeerId, Vec<Multiaddr>)> {
    let entries = tree.scan_prefix(b"").filter_map(Result::ok);
    entries
        .take(SAVED_MAX)
        .filter_map(|(key, value)| parse(&key, &value))
        .collect()
}

fn parse(key: &[u8], value: &[u8]) -> Option<(PeerId, Vec<Multiaddr>)> {
    let peer = PeerId(key.get(1..)?.try_into().ok()?);
    let text = std::str::from_utf8(value).ok()?;
    Some((
        peer,
        text.lines().filter_map(|line| line.parse().ok()).collect(),
    ))
}

/// Loads the saved nodes of the lookup.
pub fn load_nodes(index: &Index) -> Option<KnownNodes> {
    let bytes = index.tree(LOOKUP_TREE).ok()?.get(NODES).ok()??;
    cbor::decode(&bytes, bytes.len()).ok()
}

fn save_nodes(index: &Index, nodes: &KnownNodes) -> Result<(), UseError> {
    if *nodes == KnownNodes::default() || load_nodes(index).as_ref() == Some(nodes) {
        return Ok(());
    }
    index.tree(LOOKUP_TREE)?.put(NODES, &cbor::encode(nodes))?;
    index.flush()
}

/// Replaces the saved peers with those that are known now, most useful first, and the nodes of the
/// lookup too.
pub async fn save(network: Handle, index: Arc<Index>) {
    let Ok(known) = network.known_addresses().await else {
        return;
    };
    let nodes = network.known_nodes();
    if known.is_empty() && nodes == KnownNodes::default() {
        return;
    }
    let saved = spawn_blocking(move || {
        save_nodes(&index, &nodes)?;
        let tree = index.tree(TREE)?;
        // An idle device should not write to its disk.
        if known.is_empty() || load(&tree).iter().eq(known.iter().take(SAVED_MAX)) {
            return Ok(());
        }
        tree.clear()?;
        for (rank, (peer, addresses)) in (0u8..).zip(known.into_iter().take(SAVED_MAX)) {
            let text: Vec<String> = addresses.iter().map(Multiaddr::to_string).collect();
            tree.put(&[&[rank][..], &peer.0].concat(), text.join("\n").as_bytes())?;
        }
        index.flush()
    });
    if let Ok(Err(error)) = saved.await {
        tracing::warn!(%error, "failed to save the known peers");
    }
}
