//! The contracts in `contracts/`, as their committed artifacts declare them.
//! specs/protocol/chain.md §1.

use crate::chain::{Chain, ChainError, MAINNET, TESTNET};
use crate::devnet::machine::{Machine, Message};
use crate::key::PaymentKey;
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, keccak256};
use alloy_sol_types::{SolConstructor, sol};
use serde::{Deserialize, Serialize};

sol!(
    #[sol(all_derives)]
    Token,
    "contracts/artifacts/Token.json"
);
sol!(
    #[sol(all_derives)]
    TestToken,
    "contracts/artifacts/TestToken.json"
);
sol!(
    #[sol(all_derives)]
    #[derive(Serialize, Deserialize)]
    PaymentVault,
    "contracts/artifacts/PaymentVault.json"
);
sol!(
    #[sol(all_derives)]
    FeeSplitter,
    "contracts/artifacts/FeeSplitter.json"
);
sol!(
    #[sol(all_derives)]
    InvestorPackages,
    "contracts/artifacts/InvestorPackages.json"
);
sol!(
    #[sol(all_derives)]
    ReferralRegistry,
    "contracts/artifacts/ReferralRegistry.json"
);
sol!(
    #[sol(all_derives)]
    PositionAuction,
    "contracts/artifacts/PositionAuction.json"
);
sol!(Views, "contracts/artifacts/Views.json");

/// What a person must have read before buying a package.
pub const PACKAGES_DISCLOSURE: &str = include_str!("../disclosures/packages.txt");
/// What a person must have read before bidding for a position.
pub const POSITIONS_DISCLOSURE: &str = include_str!("../disclosures/positions.txt");
/// The fee on each cashed voucher, in basis points.
pub const FEE_BPS: u64 = 800;

/// The addresses of one set of contracts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contracts {
    pub token: Address,
    pub vault: Address,
    pub splitter: Address,
    pub packages: Address,
    pub registry: Address,
    pub auction: Address,
}

impl Contracts {
    /// Finds the others from the vault.
    pub fn of_vault(chain: &Chain, vault: Address) -> Result<Self, ChainError> {
        let block = chain.last_final()?;
        let splitter = block.call(vault, PaymentVault::splitterCall)?;
        Ok(Self {
            token: block.call(vault, PaymentVault::tokenCall)?,
            vault,
            splitter,
            packages: block.call(splitter, FeeSplitter::packagesCall)?,
            registry: block.call(splitter, FeeSplitter::registryCall)?,
            auction: block.call(splitter, FeeSplitter::auctionCall)?,
        })
    }

    /// Fails unless each contract has exactly the code that [`deploy`](Self::deploy) would have
    /// put there. That covers the fee, the thaw and the links between them, but not their storage.
    pub fn check_code(&self, chain: &Chain) -> Result<(), ChainError> {
        let block = chain.last_final()?;
        let treasury = block.call(self.splitter, FeeSplitter::treasuryCall)?;
        // This also shows early whether the endpoints answer the kind of call that payments need.
        let first = block.call_all(self.vault, [PaymentVault::firstBlockCall])?[0];
        let mut machine = Machine::new(chain.id(), 0);
        machine.block = first.saturating_to();
        let creations = self.creation_codes(chain.id(), treasury);
        for (address, creation) in self.all().into_iter().zip(creations) {
            // A constructor writes its own address and block into the code that it returns. So it
            // runs at that address, in the vault's first block.
            machine.set_code(address, creation);
            let created =
                machine.commit(Message::free(Address::ZERO, address.into(), Bytes::new()));
            let found = block.code(address)?;
            if found.is_empty() || !created.is_ok_and(|ran| ran.is_success && ran.output == found) {
                return Err(ChainError::OtherCode(address));
            }
        }
        Ok(())
    }

    /// The addresses, in the order of their creation.
    pub fn all(&self) -> [Address; 6] {
        [
            self.token,
            self.vault,
            self.splitter,
            self.packages,
            self.registry,
            self.auction,
        ]
    }

    /// Deploys a new set. `treasury` may spend the commons, and on the main chain gets the whole
    /// supply. `key` keeps no right.
    pub fn deploy(chain: &Chain, key: &PaymentKey, treasury: Address) -> Result<Self, ChainError> {
        let nonce = chain.head()?.nonce(key.address())?;
        let contracts = Self::created_by(key.address(), nonce);
        for code in contracts.creation_codes(chain.id(), treasury) {
            chain.wait(&chain.send(key, TxKind::Create, code)?)?;
        }
        Ok(contracts)
    }

    /// Where the contracts will be if `deployer` creates them with consecutive nonces. They name
    /// each other in their constructors, so none needs an owner to connect it.
    pub fn created_by(deployer: Address, nonce: u64) -> Self {
        let at = |step| deployer.create(nonce + step);
        Self {
            token: at(0),
            vault: at(1),
            splitter: at(2),
            packages: at(3),
            registry: at(4),
            auction: at(5),
        }
    }

    /// The transactions that create them, in order.
    pub fn creation_codes(&self, chain_id: u64, treasury: Address) -> [Bytes; 6] {
        let vault = PaymentVault::constructorCall {
            token_: self.token,
            splitter_: self.splitter,
            feeBps_: U256::from(FEE_BPS),
            thaw_: U256::from(thaw_seconds(chain_id)),
        };
        let splitter = FeeSplitter::constructorCall {
            token_: self.token,
            vault_: self.vault,
            packages_: self.packages,
            registry_: self.registry,
            auction_: self.auction,
            treasury_: treasury,
        };
        let packages = InvestorPackages::constructorCall {
            token_: self.token,
            splitter_: self.splitter,
            disclosure_: hash_of(PACKAGES_DISCLOSURE),
        };
        let registry = ReferralRegistry::constructorCall {
            splitter_: self.splitter,
        };
        let auction = PositionAuction::constructorCall {
            token_: self.token,
            registry_: self.registry,
            disclosure_: hash_of(POSITIONS_DISCLOSURE),
        };
        [
            token_code(chain_id, treasury),
            code(&PaymentVault::BYTECODE, &vault),
            code(&FeeSplitter::BYTECODE, &splitter),
            code(&InvestorPackages::BYTECODE, &packages),
            code(&ReferralRegistry::BYTECODE, &registry),
            code(&PositionAuction::BYTECODE, &auction),
        ]
    }
}

fn token_code(chain_id: u64, holder: Address) -> Bytes {
    if chain_id != MAINNET {
        return TestToken::BYTECODE.clone();
    }
    let token = Token::constructorCall {
        name_: "pocketmesh".into(),
        symbol_: "MESH".into(),
        holder,
    };
    code(&Token::BYTECODE, &token)
}

fn code(bytecode: &[u8], constructor: &impl SolConstructor) -> Bytes {
    [bytecode, &constructor.abi_encode()].concat().into()
}

/// How long payees can still cash after a client has asked for its funds. Real funds wait long
/// enough for a device that is online once a day.
pub fn thaw_seconds(chain_id: u64) -> u64 {
    match chain_id {
        MAINNET => 3 * 86_400,
        TESTNET => 3_600,
        _ => 900,
    }
}

/// The hash by which a contract knows a disclosure.
pub fn hash_of(disclosure: &str) -> B256 {
    keccak256(disclosure)
}

/// The reason in the data of a revert, in words: `BidTooLow()` becomes "bid too low".
pub fn revert_reason(data: &[u8]) -> Option<String> {
    let selector = *data.first_chunk()?;
    let name = [
        TestToken::TestTokenErrors::name_by_selector,
        PaymentVault::PaymentVaultErrors::name_by_selector,
        InvestorPackages::InvestorPackagesErrors::name_by_selector,
        ReferralRegistry::ReferralRegistryErrors::name_by_selector,
        PositionAuction::PositionAuctionErrors::name_by_selector,
    ]
    .into_iter()
    .find_map(|name_of| name_of(selector))?;
    let mut words = String::new();
    for letter in name
        .trim_start_matches("ERC20")
        .trim_start_matches("ERC721")
        .chars()
    {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    Some(words)
}
