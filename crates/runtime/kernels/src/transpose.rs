//! Reads rows of bytes into registers, with one row in each lane.

use crate::simd::Simd;
use bytemuck::Pod;
use std::marker::PhantomData;

/// Equally many bytes for each lane.
pub(crate) struct Rows<'a, S> {
    bytes: &'a [u8],
    len: usize,
    stride: usize,
    form: PhantomData<S>,
}

impl<'a, S: Simd> Rows<'a, S> {
    /// A row of `len` bytes begins every `stride` bytes.
    #[inline(always)]
    pub fn new(bytes: &'a [u8], len: usize, stride: usize) -> Self {
        Self {
            bytes: &bytes[..(S::LANES - 1) * stride + len],
            len,
            stride,
            form: PhantomData,
        }
    }

    /// The words from byte `at` of each row.
    #[inline(always)]
    pub fn four_words(&self, at: usize) -> [S; 4] {
        let mut registers = [S::splat(0); 4];
        for (lane, register) in registers.iter_mut().enumerate() {
            *register = S::load(
                #[inline(always)]
                |part| self.read(4 * part + lane, at),
            );
        }
        transpose(registers)
    }

    /// Twice as many, with no more loads in the widest forms.
    #[inline(always)]
    pub fn eight_words(&self, at: usize) -> [S; 8] {
        let mut first = [S::splat(0); 4];
        let mut second = first;
        for lane in 0..4 {
            [first[lane], second[lane]] = S::load_two(
                #[inline(always)]
                |part| self.read(4 * part + lane, at),
            );
        }
        let [a, b, c, d] = transpose(first);
        let [e, f, g, h] = transpose(second);
        [a, b, c, d, e, f, g, h]
    }

    #[inline(always)]
    fn read<T: Pod>(&self, lane: usize, at: usize) -> T {
        assert!(lane < S::LANES && at <= self.len && size_of::<T>() <= self.len - at);
        // SAFETY: `new` has checked that the row of each lane is there, and any bytes are a `T`.
        unsafe {
            let start = self.bytes.as_ptr().add(lane * self.stride + at);
            start.cast::<T>().read_unaligned()
        }
    }
}

/// Swaps lanes and registers within each part.
#[inline(always)]
fn transpose<S: Simd>(registers: [S; 4]) -> [S; 4] {
    let [a, b] = registers[0].zip(registers[2]);
    let [c, d] = registers[1].zip(registers[3]);
    let [first, second] = a.zip(c);
    let [third, fourth] = b.zip(d);
    [first, second, third, fourth]
}
