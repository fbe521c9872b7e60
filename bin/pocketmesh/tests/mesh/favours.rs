//! What work for others buys, and what `earnings` says about it.

use crate::program::typed;
use crate::rig::Testnet;
use serde_json::Value;

const PROVIDER: usize = 0;
const CONSUMER: usize = 1;
const MEMBER: usize = 2;

fn amount(value: &Value) -> u128 {
    value
        .as_str()
        .expect("a text")
        .parse()
        .expect("atto-credits")
}

#[test]
fn a_consumers_promises_are_a_donation_and_a_members_debt_buys_time() {
    let net = Testnet::start(3);
    for peer in [CONSUMER, MEMBER] {
        net.ok(peer, &["config", "set", "provide.enabled", "false"]);
    }
    let job = "run builtin:primes --yes --replicas 1 --range 0..20 {} -- {index} 1000 10 --text";
    net.wait_until("only the provider works", || {
        [CONSUMER, MEMBER]
            .iter()
            .all(|&it| net.json(it, &["status"])["provide"]["active"] == false)
    });
    net.ok(CONSUMER, &typed(job, &["--per-gib=1000000000000000"]));
    net.wait_until("the consumer is warned", || {
        net.json(CONSUMER, &["status"])
            .to_string()
            .contains("debt_limit")
    });
    let earnings = net.json(PROVIDER, &["earnings"]);
    assert!(amount(&earnings["credit"]) > 0, "{earnings}");
    assert_eq!(earnings["donated"], earnings["credit"]);
    assert_eq!(earnings["buys"], Value::Array(Vec::new()));
    assert!(
        !net.json(PROVIDER, &["status"])
            .to_string()
            .contains("debtor_limit")
    );

    net.ok(MEMBER, &["config", "set", "provide.enabled", "true"]);
    net.wait_until("the member works", || {
        net.json(MEMBER, &["status"])["provide"]["active"] == true
    });
    net.ok(MEMBER, &typed(job, &["--per-gib=1000000000000000"]));
    net.wait_until("its debt counts", || {
        !net.json(PROVIDER, &["earnings"])["precedence"].is_null()
    });
    let earnings = net.json(PROVIDER, &["earnings"]);
    let [gave, buys] = [
        &earnings["days"][0]["gave"],
        &earnings["buys"][0]["quantity"],
    ]
    .map(|it| it["amount"].as_f64().expect("core-hours"));
    // The member had half of the work, and may go first for four times as much.
    assert!(buys > 0.0 && buys < 2.5 * gave, "{earnings}");
}
