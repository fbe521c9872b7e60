//! Writes GGUF files of version 3, and quantises their tensors.

use pocketmesh_nn::{Format, math};

const ALIGNMENT: usize = 32;
/// The number of weights that share a scale.
const BLOCK: usize = 32;

/// Collects keys and tensors, in the order in which the file will have them.
#[derive(Default)]
pub struct Writer {
    key_count: u64,
    keys: Vec<u8>,
    tensor_count: u64,
    tensors: Vec<u8>,
    data: Vec<u8>,
}

impl Writer {
    /// Adds a key.
    pub fn set<T: Encode>(&mut self, key: &str, value: T) {
        self.key_count += 1;
        key.encode(&mut self.keys);
        T::TYPE.encode(&mut self.keys);
        value.encode(&mut self.keys);
    }

    /// Adds a tensor, in Q8_0 or Q4_0 if `format` says so and its rows are whole blocks, and
    /// otherwise in F32. The shape ends with the length of a row.
    pub fn tensor(&mut self, name: &str, shape: &[usize], mut format: Format, values: &[f32]) {
        let offset = self.data.len() as u64;
        let fits = shape.last().is_some_and(|row| row.is_multiple_of(BLOCK));
        let blocks = values.as_chunks().0.iter();
        match format {
            Format::Q8_0 if fits => blocks.for_each(|block| q8_0(block, &mut self.data)),
            Format::Q4_0 if fits => blocks.for_each(|block| q4_0(block, &mut self.data)),
            _ => {
                format = Format::F32;
                values.iter().for_each(|value| value.encode(&mut self.data));
            }
        }
        align(&mut self.data);

        self.tensor_count += 1;
        let out = &mut self.tensors;
        name.encode(out);
        (shape.len() as u32).encode(out);
        shape.iter().rev().for_each(|&len| (len as u64).encode(out));
        format.id().encode(out);
        offset.encode(out);
    }

    /// The whole file.
    pub fn finish(mut self) -> Vec<u8> {
        let mut header = b"GGUF".to_vec();
        3_u32.encode(&mut header);
        self.tensor_count.encode(&mut header);
        self.key_count.encode(&mut header);
        header.extend(self.keys);
        header.extend(self.tensors);
        align(&mut header);
        self.data.splice(..0, header);
        self.data
    }
}

fn align(bytes: &mut Vec<u8>) {
    bytes.resize(bytes.len().next_multiple_of(ALIGNMENT), 0);
}

fn q8_0(block: &[f32; BLOCK], out: &mut Vec<u8>) {
    let (scale, integers) = quantise(block, 127.0);
    out.extend(scale.to_le_bytes());
    out.extend(integers.map(|integer| integer as u8));
}

fn q4_0(block: &[f32; BLOCK], out: &mut Vec<u8>) {
    let (scale, integers) = quantise(block, 7.0);
    let nibbles = integers.map(|integer| (integer + 8) as u8);
    out.extend(scale.to_le_bytes());
    out.extend((0..BLOCK / 2).map(|at| nibbles[at] | nibbles[at + BLOCK / 2] << 4));
}

/// The bits of a scale in `f16`, and integers of at most `limit` in magnitude.
fn quantise(block: &[f32; BLOCK], limit: f32) -> (u16, [i32; BLOCK]) {
    let largest = block.iter().map(|value| value.abs()).fold(0.0, f32::max);
    // Rounding the scale up keeps it positive, and the integers within the limit.
    let scale = ((largest / limit / math::HALF_BIAS).to_bits() >> 13) as u16 + 1;
    let step = math::half(scale);
    (scale, block.map(|value| math::round(value / step)))
}

/// A type that a key can have.
pub trait Encode {
    /// Its number in GGUF.
    const TYPE: u32;

    fn encode(&self, out: &mut Vec<u8>);
}

macro_rules! numbers {
    ($($number:ty = $id:literal),*) => {$(
        impl Encode for $number {
            const TYPE: u32 = $id;

            fn encode(&self, out: &mut Vec<u8>) {
                out.extend(self.to_le_bytes());
            }
        }
    )*};
}

numbers!(u8 = 0, u32 = 4, i32 = 5, f32 = 6, u64 = 10);

impl Encode for bool {
    const TYPE: u32 = 7;

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }
}

impl Encode for &str {
    const TYPE: u32 = 8;

    fn encode(&self, out: &mut Vec<u8>) {
        (self.len() as u64).encode(out);
        out.extend(self.as_bytes());
    }
}

impl<T: Encode> Encode for Vec<T> {
    const TYPE: u32 = 9;

    fn encode(&self, out: &mut Vec<u8>) {
        T::TYPE.encode(out);
        (self.len() as u64).encode(out);
        self.iter().for_each(|item| item.encode(out));
    }
}
