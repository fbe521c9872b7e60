//! Fast seals for statements about payment: keyed hashes instead of signatures. The tests of
//! `pocketmesh-wire` cover real signatures.

use pocketmesh_ledger::record::Payment;
use pocketmesh_types::{Bytes, Hash, PeerId, Receipt, Signed, Statement, TaskCharge};
use pocketmesh_wire::{Signer, Verifier, statement};

struct HashSigner(PeerId);

impl Signer for HashSigner {
    fn peer(&self) -> PeerId {
        self.0
    }

    fn sign(&self, message: &[u8]) -> [u8; 64] {
        let half = Hash::of_parts("simulated seal", &[&self.0.0, message]).0;
        std::array::from_fn(|at| half[at % 32])
    }
}

impl Verifier for HashSigner {
    fn verify(&self, signer: &PeerId, message: &[u8], signature: &[u8; 64]) -> bool {
        HashSigner(*signer).sign(message) == *signature
    }
}

/// Opens a statement that [`seal`] has sealed.
pub fn open(sealed: &[u8]) -> Result<Signed, String> {
    statement::open(sealed, &HashSigner(PeerId([0; 32]))).map_err(|error| error.to_string())
}

/// The receipts of a payment.
pub fn receipts(payment: &Payment) -> impl Iterator<Item = Receipt> + '_ {
    let opened = payment.receipts.iter().flat_map(|sealed| open(sealed));
    opened.filter_map(|signed| match signed.statement {
        Statement::Receipt(receipt) => Some(receipt),
        _ => None,
    })
}

/// The receipts of a payment that pay for tasks, each with what it pays.
pub fn task_receipts(payment: &Payment) -> impl Iterator<Item = (Receipt, TaskCharge)> + '_ {
    receipts(payment).filter_map(|receipt| {
        let charge = receipt.tasks()?.clone();
        Some((receipt, charge))
    })
}

/// Seals a statement in the name of the peer that has to sign it.
pub fn seal(statement: &Statement) -> Bytes {
    statement::seal(statement, &HashSigner(statement.signer()))
}
