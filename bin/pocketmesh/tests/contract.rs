//! Every service keeps the same five duties towards the device's owner.
//! specs/protocol/housekeeping.md §8.
//!
//! Each service runs between two real daemons on loopback. `CONTRACT_BINARY` names another binary
//! to hold to the contract.

mod duties;
pub mod grants;
mod removals;

use crate::{
    lone::assert_snapshot,
    pair::{Checked, Pair, eventually, require},
    rig::Testnet,
    scenes,
};
use pocketmesh_home::services::ServiceData;
use std::thread;

fn all_services() -> &'static [ServiceData] {
    crate::harness::services::register();
    pocketmesh_home::services::all()
}

fn broken_duties(service: ServiceData) -> Vec<String> {
    let check = || -> Checked<Vec<String>> {
        let pair = &Pair::new()?;
        let unused = duties::Backup::make(&pair.provider, "unused")?;
        let scene = &*scenes::start(service.name, pair)?;
        Ok(duties::Duties {
            service,
            pair,
            scene,
        }
        .broken(&unused))
    };
    let broken = check().unwrap_or_else(|why| vec![format!("setup: {why}")]);
    broken
        .iter()
        .map(|duty| format!("{}: {duty}", service.name))
        .collect()
}

#[test]
fn every_service_keeps_the_five_duties() {
    // Its fourteen daemons would starve the meshes beside it.
    let _alone = Testnet::alone();
    let threads = Vec::from_iter(
        all_services()
            .iter()
            .map(|&service| thread::spawn(move || broken_duties(service))),
    );
    let broken = Vec::from_iter(
        threads
            .into_iter()
            .flat_map(|thread| thread.join().expect("no panic")),
    );
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
}

#[test]
fn status_and_grants_show_every_service_in_use() -> Checked {
    let _turn = Testnet::turn();
    let pair = Pair::new()?;
    for &service in all_services() {
        scenes::start(service.name, &pair)?;
    }
    // Relayed bytes are counted only now and then.
    for device in pair.devices() {
        eventually(|| {
            require(
                device.ok("status")?.contains("relayed"),
                "nothing is relayed",
            )
        })?;
    }
    // The keeper has just joined the fleet, which shows at the next visit. Relayed bytes are
    // counted at intervals.
    eventually(|| {
        pair.client.ok("storage status")?;
        let status = pair.client.ok("status")?;
        require(
            ["safe at the keepers", "without an end", "relayed for this"]
                .iter()
                .all(|words| status.contains(words)),
            "the status has not settled",
        )
    })?;
    let provider = outline(&pair.provider.ok("status")?);
    let client = outline(&pair.client.ok("status")?);
    assert_snapshot(
        "tests/contract/status.txt",
        &format!("# The provider\n{provider}\n# The client\n{client}"),
    );
    grants::are_listed_and_revocable(&pair)
}

/// The first line of each subject, with `#` for each figure, id and address.
fn outline(status: &str) -> String {
    let mut outline = String::new();
    for line in status.lines().filter(|line| !line.starts_with(' ')) {
        let mut words = Vec::new();
        for word in line.trim_end().split(' ') {
            let is_unit = ["bytes", "KiB", "MiB", "GiB", "ms", "s", "min"]
                .contains(&word.trim_end_matches([',', ';']));
            if !is_unit && !word.contains(|letter: char| letter.is_ascii_digit()) {
                words.push(word);
            } else if words.last() != Some(&"#") {
                words.push("#");
            }
        }
        outline += &(words.join(" ") + "\n");
    }
    outline
}
