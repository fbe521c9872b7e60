//! Encodes and decodes CBOR. No other module uses serde_cbor.

mod decoder;
mod tokens;

use crate::scan::{ScanError, scan};
use alloc::vec::Vec;
use decoder::Decoder;
use serde::{Serialize, de::DeserializeOwned};

/// Why bytes could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("{len} bytes, but at most {max} are allowed")]
    TooLong { len: usize, max: usize },
    /// The bytes do not follow the subset of CBOR in specs/protocol/wire.md §2.
    #[error(transparent)]
    Form(#[from] ScanError),
    #[error("well-formed, but of another type than expected")]
    Type,
    /// The bytes decode, but [`encode`] would have written the value differently.
    #[error("not the canonical encoding of its value")]
    NotCanonical,
}

/// Encodes one of our own values.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    serde_cbor::to_vec(value)
        .expect("our types have only values that CBOR can hold, and writing to a Vec cannot fail")
}

/// Decodes bytes from another peer.
///
/// The length is checked first, then the form, then the type. Finally the value is encoded again,
/// and must yield the same bytes.
pub fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8], max: usize) -> Result<T, DecodeError> {
    if bytes.len() > max {
        return Err(DecodeError::TooLong {
            len: bytes.len(),
            max,
        });
    }
    scan(bytes)?;
    let value = T::deserialize(&mut Decoder::new(bytes)).map_err(|_| DecodeError::Type)?;
    if encode(&value) == bytes {
        Ok(value)
    } else {
        Err(DecodeError::NotCanonical)
    }
}
