//! Checks the form of CBOR bytes before they are decoded. specs/protocol/wire.md §2.
//!
//! The scan refuses several things that serde_cbor would accept:
//!
//! - numbers and lengths that are not in their shortest form
//! - indefinite lengths, tags and floats
//! - nesting deeper than [`limits::CBOR_DEPTH_MAX`]
//! - strings that are longer than the remaining bytes
//! - bytes after the end
//!
//! It allocates nothing, and its work is linear in the length of the input, whatever lengths the
//! input claims.

use pocketmesh_types::limits;

/// Why the bytes are not in the accepted subset of CBOR.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ScanError {
    #[error("the bytes end inside an item")]
    Truncated,
    #[error("there are bytes after the end")]
    Trailing,
    #[error("a number is not in its shortest form")]
    NotMinimal,
    /// An indefinite length, a tag, a float or a reserved value.
    #[error("initial byte {0:#04x} is not allowed here")]
    Forbidden(u8),
    #[error("nested deeper than {max}", max = limits::CBOR_DEPTH_MAX)]
    TooDeep,
    #[error("a text string is not UTF-8")]
    NotText,
}

const UINT: u8 = 0;
const NEGATIVE: u8 = 1;
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const SIMPLE: u8 = 7;
const FALSE: u8 = 20;
const NULL: u8 = 22;

/// Checks that `bytes` are exactly one item in the form of specs/protocol/wire.md §2.
pub fn scan(bytes: &[u8]) -> Result<(), ScanError> {
    let mut scanner = Scanner { rest: bytes };
    scanner.item(0)?;
    if scanner.rest.is_empty() {
        Ok(())
    } else {
        Err(ScanError::Trailing)
    }
}

struct Scanner<'a> {
    rest: &'a [u8],
}

impl<'a> Scanner<'a> {
    fn item(&mut self, depth: usize) -> Result<(), ScanError> {
        if depth > limits::CBOR_DEPTH_MAX {
            return Err(ScanError::TooDeep);
        }
        let initial = self.take(1)?[0];
        let major = initial >> 5;
        let info = initial & 0x1f;
        if major == SIMPLE {
            return if (FALSE..=NULL).contains(&info) {
                Ok(())
            } else {
                Err(ScanError::Forbidden(initial))
            };
        }
        let argument = self.argument(initial, info)?;
        match major {
            UINT | NEGATIVE => Ok(()),
            BYTES => self.take_long(argument).map(drop),
            TEXT => core::str::from_utf8(self.take_long(argument)?)
                .map(drop)
                .map_err(|_| ScanError::NotText),
            ARRAY => self.items(argument, 1, depth),
            MAP => self.items(argument, 2, depth),
            _ => Err(ScanError::Forbidden(initial)),
        }
    }

    /// Scans `count` times `width` items.
    fn items(&mut self, count: u64, width: u64, depth: usize) -> Result<(), ScanError> {
        // Each item takes at least one byte. So a count above the remaining bytes is false, and is
        // refused before any work is done for it.
        let total = count.checked_mul(width).ok_or(ScanError::Truncated)?;
        if total > self.rest.len() as u64 {
            return Err(ScanError::Truncated);
        }
        (0..total).try_for_each(|_| self.item(depth + 1))
    }

    fn argument(&mut self, initial: u8, info: u8) -> Result<u64, ScanError> {
        let (width, floor) = match info {
            0..=23 => return Ok(u64::from(info)),
            24 => (1, 24),
            25 => (2, 1 << 8),
            26 => (4, 1 << 16),
            27 => (8, 1 << 32),
            _ => return Err(ScanError::Forbidden(initial)),
        };
        let value = self
            .take(width)?
            .iter()
            .fold(0u64, |value, &byte| value << 8 | u64::from(byte));
        if value < floor {
            Err(ScanError::NotMinimal)
        } else {
            Ok(value)
        }
    }

    fn take_long(&mut self, len: u64) -> Result<&'a [u8], ScanError> {
        self.take(usize::try_from(len).map_err(|_| ScanError::Truncated)?)
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], ScanError> {
        let (head, rest) = self
            .rest
            .split_at_checked(len)
            .ok_or(ScanError::Truncated)?;
        self.rest = rest;
        Ok(head)
    }
}
