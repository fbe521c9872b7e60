//! Follows the vault for a daemon: through all endpoints together, or through each alone while they
//! disagree.

use crate::chain::{Chain, ChainError};
use crate::contracts::Contracts;
use crate::events::Events;
use crate::folder::Folder;
use crate::vault::Vault;

/// Without new events, the place in the chain is saved after this many blocks.
const SAVE_AFTER_BLOCKS: u64 = 5_000;

/// The vault, as far as all endpoints have agreed on it.
#[derive(Debug)]
pub struct Reader {
    events: Events,
    vault: Vault,
    /// Whether the last reading has reached the newest final block.
    is_current: bool,
    saved_block: u64,
}

impl Reader {
    /// Continues from the saved events.
    pub fn open(folder: &Folder, contracts: &Contracts) -> Self {
        let events = folder.events();
        Self {
            vault: Vault::of(&events, contracts.vault),
            saved_block: block_of(&events),
            events,
            is_current: false,
        }
    }

    /// What was paid stays true when this falls behind. What is reserved may not.
    pub fn vault(&self) -> &Vault {
        &self.vault
    }

    /// Whether the last reading has reached the newest final block.
    pub fn is_current(&self) -> bool {
        self.is_current
    }

    /// Reads further blocks.
    pub fn read(
        &mut self,
        chain: &Chain,
        contracts: &Contracts,
        folder: &Folder,
    ) -> Result<(), ChainError> {
        let before = (self.events.logs().len(), self.events.logs().last().cloned());
        let advanced = self.events.advance(chain, contracts);
        self.is_current = matches!(advanced, Ok(true));
        let has_news = before != (self.events.logs().len(), self.events.logs().last().cloned());
        if has_news {
            self.vault = Vault::of(&self.events, contracts.vault);
        }
        if has_news || block_of(&self.events).abs_diff(self.saved_block) >= SAVE_AFTER_BLOCKS {
            folder.save_events(&self.events);
            self.saved_block = block_of(&self.events);
        }
        advanced.map(drop)
    }

    /// The vault as one endpoint tells it. Nothing of that is kept.
    pub fn hearsay(&self, alone: &Chain, contracts: &Contracts) -> Result<Vault, ChainError> {
        let mut events = self.events.clone();
        // Enough for a thaw of three days. An endpoint could claim any number of blocks.
        for _ in 0..10 {
            if events.advance(alone, contracts)? {
                break;
            }
        }
        Ok(Vault::of(&events, contracts.vault))
    }
}

fn block_of(events: &Events) -> u64 {
    events.last().map_or(0, |header| header.number.to())
}
