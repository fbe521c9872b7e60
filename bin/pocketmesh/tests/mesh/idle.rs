//! What an idle phone spends behind a NAT, where it needs relays. specs/nat.md §6.

use crate::{
    lab::{CONE, Lab},
    rig::command,
};
use futures::future::join_all;
use pocketmesh_bench::idle;
use std::{fs, time::Duration};

const TIME: Duration = Duration::from_secs(720);

/// The phone profile, and single changes to the text of its configuration.
const VARIANTS: [(&str, &str, &str); 4] = [
    ("the phone profile", "", ""),
    ("frugal = false", "\nfrugal = true", "\nfrugal = false"),
    ("mdns = false", "# mdns = true", "mdns = false"),
    (
        "port_mapping = false",
        "# port_mapping = true",
        "port_mapping = false",
    ),
];

#[tokio::test]
#[ignore = "a measurement of fifteen minutes: `just idle`"]
async fn an_idle_phone_with_eight_neighbours() {
    let Some(lab) = Lab::new() else { return };
    let first = lab.start(&lab.server(1), &[]);
    let join = ["--bootstrap", &first.address_with("/tcp/")];
    let _others: Vec<_> = (2..=8)
        .map(|site| lab.start(&lab.server(site), &join))
        .collect();
    let start = |(site, (name, old, new))| {
        let host = lab.home(site, CONE);
        let folder = lab.folder(&host);
        command()
            .args(["init", "--profile", "phone", "--data-dir"])
            .arg(&folder)
            .output()
            .expect("it runs");
        let path = folder.join("config.toml");
        let config = fs::read_to_string(&path).expect("a configuration");
        assert!(config.contains(old), "{old}");
        fs::write(path, config.replace(old, new)).expect("a file");
        let phone = lab.start(&host, &join);
        // This machine cannot say that it is on Wi-Fi.
        phone.ok(&["provide", "always"]);
        (name, phone)
    };
    let phones: Vec<_> = (11..).zip(VARIANTS).map(start).collect();
    join_all(phones.iter().map(async |(name, phone)| {
        let figures = idle::measure(&[phone.process.0.id()], "eth0", TIME)
            .await
            .expect("counters");
        println!("{name}, {} neighbours: {figures}", phone.count("/peers"));
    }))
    .await;
}
