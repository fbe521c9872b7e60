//! What the owner sees and does on the chain. It needs no daemon. specs/guides/tokens.md.
//!
//! The command line and the dashboard show the same views, and send the same [`Action`]s.
//!
//! Actions and [`Wallet::funds`] need only the contracts' state. A view that tells of the past
//! takes [`Events`], and says so if some are missing.

pub mod funds;
pub mod history;
pub mod packages;
pub mod positions;
pub mod referral;
pub mod report;

use crate::chain::{Block, Chain, ChainError, MAINNET};
use crate::contracts::{Contracts, Token, hash_of};
use crate::driver::book::Book;
use crate::events::Events;
use crate::folder::{Folder, FolderError, Settings};
use crate::key::PaymentKey;
use crate::{Tokens, unix_seconds};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolCall;
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;
use std::time::Duration;

/// The most packages, positions or auctions that are read after the same block. The endpoints
/// would drop its state before a longer list is read.
const LISTED_PER_BLOCK: usize = 1_800;

/// The owner's account. Each view reads the last final block.
pub struct Wallet {
    folder: Folder,
    settings: Settings,
    chain: Chain,
    key: PaymentKey,
    me: PeerId,
    book: Book,
    /// The time of the last final block when it was opened, in seconds since 1970.
    opened_at: u64,
}

/// Something that the owner wants done. Each costs gas.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    Faucet,
    Send {
        to: Address,
        amount: Tokens,
    },
    Deposit {
        amount: Tokens,
    },
    Reserve {
        peer: PeerId,
        amount: Tokens,
    },
    /// Asks for a reserve, or after the thaw takes it back.
    Release {
        peer: PeerId,
    },
    /// Asks for an amount, or without one takes what has thawed.
    Withdraw {
        amount: Option<Tokens>,
    },
    Cash,
    /// `disclosure` is the hash of the text that the owner has read.
    BuyPackage {
        years: u8,
        amount: Tokens,
        disclosure: B256,
    },
    ClaimPackage {
        package: u32,
    },
    ClosePackage {
        package: u32,
    },
    Register {
        parent: Option<u32>,
    },
    Link {
        position: Option<u32>,
    },
    /// With `all`, it also collects shares that are worth less than their gas.
    ClaimReferral {
        all: bool,
    },
    Sell {
        position: u32,
        price: Tokens,
        seconds: u32,
    },
    Bid {
        auction: u32,
        amount: Tokens,
        disclosure: B256,
    },
    /// Ends an auction, and fetches refunds and proceeds.
    Settle {
        auction: Option<u32>,
    },
}

/// An action whose transactions are final.
#[derive(Debug, Clone, Serialize)]
pub struct Done {
    /// One sentence for the owner.
    pub text: String,
    pub transactions: Vec<B256>,
}

/// A text that the owner has to read before an action.
#[derive(Debug, Clone, Serialize)]
pub struct Disclosure {
    pub text: &'static str,
    pub hash: B256,
}

impl Disclosure {
    /// The text with its hash.
    pub fn of(text: &'static str) -> Self {
        let hash = hash_of(text);
        Self { text, hash }
    }
}

/// Why the wallet could not be read, or an action not be done.
#[derive(Debug, thiserror::Error)]
pub enum WalletError {
    #[error(transparent)]
    Chain(#[from] ChainError),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error("0 tokens would only cost gas: name a higher amount")]
    NoAmount,
    #[error("this takes {needed} tokens, and the wallet has {balance}")]
    TooFewTokens { needed: Tokens, balance: Tokens },
    #[error("the address of {0} is not known: let both daemons connect, and both join this vault")]
    UnknownPeer(PeerId),
    /// The sentence is that of [`Events::missing`].
    #[error("this needs all events of the contracts: {0}")]
    MissingEvents(String),
    #[error(
        "the daemon would deposit these tokens again: run `pocketmesh wallet auto-deposit off` first"
    )]
    AutoDeposit,
    #[error("the main chain has no faucet")]
    NoFaucet,
    #[error(
        "packages and the sale of positions are off on the main chain, because they may be \
         regulated where you live: `pocketmesh chain join --help` says how to switch them on"
    )]
    Regulated,
}

impl Wallet {
    /// Opens the folder of a peer that has joined `chain`.
    pub fn open(folder: &Folder, settings: Settings, chain: Chain) -> Result<Self, WalletError> {
        let chain = chain.patient();
        let opened_at = chain.last_final()?.header.timestamp.to();
        Ok(Self {
            folder: folder.clone(),
            key: folder.key()?,
            me: folder.binding()?.peer,
            book: Book::load(folder)?,
            settings,
            chain,
            opened_at,
        })
    }

    /// See [`Events::read`].
    pub fn events(&self, within: Duration, on_progress: impl FnMut(u64)) -> Events {
        Events::read(
            &self.folder,
            &self.chain,
            &self.contracts(),
            within,
            on_progress,
        )
    }

    /// Those with which it was opened.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Sends the transactions of an action, and waits until they are final.
    pub fn act(self, action: Action) -> Result<Done, WalletError> {
        let mut acting = Acting {
            wallet: &self,
            transactions: Vec::new(),
        };
        let it = &mut acting;
        let text = match action {
            Action::Faucet => funds::faucet(it),
            Action::Send { to, amount } => funds::send(it, to, amount),
            Action::Deposit { amount } => funds::deposit(it, amount),
            Action::Reserve { peer, amount } => funds::reserve(it, peer, amount),
            Action::Release { peer } => funds::release(it, peer),
            Action::Withdraw { amount } => funds::withdraw(it, amount),
            Action::Cash => funds::cash(it),
            Action::BuyPackage {
                years,
                amount,
                disclosure,
            } => packages::buy(it, years, amount, disclosure),
            Action::ClaimPackage { package } => packages::claim(it, package),
            Action::ClosePackage { package } => packages::close(it, package),
            Action::Register { parent } => referral::register(it, parent),
            Action::Link { position } => referral::link(it, position),
            Action::ClaimReferral { all } => referral::claim(it, all),
            Action::Sell {
                position,
                price,
                seconds,
            } => positions::sell(it, position, price, seconds),
            Action::Bid {
                auction,
                amount,
                disclosure,
            } => positions::bid(it, auction, amount, disclosure),
            Action::Settle { auction } => positions::settle(it, auction),
        }?;
        let transactions = acting.transactions;
        Ok(Done { text, transactions })
    }

    fn address(&self) -> Address {
        self.key.address()
    }

    fn contracts(&self) -> Contracts {
        self.settings.contracts
    }

    fn block(&self) -> Result<Block<'_>, ChainError> {
        self.chain.last_final()
    }

    /// The time of the next block, as far as it can be told. A devnet makes none while it is idle.
    fn now(&self) -> u64 {
        unix_seconds().max(self.opened_at)
    }

    /// Calls a view for each of these ids.
    fn list<C: SolCall>(
        &self,
        at: Address,
        ids: RangeInclusive<u32>,
        view: impl Fn(u32) -> C,
    ) -> Result<Vec<(u32, C::Return)>, ChainError> {
        let mut all = Vec::new();
        for first in ids.clone().step_by(LISTED_PER_BLOCK) {
            let ids = (first..=*ids.end()).take(LISTED_PER_BLOCK);
            let results = self.block()?.call_all(at, ids.clone().map(&view))?;
            all.extend(ids.zip(results));
        }
        Ok(all)
    }

    fn balance(&self) -> Result<Tokens, ChainError> {
        let account = self.address();
        Ok(self
            .block()?
            .call(self.contracts().token, Token::balanceOfCall { account })?
            .into())
    }

    /// Whether packages and positions can be bought and sold. Leaving is always possible.
    pub fn may_trade(&self) -> bool {
        self.settings.chain_id != MAINNET || self.settings.accept_regulated_features
    }

    fn require_trade(&self) -> Result<(), WalletError> {
        self.may_trade().ok_or(WalletError::Regulated)
    }
}

/// An action that is being carried out.
struct Acting<'a> {
    wallet: &'a Wallet,
    transactions: Vec<B256>,
}

impl Acting<'_> {
    fn call(&mut self, to: Address, call: impl SolCall) -> Result<(), ChainError> {
        let Wallet { chain, key, .. } = self.wallet;
        let sent = chain.send(key, to.into(), call.abi_encode().into())?;
        chain.wait(&sent)?;
        self.transactions.push(sent.hash);
        Ok(())
    }

    /// Lets a contract take exactly this amount, and calls it.
    fn pay(&mut self, to: Address, needed: Tokens, call: impl SolCall) -> Result<(), WalletError> {
        if needed == Tokens(0) {
            return Err(WalletError::NoAmount);
        }
        let balance = self.wallet.balance()?;
        if balance < needed {
            return Err(WalletError::TooFewTokens { needed, balance });
        }
        let approve = Token::approveCall {
            spender: to,
            value: U256::from(needed.0),
        };
        self.call(self.wallet.contracts().token, approve)?;
        Ok(self.call(to, call)?)
    }
}
