//! The chain of a testnet, and earnings that pay at a third peer.

use crate::mesh::{Fuse, Mesh, milli};
use crate::world::key;
use pocketmesh_chain::Tokens;
use pocketmesh_chain::chain::{Chain, DEVNET, TESTNET};
use pocketmesh_chain::contracts::Contracts;
use pocketmesh_chain::devnet::Devnet;
use pocketmesh_chain::rpc::Endpoint;
use pocketmesh_chain::wallet::{Action, WalletError};
use pocketmesh_types::Credits;
use serde_json::json;
use std::{fs::OpenOptions, io::Write};

#[test]
fn a_lasting_chain_has_the_same_blocks_after_a_crash_and_cannot_be_steered() {
    let folder = tempfile::tempdir().unwrap();
    let newest = |devnet: &Devnet| {
        devnet
            .request("eth_getBlockByNumber", json!(["latest", false]))
            .unwrap()
    };
    let (devnet, vault) = Devnet::lasting(folder.path()).unwrap();
    assert!(Devnet::lasting(folder.path()).is_err(), "it is in use");
    for method in ["evm_mine", "evm_increaseTime", "anvil_rollback"] {
        assert!(devnet.request(method, json!([1])).is_err(), "{method}");
    }
    let address = key(1).address();
    for _ in 0..2 {
        devnet
            .request("anvil_setBalance", json!([address, "0x0"]))
            .unwrap();
    }
    let before = newest(&devnet);
    drop(devnet);

    let file = OpenOptions::new()
        .append(true)
        .open(folder.path().join("blocks.jsonl"));
    file.unwrap().write_all(b"{\"time\":1").unwrap();
    let (devnet, again) = Devnet::lasting(folder.path()).unwrap();
    assert_eq!((again, newest(&devnet)), (vault, before));
    let chain = Chain::new(DEVNET, vec![devnet]).unwrap();
    assert_eq!(
        Tokens::from(chain.head().unwrap().coins(address).unwrap()),
        Tokens::ONE
    );
    Contracts::of_vault(&chain, vault)
        .unwrap()
        .check_code(&chain)
        .unwrap();
    chain.fund(key(2).address()).unwrap();
    drop(chain);
    Devnet::lasting(folder.path()).unwrap();
}

/// A consumer pays a provider, which pays a third peer. Returns the number of points.
fn pass_on(dies_at: Option<usize>) -> usize {
    let mut mesh = Mesh::new(DEVNET, 3, milli(100));
    mesh.change_settings(1, |settings| settings.auto_deposit = true);
    *mesh.fuse.lock() = Fuse {
        passed: 0,
        blows_at: dies_at,
    };
    mesh.work(0, 1, milli(50));
    mesh.work(1, 2, milli(40));
    mesh.run(7);
    let points = mesh.fuse.lock().passed;
    mesh.run(5);
    // The vault keeps 8 % of each payment.
    let funds = mesh.wallet(1).funds().expect("funds");
    assert_eq!(
        [funds.balance, funds.deposited],
        [milli(0), milli(6)],
        "{dies_at:?}"
    );
    assert_eq!(mesh.earned(2), milli(40), "{dies_at:?}");
    let booked = [
        mesh.standing(2, 1).settled,
        mesh.standing(1, 2).settled_by_us,
    ];
    assert_eq!(booked, [Credits(milli(40).0); 2], "{dies_at:?}");
    points
}

#[test]
fn earnings_pay_at_a_third_peer_wherever_a_daemon_dies() {
    let points = pass_on(None);
    (1..=points).for_each(|point| _ = pass_on(Some(point)));
}

#[test]
fn earnings_stay_in_the_wallet_unless_the_owner_says_otherwise() {
    let mut mesh = Mesh::new(TESTNET, 2, milli(100));
    mesh.work(0, 1, milli(50));
    let run = |mesh: &mut Mesh| {
        for _ in 0..8 {
            mesh.run(1);
            crate::mesh::mine(&mesh.devnet, 16);
        }
        let funds = mesh.wallet(1).funds().unwrap();
        [funds.balance, funds.deposited]
    };
    assert_eq!(run(&mut mesh), [milli(46), milli(0)]);
    mesh.change_settings(1, |settings| settings.auto_deposit = true);
    assert_eq!(run(&mut mesh), [milli(0), milli(46)]);
    let amount = Some(milli(1));
    let refused = mesh.wallet(1).act(Action::Withdraw { amount });
    assert!(matches!(refused, Err(WalletError::AutoDeposit)));
}
