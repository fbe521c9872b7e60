//! What drivers sign, count as secured and cash, also when clients and endpoints cheat.

use crate::mesh::{Mesh, Played, milli, mine};
use alloy_sol_types::SolCall;
use pocketmesh_chain::Tokens;
use pocketmesh_chain::binding::Binding;
use pocketmesh_chain::chain::{Chain, ChainError, DEVNET, MAINNET, TESTNET};
use pocketmesh_chain::contracts::FeeSplitter::{announceGrantCall, payGrantCall};
use pocketmesh_chain::contracts::{PACKAGES_DISCLOSURE, hash_of};
use pocketmesh_chain::devnet::Devnet;
use pocketmesh_chain::driver::ADVANCE;
use pocketmesh_chain::folder::{FolderError, Settings};
use pocketmesh_chain::rpc::{Endpoint, RpcError};
use pocketmesh_chain::voucher::Domain;
use pocketmesh_chain::wallet::{Action, Wallet, WalletError};
use pocketmesh_ledger::driver::{Embedded, WithVault};
use pocketmesh_ledger::priority::{Credit, is_covered};
use pocketmesh_types::Credits;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

/// Worth four times its gas, so it waits for a reason to be cashed.
const SMALL: Tokens = Tokens(22_000_000_000_000);
const NO_TRUST: Embedded = Embedded {
    base: Credits(0),
    per_mille: 0,
    max: Credits(0),
};

#[test]
fn a_voucher_is_cashed_at_twenty_times_its_gas_or_after_a_day_and_dust_never() {
    let mut mesh = Mesh::new(DEVNET, 4, milli(100));
    mesh.work(0, 1, milli(1));
    mesh.work(0, 2, SMALL);
    mesh.work(0, 3, Tokens(1_000));
    mesh.run(3);
    assert_eq!(
        [1, 2, 3].map(|peer| mesh.earned(peer)),
        [milli(1), Tokens(0), Tokens(0)]
    );
    mesh.now += 86_400;
    mesh.run(2);
    assert_eq!([2, 3].map(|peer| mesh.earned(peer)), [SMALL, Tokens(0)]);
    assert_eq!([1, 2, 3].map(|peer| mesh.transactions(peer)), [1, 1, 0]);
    assert_eq!(mesh.standing(0, 2).owed_by_us, Credits(0));
}

#[test]
fn a_tower_cashes_for_a_payee_that_is_away_when_the_client_withdraws() {
    let mut mesh = Mesh::new(DEVNET, 4, milli(100));
    let [_, payee, _, tower] = [0, 1, 2, 3].map(|peer| mesh.peers[peer].id);
    for peer in [1, 2] {
        mesh.change_settings(peer, |settings| settings.towers = vec![tower]);
        mesh.work(0, peer, SMALL);
    }
    mesh.change_settings(3, |settings| settings.watch_for = vec![payee]);
    mesh.run(3);
    mesh.peers[1].is_online = false;
    mesh.peers[2].is_online = false;
    mesh.act(
        0,
        Action::Withdraw {
            amount: Some(milli(100)),
        },
    );
    mesh.run(4);
    assert_eq!(
        [1, 2].map(|peer| mesh.earned(peer)),
        [SMALL, Tokens(0)],
        "it watches for one"
    );
    mesh.peers[1].is_online = true;
    mesh.run(1);
    assert_eq!(
        (mesh.standing(1, 0).settled, mesh.transactions(1)),
        (Credits(SMALL.0), 0)
    );
}

#[test]
fn only_a_reserve_for_us_is_secured_and_only_as_far_as_the_client_has_signed() {
    let mut mesh = Mesh::new(DEVNET, 3, milli(100));
    mesh.change_settings(1, |settings| settings.tokens_per_coin = 1e3);
    mesh.reserve(1, milli(10));
    mesh.run(1);
    assert_eq!([1, 2].map(|peer| mesh.secured(peer)), [ADVANCE, Tokens(0)]);
    mesh.work(0, 1, milli(2));
    mesh.run(2);
    assert_eq!(mesh.secured(1), [milli(2), ADVANCE].into_iter().sum());
    mesh.act(
        0,
        Action::Release {
            peer: mesh.peers[1].id,
        },
    );
    mesh.run(1);
    assert_eq!(mesh.secured(1), Tokens(0));
}

#[test]
fn a_client_that_promises_ten_times_its_deposit_costs_each_payee_at_most_its_line() {
    let line = milli(9);
    let mut mesh = Mesh::new(DEVNET, 101, milli(100));
    (1..=100).for_each(|payee| mesh.reserve(payee, milli(1)));
    for _ in 0..12 {
        mesh.run(1);
        for payee in 1..=100 {
            let secured = Credits(mesh.secured(payee).0 + line.0);
            let credit = Credit {
                secured,
                ..Credit::default()
            };
            if is_covered(&mesh.standing(payee, 0), credit, Credits(milli(1).0)) {
                mesh.work(0, payee, milli(1));
            }
        }
    }
    mesh.run(3);
    for payee in 1..=100 {
        let standing = mesh.standing(payee, 0);
        assert_eq!(
            (standing.received.0, standing.owes_us.0),
            (milli(10).0, line.0)
        );
        assert_eq!(mesh.earned(payee), milli(1));
    }
}

#[test]
fn a_grant_leaves_the_commons_and_no_other_row_of_the_report() {
    let mut mesh = Mesh::new(DEVNET, 2, milli(100));
    mesh.work(0, 1, milli(10));
    mesh.run(3);
    let report = || {
        let wallet = mesh.wallet(0);
        let report = wallet.report(&wallet.events(Duration::MAX, drop));
        report.expect("a report")
    };
    let before = report();

    let chain = Chain::new(DEVNET, vec![mesh.devnet.clone()]).expect("a chain");
    let splitter = mesh.wallet(0).settings().contracts.splitter;
    let as_treasury = |input: Vec<u8>| {
        let sent = chain.send(crate::world::key(0), splitter.into(), input.into());
        chain.wait(&sent.expect("sent")).expect("final");
    };
    let purpose = hash_of("a purpose");
    let to = mesh.peers[1].address;
    let units = before.commons.units();
    as_treasury(announceGrantCall { purpose, to, units }.abi_encode());
    (mesh
        .devnet
        .request("evm_increaseTime", json!([7 * 86_400 + 1])))
    .expect("a week later");
    as_treasury(payGrantCall { purpose }.abi_encode());

    let after = report();
    assert!(units > 0);
    assert_eq!((after.commons, after.waiting), (Tokens(0), before.waiting));
}

#[test]
fn mutual_debts_are_set_off_even_after_a_voucher_was_signed() {
    let mut mesh = Mesh::new(DEVNET, 2, milli(100));
    mesh.deposit(1, milli(100));
    mesh.work(0, 1, milli(10));
    mesh.work(1, 0, milli(3));
    mesh.run(3);
    assert_eq!([0, 1].map(|peer| mesh.earned(peer)), [Tokens(0), milli(7)]);

    // Peer 1 holds a voucher for 5 when it starts to owe 2, and cashes all of it.
    mesh.change_settings(1, |settings| settings.tokens_per_coin = 1e6);
    mesh.work(0, 1, milli(5));
    mesh.run(3);
    let vault = WithVault {
        credit: NO_TRUST,
        backings: mesh.peers[0].backings.clone(),
    };
    let signed_away = vault.signed_away(&mesh.peers[1].id, &mesh.standing(0, 1));
    assert_eq!(
        signed_away.0,
        milli(5).0,
        "so the 5 cover no work for peer 1"
    );
    mesh.work(1, 0, milli(2));
    mesh.act(1, Action::Cash);
    mesh.run(4);
    assert_eq!([0, 1].map(|peer| mesh.earned(peer)), [milli(2), milli(12)]);
    for standing in [mesh.standing(0, 1), mesh.standing(1, 0)] {
        assert_eq!([standing.owes_us, standing.owed_by_us], [Credits(0); 2]);
    }
}

#[test]
fn a_payee_with_a_new_address_is_not_paid_again() {
    for loses_book in [false, true] {
        let mut mesh = Mesh::new(DEVNET, 2, milli(100));
        mesh.work(0, 1, milli(10));
        mesh.run(4);
        let settings = mesh.peers[1].folder.settings().expect("settings");
        std::fs::remove_dir_all(mesh.dir.path().join("1/chain")).expect("removed");
        mesh.peers[1]
            .folder
            .join(&[1; 32], &settings)
            .expect("joined");
        if loses_book {
            std::fs::remove_file(mesh.dir.path().join("0/chain/vouchers.json")).expect("removed");
            std::fs::remove_dir_all(mesh.dir.path().join("0/chain/payees")).expect("removed");
        }
        mesh.peers.iter_mut().for_each(|peer| peer.restart());
        mesh.run(5);
        assert!(mesh.wallet(1).funds().expect("funds").vouchers.is_empty());
        assert_eq!(mesh.wallet(0).funds().expect("funds").deposited, milli(90));
    }
}

#[test]
fn a_binding_needs_both_signatures_and_its_own_vault() {
    let domain = Domain {
        chain_id: TESTNET,
        vault: crate::world::stranger(1),
    };
    let [ours, theirs] =
        [0, 1].map(|one| Binding::new(&[one as u8; 32], crate::world::key(one), domain));
    assert!(
        ours.is_valid(domain)
            && !ours.is_valid(Domain {
                chain_id: MAINNET,
                ..domain
            })
    );
    for field in ["peer", "address", "by_peer", "by_address"] {
        let mut forged = json!(ours);
        forged[field] = json!(theirs)[field].clone();
        assert!(
            !serde_json::from_value::<Binding>(forged)
                .expect("a binding")
                .is_valid(domain)
        );
    }
}

#[test]
fn a_reorg_of_twelve_blocks_changes_no_book() {
    let mut mesh = Mesh::new(TESTNET, 2, milli(100));
    mesh.work(0, 1, milli(10));
    mesh.run(2);
    mine(&mesh.devnet, 11);
    mesh.run(2);
    assert_eq!(
        (mesh.transactions(1), mesh.standing(1, 0).settled),
        (1, Credits(0))
    );
    mesh.devnet
        .request("anvil_rollback", json!([12]))
        .expect("a reorg");
    assert_eq!(mesh.transactions(1), 0);
    mine(&mesh.devnet, 13);
    mesh.run(2);
    mine(&mesh.devnet, 15);
    mesh.run(2);
    assert_eq!(
        (mesh.earned(1), mesh.standing(1, 0).settled),
        (milli(10), Credits(milli(10).0))
    );
}

/// Changes the honest answer to a method.
type Lie = fn(&str, Value) -> Option<Value>;

fn with(mut answer: Value, field: &str, value: Value) -> Option<Value> {
    answer
        .get_mut(field)
        .into_iter()
        .for_each(|old| *old = value.clone());
    Some(answer)
}

fn lie_at(mesh: &mut Mesh, endpoint: usize, lie: Lie) {
    let devnet = Arc::clone(&mesh.devnet);
    mesh.endpoints[endpoint] = Arc::new(Played(move |method: &str, params| {
        lie(method, devnet.request(method, params)?).ok_or(RpcError::new("it is down"))
    }));
    mesh.peers.iter_mut().for_each(|peer| peer.restart());
}

#[test]
fn an_endpoint_that_lies_secures_nothing_and_cannot_hide_a_withdrawal() {
    let lies: [Lie; 5] = [
        |method, answer| {
            Some(if method == "eth_call" {
                json!("0x")
            } else {
                answer
            })
        },
        |_, answer| with(answer, "number", json!("0x1")),
        |_, answer| with(answer, "number", json!("0xffffffffffffffff")),
        |_, answer| with(answer, "hash", json!(hash_of("a fork"))),
        |_, _| None,
    ];
    for (number, lie) in lies.into_iter().enumerate() {
        let mut mesh = Mesh::new(TESTNET, 2, milli(100));
        mesh.reserve(1, milli(10));
        mesh.work(0, 1, SMALL);
        mesh.run(3);
        assert!(mesh.secured(1) > SMALL);
        lie_at(&mut mesh, number % 2, lie);
        mesh.run(1);
        assert!(
            mesh.peers[1].problem.is_some() && mesh.secured(1) == Tokens(0),
            "lie {number}"
        );
        mesh.act(
            0,
            Action::Release {
                peer: mesh.peers[1].id,
            },
        );
        mesh.run(25);
        mine(&mesh.devnet, 15);
        mesh.run(12);
        assert_eq!(mesh.earned(1), SMALL, "lie {number}");
        assert_eq!(
            mesh.standing(1, 0).settled,
            Credits(0),
            "nothing is booked on hearsay"
        );
    }
}

#[test]
fn an_endpoint_that_only_hinders_cashing_is_bypassed() {
    let lies: [Lie; 2] = [
        |method, answer| (method != "eth_estimateGas").then_some(answer),
        |method, answer| {
            Some(if method == "eth_gasPrice" {
                json!("0x12a05f200")
            } else {
                answer
            })
        },
    ];
    for lie in lies {
        let mut mesh = Mesh::new(TESTNET, 2, milli(100));
        lie_at(&mut mesh, 0, lie);
        mesh.work(0, 1, milli(1));
        mesh.run(6);
        mine(&mesh.devnet, 15);
        assert_eq!(mesh.earned(1), milli(1));
    }
}

#[test]
fn a_payee_without_gas_or_tower_counts_nothing_as_secured() {
    let mut mesh = Mesh::new(DEVNET, 2, milli(100));
    mesh.reserve(1, milli(10));
    mesh.devnet
        .request("anvil_setBalance", json!([mesh.peers[1].address, "0x0"]))
        .expect("set");
    mesh.work(0, 1, milli(1));
    mesh.run(3);
    assert_eq!(mesh.secured(1), Tokens(0));
    assert!(
        mesh.peers[1]
            .problem
            .as_ref()
            .is_some_and(|problem| problem.contains("pays for gas"))
    );
}

#[test]
fn a_transaction_whose_receipt_is_late_is_not_taken_for_replaced() {
    let (devnet, asked) = (Devnet::new(DEVNET), AtomicU32::new(0));
    let slow = Played(move |method: &str, params| match method {
        "eth_getTransactionReceipt" if asked.fetch_add(1, Relaxed) < 3 => Ok(Value::Null),
        _ => devnet.request(method, params),
    });
    let chain = Chain::new(DEVNET, vec![Arc::new(slow)]).expect("a chain");
    let key = crate::world::key(0);
    chain.fund(key.address()).expect("funded");
    let sent = chain.send(key, key.address().into(), Default::default());
    chain.wait(&sent.expect("sent")).expect("final");
}

#[test]
fn a_transaction_whose_nonce_another_has_used_is_reported_as_replaced() {
    let devnet = Arc::new(Devnet::new(DEVNET));
    let chain = Chain::new(DEVNET, vec![devnet.clone()]).expect("a chain");
    let losing = Played(move |method: &str, params| match method {
        "eth_sendRawTransaction" => Ok(Value::Null),
        _ => devnet.request(method, params),
    });
    let losing = Chain::new(DEVNET, vec![Arc::new(losing)]).expect("a chain");
    let key = crate::world::key(0);
    chain.fund(key.address()).expect("funded");
    let [lost, _] = [(&losing, 1), (&chain, 2)].map(|(via, byte)| {
        via.send(key, key.address().into(), [byte].into())
            .expect("sent")
    });
    assert!(matches!(chain.wait(&lost), Err(ChainError::Replaced(hash)) if hash == lost.hash));
}

#[test]
fn public_chains_need_two_endpoints_that_serve_the_same_chain() {
    let connect = |ids: &[u64]| {
        Chain::connect(
            ids.iter()
                .map(|&id| Arc::new(Devnet::new(id)) as _)
                .collect(),
        )
    };
    assert!(matches!(
        connect(&[MAINNET]),
        Err(ChainError::TooFewEndpoints)
    ));
    assert!(matches!(
        connect(&[MAINNET, TESTNET]),
        Err(ChainError::Disagree(_))
    ));
    assert!(matches!(connect(&[1, 1]), Err(ChainError::Unsupported(1))));
}

#[test]
fn a_folder_keeps_its_vault_and_the_main_chain_sells_nothing_by_default() {
    let mesh = Mesh::new(DEVNET, 1, milli(1));
    let folder = &mesh.peers[0].folder;
    let main = Settings {
        chain_id: MAINNET,
        ..folder.settings().expect("settings")
    };
    assert!(matches!(
        folder.join(&[0; 32], &main),
        Err(FolderError::OtherVault(_))
    ));
    let disclosure = hash_of(PACKAGES_DISCLOSURE);
    for action in [
        Action::BuyPackage {
            years: 1,
            amount: milli(1),
            disclosure,
        },
        Action::Bid {
            auction: 1,
            amount: milli(1),
            disclosure,
        },
        Action::Sell {
            position: 1,
            price: milli(1),
            seconds: 3_600,
        },
    ] {
        let chain = Chain::new(DEVNET, mesh.endpoints.clone()).expect("a chain");
        let wallet = Wallet::open(folder, main.clone(), chain).expect("a wallet");
        assert!(matches!(wallet.act(action), Err(WalletError::Regulated)));
    }
}
