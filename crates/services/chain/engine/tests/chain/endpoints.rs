//! Tokens move on endpoints that drop old blocks, limit ranges and rates, or serve no events.

use crate::mesh::{Mesh, Played, milli, mine};
use crate::world::{net, stranger};
use pocketmesh_chain::Tokens;
use pocketmesh_chain::chain::{Chain, DEVNET, TESTNET};
use pocketmesh_chain::contracts::{PACKAGES_DISCLOSURE, hash_of, thaw_seconds};
use pocketmesh_chain::devnet::Limits;
use pocketmesh_chain::rpc::{Endpoint, RpcError};
use pocketmesh_chain::vault::Vault;
use pocketmesh_chain::voucher::{Lane, lane_number};
use pocketmesh_chain::wallet::{Action, Wallet, WalletError};
use pocketmesh_types::Credits;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

const OPEN: Limits = Limits {
    history: None,
    range: None,
    rate: None,
    no_logs: false,
};
const PRUNING: Limits = Limits {
    history: Some(40),
    range: Some(10),
    ..OPEN
};
const NO_LOGS: Limits = Limits {
    no_logs: true,
    ..PRUNING
};

/// Lets a thaw pass, and more blocks than the endpoints keep. Every daemon is off meanwhile.
fn pause(mesh: &mut Mesh) {
    let seconds = thaw_seconds(TESTNET);
    let skipped = mesh.devnet.request("evm_increaseTime", json!([seconds]));
    skipped.expect("later");
    mesh.now += seconds;
    mine(&mesh.devnet, 200);
    mesh.peers.iter_mut().for_each(|peer| peer.restart());
}

fn balance(mesh: &Mesh, peer: usize) -> u128 {
    mesh.wallet(peer).funds().expect("funds").balance.0
}

/// The wallet of peer 0, behind an endpoint that a closure plays.
fn wallet_at(
    mesh: &Mesh,
    endpoint: impl Fn(&str, Value) -> Result<Value, RpcError> + Send + Sync + 'static,
) -> Wallet {
    let chain = Chain::new(DEVNET, vec![Arc::new(Played(endpoint))]).expect("a chain");
    let folder = &mesh.peers[0].folder;
    Wallet::open(folder, folder.settings().expect("settings"), chain).expect("a wallet")
}

/// What the history of a wallet lists, and what it says is missing.
fn history(wallet: &Wallet) -> (Vec<&'static str>, Option<String>) {
    let events = wallet.events(Duration::MAX, drop);
    let movements = wallet.history(&events).into_iter();
    (movements.map(|one| one.what).collect(), events.missing())
}

#[test]
fn workers_cash_and_their_client_withdraws_after_a_pause_longer_than_the_history() {
    for limits in [PRUNING, NO_LOGS] {
        // Peer 1 cashes by hand, peer 2 by its driver, and peer 3 through its tower, peer 4.
        let mut mesh = Mesh::new(TESTNET, 5, milli(100));
        mesh.devnet.limit(limits);
        let [away, tower] = [3, 4].map(|peer| mesh.peers[peer].id);
        (1..=4).for_each(|peer| mesh.change_settings(peer, |to| to.tokens_per_coin = 1e6));
        mesh.change_settings(3, |settings| settings.towers = vec![tower]);
        mesh.change_settings(4, |settings| settings.watch_for = vec![away]);
        mesh.reserve(1, milli(20));
        (1..=3).for_each(|worker| mesh.work(0, worker, milli(10)));
        mesh.run(3);
        let peer = mesh.peers[1].id;
        mesh.act(0, Action::Release { peer });
        let amount = Some(milli(50));
        mesh.act(0, Action::Withdraw { amount });
        assert_eq!([1, 2, 3].map(|worker| balance(&mesh, worker)), [0; 3]);

        pause(&mut mesh);
        mesh.act(1, Action::Cash);
        mesh.peers[3].is_online = false;
        for peer in [2, 4] {
            mesh.change_settings(peer, |settings| settings.tokens_per_coin = 1.0);
        }
        mesh.run(2);
        pause(&mut mesh);
        let before = balance(&mesh, 0);
        mesh.act(0, Action::Release { peer });
        mesh.act(0, Action::Withdraw { amount: None });
        assert_eq!(balance(&mesh, 0) - before, milli(50).0);
        assert_eq!(mesh.wallet(0).funds().expect("funds").deposited, milli(20));

        mesh.peers[3].is_online = true;
        mesh.run(2);
        for worker in 1..=3 {
            assert_eq!(balance(&mesh, worker), net(milli(10).0));
            assert_eq!(mesh.standing(worker, 0).settled, Credits(milli(10).0));
            assert_eq!(mesh.standing(0, worker).owed_by_us, Credits(0));
        }
        assert!(mesh.peers.iter().all(|peer| peer.problem.is_none()));
    }
}

#[test]
fn packages_positions_and_auctions_are_found_and_paid_without_events() {
    let mut mesh = Mesh::new(DEVNET, 2, milli(100));
    mesh.devnet.limit(NO_LOGS);
    mesh.deposit(1, milli(100));
    let buy = Action::BuyPackage {
        years: 1,
        amount: milli(5),
        disclosure: hash_of(PACKAGES_DISCLOSURE),
    };
    mesh.act(0, buy);
    for (peer, parent, id) in [(0, None, 1), (1, Some(1), 2)] {
        let done = mesh.wallet(peer).act(Action::Register { parent });
        assert!(done.expect("done").text.contains(&format!("position {id}")));
        mesh.act(peer, Action::Link { position: Some(id) });
    }
    for (client, worker) in [(1, 0), (0, 1)] {
        mesh.work(client, worker, milli(10));
        mesh.run(3);
    }
    pause(&mut mesh);
    let before = balance(&mesh, 0);
    mesh.act(0, Action::ClaimReferral { all: true });
    assert!(balance(&mesh, 0) > before);
    let sell = Action::Sell {
        position: 2,
        price: milli(1),
        seconds: 3_600,
    };
    mesh.act(1, sell);

    let wallet = mesh.wallet(0);
    let events = wallet.events(Duration::MAX, drop);
    let packages = wallet.packages(&events).expect("packages");
    assert!(packages.packages[0].claimable > Tokens(0) && packages.missing_events.is_some());
    let referral = wallet.referral(&events).expect("positions");
    assert!(referral.positions[0].below == [1] && referral.missing_events.is_some());
    let auctions = wallet.auctions(&events).expect("auctions");
    assert!(auctions.auctions[0].position.id == 2 && auctions.missing_events.is_some());
    let report = wallet.report(&events);
    assert!(matches!(report, Err(WalletError::MissingEvents(why)) if why.contains("exceeded")));
}

#[test]
fn a_history_names_its_gap_until_other_endpoints_fill_it() {
    let mut mesh = Mesh::new(DEVNET, 1, milli(100));
    assert_eq!(history(&mesh.wallet(0)).1, None);
    let amount = Some(milli(1));
    mesh.act(0, Action::Withdraw { amount });
    pause(&mut mesh);
    mesh.act(0, Action::Withdraw { amount: None });
    pause(&mut mesh);
    let (to, amount) = (stranger(1), milli(1));
    mesh.act(0, Action::Send { to, amount });

    mesh.devnet.limit(PRUNING);
    let (listed, missing) = history(&mesh.wallet(0));
    assert_eq!(listed, ["from the faucet", "deposited", "sent"]);
    assert!(missing.expect("a gap").contains("dropped events of blocks"));

    mesh.devnet.limit(OPEN);
    let all = vec!["from the faucet", "deposited", "withdrawn", "sent"];
    assert_eq!(history(&mesh.wallet(0)), (all, None));
}

#[test]
fn a_node_that_finds_no_events_in_dropped_blocks_is_not_believed() {
    let mut mesh = Mesh::new(DEVNET, 1, milli(100));
    pause(&mut mesh);
    mesh.devnet.limit(Limits {
        range: None,
        ..PRUNING
    });
    let devnet = Arc::clone(&mesh.devnet);
    let wallet = wallet_at(&mesh, move |method, params| {
        match devnet.request(method, params) {
            Err(_) if method == "eth_getLogs" => Ok(json!([])),
            answer => answer,
        }
    });
    assert!(history(&wallet).1.is_some());
}

#[test]
fn events_are_read_within_a_limit_on_ranges_with_few_refusals() {
    let mut mesh = Mesh::new(DEVNET, 1, milli(100));
    pause(&mut mesh);
    mesh.devnet.limit(Limits {
        history: None,
        ..PRUNING
    });
    let devnet = Arc::clone(&mesh.devnet);
    let refusals = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&refusals);
    let wallet = wallet_at(&mesh, move |method, params| {
        let answer = devnet.request(method, params);
        counter.fetch_add(answer.is_err().into(), Relaxed);
        answer
    });
    let all = vec!["from the faucet", "deposited"];
    assert_eq!(history(&wallet), (all, None));
    assert!((1..10).contains(&refusals.load(Relaxed)));
}

#[test]
fn a_driver_backs_off_from_a_limit_on_the_rate_and_then_catches_up() {
    let mut mesh = Mesh::new(DEVNET, 2, milli(100));
    let devnet = Arc::clone(&mesh.devnet);
    let requests = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&requests);
    mesh.endpoints[0] = Arc::new(Played(move |method: &str, params| {
        counter.fetch_add(1, Relaxed);
        devnet.request(method, params)
    }));
    mesh.peers.iter_mut().for_each(|peer| peer.restart());
    mesh.devnet.limit(Limits {
        rate: Some(0),
        ..OPEN
    });
    mesh.work(0, 1, milli(10));
    mesh.run(20);
    // In ten minutes, each of the two asks after 0, 30, 90, 210 and 450 seconds.
    assert_eq!(requests.load(Relaxed), 10);
    let problem = mesh.peers[1].problem.as_ref();
    assert!(problem.is_some_and(|problem| problem.contains("too many requests")));

    mesh.devnet.limit(OPEN);
    mesh.run(8);
    assert_eq!(mesh.earned(1), milli(10));
    assert_eq!(mesh.peers[1].problem, None);
}

#[test]
fn a_wallet_waits_out_a_limit_on_the_rate() {
    let mesh = Mesh::new(DEVNET, 1, milli(100));
    let devnet = Arc::clone(&mesh.devnet);
    let requests = AtomicU32::new(0);
    let wallet = wallet_at(&mesh, move |method, params| {
        match requests.fetch_add(1, Relaxed) {
            0 => Err(RpcError::too_many_requests()),
            5 => Err(RpcError::with_code(-32_005, "limit exceeded")),
            _ => devnet.request(method, params),
        }
    });
    let amount = Some(milli(7));
    wallet.act(Action::Withdraw { amount }).expect("done");
    assert_eq!(mesh.wallet(0).funds().expect("funds").withdrawing, amount);
}

#[test]
fn a_thousand_lanes_take_thirteen_requests() {
    let mesh = Mesh::new(DEVNET, 2, milli(100));
    mesh.reserve(1, milli(3));
    let [client, payee] = [0, 1].map(|peer| &mesh.peers[peer]);
    let reserved = Lane {
        client: client.address,
        payee: payee.address,
        number: lane_number(&client.id, &payee.id),
    };
    let others = (1..1_000).map(|number| Lane {
        payee: stranger(number),
        ..reserved
    });
    let lanes: BTreeSet<_> = others.chain([reserved]).collect();
    let devnet = Arc::clone(&mesh.devnet);
    let calls = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&calls);
    let counting = Played(move |method: &str, params| {
        counter.fetch_add((method == "eth_call").into(), Relaxed);
        devnet.request(method, params)
    });
    let chain = Chain::new(DEVNET, vec![Arc::new(counting)]).expect("a chain");
    let at = client.folder.settings().expect("settings").contracts.vault;
    let block = chain.last_final().expect("a block");
    let vault = Vault::read(&block, at, client.address, &lanes).expect("a vault");
    let used = vault.lanes().filter(|(_, state)| state.reserved.0 > 0);
    assert_eq!(used.map(|(lane, _)| lane).collect::<Vec<_>>(), [reserved]);
    assert_eq!(calls.load(Relaxed), 13);

    // An auction is the longest answer.
    let auction = client
        .folder
        .settings()
        .expect("settings")
        .contracts
        .auction;
    let views =
        (0..200).map(|id| pocketmesh_chain::contracts::PositionAuction::auctionsCall { id });
    assert_eq!(block.call_all(auction, views).expect("answers").len(), 200);
}
