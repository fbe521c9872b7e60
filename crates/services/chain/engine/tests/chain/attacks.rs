//! Attacks on the contracts. Those on a driver are in `drivers.rs`.

use crate::world::{DAY, DRIP, ONE, START, World, address, events, key, net, stranger, voucher};
use alloy_primitives::{
    Address, B256, Signature, U256,
    aliases::{U40, U96},
    hex, uint,
};
use alloy_sol_types::{SolStruct, eip712_domain, sol};
use pocketmesh_chain::contracts::{
    FeeSplitter as Splitter, InvestorPackages as Packages, POSITIONS_DISCLOSURE,
    PaymentVault as Vault, PositionAuction as Auction, ReferralRegistry as Registry, TestToken,
    Token, hash_of,
};
use pocketmesh_chain::devnet::machine::Machine;
use pocketmesh_chain::voucher::{Domain, SignedVoucher};

const THAW: u64 = 900;

#[test]
fn a_voucher_counts_in_one_of_three_vaults_on_one_of_four_chains() {
    let mut vaults = Vec::new();
    for chain_id in [56, 97, 31_337, 1] {
        let mut machine = Machine::new(chain_id, START);
        for _ in 0..3 {
            let mut world = World::deploy_on(machine);
            world.deposit(0, ONE);
            machine = world.machine.clone();
            vaults.push(world);
        }
    }
    assert_eq!(
        vaults[1].at.vault, vaults[4].at.vault,
        "only the chain tells these apart"
    );
    let signed = vaults[4].promise(0, stranger(1), ONE);
    let accepted: Vec<_> = (0..12)
        .filter(|&at| vaults[at].cash(&signed).is_success)
        .collect();
    assert_eq!(accepted, [4]);
}

#[test]
fn a_stale_or_repeated_voucher_pays_nothing() {
    let mut world = World::new();
    world.deposit(0, 10 * ONE);
    let [old, new] = [2, 5].map(|tokens| world.promise(0, stranger(1), tokens * ONE));
    assert!(world.cash(&new).is_success);
    assert!(!world.cash(&new).is_success && !world.cash(&old).is_success);
    assert_eq!(
        events::<Vault::Skipped>(&world.cash_many(&[old, new])).len(),
        2
    );
    assert_eq!(world.balance(stranger(1)), net(5 * ONE));
}

#[test]
fn promising_ten_times_the_deposit_takes_nothing_from_reserves() {
    let mut world = World::new();
    world.deposit(0, 100 * ONE);
    let payees: Vec<_> = (1..=100).map(stranger).collect();
    payees
        .iter()
        .for_each(|&payee| world.reserve(0, payee, ONE / 2));
    let vouchers: Vec<_> = payees
        .iter()
        .map(|&payee| world.promise(0, payee, 10 * ONE))
        .collect();
    vouchers
        .chunks(50)
        .for_each(|batch| _ = world.cash_many(batch));
    assert!(
        payees
            .iter()
            .all(|&payee| world.balance(payee) >= net(ONE / 2))
    );
    assert_eq!(world.balance(world.at.vault), 0);

    // A voucher that has bounced is not used up.
    world.deposit(0, 20 * ONE);
    assert!(events::<Vault::Bounced>(&world.cash(&vouchers[99])).is_empty());
    assert_eq!(world.balance(payees[99]), net(10 * ONE));
}

#[test]
fn a_payee_wins_the_race_against_a_withdrawal() {
    let mut world = World::new();
    let client = address(0);
    let vault = world.at.vault;
    let release = Vault::releaseCall {
        payee: stranger(1),
        lane: 0,
    };
    world.deposit(0, 10 * ONE);
    world.reserve(0, stranger(1), 4 * ONE);
    assert_eq!(
        world.refused(client, vault, Vault::withdrawCall),
        "not requested"
    );
    world.ok(
        client,
        vault,
        Vault::requestWithdrawCall {
            amount: U96::from(6 * ONE),
        },
    );
    world.ok(
        client,
        vault,
        Vault::requestReleaseCall {
            payee: stranger(1),
            lane: 0,
        },
    );
    world.machine.time += THAW - 1;
    assert_eq!(
        world.refused(client, vault, Vault::withdrawCall),
        "still thawing"
    );
    assert_eq!(
        world.refused(client, vault, release.clone()),
        "still thawing"
    );
    world.cash_many(&[
        world.promise(0, stranger(1), 3 * ONE),
        world.promise(0, stranger(2), 5 * ONE),
    ]);
    assert_eq!(
        [1, 2].map(|payee| world.balance(stranger(payee))),
        [net(3 * ONE), net(5 * ONE)]
    );

    // The client gets what is left, although it has asked for more.
    world.machine.time += 1;
    world.ok(client, vault, Vault::withdrawCall);
    world.ok(client, vault, release);
    assert_eq!(
        [world.balance(client), world.balance(vault)],
        [DRIP - 9 * ONE, ONE]
    );
}

#[test]
fn a_receiver_that_reverts_blocks_nobody() {
    let mut world = World::new();
    let at = world.at;
    // It bids and registers first, and only then gets code that always reverts.
    let rude = stranger(7);
    world.ok(rude, at.token, TestToken::faucetCall);
    world.ok(
        rude,
        at.token,
        Token::approveCall {
            spender: at.auction,
            value: U256::MAX,
        },
    );
    let above = world.join_tree(rude, 0);
    let below = world.join_tree(address(1), above);
    for id in [1, 2] {
        let position = world.join_tree(address(2), 0);
        world.ok(
            address(2),
            at.auction,
            Auction::openCall {
                position,
                price: U96::from(ONE),
                duration: 3_600,
            },
        );
        world.ok(rude, at.auction, bid(id, ONE));
    }
    world.machine.set_code(rude, hex!("5f5ffd").into());
    assert!(
        !world
            .call(address(0), rude, TestToken::faucetCall)
            .is_success
    );

    world.deposit(0, 10 * ONE);
    let batch = [rude, Address::ZERO, address(1)].map(|payee| world.promise(0, payee, ONE));
    assert_eq!(events::<Vault::Cashed>(&world.cash_many(&batch)).len(), 2);
    world.ok(
        address(1),
        at.registry,
        Registry::distributeCall { id: below },
    );
    world.ok(address(3), at.auction, bid(1, 2 * ONE));
    world.machine.time += DAY;
    [1, 2]
        .into_iter()
        .for_each(|id| _ = world.ok(address(2), at.auction, Auction::settleCall { id }));
    world.ok(address(2), at.auction, Auction::withdrawRefundCall);
    assert_eq!(world.balance(address(2)), DRIP + 3 * ONE);
}

fn bid(id: u32, amount: u128) -> Auction::bidCall {
    Auction::bidCall {
        id,
        amount: U96::from(amount),
        confirmed: hash_of(POSITIONS_DISCLOSURE),
    }
}

#[test]
fn a_stolen_signer_takes_no_more_than_its_cap_and_nothing_after_its_expiry() {
    let mut world = World::new();
    let thief = stranger(1);
    let stolen = |world: &World, tokens: u128| world.sign(1, voucher(0, thief, tokens * ONE));
    let authorize = |world: &mut World, cap: u128| {
        let until = U40::from(START + DAY);
        let call = Vault::authorizeSignerCall {
            signer: address(1),
            until,
            cap: U96::from(cap),
        };
        world.ok(address(0), world.at.vault, call);
    };
    world.deposit(0, 100 * ONE);
    world.reserve(0, stranger(2), ONE);
    assert!(
        !world.cash(&stolen(&world, 50)).is_success,
        "it is not a signer yet"
    );
    authorize(&mut world, 5 * ONE);
    world.cash_many(&[stolen(&world, 50), stolen(&world, 90)]);
    assert_eq!(world.balance(thief), net(5 * ONE));

    authorize(&mut world, 5 * ONE);
    world.machine.time += DAY;
    world.cash(&stolen(&world, 90));
    assert_eq!(world.balance(thief), net(5 * ONE));

    // Revoking it does not void its vouchers against a reserve.
    authorize(&mut world, 0);
    world.cash(&world.sign(1, voucher(0, stranger(2), 9 * ONE)));
    assert_eq!(world.balance(stranger(2)), net(ONE));
}

#[test]
fn the_vault_and_the_driver_refuse_the_same_malleable_signatures() {
    const ORDER: U256 =
        uint!(0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141_U256);
    let mut world = World::new();
    world.deposit(0, ONE);
    let domain = Domain {
        chain_id: world.machine.chain_id,
        vault: world.at.vault,
    };
    let good = world.promise(0, stranger(1), ONE);
    let parsed = Signature::from_raw(&good.signature).expect("a signature");
    let forms: [&[u8]; 6] = [
        &Signature::new(parsed.r(), ORDER - parsed.s(), !parsed.v()).as_bytes(),
        &parsed.as_erc2098(),
        &[&good.signature[..64], &[u8::from(parsed.v())]].concat(),
        &[&good.signature[..], &[0]].concat(),
        &[0; 65],
        &[],
    ];
    for form in forms {
        let changed = SignedVoucher {
            signature: form.to_vec().into(),
            ..good.clone()
        };
        assert!(
            !changed.is_valid(domain) && !world.cash(&changed).is_success,
            "{form:?}"
        );
    }
    assert!(good.is_valid(domain) && world.cash(&good).is_success);
}

#[test]
fn only_the_contracts_move_the_pools_and_no_purchase_skips_its_disclosure() {
    let mut world = World::new();
    let at = world.at;
    let me = address(0);
    let refusals = [
        world.refused(
            me,
            at.splitter,
            Splitter::onFeeCall {
                payee: me,
                fee: 1,
                net: 1,
            },
        ),
        world.refused(
            me,
            at.splitter,
            Splitter::payReferralCall { to: me, units: 0 },
        ),
        world.refused(me, at.splitter, Splitter::forfeitReferralCall { units: 0 }),
        world.refused(
            me,
            at.splitter,
            Splitter::drainInvestorPoolCall { hasHolders: false },
        ),
        world.refused(
            me,
            at.splitter,
            Splitter::announceGrantCall {
                purpose: B256::ZERO,
                to: me,
                units: 0,
            },
        ),
        world.refused(
            me,
            at.registry,
            Registry::accrueCall {
                payee: me,
                share: 1,
                work: 1,
            },
        ),
    ];
    assert_eq!(refusals, ["not allowed"; 6]);
    let confirmed = B256::ZERO;
    let buy = Packages::buyCall {
        term: 1,
        principal: 1,
        confirmed,
    };
    assert_eq!(world.refused(me, at.packages, buy), "other disclosure");
    assert_eq!(
        world.refused(
            me,
            at.auction,
            Auction::bidCall {
                confirmed,
                ..bid(1, 1)
            }
        ),
        "other disclosure"
    );
}

sol! {
    struct Permit {
        address owner; address spender; uint256 value; uint256 nonce; uint256 deadline;
    }
    struct TransferWithAuthorization {
        address from; address to; uint256 value; uint256 validAfter; uint256 validBefore;
        bytes32 nonce;
    }
}

#[test]
fn the_token_has_no_owner_a_capped_faucet_and_signatures_that_count_once() {
    let mut world = World::new();
    let token = world.at.token;
    assert_eq!(world.view(token, Token::getOwnerCall), Address::ZERO);
    assert_eq!(
        world.refused(address(0), token, TestToken::faucetCall),
        "already drawn today"
    );

    let domain = eip712_domain! {
        name: "pocketmesh (testnet)",
        version: "1",
        chain_id: 31_337,
        verifying_contract: token,
    };
    let sign = |hash| {
        let signature = key(0).sign(hash);
        (
            signature.v_byte(),
            B256::from(signature.r()),
            B256::from(signature.s()),
        )
    };
    let from = address(0);
    let to = stranger(1);
    let value = U256::from(ONE);
    let deadline = U256::from(START + 1);
    let permit = Permit {
        owner: from,
        spender: to,
        value,
        nonce: U256::ZERO,
        deadline,
    };
    let (v, r, s) = sign(permit.eip712_signing_hash(&domain));
    let permit = Token::permitCall {
        owner: from,
        spender: to,
        value,
        deadline,
        v,
        r,
        s,
    };
    assert!(
        world.call(to, token, permit.clone()).is_success
            && !world.call(to, token, permit).is_success
    );

    let order = TransferWithAuthorization {
        from,
        to,
        value,
        validAfter: U256::ZERO,
        validBefore: deadline,
        nonce: B256::ZERO,
    };
    let (v, r, s) = sign(order.eip712_signing_hash(&domain));
    let order = Token::transferWithAuthorizationCall {
        from,
        to,
        value,
        validAfter: U256::ZERO,
        validBefore: deadline,
        nonce: B256::ZERO,
        v,
        r,
        s,
    };
    assert!(
        world.call(to, token, order.clone()).is_success && !world.call(to, token, order).is_success
    );
    assert_eq!(world.balance(to), ONE);
}
