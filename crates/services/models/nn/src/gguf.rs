//! Reads GGUF files of versions 2 and 3, without copying them. specs/protocol/inference.md §1.
//!
//! The file is hostile. Time and memory are at most proportional to its length.

use crate::matrix::Place;
use crate::{Error, Format, Matrix};
use std::collections::BTreeMap;
use std::ops::Range;

/// Keys, and tensors. Guess: a llama of 405 billion parameters has about 1,100 tensors.
const ENTRIES_MAX: usize = 1 << 13;
/// Sizes, and lengths of lists. Guess: the largest tokenizers have half as many merges.
const SIZE_MAX: usize = 1 << 20;
const DIMENSIONS_MAX: u32 = 4;
const DEFAULT_ALIGNMENT: usize = 32;
/// The number of the type of lists.
const LIST: u32 = 9;

/// The keys and tensors of a file. Methods fail if an entry is missing, or has another type.
pub struct Gguf<'a> {
    values: BTreeMap<&'a str, Value<'a>>,
    tensors: BTreeMap<&'a str, Matrix<'a>>,
    pub layout: Layout<'a>,
}

/// The entries of a file as it stores them, for copying them into another.
#[derive(Default)]
pub struct Layout<'a> {
    /// Each key, and its whole entry.
    pub keys: Vec<(&'a str, &'a [u8])>,
    /// Each tensor's entry up to its offset, and the place of its weights in the file.
    pub tensors: Vec<(&'a [u8], Range<u64>)>,
    /// Weights begin at multiples of this.
    pub alignment: usize,
}

/// The value of a key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'a> {
    Integer(i64),
    Float(f32),
    Bool(bool),
    Text(&'a str),
    /// Still encoded: see [`Gguf::texts`] and [`Gguf::integers`].
    List {
        kind: u32,
        bytes: &'a [u8],
    },
}

impl<'a> Gguf<'a> {
    /// Fails if the file is damaged, or has a tensor in an unknown [`Format`].
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Error> {
        Self::parse_header(bytes, Place::Memory(bytes), bytes.len() as u64)
    }

    /// Parses the first `bytes` of a file that has `len`.
    pub(crate) fn parse_header(bytes: &'a [u8], place: Place<'a>, len: u64) -> Result<Self, Error> {
        let mut reader = Reader(bytes);
        if reader.array() != Ok(*b"GGUF") || !matches!(reader.u32()?, 2 | 3) {
            return Err(Error::new("the model is no GGUF file of version 2 or 3"));
        }
        let tensor_count = reader.size(ENTRIES_MAX)?;
        let mut file = Self {
            values: BTreeMap::new(),
            tensors: BTreeMap::new(),
            layout: Layout::default(),
        };
        for _ in 0..reader.size(ENTRIES_MAX)? {
            let entry = reader.0;
            let key = reader.text()?;
            let kind = reader.u32()?;
            insert(&mut file.values, key, reader.value(kind)?)?;
            file.layout.keys.push((key, reader.since(entry)));
        }
        let headers = (0..tensor_count).map(|_| reader.tensor());
        let mut headers = headers.collect::<Result<Vec<_>, _>>()?;
        let alignment = file.size_or("general.alignment", DEFAULT_ALIGNMENT)?;
        let start = (bytes.len() - reader.0.len()).next_multiple_of(alignment);
        file.layout.alignment = alignment;

        // If tensors could overlap, a small file could describe a huge model.
        headers.sort_by_key(|header| header.offset);
        let mut end = 0;
        for header in headers {
            let at = header.offset.saturating_add(start as u64).min(len);
            if at < end {
                return Err(damaged("tensors overlap"));
            }
            let matrix = Matrix::new(header.format, header.rows, header.columns, place.skip(at));
            let matrix = matrix.ok_or_else(|| damaged("a tensor has an impossible shape"))?;
            end = at + matrix.bytes();
            if end > len {
                return Err(damaged("it ends too early"));
            }
            insert(&mut file.tensors, header.name, matrix)?;
            file.layout.tensors.push((header.entry, at..end));
        }
        Ok(file)
    }

    /// A value of any type.
    pub fn get(&self, key: &str) -> Option<Value<'a>> {
        self.values.get(key).copied()
    }

    /// An integer from 0 to 2²⁰.
    pub fn size(&self, key: &str) -> Result<usize, Error> {
        match self.get(key) {
            Some(Value::Integer(size)) if (0..=SIZE_MAX as i64).contains(&size) => {
                Ok(size as usize)
            }
            _ => Err(invalid(key)),
        }
    }

    /// A positive [`Self::size`], or `default` if the key is missing.
    pub fn size_or(&self, key: &str, default: usize) -> Result<usize, Error> {
        match self.get(key) {
            None => Ok(default),
            Some(Value::Integer(0)) => Err(invalid(key)),
            Some(_) => self.size(key),
        }
    }

    /// A finite float.
    pub fn float(&self, key: &str) -> Result<f32, Error> {
        match self.get(key) {
            Some(Value::Float(float)) if float.is_finite() => Ok(float),
            _ => Err(invalid(key)),
        }
    }

    /// A truth value, or `default` if the key has none.
    pub fn flag(&self, key: &str, default: bool) -> bool {
        match self.get(key) {
            Some(Value::Bool(flag)) => flag,
            _ => default,
        }
    }

    /// A string.
    pub fn text(&self, key: &str) -> Result<&'a str, Error> {
        match self.get(key) {
            Some(Value::Text(text)) => Ok(text),
            _ => Err(invalid(key)),
        }
    }

    /// A list of strings.
    pub fn texts(&self, key: &str) -> Result<Vec<&'a str>, Error> {
        self.list(key, |value| match value {
            Value::Text(text) => Some(text),
            _ => None,
        })
    }

    /// A list of integers.
    pub fn integers(&self, key: &str) -> Result<Vec<i64>, Error> {
        self.list(key, |value| match value {
            Value::Integer(integer) => Some(integer),
            _ => None,
        })
    }

    /// A list of floats, none of which is a NaN.
    pub fn floats(&self, key: &str) -> Result<Vec<f32>, Error> {
        self.list(key, |value| match value {
            Value::Float(float) if !float.is_nan() => Some(float),
            _ => None,
        })
    }

    fn list<T>(&self, key: &str, item: fn(Value<'a>) -> Option<T>) -> Result<Vec<T>, Error> {
        let Some(Value::List { kind, bytes }) = self.get(key) else {
            return Err(invalid(key));
        };
        let mut reader = Reader(bytes);
        let mut items = Vec::new();
        while !reader.0.is_empty() {
            items.push(item(reader.value(kind)?).ok_or_else(|| invalid(key))?);
        }
        Ok(items)
    }

    /// The names of all values.
    pub fn keys(&self) -> impl Iterator<Item = &'a str> {
        self.values.keys().copied()
    }

    /// The names of all tensors.
    pub fn tensors(&self) -> impl Iterator<Item = &'a str> {
        self.tensors.keys().copied()
    }

    /// Whether the file has a tensor of this name.
    pub fn has_tensor(&self, name: &str) -> bool {
        self.tensors.contains_key(name)
    }

    pub(crate) fn tensor(&self, name: &str) -> Option<&Matrix<'a>> {
        self.tensors.get(name)
    }

    /// A tensor, which must have this shape.
    pub fn matrix(&self, name: &str, rows: usize, columns: usize) -> Result<Matrix<'a>, Error> {
        match self.tensors.get(name) {
            Some(matrix) if matrix.rows() == rows && matrix.columns() == columns => Ok(*matrix),
            _ => Err(Error::new(format!(
                "the model has no tensor `{name}` of {rows} × {columns}"
            ))),
        }
    }

    /// A copy of a tensor with one row.
    pub fn vector(&self, name: &str, len: usize) -> Result<Vec<f32>, Error> {
        self.matrix(name, 1, len)?.first_row()
    }

    /// The number of weights in all tensors.
    pub fn parameters(&self) -> u64 {
        let tensors = self.tensors.values();
        tensors
            .map(|matrix| matrix.rows() as u64 * matrix.columns() as u64)
            .sum()
    }
}

fn insert<'a, T>(map: &mut BTreeMap<&'a str, T>, name: &'a str, value: T) -> Result<(), Error> {
    match map.insert(name, value) {
        None => Ok(()),
        Some(_) => Err(damaged("a name occurs twice")),
    }
}

pub(crate) fn invalid(key: &str) -> Error {
    Error::new(format!("the model has no valid `{key}`"))
}

fn damaged(reason: &str) -> Error {
    Error::new(format!("the GGUF file is damaged: {reason}"))
}

struct TensorHeader<'a> {
    /// Its bytes up to the offset.
    entry: &'a [u8],
    name: &'a str,
    format: Format,
    /// The product of all dimensions but the first.
    rows: usize,
    columns: usize,
    offset: u64,
}

/// The bytes that remain.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    /// The bytes that were read since `start` remained.
    fn since(&self, start: &'a [u8]) -> &'a [u8] {
        &start[..start.len() - self.0.len()]
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], Error> {
        self.0
            .split_off(..len)
            .ok_or_else(|| damaged("it ends too early"))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        Ok(self.take(N)?.as_chunks().0[0])
    }

    fn u32(&mut self) -> Result<u32, Error> {
        self.array().map(u32::from_le_bytes)
    }

    fn size(&mut self, max: usize) -> Result<usize, Error> {
        let size = usize::try_from(u64::from_le_bytes(self.array()?)).ok();
        size.filter(|&size| size <= max)
            .ok_or_else(|| damaged("a size is too large"))
    }

    fn text(&mut self) -> Result<&'a str, Error> {
        let len = self.size(usize::MAX)?;
        str::from_utf8(self.take(len)?).map_err(|_| damaged("a text is not UTF-8"))
    }

    fn value(&mut self, kind: u32) -> Result<Value<'a>, Error> {
        Ok(match kind {
            0 => Value::Integer(u8::from_le_bytes(self.array()?).into()),
            1 => Value::Integer(i8::from_le_bytes(self.array()?).into()),
            2 => Value::Integer(u16::from_le_bytes(self.array()?).into()),
            3 => Value::Integer(i16::from_le_bytes(self.array()?).into()),
            4 => Value::Integer(self.u32()?.into()),
            5 => Value::Integer(i32::from_le_bytes(self.array()?).into()),
            6 => Value::Float(f32::from_le_bytes(self.array()?)),
            7 => Value::Bool(self.array()? != [0]),
            8 => Value::Text(self.text()?),
            LIST => self.list()?,
            10 | 11 => Value::Integer(i64::from_le_bytes(self.array()?)),
            12 => Value::Float(f64::from_le_bytes(self.array()?) as f32),
            _ => return Err(damaged("a value has an unknown type")),
        })
    }

    fn list(&mut self) -> Result<Value<'a>, Error> {
        let kind = self.u32()?;
        if kind == LIST {
            return Err(damaged("a list contains lists"));
        }
        let len = self.size(SIZE_MAX)?;
        let start = self.0;
        for _ in 0..len {
            self.value(kind)?;
        }
        let bytes = self.since(start);
        Ok(Value::List { kind, bytes })
    }

    fn tensor(&mut self) -> Result<TensorHeader<'a>, Error> {
        let start = self.0;
        let name = self.text()?;
        let dimensions = self.u32()?;
        if !(1..=DIMENSIONS_MAX).contains(&dimensions) {
            return Err(damaged("a tensor has an impossible shape"));
        }
        let columns = self.size(SIZE_MAX)?;
        let mut rows = 1_usize;
        for _ in 1..dimensions {
            rows = rows.saturating_mul(self.size(SIZE_MAX)?);
        }
        let id = self.u32()?;
        let format = Format::from_id(id).ok_or_else(|| {
            Error::new(format!(
                "the tensor `{name}` has the unsupported format {id}: use a model in Q4_0, Q4_1, \
                 Q5_0, Q5_1, Q8_0, Q4_K, Q5_K or Q6_K"
            ))
        })?;
        let entry = self.since(start);
        let offset = u64::from_le_bytes(self.array()?);
        Ok(TensorHeader {
            entry,
            name,
            format,
            rows,
            columns,
            offset,
        })
    }
}
