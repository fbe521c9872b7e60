//! Who may store files on this device, and who may act on the owner's storage.

use super::host::Host;
use crate::settings::Keep;
use pocketmesh_api::Grant;
use pocketmesh_home::Config;
use pocketmesh_host::{audience, may};
use pocketmesh_protocol::Peer;

pub(super) fn all(host: &Host, peer: &Peer, config: &Config) -> Vec<Grant> {
    let mut grants = Vec::new();
    let keep = config.table::<Keep>();
    if let Some(space) = keep.offered_space() {
        let may = format!("store encrypted files here, up to {space} in total");
        grants.push(Grant::new(audience(peer, config), may, "keep leave"));
    }
    for &friend in keep.friends.union(&keep.forever) {
        let may = if keep.forever.contains(&friend) {
            may::KEEP_FOREVER
        } else {
            may::KEEP
        };
        grants.push(Grant::of_row(
            friend,
            may,
            format!("keep allow {friend} --rm"),
        ));
    }
    for client in peer.services().storage.clients().values() {
        let outline = client.outline();
        if outline.writer == peer.me() && outline.custodian != peer.me() {
            let may = "check, pay and replace the keepers of your storage";
            grants.push(Grant::to_peer(
                outline.custodian,
                may,
                "storage custodian self",
            ));
        }
    }
    if host.s3.is_on() {
        let may = "read, write and delete your stored files";
        grants.push(Grant::new(
            "local programs with the S3 keys",
            may,
            "storage s3 --off",
        ));
    }
    grants
}
