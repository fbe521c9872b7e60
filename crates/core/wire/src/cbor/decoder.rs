//! Hands [`Tokens`] to serde's visitors.
//!
//! The generic methods here are compiled for each of our types, so they do little. They offer a
//! visitor only the form that [`encode`](super::encode) writes for its type: a struct is never read
//! from an array, nor a field's name from a number. The code for those forms is then not generated.

use super::tokens::{Token, Tokens};
use core::fmt::Display;
use serde::de::{
    self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

/// The tokens do not fit the type. Nobody reads a reason, so none is formatted.
#[derive(Debug, thiserror::Error)]
#[error("of another type than expected")]
pub struct Mismatch;

impl de::Error for Mismatch {
    fn custom<T: Display>(_: T) -> Self {
        Self
    }
}

type Result<T> = core::result::Result<T, Mismatch>;

/// A serde deserializer for bytes that have passed [`scan`](crate::scan::scan).
pub struct Decoder<'de> {
    tokens: Tokens<'de>,
    peeked: Option<Token<'de>>,
}

impl<'de> Decoder<'de> {
    pub fn new(scanned: &'de [u8]) -> Self {
        Self {
            tokens: Tokens::new(scanned),
            peeked: None,
        }
    }

    fn next(&mut self) -> Result<Token<'de>> {
        let peeked = self.peeked.take();
        peeked.or_else(|| self.tokens.next()).ok_or(Mismatch)
    }

    /// Consumes the next token if it is the wanted one, and says whether it was.
    fn skip_if(&mut self, is_wanted: fn(Token<'_>) -> bool) -> Result<bool> {
        let token = self.next()?;
        self.peeked = (!is_wanted(token)).then_some(token);
        Ok(self.peeked.is_none())
    }

    fn skip_null(&mut self) -> Result<bool> {
        self.skip_if(|token| matches!(token, Token::Null))
    }

    /// A variant with content is a map from its name to that content. Any other is only its name.
    fn variant(&mut self) -> Result<Variant<'_, 'de>> {
        Ok(Variant {
            has_content: self.skip_if(|token| matches!(token, Token::Map { entries: 1 }))?,
            decoder: self,
        })
    }

    fn items(&mut self, left: usize) -> Items<'_, 'de> {
        Items {
            decoder: self,
            left,
        }
    }
}

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = Mismatch;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Null => visitor.visit_unit(),
            Token::Bool(value) => visitor.visit_bool(value),
            Token::Unsigned(value) => visitor.visit_u64(value),
            Token::Negative(value) => visitor.visit_i64(value),
            Token::WideNegative(n) => visitor.visit_i128(-1 - i128::from(n)),
            Token::Bytes(value) => visitor.visit_borrowed_bytes(value),
            Token::Text(value) => visitor.visit_borrowed_str(value),
            Token::Array { items } => self.items(items).visit_seq(visitor),
            Token::Map { entries } => self.items(entries).visit_map(visitor),
        }
    }

    // Few visitors ask for these.
    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf
        unit unit_struct tuple_struct ignored_any
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Text(name) => visitor.visit_str(name),
            _ => Err(Mismatch),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.skip_null()? {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Array { items } => self.items(items).visit_seq(visitor),
            _ => Err(Mismatch),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _len: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.next()? {
            Token::Map { entries } => self.items(entries).visit_map(visitor),
            _ => Err(Mismatch),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &str,
        _fields: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_map(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &str,
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &str,
        _variants: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_enum(self.variant()?)
    }
}

/// The items of an array or the entries of a map. A visitor must read them all, or the rest would
/// pass for what follows.
struct Items<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    left: usize,
}

impl<'de> Items<'_, 'de> {
    fn visit_seq<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        let value = visitor.visit_seq(&mut self);
        if self.left == 0 { value } else { Err(Mismatch) }
    }

    fn visit_map<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value> {
        let value = visitor.visit_map(&mut self);
        if self.left == 0 { value } else { Err(Mismatch) }
    }
}

impl<'de> SeqAccess<'de> for Items<'_, 'de> {
    type Error = Mismatch;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        seed.deserialize(&mut *self.decoder).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

impl<'de> MapAccess<'de> for Items<'_, 'de> {
    type Error = Mismatch;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        seed.deserialize(&mut *self.decoder)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

/// A variant of an enum, whose name is the next token.
struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_content: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    fn content(self) -> Result<&'a mut Decoder<'de>> {
        self.has_content.then_some(self.decoder).ok_or(Mismatch)
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Mismatch;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Mismatch;

    fn unit_variant(self) -> Result<()> {
        (!self.has_content).ok_or(Mismatch)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        seed.deserialize(self.content()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _len: usize, visitor: V) -> Result<V::Value> {
        self.content()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _fields: &[&str], visitor: V) -> Result<V::Value> {
        self.content()?.deserialize_map(visitor)
    }
}
