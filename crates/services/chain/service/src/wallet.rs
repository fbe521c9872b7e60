//! Opens the wallet, for the daemon and for commands.

use pocketmesh_chain::folder::Folder;
use pocketmesh_chain::wallet::{Wallet, WalletError};
use std::time::Duration;

/// The time for reading events, where they only add a figure to a list or a page waits for them.
pub const EVENTS_WITHIN: Duration = Duration::from_secs(10);

pub fn open_in(folder: &Folder) -> Result<Wallet, WalletError> {
    let settings = folder.settings()?;
    let chain = settings.chain()?;
    Wallet::open(folder, settings, chain)
}
