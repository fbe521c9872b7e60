//! How GGUF stores weights, and the reference that reads them one by one. specs/inference.md §2.

use crate::math::half;
use core::array::from_fn;

/// The number of weights that share a scale and an offset.
pub(crate) const GROUP: usize = 32;

/// The encoding of a tensor. The digit behind `Q` is the number of bits of a weight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    F32 = 0,
    F16 = 1,
    Q4_0 = 2,
    Q4_1 = 3,
    Q5_0 = 6,
    Q8_0 = 8,
    Q4K = 12,
    Q6K = 14,
}

/// Weights with the values `scale × integer + offset`.
pub(crate) struct Group {
    pub integers: [i32; GROUP],
    pub scale: f32,
    pub offset: f32,
}

impl Format {
    /// The formats whose products add integers.
    pub const QUANTISED: [Self; 6] = [
        Self::Q4_0,
        Self::Q4_1,
        Self::Q5_0,
        Self::Q8_0,
        Self::Q4K,
        Self::Q6K,
    ];

    /// Its number in a GGUF file.
    pub fn id(self) -> u32 {
        self as u32
    }

    pub(crate) fn from_id(id: u32) -> Option<Self> {
        let mut all = [Self::F32, Self::F16].into_iter().chain(Self::QUANTISED);
        all.find(|format| format.id() == id)
    }

    /// The size of `values` weights. `None` if they do not fill whole blocks, or on overflow.
    pub fn bytes(self, values: usize) -> Option<usize> {
        let bytes = (values / self.block_values()).checked_mul(self.block_bytes())?;
        values.is_multiple_of(self.block_values()).then_some(bytes)
    }

    pub(crate) const fn block_values(self) -> usize {
        match self {
            Self::F32 | Self::F16 => 1,
            Self::Q4_0 | Self::Q4_1 | Self::Q5_0 | Self::Q8_0 => GROUP,
            Self::Q4K | Self::Q6K => 8 * GROUP,
        }
    }

    pub(crate) const fn block_bytes(self) -> usize {
        match self {
            Self::F32 => 4,
            Self::F16 => 2,
            Self::Q4_0 => 18,
            Self::Q4_1 => 20,
            Self::Q5_0 => 22,
            Self::Q8_0 => 34,
            Self::Q4K => 144,
            Self::Q6K => 210,
        }
    }

    pub(crate) const fn has_offset(self) -> bool {
        !matches!(self, Self::Q8_0 | Self::Q6K)
    }

    /// The groups of a quantised row.
    pub(crate) fn groups(self, row: &[u8]) -> impl Iterator<Item = Group> {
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
            Self::F32 | Self::F16 => unreachable!("floats have no groups"),
            Self::Q4_0 => Group {
                integers: from_fn(|i| nibble(2, i)),
                scale: float(0),
                offset: float(0) * -8.0,
            },
            Self::Q4_1 => Group {
                integers: from_fn(|i| nibble(4, i)),
                scale: float(0),
                offset: float(2),
            },
            Self::Q5_0 => Group {
                integers: from_fn(|i| nibble(6, i) + 16 * bits(2 + i / 8, i % 8, 1)),
                scale: float(0),
                offset: float(0) * -16.0,
            },
            Self::Q8_0 => Group {
                integers: from_fn(|i| signed(2 + i)),
                scale: float(0),
                offset: 0.0,
            },
            Self::Q4K => {
                // Factors have six bits. The last four borrow the spare bits of the first four.
                let factor = |at: usize, first: usize| match index {
                    0..4 => bits(at + index, 0, 6),
                    _ => bits(8 + index, first, 4) + 16 * bits(at + index - 4, 6, 2),
                };
                Group {
                    integers: from_fn(|i| bits(16 + index / 2 * 32 + i, index % 2 * 4, 4)),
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
