//! How a requester finds the neighbours that have a job's large file. specs/protocol/sources.md.
//!
//! Anybody who knows the id of a blob can download it, so neither message contains that id.

use super::{BoundError, Check, Lease};
use alloc::vec::Vec;
use pocketmesh_types::{BlobId, Bytes, Hash, JobId, PeerId};
use serde::{Deserialize, Serialize};

/// The key in a lease's `ext`, and the most peers that count there.
const HOLDERS: &str = "holders";
const HOLDERS_MAX: usize = 8;

/// Asks a neighbour whether it has a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileQuery {
    pub job: JobId,
    /// Depends on the asker, so that a receiver cannot put the same question to others.
    pub tag: Hash,
}

impl FileQuery {
    pub fn new(asker: PeerId, job: JobId, file: BlobId) -> Self {
        let tag = bind("pocketmesh file query 1", asker, job, file);
        Self { job, tag }
    }
}

impl Check for FileQuery {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// The answer to a [`FileQuery`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileReply {
    pub job: JobId,
    /// Shows that the sender knows the file's id. `None` if it lacks the file, or does not tell.
    pub proof: Option<Hash>,
}

impl FileReply {
    pub fn new(holder: PeerId, job: JobId, file: Option<BlobId>) -> Self {
        let proof = file.map(|file| bind("pocketmesh file reply 1", holder, job, file));
        Self { job, proof }
    }
}

impl Check for FileReply {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

fn bind(context: &str, sender: PeerId, job: JobId, file: BlobId) -> Hash {
    Hash::of_parts(context, &[&sender.0, job.as_bytes(), file.as_bytes()])
}

impl Lease {
    /// Names peers from which the worker can fetch the job's files.
    pub fn set_holders(&mut self, holders: &[PeerId]) {
        if !holders.is_empty() {
            let ids = holders.iter().take(HOLDERS_MAX).flat_map(|peer| peer.0);
            self.ext.insert(HOLDERS.into(), Bytes(ids.collect()));
        }
    }

    /// The peers that the requester has named so.
    pub fn holders(&self) -> Vec<PeerId> {
        let bytes = self.ext.get(HOLDERS).map_or(&[][..], |bytes| &bytes.0);
        let (ids, _) = bytes.as_chunks();
        ids.iter().take(HOLDERS_MAX).copied().map(PeerId).collect()
    }
}
