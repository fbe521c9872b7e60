//! The grants of computing, of the fleet and of the mesh. Each service lists its own.

pub mod table;

use pocketmesh_api::{
    Fleet, Grant, NativeStatus, TrustStatus,
    mesh::{Mesh, MeshRole},
};
use pocketmesh_home::Config;
use pocketmesh_host::{audience, may};
use pocketmesh_protocol::Peer;
use pocketmesh_types::text::{count, quoted};

/// The grants in the sections `[provide]` and `[support]`.
pub fn of_settings(peer: &Peer, config: &Config) -> Vec<Grant> {
    let mut grants = Vec::new();
    let provide = &config.provide;
    let who = audience(peer, config);
    if provide.enabled {
        let cores = count(provide.cores().into(), "core");
        let may = format!("run sandboxed tasks on {cores}");
        grants.push(Grant::by_setting(&who, may, "provide.enabled", false));
    }
    if !provide.private {
        let may = "use any cores and disk space that you share, and fetch job data by its hash";
        grants.push(Grant::by_setting(&who, may, "provide.private", true));
    }
    if provide.members && peer.membership().is_some() {
        let may = if provide.private {
            "connect to each other through this device"
        } else {
            "send long tasks, and use all the space that you give"
        };
        grants.push(Grant::by_setting(
            "all members",
            may,
            "provide.members",
            false,
        ));
    }
    for support in &config.support.projects {
        let may = may::support(support.share);
        let revoke = format!("support {} --share 0", support.project);
        grants.push(Grant::of_row(support.project, may, revoke));
    }
    grants
}

/// The grants of `native allow`.
pub fn of_native(native: &NativeStatus) -> Vec<Grant> {
    let allowed = native.devices.iter().filter(|it| it.is_allowed);
    allowed
        .map(|it| Grant::of_row(it.peer, may::NATIVE, format!("native deny {}", it.peer)))
        .collect()
}

/// The grants of `trust` and `lend`.
pub fn of_trust(trust: &TrustStatus) -> Vec<Grant> {
    let mut grants = Vec::new();
    for device in trust.trusted.iter().filter(|it| it.suspended.is_none()) {
        let revoke = format!("trust --remove {}", device.peer);
        grants.push(Grant::of_row(device.peer, may::TRUST, revoke));
    }
    for borrower in &trust.borrowers {
        if let Some(loan) = &borrower.loan {
            let revoke = format!("lend --remove {}", borrower.peer);
            grants.push(Grant::of_row(borrower.peer, may::loan(loan), revoke));
        }
    }
    grants
}

/// Only the owner's device can remove a member. Any other device can only leave.
pub fn of_fleet(fleet: &Fleet) -> Vec<Grant> {
    let others = fleet
        .members
        .iter()
        .filter(|it| !it.is_here && !it.is_removed);
    let others = Vec::from_iter(others.map(|it| it.peer));
    if !fleet.members.iter().any(|it| it.is_here && it.is_owner) {
        return Vec::from_iter(Grant::to_peers(&others, may::FLEET, "fleet leave"));
    }
    others
        .into_iter()
        .map(|peer| Grant::of_row(peer, may::FLEET, format!("fleet remove {peer}")))
        .collect()
}

/// The deputies and the open invitations, if this device has the right to end them.
pub fn of_mesh(mesh: &Mesh) -> Vec<Grant> {
    let mut grants = Vec::new();
    if mesh.role == MeshRole::Founder {
        for deputy in mesh.members.iter().filter(|it| it.is_deputy && !it.is_here) {
            let revoke = format!("mesh dismiss {}", deputy.peer);
            grants.push(Grant::to_peer(
                deputy.peer,
                "invite and remove members",
                revoke,
            ));
        }
    }
    if mesh.role != MeshRole::Member {
        for invited in &mesh.invited {
            grants.push(Grant::new(
                format!("anybody with the invitation for {}", invited.owner),
                format!(
                    "add {} to the mesh",
                    count(invited.devices as u64, "device")
                ),
                format!("mesh withdraw {}", quoted(&invited.owner)),
            ));
        }
    }
    grants
}
