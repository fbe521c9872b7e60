//! Half of a mesh fails at once. specs/protocol/discovery.md §5.

use crate::program::typed;
use crate::rig::{Testnet, guest};
use pocketmesh_api::{Client, why::GET_MARKET};
use pocketmesh_home::Home;
use std::{fs, path::Path, process::Command, time::Instant};

#[test]
#[ignore = "starts forty daemons: `just long outage`"]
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
        let line = "run {} --detach --range {} -- {index}";
        net.ok(peer, &typed(line, &[&guest("primes"), range]))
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
    let job = String::from_utf8(submit(38, "0..1").stdout).expect("an id");
    for peer in 20..38 {
        net.wait_until("the new job's offer is heard", || {
            has_heard(&net.home(peer), job.trim())
        });
    }
    println!(
        "all survivors heard the offer within {:.1?}",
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

/// Whether a peer has heard an offer for this job. The job that was running is offered again too.
#[tokio::main(flavor = "current_thread")]
async fn has_heard(home: &Path, job: &str) -> bool {
    let client = Client::new(Home::socket_of(home), home);
    let heard = client.call(GET_MARKET, ()).await.expect("an answer").heard;
    heard.iter().any(|offer| offer.job.to_string() == job)
}
