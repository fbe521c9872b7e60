//! Follows the vault for a daemon. It keeps the vault's state and not its events, so events that
//! change nothing take no space.

use crate::chain::{Chain, ChainError};
use crate::events::Cursor;
use crate::vault::Vault;
use alloy_primitives::Address;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// After this long, a reading makes no further request. An endpoint may be slow on purpose.
const READ_WITHIN: Duration = Duration::from_secs(20);

/// The vault after some final block.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Reader {
    pub cursor: Cursor,
    /// What was paid stays true when this falls behind. What is reserved may not.
    pub vault: Vault,
}

impl Reader {
    /// Reads further blocks. Returns whether it has reached the newest final one.
    pub fn read(&mut self, chain: &Chain, vault: Address) -> Result<bool, ChainError> {
        let began = Instant::now();
        while began.elapsed() < READ_WITHIN {
            let news = self.cursor.step(chain, vault, &[vault])?;
            if news.is_restart {
                self.vault = Vault::default();
            }
            self.vault.replay(&news.logs);
            if news.is_current {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
