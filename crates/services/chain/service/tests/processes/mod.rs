//! Real daemons settle a real job on a chain: on our devnet, and on anvil.

use crate::rig::{self, Killed, Testnet, guest};
use pocketmesh_chain::Tokens;
use pocketmesh_chain::rpc::{Endpoint, Http};
use serde_json::{Value, json};
use std::{path::Path, process::Command};

const CLIENT: usize = 0;
const LIAR: usize = 10;
const HONEST: std::ops::Range<usize> = 1..LIAR;

/// Starts a chain. Returns it with the rest of the first line that contains `marker`.
fn start(command: &mut Command, marker: &str) -> (Killed, String) {
    Killed::try_start(command, marker).expect("it is ready")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

fn tokens(value: &Value) -> u128 {
    text(value).parse::<Tokens>().expect("tokens").0
}

fn credits(value: &Value) -> u128 {
    text(value).parse().expect("atto-credits")
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

/// The account in the journal of `of` with a peer, or null.
fn account(net: &Testnet, of: usize, with: &str) -> Value {
    let wallet = net.json(of, &["wallet", "balance"]);
    let found = list(&wallet["accounts"])
        .iter()
        .find(|account| account["peer"] == with);
    found.cloned().unwrap_or_default()
}

/// The client is also the tower of all workers, so that one transaction pays them.
fn join(net: &Testnet, rpc: &str, ids: &[&str]) {
    // Gas is so dear that no daemon cashes by itself.
    let terms = ["--rpc", rpc, "--coin-price", "1000000"];
    let deployed = net.json(CLIENT, &[&["chain", "deploy"][..], &terms].concat());
    let watch = [&["chain", "watch-for"], ids].concat();
    net.ok(CLIENT, &watch);
    let grants = || net.json(CLIENT, &["grants"]).to_string();
    assert!(grants().contains("chain watch-for --none"));
    net.ok(CLIENT, &["chain", "watch-for", "--none"]);
    assert!(!grants().contains("watch-for"));
    net.ok(CLIENT, &watch);
    for worker in 1..=LIAR {
        net.ok(
            worker,
            &[&["chain", "join", text(&deployed["vault"])][..], &terms].concat(),
        );
        net.ok(worker, &["chain", "towers", ids[CLIENT]]);
    }
    net.ok(CLIENT, &["wallet", "faucet"]);
    net.ok(CLIENT, &["wallet", "deposit", "5"]);
}

fn run_job(net: &Testnet, ids: &[&str]) {
    let program = guest("primes");
    let job = [
        &program,
        "--range",
        "0..400",
        "--replicas",
        "2",
        "--",
        "{index}",
        "2000000",
        "4000",
    ];
    // An auction passes a third of the bidders over.
    net.wait_until("all have worked, and the liar is refuted", || {
        net.ok(CLIENT, &[&["run"][..], &job].concat());
        let seen = net.json(CLIENT, &["reputation", "list"]);
        let is_refuted = list(&seen)
            .iter()
            .any(|peer| peer["peer"] == ids[LIAR] && peer["refuted"].as_u64() > Some(0));
        let has_worked = |worker: &&str| {
            let done = &account(net, CLIENT, worker)["done_for_us"];
            !done.is_null() && credits(done) > 0
        };
        is_refuted && ids[HONEST].iter().all(has_worked)
    });
    net.wait_until("the tower holds a voucher for every debt", || {
        let wallet = net.json(CLIENT, &["wallet", "balance"]);
        let is_paid = list(&wallet["accounts"])
            .iter()
            .all(|one| credits(&one["reserved_for_it"]) == 0);
        let held = net.json(CLIENT, &["wallet", "cash", "--dry-run"]);
        let held: u128 = list(&held["vouchers"])
            .iter()
            .map(|one| tokens(&one["amount"]))
            .sum();
        is_paid && held == credits(&wallet["owed_by_us"])
    });
}

fn settle(rpc: &str) {
    let net = Testnet::start(LIAR + 1);
    net.kill(LIAR);
    let mut lying = net.daemon_beside(LIAR, CLIENT);
    lying.arg("--sabotage");
    let _liar = Testnet::started(lying);
    let statuses: Vec<_> = (0..=LIAR).map(|peer| net.json(peer, &["status"])).collect();
    let ids: Vec<_> = statuses
        .iter()
        .map(|status| text(&status["peer"]))
        .collect();
    join(&net, rpc, &ids);
    run_job(&net, &ids);

    let cashed = net.json(CLIENT, &["wallet", "cash"]);
    let [transaction] = list(&cashed["transactions"]) else {
        panic!("one batch: {cashed}")
    };
    net.wait_until("the client has booked it", || {
        credits(&net.json(CLIENT, &["wallet", "balance"])["owed_by_us"]) == 0
    });
    let history = net.json(CLIENT, &["wallet", "history", "--chain"]);
    let paid: Vec<_> = list(&history)
        .iter()
        .filter(|one| one["what"] == "paid")
        .collect();
    assert_eq!(paid.len(), HONEST.len(), "{history}");
    let mut total = 0;
    for worker in HONEST {
        let payment = (paid.iter())
            .find(|one| one["voucher"]["peer"] == ids[worker])
            .expect("its payment");
        assert_eq!(payment["transaction"], *transaction);
        check_payment(&net, worker, &ids, payment);
        total += tokens(&payment["amount"]);
    }
    let funds = net.json(CLIENT, &["wallet", "funds"]);
    assert_eq!(tokens(&funds["deposited"]), 5 * Tokens::ONE.0 - total);
    assert_eq!(net.json(LIAR, &["wallet", "funds"])["balance"], "0");
    let report = net.json(LIAR, &["economy", "report"]);
    assert_eq!(tokens(&report["settled"]), total);
    let pools = tokens(&report["waiting"]) + tokens(&report["commons"]);
    assert_eq!(pools, tokens(&report["fees"]));
    (0..=LIAR).for_each(|peer| drop(net.ok(peer, &["ledger", "audit"])));
    println!(
        "one transaction has paid {} tokens to {} workers",
        Tokens(total),
        paid.len()
    );
}

/// The chain, both journals and the receipts say the same, to the last unit.
fn check_payment(net: &Testnet, worker: usize, ids: &[&str], payment: &Value) {
    let gross = tokens(&payment["amount"]);
    net.wait_until("the worker has booked it", || {
        credits(&account(net, worker, ids[CLIENT])["settled"]) == gross
    });
    assert_eq!(
        credits(&account(net, worker, ids[CLIENT])["done_by_us"]),
        gross
    );
    assert_eq!(
        credits(&account(net, CLIENT, ids[worker])["done_for_us"]),
        gross
    );
    let balance = tokens(&net.json(worker, &["wallet", "funds"])["balance"]);
    assert_eq!(balance + tokens(&payment["voucher"]["fee"]), gross);

    let mut receipts = pocketmesh_types::merkle::Frontier::default();
    let rows = net.json(worker, &["wallet", "export"]);
    for row in list(&rows).iter().filter(|row| row["what"] == "received") {
        receipts.push(text(&row["receipt"]).parse().expect("an id"));
    }
    assert_eq!(
        payment["voucher"]["receipts_root"],
        format!("0x{}", receipts.root())
    );
}

#[test]
fn ten_workers_with_a_liar_are_settled_in_one_batch_on_the_devnet() {
    let (_devnet, rpc) = start(
        rig::command().args(["chain", "devnet", "--port", "0"]),
        "--rpc ",
    );
    settle(&rpc);
}

#[test]
fn the_same_on_anvil() {
    let contracts =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates/services/chain/engine/contracts");
    // The package `anvil` only starts the one for this platform, and would not pass a signal on.
    let packages = std::fs::read_dir(contracts.join("node_modules/@foundry-rs"));
    let mut binaries = packages
        .into_iter()
        .flatten()
        .flatten()
        .map(|one| one.path().join("bin/anvil"));
    let Some(anvil) = binaries.find(|binary| binary.is_file()) else {
        return crate::skip::because("needs `npm ci` in crates/services/chain/engine/contracts");
    };
    let (_anvil, address) = start(Command::new(anvil).args(["--port", "0"]), "Listening on ");
    settle(&format!("http://{address}"));
}

#[test]
fn a_worker_cashes_and_a_client_withdraws_after_the_endpoint_has_dropped_its_history() {
    let devnet = "chain devnet --port 0 --history 20 --max-rate 30 --no-events";
    let (devnet, rest) = start(rig::command().args(devnet.split(' ')), "chain join ");
    let (vault, rpc) = rest.split_once(" --rpc ").expect("a vault and a URL");
    let net = Testnet::start(2);
    let worker = 1;
    assert!(net.json(CLIENT, &["status"])["chain"].is_null());
    for peer in [CLIENT, worker] {
        let terms = ["--rpc", rpc, "--coin-price", "1000000"];
        net.ok(peer, &[&["chain", "join", vault][..], &terms].concat());
    }
    net.ok(CLIENT, &["wallet", "faucet"]);
    net.ok(CLIENT, &["wallet", "deposit", "5"]);
    net.wait_until("the worker holds a voucher", || {
        net.run_small_job(CLIENT);
        net.json(worker, &["status"])["chain"]["vouchers"] == 1
    });
    net.ok(CLIENT, &["wallet", "withdraw", "2"]);

    net.kill(worker);
    let endpoint = Http::new(rpc);
    let skipped = endpoint.request("evm_increaseTime", json!([86_400]));
    skipped.expect("a day later");
    for _ in 0..200 {
        endpoint.request("evm_mine", json!([])).expect("mined");
    }
    net.ok(worker, &["wallet", "cash"]);
    assert!(tokens(&net.json(worker, &["wallet", "funds"])["balance"]) > 0);
    net.ok(CLIENT, &["wallet", "withdraw"]);
    let funds = net.json(CLIENT, &["wallet", "funds"]);
    assert_eq!(funds["balance"], "997");
    let said = net.fails(CLIENT, 3, &["wallet", "history", "--chain"]);
    assert!(said.contains("this history is incomplete"), "{said}");

    net.wait_until("the status has caught up", || {
        net.json(CLIENT, &["status"])["chain"]["deposited"] == funds["deposited"]
    });
    drop(devnet);
    net.wait_until("the status names the problem", || {
        let shown = net.ok(CLIENT, &["status"]).stdout;
        let shown = String::from_utf8_lossy(&shown);
        shown.contains(vault) && shown.contains("SETTLEMENT IS HELD UP")
    });
}

#[test]
fn a_providers_earnings_pay_at_a_third_peer_also_after_a_kill() {
    let [consumer, provider, third] = [0, 1, 2];
    let devnet = ["chain", "devnet", "--port", "0"];
    let (_devnet, rest) = start(rig::command().args(devnet), "chain join ");
    let (vault, rpc) = rest.split_once(" --rpc ").expect("a vault and a URL");
    let net = Testnet::start(3);
    let ids = [0, 1, 2].map(|peer| text(&net.json(peer, &["status"])["peer"]).to_owned());
    for peer in [consumer, provider, third] {
        net.ok(
            peer,
            &["chain", "join", vault, "--rpc", rpc, "--coin-price", "0"],
        );
    }
    net.ok(consumer, &["config", "set", "provide.enabled", "false"]);
    net.ok(consumer, &["deny", "add", &ids[third]]);
    net.ok(consumer, &["wallet", "faucet"]);
    net.ok(consumer, &["wallet", "deposit", "5"]);
    net.ok(provider, &["wallet", "auto-deposit", "on"]);
    let run = |peer, range| {
        let job = ["run", "builtin:primes", "--replicas", "1", "--range", range];
        net.ok(
            peer,
            &[&job[..], &["--", "{index}", "1000", "1000"]].concat(),
        );
    };
    let settled = |client: usize, payee: usize| {
        let is_booked = || {
            let [theirs, ours] = [
                account(&net, payee, &ids[client]),
                account(&net, client, &ids[payee]),
            ];
            !theirs.is_null()
                && credits(&ours["owed_by_us"]) == 0
                && credits(&theirs["settled"]) == credits(&ours["done_for_us"])
                && credits(&ours["reserved_for_it"]) == 0
                && credits(&theirs["settled"]) > 0
        };
        net.wait_until("both have booked the payment", is_booked);
        credits(&account(&net, payee, &ids[client])["settled"])
    };

    run(consumer, "0..200");
    net.wait_until("the provider has a debtor", || {
        !account(&net, provider, &ids[consumer]).is_null()
    });
    net.kill(provider);
    let _provider = net.restart_beside(provider, third);
    net.ok(consumer, &["peers", "connect", &net.address(provider)]);
    let earned = settled(consumer, provider);
    run(provider, "0..20");
    let spent = settled(provider, third);

    // The vault keeps 8 % of each payment, rounded down to a nano-token.
    let is_near = |found: &Value, expected: u128| tokens(found).abs_diff(expected) < 10_000_000_000;
    let funds = |peer| net.json(peer, &["wallet", "funds"]);
    assert_eq!(
        tokens(&funds(consumer)["deposited"]),
        5 * Tokens::ONE.0 - earned
    );
    assert!(is_near(
        &funds(provider)["deposited"],
        earned / 100 * 92 - spent
    ));
    assert!(is_near(&funds(third)["balance"], spent / 100 * 92));
    for peer in [consumer, provider, third] {
        net.ok(peer, &["ledger", "audit"]);
    }
}
