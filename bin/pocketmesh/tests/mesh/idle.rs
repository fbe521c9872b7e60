//! What an idle phone spends on the mesh. specs/performance.md.

use crate::{
    lab::{CONE, Device, Lab},
    rig::command,
};
use std::fs;

/// Joining is over after this time, and the measurement takes the second. In seconds.
const TIMES: [u32; 2] = [180, 720];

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

/// Processor time in nanoseconds, wake-ups, and bytes on the wire with all headers.
fn counters(lab: &Lab, host: &str, phone: &Device) -> [f64; 3] {
    let process = format!("/proc/{}", phone.process.0.id());
    let sum = |script: String| {
        lab.sh(host, &script)
            .split_whitespace()
            .flat_map(str::parse::<f64>)
            .sum()
    };
    [
        format!("cut -d' ' -f1 {process}/task/*/schedstat"),
        format!("grep -h ^voluntary {process}/task/*/status"),
        "cat /sys/class/net/eth0/statistics/?x_bytes".into(),
    ]
    .map(sum)
}

#[test]
#[ignore = "a measurement of fifteen minutes: `just idle`"]
fn an_idle_phone_with_eight_neighbours() {
    let Some(lab) = Lab::new() else { return };
    let first = lab.start(&lab.server(1), &[]);
    let join = ["--bootstrap", &first.address_with("/tcp/")];
    let _others: Vec<_> = (2..=8)
        .map(|site| lab.start(&lab.server(site), &join))
        .collect();
    let start = |(site, (_, old, new))| {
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
        (phone, host)
    };
    let phones: Vec<_> = (11..).zip(VARIANTS).map(start).collect();
    let [before, after] = TIMES.map(|seconds| {
        lab.sh("internet", &format!("sleep {seconds}"));
        Vec::from_iter(
            phones
                .iter()
                .map(|(phone, host)| counters(&lab, host, phone)),
        )
    });
    for (at, (phone, host)) in phones.iter().enumerate() {
        let [time, wake_ups, bytes] =
            [0, 1, 2].map(|n| (after[at][n] - before[at][n]) / f64::from(TIMES[1]));
        let memory = lab.sh(host, &format!("ps -o rss= {}", phone.process.0.id()));
        println!(
            "{}: {} neighbours, {} KiB, {:.3} % CPU, {wake_ups:.1} wake-ups/s, {:.2} MB/h",
            VARIANTS[at].0,
            phone.count("/peers"),
            memory.trim(),
            time / 1e7,
            bytes * 3600.0 / 1e6,
        );
    }
}
