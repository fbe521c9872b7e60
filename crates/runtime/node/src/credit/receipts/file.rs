//! The format of a file of receipts. specs/protocol/ledger.md §8.

use pocketmesh_types::{Bytes, Hash, JobId, PeerId};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize};

/// The version that this release writes, and the only one that it reads.
pub const VERSION: u16 = 1;
/// The largest file. The receipts of the largest job, in slices of the usual size, take 60 MB.
pub const FILE_BYTES_MAX: usize = 128 << 20;

/// The receipts of one job, with the vouchers that pay them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    pub v: u16,
    pub job: JobId,
    pub client: PeerId,
    pub payments: Vec<Payment>,
    /// Covers everything before it, and so tells a disk error from an attempt at fraud.
    pub checksum: Hash,
}

/// One payment, and its position on its lane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    /// The number of earlier receipts on the lane, and the roots of their full subtrees. The
    /// voucher's root covers them as well.
    pub before: u64,
    pub peaks: Vec<Hash>,
    /// All receipts of the payment, including those of other jobs.
    pub receipts: Vec<Bytes>,
    pub voucher: Bytes,
    /// The payee's acknowledgement of the voucher, if it has arrived.
    pub ack: Option<Bytes>,
}

impl File {
    pub fn new(job: JobId, client: PeerId, payments: Vec<Payment>) -> Self {
        let mut file = Self {
            v: VERSION,
            job,
            client,
            payments,
            checksum: Hash::default(),
        };
        file.checksum = file.hash();
        file
    }

    pub fn compute_checksum(&self) -> Hash {
        let blank = Self {
            checksum: Hash::default(),
            ..self.clone()
        };
        blank.hash()
    }

    fn hash(&self) -> Hash {
        Hash::of_parts("pocketmesh receipts file 1", &[&cbor::encode(self)])
    }
}
