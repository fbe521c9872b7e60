//! Checks whether other devices can connect to this one.

use crate::device::reach;
use pocketmesh_api::{
    Status,
    mesh::{GET_MESH, Scope},
    reason::mesh::MEMBER_UNREACHED,
};
use pocketmesh_cli::{context::Context, finding::Finding};
use pocketmesh_home::{Config, address::scope};
use pocketmesh_types::Nat;

/// Says what stands between this device and the internet, and which relays help.
pub fn check(status: &Status) -> Vec<Finding> {
    // The check of the rules has said that already.
    if status.rules.offline {
        return Vec::new();
    }
    let nat = status.reach.nat;
    let mut findings = vec![Finding::ok("connection", reach::nat(status))];
    let warning = status.reach.warning.iter();
    findings.extend(warning.map(|it| Finding::lacks("mesh", &it.text).remedy(&it.remedy)));
    let first = status.addresses.first();
    let port = first
        .and_then(|address| address.split('/').nth(4))
        .unwrap_or("?");
    let open_it = match nat {
        Nat::Unknown | Nat::Open => return findings,
        Nat::Firewall => format!("open port {port} (TCP and UDP) in the firewall"),
        Nat::Cone | Nat::Symmetric if status.reach.is_behind_two_routers => format!(
            "forward port {port} (TCP and UDP) to your router in the second router, which it is \
             behind; if that is your provider's, ask for a public IPv4 address"
        ),
        Nat::Cone | Nat::Symmetric => format!(
            "use a Wi-Fi whose router has UPnP switched on, or forwards port {port} (TCP and UDP) \
             to this device"
        ),
    };
    findings.push(match reach::relays(&status.reach) {
        Some(relays) if nat == Nat::Symmetric => Finding::ok("relay", relays).remedy(format!(
            "this works as it is, but is slower; to avoid that, {open_it}"
        )),
        Some(relays) => Finding::ok("relay", relays).remedy("there is nothing to do"),
        None => Finding::lacks(
            "relay",
            "none was found, so only connected peers can work on your jobs",
        )
        .remedy(format!(
            "add a peer on the internet with `pocketmesh bootstrap add`, or {open_it}"
        )),
    });
    findings
}

/// Warns of members that are online, and that this device cannot reach.
pub async fn members(context: &Context) -> Option<Finding> {
    let mesh = context.client().call(GET_MESH, ()).await.ok()?;
    let mut warnings = mesh.warnings.iter();
    let unreached = warnings.find(|it| it.code == MEMBER_UNREACHED.code())?;
    Some(Finding::lacks("members", &unreached.text).remedy(&unreached.remedy))
}

/// Warns if no announced address works. The daemon advertises each until its test fails.
pub fn announced(config: &Config, status: &Status) -> Option<Finding> {
    let may_work = |address: &String| {
        let is_advertised = status
            .reach
            .advertised
            .iter()
            .any(|it| it.starts_with(address));
        address.starts_with("/dns") || (is_advertised && scope(address) == Scope::Internet)
    };
    let first = config.announce.first()?;
    (!config.announce.iter().any(may_work)).then(|| {
        Finding::lacks(
            "announce",
            format!("nobody reaches {first} from the internet"),
        )
        .remedy("name your router's public address, forward that port, and restart the daemon")
    })
}
