//! Why this device earns what it does: its state now, and what became of the recent offers.

use super::auctions::Auctions;
use crate::{device::Device, views::reasons::worker};
use pocketmesh_api::{Cause, Finding, reason};
use pocketmesh_home::Provide;
use pocketmesh_host::transfer;
use pocketmesh_io::now;
use pocketmesh_network::Handle;
use pocketmesh_protocol::Peer;
use pocketmesh_types::NoBidReason;
use std::{cmp::Reverse, time::Duration};

/// How long an offer counts. Older ones may have met other settings. *Guess*.
pub const RECENT: Duration = Duration::from_secs(15 * 60);

/// The device's state if it matters, and then the recent offers, the most frequent reason first.
pub fn causes(
    peer: &Peer,
    auctions: &Auctions,
    provide: &Provide,
    device: &Device,
    network: &Handle,
) -> Vec<Cause> {
    let mut counted: Vec<Cause> = Vec::new();
    for finding in auctions.recent(now(), RECENT).map(worker::of_fate) {
        match counted.iter_mut().find(|cause| cause.finding == finding) {
            Some(cause) => cause.offers += 1,
            None => counted.push(Cause { finding, offers: 1 }),
        }
    }
    counted.sort_by_key(|cause| Reverse(cause.offers));
    let state = state(peer, provide, device, network, !counted.is_empty())
        .map(|finding| Cause { finding, offers: 0 });
    state.into_iter().chain(counted).collect()
}

/// The first of these that applies. Each explains those after it: a paused device hears no offers,
/// and may have no peers.
fn state(
    peer: &Peer,
    provide: &Provide,
    device: &Device,
    network: &Handle,
    has_heard: bool,
) -> Option<Finding> {
    let (leases, _) = peer.load();
    let obstacle = peer.capacity().obstacle();
    if !provide.enabled {
        Some(reason::device::DISABLED.finding())
    } else if let Some(reason @ (NoBidReason::JournalFailed | NoBidReason::DiskFull)) = obstacle {
        Some(worker::of_refusal(reason))
    } else if obstacle == Some(NoBidReason::OtherProfile) {
        // Nothing else keeps a device from the jobs of every profile.
        Some(reason::device::SELF_TEST_FAILED.finding())
    } else if let Some(pause) = device.report().paused {
        Some(pause)
    } else if provide.private {
        Some(reason::device::PRIVATE.finding())
    } else if peer.peers().next().is_none() {
        Some(if network.is_offline() {
            transfer::offline(reason::device::NO_PEERS)
        } else {
            reason::device::NO_PEERS.finding()
        })
    } else if leases > 0 {
        Some(reason::device::WORKING.finding())
    } else if peer.clock_ahead_ms().is_some() {
        Some(reason::device::CLOCK_WRONG.finding())
    } else {
        (!has_heard).then(|| reason::device::NO_OFFERS.finding())
    }
}
