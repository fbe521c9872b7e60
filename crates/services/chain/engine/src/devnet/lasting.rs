//! A devnet that strangers may use, and that outlasts its process. specs/protocol/chain.md §8.
//!
//! A data folder belongs to one vault for ever, so a testnet must not lose its chain at a restart.

use super::record::{Change, Record, Step};
use super::{Blocks, Devnet, machine::Machine};
use crate::Tokens;
use crate::chain::{Chain, ChainError, DEVNET};
use crate::contracts::Contracts;
use crate::key::PaymentKey;
use crate::rpc::RpcError;
use alloy_primitives::{Address, U256};
use pocketmesh_io::atomic_file::{self, Access};
use std::{fs, io, path::Path, path::PathBuf, sync::Arc};

/// What strangers can make the host keep: some 100,000 payments.
const GAS_MAX: u64 = 10_000_000_000;
const RECORD_BYTES_MAX: u64 = 256 << 20;

/// Why the chain in a folder cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("cannot use the chain in {}: {source}", folder.display())]
    Folder { folder: PathBuf, source: io::Error },
    #[error(transparent)]
    Chain(#[from] ChainError),
}

impl Devnet {
    /// The chain that is kept in `folder`, and its vault. The first call deploys the contracts.
    pub fn lasting(folder: &Path) -> Result<(Arc<Self>, Address), OpenError> {
        let failed = |source| OpenError::Folder {
            folder: folder.into(),
            source,
        };
        let devnet = Arc::new(Self::replay(folder).map_err(failed)?);
        let chain = Chain::new(DEVNET, vec![devnet.clone()])?;
        let file = folder.join("vault");
        if fs::exists(&file).map_err(failed)? {
            let text = fs::read_to_string(&file).map_err(failed)?;
            let vault = text
                .trim()
                .parse()
                .map_err(io::Error::other)
                .map_err(failed)?;
            Contracts::of_vault(&chain, vault)?;
            return Ok((devnet, vault));
        }
        let treasury = PaymentKey::generate().map_err(failed)?;
        chain.fund(treasury.address())?;
        let vault = Contracts::deploy(&chain, &treasury, treasury.address())?.vault;
        atomic_file::replace(&file, vault.to_string().as_bytes(), Access::Everyone)
            .map_err(failed)?;
        Ok((devnet, vault))
    }

    fn replay(folder: &Path) -> io::Result<Self> {
        atomic_file::create_folder(folder)?;
        let (record, steps) = Record::open(&folder.join("blocks.jsonl"))?;
        atomic_file::sync_folder(folder)?;
        // The hash of a block follows from its time, and peers have booked payments with them.
        let mut devnet = Self::beginning_at(DEVNET, 0);
        let blocks = devnet.0.get_mut();
        for Step { time, change } in steps {
            let applied = match change {
                Change::Transaction(raw) => blocks.mine_transaction(&raw, time).map(drop),
                Change::Funded(address) => blocks.fund(address, time),
            };
            applied.map_err(io::Error::other)?;
        }
        blocks.record = Some(record);
        Ok(devnet)
    }
}

impl Blocks {
    /// Fills an address up to one coin. Nobody can take coins from another.
    pub(super) fn fund(&mut self, address: Address, time: u64) -> Result<(), RpcError> {
        let coin = U256::from(Tokens::ONE.0);
        if self.newest().account(address).balance < coin {
            let mut state = self.state_at(time);
            state.set_balance(address, coin);
            self.keep(&state, Change::Funded(address))?;
            self.push(state, None);
        }
        Ok(())
    }

    /// Writes the next block down, if this chain lasts.
    pub(super) fn keep(&mut self, next: &Machine, change: Change) -> Result<(), RpcError> {
        let Some(record) = &mut self.record else {
            return Ok(());
        };
        if self.gas_used > GAS_MAX || record.bytes() > RECORD_BYTES_MAX {
            return Err(RpcError::new("this test chain is full"));
        }
        let time = next.time;
        record.append(&Step { time, change }).map_err(RpcError::new)
    }
}
