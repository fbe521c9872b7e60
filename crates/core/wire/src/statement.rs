//! Signed statements about payment. specs/protocol/settlement.md §2.
//!
//! The signature of a message matters only while it is processed. Receipts, vouchers and
//! acknowledgements are stored for years, by both sides, and shown to third parties. So each
//! statement is sealed separately, and a [`Payment`] carries the sealed bytes.

pub mod receipt;

use crate::{Signer, Verifier, cbor};
use alloc::{format, string::String, vec::Vec};
use pocketmesh_types::{
    Bytes, Hash, PaymentAck, PeerId, Signed, Statement, Voucher, limits, payment::Invalid,
};
use receipt::{Body, TasksBody, UsageBody};
use serde::{Deserialize, Serialize};

/// The version of the sealed form.
pub const VERSION: u8 = 1;
/// The bytes of a [`Payment`] besides its statements: the map, its key, and the length of each
/// statement.
const FRAMING_BYTES: usize = 32 + 4 * STATEMENTS_MAX;
/// The most statements in a payment: the receipts that one voucher pays, and the voucher.
pub const STATEMENTS_MAX: usize = limits::RECEIPTS_PER_VOUCHER_MAX + 1;
/// The longest [`Payment`].
pub const PAYMENT_BYTES_MAX: usize = STATEMENTS_MAX * limits::STATEMENT_BYTES_MAX + FRAMING_BYTES;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    #[serde(rename = "receipt")]
    Receipt,
    #[serde(rename = "usage")]
    Usage,
    #[serde(rename = "voucher")]
    Voucher,
    #[serde(rename = "payment-ack")]
    PaymentAck,
    /// An acknowledgement in a data folder of version 1. Its signature covers this name.
    #[serde(rename = "quittance")]
    FirstAck,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Sealed {
    v: u8,
    kind: Kind,
    body: Bytes,
    signer: PeerId,
    sig: Bytes,
}

/// Sealed statements for another peer, in one of three forms: receipts and the voucher that pays
/// them, an acknowledgement, or a single voucher for a payer that lost its journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    pub statements: Vec<Bytes>,
}

/// Why a statement could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The bytes are not a statement, or the body does not match its kind.
    #[error("it cannot be decoded: {0}")]
    Decode(#[from] cbor::DecodeError),
    #[error("it has version {0}, and this release reads version 1")]
    Version(u8),
    #[error("its signature is wrong")]
    Signature,
    /// A peer signed a statement that only another peer may make.
    #[error("its signer is not allowed to issue it")]
    Signer,
    #[error(transparent)]
    Invalid(#[from] Invalid),
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Receipt => "receipt",
            Self::Usage => "usage",
            Self::Voucher => "voucher",
            Self::PaymentAck => "payment-ack",
            Self::FirstAck => "quittance",
        }
    }
}

fn body_of(statement: &Statement) -> (Kind, Vec<u8>) {
    match statement {
        Statement::Receipt(receipt) => match receipt.clone().into() {
            Body::Tasks(body) => (Kind::Receipt, cbor::encode(&body)),
            Body::Usage(body) => (Kind::Usage, cbor::encode(&body)),
        },
        Statement::Voucher(voucher) => (Kind::Voucher, cbor::encode(voucher)),
        Statement::PaymentAck(ack) => (Kind::PaymentAck, cbor::encode(ack)),
    }
}

/// The bytes that are signed, and whose hash is the id. They begin with the kind, so a statement of
/// one kind cannot pass for one of another kind.
fn signed_bytes(kind: Kind, body: &[u8]) -> Vec<u8> {
    let context: String = format!("pocketmesh/{}/1", kind.name());
    [context.as_bytes(), body].concat()
}

/// The id of a statement. Every peer computes the same one from its bytes.
pub fn id(statement: &Statement) -> Hash {
    let (kind, body) = body_of(statement);
    Hash::of(&signed_bytes(kind, &body))
}

/// Signs and encodes one of our own statements.
pub fn seal(statement: &Statement, signer: &impl Signer) -> Bytes {
    let (kind, body) = body_of(statement);
    let sig = signer.sign(&signed_bytes(kind, &body)).to_vec().into();
    Bytes(cbor::encode(&Sealed {
        v: VERSION,
        kind,
        body: body.into(),
        signer: signer.peer(),
        sig,
    }))
}

/// Opens a sealed statement. Checks its form, its version and its signature, then decodes the body,
/// and last checks the signer and all bounds.
pub fn open(bytes: &[u8], verifier: &impl Verifier) -> Result<Signed, OpenError> {
    let sealed: Sealed = cbor::decode(bytes, limits::STATEMENT_BYTES_MAX)?;
    if sealed.v != VERSION {
        return Err(OpenError::Version(sealed.v));
    }
    let signed = signed_bytes(sealed.kind, &sealed.body);
    let sig = <&[u8; 64]>::try_from(&sealed.sig[..]).map_err(|_| OpenError::Signature)?;
    if !verifier.verify(&sealed.signer, &signed, sig) {
        return Err(OpenError::Signature);
    }
    let max = limits::STATEMENT_BYTES_MAX;
    let statement = match sealed.kind {
        Kind::Receipt => Statement::Receipt(cbor::decode::<TasksBody>(&sealed.body, max)?.into()),
        Kind::Usage => {
            let body: UsageBody = cbor::decode(&sealed.body, max)?;
            // Without a name the same receipt has the other body, and another id.
            if !body.usage.names_its_units() {
                return Err(Invalid::Units.into());
            }
            Statement::Receipt(body.into())
        }
        Kind::Voucher => Statement::Voucher(cbor::decode::<Voucher>(&sealed.body, max)?),
        Kind::PaymentAck | Kind::FirstAck => {
            Statement::PaymentAck(cbor::decode::<PaymentAck>(&sealed.body, max)?)
        }
    };
    if statement.signer() != sealed.signer {
        return Err(OpenError::Signer);
    }
    statement.check()?;
    let id = match sealed.kind {
        // A statement has one id, under whichever name it was signed.
        Kind::FirstAck => id(&statement),
        _ => Hash::of(&signed),
    };
    Ok(Signed { id, statement })
}
