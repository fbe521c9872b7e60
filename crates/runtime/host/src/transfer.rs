//! What the owner is shown of a transfer, in every service.

use pocketmesh_api::{
    Failure, Finding, Reason,
    transfer::{Transfer, Wait},
};
use pocketmesh_io::Activity;
use pocketmesh_network::{Handle, Hindrance};
use pocketmesh_types::PeerId;
use std::time::Duration;

/// A transfer stands still if no byte has moved for this long.
const STANDSTILL: Duration = Duration::from_secs(5);

/// Says that this device is cut off from its mesh.
pub fn offline(reason: Reason) -> Finding {
    Finding::new(
        reason,
        "this device is offline, as no peer on the internet answers",
        "it reconnects by itself; check its line, and that a public peer of the mesh runs",
    )
}

/// If this device is offline, says that before a failure to reach others.
pub fn unreached(network: &Handle, mut failure: Failure) -> Failure {
    if network.is_offline() {
        failure.message = format!("this device is offline, so try again later ({failure})");
    }
    failure
}

/// Describes a transfer that still needs `peers`. A `total` of 0 is unknown.
pub fn view(
    network: &Handle,
    activity: &Activity,
    done: u64,
    total: u64,
    peers: impl IntoIterator<Item = PeerId>,
) -> Transfer {
    let others = peers.into_iter().filter(|&peer| peer != network.peer_id());
    describe(
        activity,
        done,
        total,
        others.filter_map(|peer| network.hindrance(peer)),
    )
}

fn describe(
    activity: &Activity,
    done: u64,
    total: u64,
    hindrances: impl IntoIterator<Item = Hindrance>,
) -> Transfer {
    let is_moving = activity.idle() < STANDSTILL;
    let waits = hindrances
        .into_iter()
        .filter_map(|hindrance| match hindrance {
            Hindrance::Offline => Some(Wait::Offline),
            Hindrance::RelayLimit => Some(Wait::RelayLimit),
            Hindrance::OwnLimit => Some(Wait::OwnLimit),
            Hindrance::OwnLine => Some(Wait::OwnLine),
            // The others may make up for it.
            Hindrance::SilentPeer => (!is_moving).then_some(Wait::SilentPeer),
        });
    // `Wait` is ordered so that a cause comes before those that it may explain.
    let wait = waits.min();
    let is_cut_off = !is_moving
        && matches!(
            wait,
            Some(Wait::Offline | Wait::RelayLimit | Wait::SilentPeer)
        );
    let bytes_per_s = if is_cut_off { 0 } else { activity.rate() };
    let left = total.checked_sub(done).filter(|&left| left > 0);
    Transfer {
        bytes_done: done,
        bytes_total: total,
        bytes_per_s,
        left_ms: left.and_then(|left| left.saturating_mul(1000).checked_div(bytes_per_s)),
        wait,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_peer_is_blamed_only_if_nothing_moves_and_nothing_else_explains_it() {
        let activity = Activity::default();
        activity.note(1000);
        let total = 1000 + 3 * activity.rate();
        let moving = describe(&activity, 1000, total, [Hindrance::SilentPeer]);
        assert_eq!((moving.wait, moving.left_ms), (None, Some(3000)));

        tokio::time::advance(STANDSTILL).await;
        let silent = describe(&activity, 1000, total, [Hindrance::SilentPeer]);
        assert_eq!(
            (silent.wait, silent.left_ms),
            (Some(Wait::SilentPeer), None)
        );
        let limited = describe(
            &activity,
            1000,
            total,
            [Hindrance::SilentPeer, Hindrance::RelayLimit],
        );
        assert_eq!(limited.wait, Some(Wait::RelayLimit));
    }
}
