//! How the transfers of the own locker stand, and why they wait.

use super::host::Host;
use crate::reasons;
use pocketmesh_api::{
    Finding,
    transfer::{Transfer, Wait},
};
use pocketmesh_host::transfer;
use pocketmesh_network::Hindrance;
use pocketmesh_storage::Locker;
use pocketmesh_storage_api::storage::StorageTransfers;

pub(super) fn transfers(host: &Host, locker: &Locker) -> StorageTransfers {
    let network = &host.context.network;
    let traffic = locker.traffic();
    let keepers = traffic.keepers.iter().copied();
    let shards = transfer::view(
        network,
        &traffic.uploads,
        traffic.sent,
        traffic.to_send,
        keepers.clone(),
    );
    let others = keepers.clone().filter(|&it| it != network.peer_id());
    let silent = others.filter(|&it| matches!(network.hindrance(it), Some(Hindrance::SilentPeer)));
    StorageTransfers {
        upload: Transfer {
            bytes_done: traffic.of_files(shards.bytes_done),
            bytes_total: traffic.of_files(shards.bytes_total),
            bytes_per_s: traffic.of_files((shards.bytes_per_s as f64 / traffic.compression) as u64),
            left_ms: shards
                .left_ms
                .map(|ms| (ms as f64 * traffic.compression) as u64),
            ..shards
        },
        cancellations: locker.cancellations(),
        silent: silent.collect(),
        sent_bytes_per_s: shards.bytes_per_s,
        download: transfer::view(
            network,
            &traffic.downloads,
            traffic.downloads.bytes(),
            0,
            keepers,
        ),
    }
}

/// Why keepers cannot be reached, if that is not their fault.
pub(super) fn outage(wait: Option<Wait>) -> Option<Finding> {
    match wait? {
        Wait::Offline => Some(Finding::new(
            reasons::NO_QUORUM,
            "this device reaches neither the keepers nor any other peer",
            "check its network, and whether they run",
        )),
        Wait::RelayLimit => Some(reasons::RELAY_LIMIT.finding()),
        Wait::OwnLimit | Wait::OwnLine | Wait::SilentPeer => None,
    }
}
