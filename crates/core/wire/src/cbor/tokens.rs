//! Runs serde_cbor's parser one token at a time.
//!
//! That parser is generic over serde's visitor, so the compiler would copy all of it for each of our
//! several hundred types. Here it has a single visitor, and is compiled once.

use core::fmt;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_cbor::de::SliceRead;

/// A scalar, or the start of an array or a map, whose items are the next tokens.
#[derive(Clone, Copy)]
pub enum Token<'de> {
    Null,
    Bool(bool),
    Unsigned(u64),
    Negative(i64),
    /// The number `-1 - n`, which is below `i64::MIN`.
    WideNegative(u64),
    Bytes(&'de [u8]),
    Text(&'de str),
    Array {
        items: usize,
    },
    Map {
        entries: usize,
    },
}

/// The tokens of some bytes, which must have passed [`scan`](crate::scan::scan): only that bounds
/// their depth and the lengths that they claim.
pub struct Tokens<'de>(serde_cbor::Deserializer<SliceRead<'de>>);

impl<'de> Tokens<'de> {
    pub fn new(scanned: &'de [u8]) -> Self {
        Self(serde_cbor::Deserializer::from_slice(scanned))
    }
}

impl<'de> Iterator for Tokens<'de> {
    type Item = Token<'de>;

    fn next(&mut self) -> Option<Token<'de>> {
        self.0.deserialize_any(TokenVisitor).ok()
    }
}

struct TokenVisitor;

impl<'de> Visitor<'de> for TokenVisitor {
    type Value = Token<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an item of specs/protocol/wire.md §2")
    }

    fn visit_unit<E>(self) -> Result<Token<'de>, E> {
        Ok(Token::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Token<'de>, E> {
        Ok(Token::Bool(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Token<'de>, E> {
        Ok(Token::Unsigned(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Token<'de>, E> {
        Ok(Token::Negative(value))
    }

    fn visit_i128<E: serde::de::Error>(self, value: i128) -> Result<Token<'de>, E> {
        u64::try_from(-1 - value)
            .map(Token::WideNegative)
            .map_err(E::custom)
    }

    fn visit_borrowed_bytes<E>(self, value: &'de [u8]) -> Result<Token<'de>, E> {
        Ok(Token::Bytes(value))
    }

    fn visit_borrowed_str<E>(self, value: &'de str) -> Result<Token<'de>, E> {
        Ok(Token::Text(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Token<'de>, A::Error> {
        let mut items = 0;
        while let Some(Unread) = array.next_element()? {
            items += 1;
        }
        Ok(Token::Array { items })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Token<'de>, A::Error> {
        let mut entries = 0;
        while let Some((Unread, Unread)) = map.next_entry()? {
            entries += 1;
        }
        Ok(Token::Map { entries })
    }
}

/// serde_cbor fails unless a visitor asks for every item of an array or a map. Asking for this type
/// counts, and leaves the item's bytes for the next tokens.
struct Unread;

impl<'de> Deserialize<'de> for Unread {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Ok(Self)
    }
}
