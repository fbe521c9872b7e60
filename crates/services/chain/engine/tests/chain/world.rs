//! The contracts on a bare EVM, and a few actors with tokens.

use alloy_primitives::{Address, TxKind, U256, aliases::U96};
use alloy_sol_types::{SolCall, SolEvent};
use pocketmesh_chain::Tokens;
use pocketmesh_chain::chain::DEVNET;
use pocketmesh_chain::contracts::{
    Contracts, PaymentVault as Vault, ReferralRegistry as Registry, TestToken, Token, revert_reason,
};
use pocketmesh_chain::devnet::machine::{Execution, Machine, Message};
use pocketmesh_chain::key::PaymentKey;
use pocketmesh_chain::voucher::{Domain, SignedVoucher, Voucher};
use std::sync::LazyLock;

pub const ONE: u128 = Tokens::ONE.0;
pub const DAY: u64 = 86_400;
/// What each actor has drawn from the faucet.
pub const DRIP: u128 = 1_000 * ONE;
pub const START: u64 = 1_800_000_000;
pub const ACTORS: usize = 6;
/// It deploys the contracts, and holds no other role.
pub const TREASURY: Address = Address::repeat_byte(0x77);

static KEYS: LazyLock<Vec<PaymentKey>> = LazyLock::new(|| {
    let secrets = (1..).map(|number| [number; 32]).take(ACTORS);
    secrets
        .filter_map(|secret| PaymentKey::from_secret(&secret))
        .collect()
});

pub fn key(actor: usize) -> &'static PaymentKey {
    &KEYS[actor]
}

pub fn address(actor: usize) -> Address {
    key(actor).address()
}

/// An address without a key.
pub fn stranger(number: usize) -> Address {
    Address::from_word(alloy_primitives::keccak256(number.to_be_bytes()))
}

#[derive(Clone)]
pub struct World {
    pub machine: Machine,
    pub at: Contracts,
}

impl World {
    pub fn new() -> Self {
        Self::deploy_on(Machine::new(DEVNET, START))
    }

    /// Deploys a further set of contracts. Each actor gets tokens, and approves all contracts.
    pub fn deploy_on(mut machine: Machine) -> Self {
        let at = Contracts::created_by(TREASURY, machine.account(TREASURY).nonce);
        // The test token on every chain, so that actors can draw from it.
        for code in at.creation_codes(DEVNET, TREASURY) {
            let created = machine.commit(Message::free(TREASURY, TxKind::Create, code));
            assert!(created.expect("valid").is_success);
        }
        let mut world = Self { machine, at };
        for actor in (0..ACTORS).map(address) {
            world.ok(actor, at.token, TestToken::faucetCall);
            for spender in [at.vault, at.packages, at.auction] {
                world.ok(
                    actor,
                    at.token,
                    Token::approveCall {
                        spender,
                        value: U256::MAX,
                    },
                );
            }
            let all = Registry::setApprovalForAllCall {
                operator: at.auction,
                approved: true,
            };
            world.ok(actor, at.registry, all);
        }
        world
    }

    pub fn call(&mut self, from: Address, to: Address, call: impl SolCall) -> Execution {
        let message = Message::free(from, to.into(), call.abi_encode().into());
        self.machine.commit(message).expect("a valid message")
    }

    #[track_caller]
    pub fn ok(&mut self, from: Address, to: Address, call: impl SolCall) -> Execution {
        let execution = self.call(from, to, call);
        assert!(
            execution.is_success,
            "{:?}",
            revert_reason(&execution.output)
        );
        execution
    }

    /// The reason why a call reverts.
    #[track_caller]
    pub fn refused(&mut self, from: Address, to: Address, call: impl SolCall) -> String {
        let execution = self.call(from, to, call);
        assert!(!execution.is_success, "it was accepted");
        revert_reason(&execution.output).unwrap_or_default()
    }

    pub fn view<C: SolCall>(&self, to: Address, call: C) -> C::Return {
        let message = Message::free(Address::ZERO, to.into(), call.abi_encode().into());
        let execution = self
            .machine
            .simulate(message, self.machine.time)
            .expect("valid");
        C::abi_decode_returns(&execution.output).expect("an answer")
    }

    pub fn balance(&self, account: Address) -> u128 {
        self.view(self.at.token, Token::balanceOfCall { account })
            .to()
    }

    pub fn deposit(&mut self, client: usize, amount: u128) {
        self.ok(
            address(client),
            self.at.vault,
            Vault::depositCall {
                amount: U96::from(amount),
            },
        );
    }

    pub fn reserve(&mut self, client: usize, payee: Address, amount: u128) {
        let call = Vault::reserveCall {
            payee,
            lane: 0,
            amount: U96::from(amount),
        };
        self.ok(address(client), self.at.vault, call);
    }

    /// Registers a position and links it. Returns its id.
    pub fn join_tree(&mut self, owner: Address, parent: u32) -> u32 {
        self.ok(owner, self.at.registry, Registry::registerCall { parent });
        let id = self.view(self.at.registry, Registry::countCall);
        self.ok(owner, self.at.registry, Registry::linkCall { id });
        id
    }

    pub fn sign(&self, signer: usize, voucher: Voucher) -> SignedVoucher {
        let domain = Domain {
            chain_id: self.machine.chain_id,
            vault: self.at.vault,
        };
        SignedVoucher::new(voucher, domain, key(signer))
    }

    /// A voucher on lane 0 that its client has signed.
    pub fn promise(&self, client: usize, payee: Address, cumulative: u128) -> SignedVoucher {
        self.sign(client, voucher(client, payee, cumulative))
    }

    pub fn cash(&mut self, signed: &SignedVoucher) -> Execution {
        let SignedVoucher { voucher, signature } = signed.clone();
        self.call(
            stranger(0),
            self.at.vault,
            Vault::cashCall { voucher, signature },
        )
    }

    pub fn cash_many(&mut self, all: &[SignedVoucher]) -> Execution {
        let (vouchers, signatures) = all
            .iter()
            .cloned()
            .map(|one| (one.voucher, one.signature))
            .unzip();
        self.ok(
            stranger(0),
            self.at.vault,
            Vault::cashManyCall {
                vouchers,
                signatures,
            },
        )
    }
}

pub fn voucher(client: usize, payee: Address, cumulative: u128) -> Voucher {
    Voucher {
        client: address(client),
        payee,
        lane: 0,
        cumulative,
        receiptsRoot: alloy_primitives::keccak256(cumulative.to_be_bytes()),
    }
}

/// The events of one kind.
pub fn events<E: SolEvent>(execution: &Execution) -> Vec<E> {
    let logs = execution.logs.iter();
    logs.filter_map(|log| E::decode_log_data(&log.data).ok())
        .collect()
}

/// What the payee keeps of whole tokens.
pub fn net(gross: u128) -> u128 {
    gross / 100 * 92
}
