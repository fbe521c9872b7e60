//! Describes the reputation of other peers for the control API.

use pocketmesh_api::Reputation;
use pocketmesh_protocol::Peer;
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, path::PathBuf};

/// Lists all peers with a history. Those with a refuted claim come first, then those with the most
/// accepted executions. `proofs` are the files of all fraud proofs.
pub fn list(peer: &Peer, proofs: &[PathBuf]) -> Vec<Reputation> {
    let mut by_peer: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for path in proofs {
        let worker = path
            .file_stem()
            .and_then(|stem| stem.to_str()?.rsplit('-').next())
            .unwrap_or_default();
        by_peer
            .entry(worker.into())
            .or_default()
            .push(path.display().to_string());
    }
    let seen = peer.reputation();
    let row = |peer: &PeerId| {
        let of = seen.of(peer);
        Reputation {
            peer: *peer,
            claimed: of.claimed,
            accepted: of.accepted,
            refuted: of.refuted,
            convicted: of.refuted,
            served: of.served,
            failed: of.failed,
            late: of.late,
            sent_bytes: of.sent,
            windows_final: of.windows_final,
            windows_voided: of.windows_voided,
            contested: of.contested,
            seconds: (of.claimed > 0).then(|| of.busy.as_secs_f64() / of.claimed as f64),
            delivers: f64::from(seen.delivery_ppm(peer)) / 1e6,
            turned_away: seen.is_distrusted(peer),
            proofs: by_peer.get(&peer.to_string()).cloned().unwrap_or_default(),
        }
    };
    let mut rows: Vec<Reputation> = seen.peers().map(|(peer, _)| row(peer)).collect();
    rows.sort_by_key(|row| (std::cmp::Reverse((row.refuted, row.accepted)), row.peer));
    rows
}
