//! Reads the vault and cashes vouchers, each at its own pace. specs/chain.md §7, §8.

use super::book::Book;
use super::cashing::{self, Batch};
use super::reader::Reader;
use crate::chain::{Chain, ChainError, DEVNET, Sent};
use crate::contracts::thaw_seconds;
use crate::folder::{Folder, Settings, VAULT};
use crate::key::PaymentKey;
use crate::vault::Vault;

/// The seconds between two readings of a public chain. A devnet is read in every round.
const READ_EVERY: u64 = 15;
/// The seconds after a transaction, or a failure to send one, before the next.
const CASH_EVERY: u64 = 30;
/// The same for each endpoint alone, which may be wasting our gas.
const CASH_ALONE_EVERY: u64 = 300;
/// The vault is saved after this many blocks.
const SAVE_AFTER_BLOCKS: u64 = 5_000;

/// Everything that a driver asks the chain. Times are in seconds since 1970, and only their
/// differences count, so a clock that is put back delays nothing.
pub struct Cashier {
    chain: Chain,
    settings: Settings,
    key: PaymentKey,
    reader: Reader,
    saved_block: u64,
    /// Whether the last reading has reached the newest final block.
    is_current: bool,
    /// Whether the last attempt to cash has failed, or has found the one before it still pending.
    is_stuck: bool,
    last_nonce: Option<u64>,
    read_at: Option<u64>,
    cashed_at: u64,
    cashed_alone_at: u64,
}

impl Cashier {
    /// Continues from the saved vault.
    pub fn open(folder: &Folder, chain: Chain, settings: Settings, key: PaymentKey) -> Self {
        let reader: Reader = folder.cache(VAULT);
        Self {
            saved_block: reader.cursor.block(),
            chain,
            settings,
            key,
            reader,
            is_current: false,
            is_stuck: false,
            last_nonce: None,
            read_at: None,
            cashed_at: 0,
            cashed_alone_at: 0,
        }
    }

    /// As all endpoints have agreed on it.
    pub fn vault(&self) -> &Vault {
        &self.reader.vault
    }

    /// Whether we would notice a thaw, and could cash in time. Only then does a reserve secure us.
    pub fn is_watching(&self) -> bool {
        self.is_current && !self.is_stuck
    }

    /// Does what is due.
    pub fn work(&mut self, book: &mut Book, folder: &Folder, now: u64) -> Result<(), ChainError> {
        // This can take minutes. So it waits until a round has reported that nothing is secured.
        if self.read_at.is_some() && !self.is_watching() {
            self.cash_alone(book, now);
        }
        let is_recent = self.read_at.is_some_and(|at| now.abs_diff(at) < READ_EVERY);
        if is_recent && self.chain.id() != DEVNET {
            return Ok(());
        }
        self.read_at = Some(now);
        let read = self.reader.read(&self.chain, self.settings.contracts.vault);
        self.is_current = matches!(read, Ok(true));
        book.on_cashed(&self.reader.vault, now);
        if self.reader.cursor.block().abs_diff(self.saved_block) >= SAVE_AFTER_BLOCKS {
            folder.save_cache(VAULT, &self.reader);
            self.saved_block = self.reader.cursor.block();
        }
        if read? && now.abs_diff(self.cashed_at) >= CASH_EVERY {
            self.cash(book, now)?;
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
        for alone in self.chain.each_alone() {
            let mut hearsay = self.reader.clone();
            let read = hearsay.read(&alone, self.settings.contracts.vault);
            if let Err(error) = read.and_then(|_| self.send_due(&alone, &hearsay.vault, book, now))
            {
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
        let batch = Batch::of(due, gas, &chain.head()?, address)?;
        let sent = batch.send(chain, &self.key, address)?;
        if let Some(sent) = &sent {
            let vouchers = batch.vouchers.len();
            tracing::info!(transaction = %sent.hash, vouchers, "cashing vouchers");
        }
        Ok(sent)
    }
}
