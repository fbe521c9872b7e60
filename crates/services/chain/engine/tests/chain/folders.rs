//! What a peer checks before it joins, and what happens when files of its folder are lost or old.

use crate::mesh::{Mesh, Played, milli, mine};
use crate::world::{key, stranger};
use alloy_primitives::{Address, Bytes, TxKind};
use pocketmesh_chain::Tokens;
use pocketmesh_chain::chain::{Chain, ChainError, DEVNET, MAINNET, TESTNET};
use pocketmesh_chain::contracts::Contracts;
use pocketmesh_chain::devnet::{Devnet, Limits};
use pocketmesh_chain::driver::book::Book;
use pocketmesh_chain::rpc::Endpoint;
use pocketmesh_chain::wallet::Action;
use serde_json::Value;
use std::time::Duration;
use std::{fs, path::PathBuf, sync::Arc};

/// Deploys the contracts after `change` has had their creation codes, and joins them much later.
fn join(chain_id: u64, change: impl FnOnce(&mut [Bytes; 6])) -> Result<(), ChainError> {
    let devnet = Arc::new(Devnet::new(chain_id));
    let node = Arc::clone(&devnet);
    let miner: Arc<dyn Endpoint> = Arc::new(Played(move |method: &str, params| {
        let result = node.request(method, params)?;
        if method == "eth_sendRawTransaction" {
            mine(&node, 15);
        }
        Ok(result)
    }));
    let chain = Chain::new(chain_id, vec![miner.clone(), miner])?;
    chain.fund(key(0).address())?;
    let at = Contracts::created_by(key(0).address(), 0);
    let mut codes = at.creation_codes(chain_id, stranger(1));
    change(&mut codes);
    for code in codes {
        chain.wait(&chain.send(key(0), TxKind::Create, code)?)?;
    }
    mine(&devnet, 200);
    devnet.limit(Limits {
        history: Some(40),
        no_logs: true,
        ..Limits::default()
    });
    for no_vault in [at.token, stranger(2)] {
        let found = Contracts::of_vault(&chain, no_vault);
        assert!(matches!(found, Err(ChainError::NoContract(_))));
    }
    Contracts::of_vault(&chain, at.vault)?.check_code(&chain)
}

#[test]
fn our_own_contracts_are_joined_on_every_chain_without_history() {
    for chain_id in [DEVNET, TESTNET, MAINNET] {
        join(chain_id, |_| {}).expect("joined");
    }
}

#[test]
fn contracts_with_other_code_or_terms_are_refused() {
    let at = Contracts::created_by(key(0).address(), 0);
    let refused = |joined| match joined {
        Err(ChainError::OtherCode(address)) => address,
        _ => Address::ZERO,
    };
    // On the main chain: a token with a faucet, and a thaw of 15 minutes.
    for number in [0, 1] {
        let other = at.creation_codes(DEVNET, stranger(1))[number].clone();
        let joined = join(MAINNET, |codes| codes[number] = other);
        assert_eq!(refused(joined), at.all()[number]);
    }
    let swapped = join(DEVNET, |codes| codes.swap(3, 5));
    assert_eq!(refused(swapped), at.packages);
}

fn file(mesh: &Mesh, peer: usize, name: &str) -> PathBuf {
    mesh.dir.path().join(format!("{peer}/chain/{name}"))
}

/// Peer 1 puts its voucher aside, shows a new address, and cashes what it gets there. Then it
/// cashes the old voucher. Returns what is left of the client's deposit.
fn cash_at_two_addresses(mesh: &mut Mesh) -> Tokens {
    let folder = mesh.peers[1].folder.clone();
    let settings = folder.settings().expect("settings");
    let chain = Chain::new(DEVNET, vec![mesh.devnet.clone()]).expect("a chain");
    let [current, aside] = ["1/chain", "aside"].map(|name| mesh.dir.path().join(name));
    fs::rename(&current, &aside).expect("moved");
    folder.join(&[1; 32], &settings).expect("joined");
    let address = folder.key().expect("a key").address();
    chain.fund(address).expect("gas");
    mesh.peers.iter_mut().for_each(|peer| peer.restart());
    mesh.run(5);
    mesh.act(1, Action::Cash);
    fs::remove_dir_all(&current).expect("removed");
    fs::rename(&aside, &current).expect("moved");
    mesh.act(1, Action::Cash);
    mesh.wallet(0).funds().expect("funds").deposited
}

/// Peer 1 holds a voucher for 10 that it does not cash. Returns the client's book from before.
fn promise(mesh: &mut Mesh) -> Vec<u8> {
    let backup = fs::read(file(mesh, 0, "vouchers.json")).expect("a book");
    mesh.change_settings(1, |settings| settings.tokens_per_coin = 1e6);
    mesh.work(0, 1, milli(10));
    mesh.run(3);
    backup
}

#[test]
fn a_lost_or_old_book_pays_no_uncashed_debt_again() {
    for is_lost in [true, false] {
        let mut mesh = Mesh::new(DEVNET, 2, milli(100));
        let backup = promise(&mut mesh);
        let book = file(&mesh, 0, "vouchers.json");
        let changed = if is_lost {
            fs::remove_file(book)
        } else {
            fs::write(book, backup)
        };
        changed.expect("changed");
        assert_eq!(cash_at_two_addresses(&mut mesh), milli(90));

        mesh.peers[1].restart();
        mesh.work(0, 1, milli(5));
        mesh.run(3);
        mesh.act(1, Action::Cash);
        assert_eq!(mesh.earned(1), milli(15), "new work is paid as before");
    }
}

#[test]
fn an_address_is_fixed_with_the_first_debt_and_so_is_in_every_later_backup() {
    // Peer 1 has no deposit, and so signs nothing.
    let mut mesh = Mesh::new(DEVNET, 3, milli(100));
    mesh.work(1, 2, milli(10));
    mesh.run(2);
    fs::remove_file(file(&mesh, 1, "vouchers.json")).expect("removed");
    let book = Book::load(&mesh.peers[1].folder).expect("a book");
    let payee = &mesh.peers[2];
    assert_eq!(
        book.peers().collect::<Vec<_>>(),
        [(payee.id, payee.address)]
    );
    assert!(mesh.wallet(2).funds().expect("funds").vouchers.is_empty());
}

#[test]
fn the_key_and_the_settings_may_be_saved_by_an_editor_of_windows() {
    let mesh = Mesh::new(DEVNET, 2, milli(100));
    let folder = &mesh.peers[0].folder;
    let read = || {
        let settings = folder.settings().expect("settings");
        (folder.key().expect("a key").address(), settings.domain())
    };
    let before = read();
    for name in ["payment.key", "settings.toml"] {
        let path = file(&mesh, 0, name);
        let text = fs::read_to_string(&path).expect("text");
        let text = format!("\u{feff}{text}\n").replace('\n', "\r\n");
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(path, bytes).expect("saved");
    }
    assert_eq!(read(), before);
}

#[test]
fn a_reserve_is_found_again_after_a_damaged_book_was_moved_away() {
    let mesh = Mesh::new(DEVNET, 2, milli(100));
    mesh.reserve(1, milli(10));
    let book = file(&mesh, 0, "vouchers.json");
    fs::write(&book, "{\"peers\":").expect("damaged");
    let error = Book::load(&mesh.peers[0].folder).expect_err("damaged");
    assert!(error.to_string().contains("vouchers.json is damaged"));
    fs::remove_file(book).expect("removed");
    let peer = mesh.peers[1].id;
    mesh.act(0, Action::Release { peer });
    let reserves = mesh.wallet(0).funds().expect("funds").reserves;
    assert!(reserves[0].amount == milli(10) && reserves[0].release_at.is_some());
}

#[test]
fn a_folder_of_the_last_release_keeps_its_events_and_gets_its_payees_fixed() {
    let mut mesh = Mesh::new(DEVNET, 2, milli(100));
    promise(&mut mesh);
    let known = mesh.wallet(0).events(Duration::MAX, drop).logs().len();
    let path = file(&mesh, 0, "events.json");
    let mut events: Value = serde_json::from_slice(&fs::read(&path).expect("read")).expect("JSON");
    events.as_object_mut().expect("fields").remove("dropped");
    fs::write(path, events.to_string()).expect("written");
    fs::remove_dir_all(file(&mesh, 0, "payees")).expect("removed");
    mesh.devnet.limit(Limits {
        no_logs: true,
        ..Limits::default()
    });

    mesh.peers[0].restart();
    mesh.run(1);
    let kept = mesh.wallet(0).events(Duration::MAX, drop).logs().len();
    assert!(known > 0 && kept == known);
    fs::remove_file(file(&mesh, 0, "vouchers.json")).expect("removed");
    assert_eq!(cash_at_two_addresses(&mut mesh), milli(90));
}
