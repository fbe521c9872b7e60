//! Half of a mesh fails at once. specs/discovery.md §4.

use crate::rig::{Testnet, guest};
use std::{fs, process::Command, time::Instant};

#[test]
#[ignore = "starts forty daemons: `just outage`"]
fn a_job_gossip_and_lookups_survive_the_death_of_half_the_mesh() {
    let net = Testnet::start(40);
    // Forty devices share this machine. At full speed, their tasks would starve the daemons.
    for peer in 0..40 {
        let path = net.home(peer).join("config.toml");
        let settings = fs::read_to_string(&path).expect("read");
        fs::write(
            path,
            settings.replace("[rules]", "[rules]\ncpu_usage_limit = 3"),
        )
        .expect("saved");
        net.ok(peer, &["provide", "auto"]);
    }
    let submit = |peer, range| {
        net.ok(
            peer,
            &[
                "run",
                &guest("primes"),
                "--detach",
                "--range",
                range,
                "--",
                "{index}",
            ],
        )
    };
    let count = |peer, pointer| {
        net.json(peer, &["status"])
            .pointer(pointer)
            .and_then(|n| n.as_u64())
    };
    submit(39, "0..400");
    net.wait_until("workers that will die have delivered", || {
        (0..20).any(|peer| count(peer, "/work/executed") > Some(3))
    });
    let heard: Vec<_> = (20..38)
        .map(|peer| (peer, count(peer, "/offers/heard")))
        .collect();

    // The bootstrap peer is among the dead.
    let dead = (0..20).map(|peer| net.pid(peer).to_string());
    assert!(
        Command::new("kill")
            .arg("-9")
            .args(dead)
            .status()
            .expect("kill runs")
            .success()
    );
    let killed = Instant::now();
    assert_eq!(count(39, "/jobs/active"), Some(1));
    submit(38, "0..1");
    for (peer, before) in heard {
        net.wait_until("an offer is heard", || {
            count(peer, "/offers/heard") > before
        });
    }
    println!(
        "all survivors heard an offer within {:.1?}",
        killed.elapsed()
    );

    net.ok(40, &["init", "--network", "testnet"]);
    let _newcomer = net.restart_beside(40, 20);
    net.wait_until("a newcomer has found everybody", || {
        count(40, "/peers") == Some(20)
    });
    println!(
        "a newcomer looked up all 20 within {:.1?}",
        killed.elapsed()
    );
    assert_eq!(net.wait_for_end(39)["done"], 400);
    println!("the job completed within {:.1?}", killed.elapsed());
}
