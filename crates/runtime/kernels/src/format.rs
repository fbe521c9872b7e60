//! How GGUF stores weights, and the reference that reads them. specs/protocol/kernels.md §2.

use crate::functions::half;
use std::array::from_fn;

/// The number of weights that share a scale and an offset.
pub const GROUP: usize = 32;

/// The encoding of a tensor. The digit behind `Q` is the number of bits of a weight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    F32 = 0,
    F16 = 1,
    Q4_0 = 2,
    Q4_1 = 3,
    Q5_0 = 6,
    Q5_1 = 7,
    Q8_0 = 8,
    Q4K = 12,
    Q5K = 13,
    Q6K = 14,
    Bf16 = 30,
}

/// Weights with the values `scale × integer + offset`.
pub struct Group {
    pub integers: [i32; GROUP],
    pub scale: f32,
    pub offset: f32,
}

impl Format {
    pub const ALL: [Self; 11] = [
        Self::F32,
        Self::F16,
        Self::Bf16,
        Self::Q4_0,
        Self::Q4_1,
        Self::Q5_0,
        Self::Q5_1,
        Self::Q8_0,
        Self::Q4K,
        Self::Q5K,
        Self::Q6K,
    ];

    /// Its number in a GGUF file.
    pub fn id(self) -> u32 {
        self as u32
    }

    pub fn from_id(id: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.id() == id)
    }

    /// The size of `values` weights. `None` if they do not fill whole blocks, or on overflow.
    pub fn bytes(self, values: usize) -> Option<usize> {
        let bytes = (values / self.block_values()).checked_mul(self.block_bytes())?;
        values.is_multiple_of(self.block_values()).then_some(bytes)
    }

    pub(crate) const fn block_values(self) -> usize {
        match self {
            Self::F32 | Self::F16 | Self::Bf16 => 1,
            Self::Q4_0 | Self::Q4_1 | Self::Q5_0 | Self::Q5_1 | Self::Q8_0 => GROUP,
            Self::Q4K | Self::Q5K | Self::Q6K => 8 * GROUP,
        }
    }

    pub(crate) const fn block_bytes(self) -> usize {
        match self {
            Self::F32 => 4,
            Self::F16 | Self::Bf16 => 2,
            Self::Q4_0 => 18,
            Self::Q4_1 => 20,
            Self::Q5_0 => 22,
            Self::Q5_1 => 24,
            Self::Q8_0 => 34,
            Self::Q4K => 144,
            Self::Q5K => 176,
            Self::Q6K => 210,
        }
    }

    pub(crate) const fn has_offset(self) -> bool {
        matches!(self, Self::Q4_1 | Self::Q5_1 | Self::Q4K | Self::Q5K)
    }

    /// Whether each weight is a float, without groups.
    pub const fn is_float(self) -> bool {
        self.block_values() == 1
    }

    /// The bits of a stored integer.
    pub(crate) const fn bits(self) -> usize {
        match self {
            Self::Q4_0 | Self::Q4_1 | Self::Q4K => 4,
            Self::Q5_0 | Self::Q5_1 | Self::Q5K => 5,
            Self::Q6K => 6,
            _ => 8,
        }
    }

    /// The unsigned integer that stands for 0, in a format without an offset.
    pub(crate) const fn zero(self) -> i32 {
        1 << (self.bits() - 1)
    }

    /// The weights of a row.
    pub fn decode(self, row: &[u8]) -> Vec<f32> {
        let halves = row.as_chunks().0.iter().copied().map(u16::from_le_bytes);
        match self {
            Self::F32 => row
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(f32::from_le_bytes)
                .collect(),
            Self::F16 => halves.map(half).collect(),
            Self::Bf16 => halves
                .map(|high| f32::from_bits(u32::from(high) << 16))
                .collect(),
            _ => {
                let groups = self
                    .groups(row)
                    .map(|it| it.integers.map(|n| it.scale * n as f32 + it.offset));
                Vec::from_iter(groups).into_flattened()
            }
        }
    }

    /// The groups of a quantised row.
    pub fn groups(self, row: &[u8]) -> impl Iterator<Item = Group> {
        row.chunks_exact(self.block_bytes()).flat_map(move |block| {
            (0..self.block_values() / GROUP).map(move |index| self.group(block, index))
        })
    }

    fn group(self, block: &[u8], index: usize) -> Group {
        let float = |at: usize| half(u16::from_le_bytes([block[at], block[at + 1]]));
        let signed = |at: usize| i32::from(block[at].cast_signed());
        let bits =
            |at: usize, first: usize, count: u32| i32::from(block[at] >> first) % (1 << count);
        let nibble = |at: usize, i: usize| bits(at + i % 16, i / 16 * 4, 4);
        match self {
            Self::F32 | Self::F16 | Self::Bf16 => unreachable!("floats have no groups"),
            Self::Q4_0 => Group {
                integers: from_fn(|i| nibble(2, i) - 8),
                scale: float(0),
                offset: 0.0,
            },
            Self::Q4_1 => Group {
                integers: from_fn(|i| nibble(4, i)),
                scale: float(0),
                offset: float(2),
            },
            Self::Q5_0 => Group {
                integers: from_fn(|i| nibble(6, i) + 16 * bits(2 + i / 8, i % 8, 1) - 16),
                scale: float(0),
                offset: 0.0,
            },
            Self::Q5_1 => Group {
                integers: from_fn(|i| nibble(8, i) + 16 * bits(4 + i / 8, i % 8, 1)),
                scale: float(0),
                offset: float(2),
            },
            Self::Q8_0 => Group {
                integers: from_fn(|i| signed(2 + i)),
                scale: float(0),
                offset: 0.0,
            },
            Self::Q4K | Self::Q5K => {
                // Factors have six bits. The last four borrow the spare bits of the first four.
                let factor = |at: usize, first: usize| match index {
                    0..4 => bits(at + index, 0, 6),
                    _ => bits(8 + index, first, 4) + 16 * bits(at + index - 4, 6, 2),
                };
                let low = block.len() - 128 + index / 2 * 32;
                let high = |i: usize| bits(16 + i, index, u32::from(self == Self::Q5K));
                Group {
                    integers: from_fn(|i| bits(low + i, index % 2 * 4, 4) + 16 * high(i)),
                    scale: float(0) * factor(4, 0) as f32,
                    offset: -(float(2) * factor(8, 4) as f32),
                }
            }
            Self::Q6K => Group {
                integers: from_fn(|i| {
                    let low = bits(index / 4 * 64 + index % 2 * 32 + i, index % 4 / 2 * 4, 4);
                    let high = bits(128 + index / 4 * 32 + i, index % 4 * 2, 2);
                    (low + 16 * high - 32) * signed(192 + 2 * index + i / 16)
                }),
                scale: float(208),
                offset: 0.0,
            },
        }
    }
}
