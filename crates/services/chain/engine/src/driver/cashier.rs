//! Reads the vault, cashes vouchers and deposits, each at its own pace. specs/protocol/chain.md §7, §8.

use super::book::Book;
use super::cashing::{self, Batch};
use super::deposits;
use crate::chain::{Chain, ChainError, DEVNET, Sent};
use crate::contracts::thaw_seconds;
use crate::folder::Settings;
use crate::key::PaymentKey;
use crate::rpc::Header;
use crate::vault::Vault;
use crate::voucher::Lane;
use std::collections::BTreeSet;

/// The seconds between two readings of a public chain. A devnet is read in every round.
const READ_EVERY: u64 = 15;
/// Each refusal in a row doubles that pause, up to this. It is less than the five minutes over
/// which BNB Chain's endpoints count requests.
const READ_AT_LEAST_EVERY: u64 = 240;
/// The seconds after a transaction, or a failure to send one, before the next.
const CASH_EVERY: u64 = 30;
/// The same for each endpoint alone, which may be wasting our gas.
const CASH_ALONE_EVERY: u64 = 300;

/// Everything that a driver asks the chain. Times are in seconds since 1970, and only their
/// differences count, so a clock that is put back delays nothing.
pub struct Cashier {
    chain: Chain,
    settings: Settings,
    key: PaymentKey,
    vault: Vault,
    /// Why the last reading has failed.
    unread: Option<ChainError>,
    /// Why the last attempt to cash has failed.
    uncashed: Option<ChainError>,
    /// Whether the last attempt to cash has failed, or has found the one before it still pending.
    is_stuck: bool,
    last_nonce: Option<u64>,
    read_at: Option<u64>,
    /// The seconds from then until the next reading.
    pause: u64,
    cashed_at: u64,
    cashed_alone_at: u64,
    /// Why the last step of a deposit has failed.
    undeposited: Option<ChainError>,
    deposited_at: u64,
    /// The last block after which the wallet had nothing to deposit.
    empty_at: Option<Header>,
}

impl Cashier {
    /// Asks nothing yet.
    pub fn new(chain: Chain, settings: Settings, key: PaymentKey) -> Self {
        Self {
            chain,
            settings,
            key,
            vault: Vault::default(),
            unread: None,
            uncashed: None,
            is_stuck: false,
            last_nonce: None,
            read_at: None,
            pause: 0,
            cashed_at: 0,
            cashed_alone_at: 0,
            undeposited: None,
            deposited_at: 0,
            empty_at: None,
        }
    }

    /// As all endpoints have last agreed on it. What was paid stays true when this falls behind.
    /// What is reserved may not.
    pub fn vault(&self) -> &Vault {
        &self.vault
    }

    /// Whether we would notice a thaw, and could cash in time. Only then does a reserve secure us.
    pub fn is_watching(&self) -> bool {
        self.unread.is_none() && !self.is_stuck
    }

    /// What holds up reading or cashing, until a later attempt succeeds.
    pub fn problem(&self) -> Option<&ChainError> {
        [&self.unread, &self.uncashed, &self.undeposited]
            .into_iter()
            .find_map(Option::as_ref)
    }

    /// Does what is due. It reads these lanes, and those of the book's vouchers.
    pub fn work(&mut self, book: &mut Book, mut lanes: BTreeSet<Lane>, now: u64) {
        // This can take minutes. So it waits until a round has reported that nothing is secured.
        if !self.is_watching() {
            self.cash_alone(book, now);
        }
        if self.read_at.is_some_and(|at| now.abs_diff(at) < self.pause) {
            return;
        }
        lanes.extend(book.lanes());
        self.read_at = Some(now);
        self.unread = self.read(&lanes).err();
        self.pause = match self.unread {
            Some(ChainError::Endpoint(..) | ChainError::TooSlow) => {
                (2 * self.pause.max(READ_EVERY)).min(READ_AT_LEAST_EVERY)
            }
            _ if self.chain.id() == DEVNET => 0,
            _ => READ_EVERY,
        };
        if self.unread.is_some() {
            return;
        }
        book.on_cashed(&self.vault, now);
        if now.abs_diff(self.cashed_at) >= CASH_EVERY {
            self.uncashed = self.cash(book, now).err();
        }
        if self.settings.auto_deposit && self.empty_at != self.vault.block() {
            self.deposit(now);
        }
    }

    fn deposit(&mut self, now: u64) {
        // Two transactions that are pending at once would have the same nonce.
        let is_instant = self.chain.id() == DEVNET && self.undeposited.is_none();
        let is_recent = |at: u64| now.abs_diff(at) < CASH_EVERY;
        if !is_instant && (is_recent(self.cashed_at) || is_recent(self.deposited_at)) {
            return;
        }
        let sent = deposits::next_step(&self.chain, &self.settings, &self.key);
        match &sent {
            Ok(None) => self.empty_at = self.vault.block(),
            Ok(Some(_)) | Err(_) => self.deposited_at = now,
        }
        self.undeposited = sent.err();
    }

    fn read(&mut self, lanes: &BTreeSet<Lane>) -> Result<(), ChainError> {
        let block = self.chain.last_final()?;
        let is_known = self.vault.block() == Some(block.header)
            && lanes.iter().all(|&lane| self.vault.knows(lane));
        if !is_known {
            let at = self.settings.contracts.vault;
            self.vault = Vault::read(&block, at, self.key.address(), lanes)?;
        }
        Ok(())
    }

    fn cash(&mut self, book: &Book, now: u64) -> Result<(), ChainError> {
        let sent = self.send_due(&self.chain, self.vault(), book, now);
        self.is_stuck = match &sent {
            Ok(None) => false,
            Ok(Some(sent)) => self.last_nonce.replace(sent.nonce) == Some(sent.nonce),
            // A tower pays the gas for those who have none.
            Err(ChainError::NoGas(_)) => self.settings.towers.is_empty(),
            Err(_) => true,
        };
        if !matches!(sent, Ok(None)) {
            self.cashed_at = now;
        }
        sent.map(drop)
    }

    /// One endpoint that lies or is down must not keep us from cashing before a thaw ends. Nothing
    /// that a single one says is kept.
    fn cash_alone(&mut self, book: &Book, now: u64) {
        if book.vouchers().is_empty() || now.abs_diff(self.cashed_alone_at) < CASH_ALONE_EVERY {
            return;
        }
        self.cashed_alone_at = now;
        let at = self.settings.contracts.vault;
        for alone in self.chain.each_alone() {
            let sent = alone
                .last_final()
                .and_then(|block| Vault::read(&block, at, self.key.address(), &book.lanes()))
                .and_then(|hearsay| self.send_due(&alone, &hearsay, book, now));
            if let Err(error) = sent {
                tracing::debug!(%error, "failed to cash through one endpoint");
            }
        }
    }

    fn send_due(
        &self,
        chain: &Chain,
        vault: &Vault,
        book: &Book,
        now: u64,
    ) -> Result<Option<Sent>, ChainError> {
        if book.vouchers().is_empty() {
            return Ok(None);
        }
        let gas = cashing::gas_cost(chain, &self.settings)?;
        let due = cashing::due(book.vouchers(), vault, gas, thaw_seconds(chain.id()), now);
        if due.is_empty() {
            return Ok(None);
        }
        let address = self.settings.contracts.vault;
        let batch = Batch::of(due, gas, chain, &self.key, address)?;
        let sent = batch.send(chain, &self.key, address)?;
        if let Some(sent) = &sent {
            let vouchers = batch.vouchers.len();
            tracing::info!(transaction = %sent.hash, vouchers, "cashing vouchers");
        }
        Ok(sent)
    }
}
