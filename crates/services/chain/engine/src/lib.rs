//! Settlement on an EVM chain: the contracts, and everything that talks to them.
//! specs/protocol/chain.md.
//!
//! | module | does |
//! | --- | --- |
//! | [`contracts`] | declares and deploys the contracts |
//! | [`chain`] | reads what all endpoints agree on, and sends transactions |
//! | [`vault`] | reads funds and lanes from the vault's state |
//! | [`events`] | keeps the events that the endpoints serve, for history and reports |
//! | [`driver`] | signs, holds and cashes vouchers for a daemon |
//! | [`wallet`] | does what the owner asks for |
//! | [`devnet`] | is a chain in this process, for trying and for tests |
//!
//! Every call blocks. Nothing here changes the accounts of a peer: the driver only reports what the
//! chain says, and the protocol books it.

pub mod binding;
pub mod chain;
pub mod contracts;
pub mod devnet;
pub mod driver;
pub mod events;
pub mod folder;
pub mod key;
pub mod prices;
pub mod rpc;
pub mod tokens;
pub mod vault;
pub mod voucher;
pub mod wallet;

pub use alloy_primitives::{Address, B256};
pub use tokens::Tokens;

/// The wall clock, in the unit of a block's time.
pub fn unix_seconds() -> u64 {
    std::time::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs()
}
