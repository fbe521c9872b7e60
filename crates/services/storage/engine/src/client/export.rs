//! An export: the papers, the commits and the first shards of each pack, as keepers store them.

use super::{Tenancy, fetch};
use crate::{
    Error, Result,
    format::{block, pack::PackId},
};
use pocketmesh_types::Hash;
use pocketmesh_wire::cbor;

/// A file of an export.
#[derive(Debug, Clone, Copy)]
pub struct Block {
    pub hash: Hash,
    pub file_len: u64,
    /// `None` for a commit.
    pub pack: Option<PackId>,
}

impl Tenancy {
    /// The file `papers`, and the blocks that they need.
    pub fn export(&self) -> Result<(Vec<u8>, Vec<Block>)> {
        let state = self.state();
        state.check()?;
        if state.history.awaits_merge() {
            return Err(Error::Invalid(
"the storage has two histories, and an export would have only one: merge them with \
                 `pocketmesh storage check` on the writer, or fetch the files with `get`".into()));
        }
        let block = |hash, len, pack| Block {
            hash,
            file_len: block::file_len(len),
            pack,
        };
        let mut blocks: Vec<_> = state
            .commits
            .iter()
            .map(|&(hash, len)| block(hash, len, None))
            .collect();
        for pack in state.packs.values().filter(|pack| pack.dropped.is_none()) {
            let runs = pack.shards.iter().take(pack.needed());
            blocks.extend(runs.map(|&hash| block(hash, pack.shard_len(), Some(pack.id))));
        }
        Ok((cbor::encode(&state.papers), blocks))
    }

    /// The file of one of these blocks.
    pub async fn export_block(&self, hash: Hash, pack: Option<PackId>) -> Result<Vec<u8>> {
        let pack = pack.and_then(|id| self.state().packs.get(&id).cloned());
        let shard =
            pack.and_then(|pack| Some((pack.shards.iter().position(|it| *it == hash)?, pack)));
        let is_commit = self.state().commits.iter().any(|(it, _)| *it == hash);
        let mut bytes = match shard {
            Some((place, pack)) => fetch::shard(self, &pack, place).await?,
            None if is_commit => self.commit_bytes(hash).await?,
            None => {
                return Err(Error::Invalid(
                    "the storage has changed: export it again".into(),
                ));
            }
        };
        bytes.extend(block::list(&bytes));
        Ok(bytes)
    }
}
