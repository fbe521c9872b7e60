//! The product of a model's weights with vectors. specs/protocol/kernels.md §2.
//!
//! The rows that share a register are a *panel*. One group of a panel stays in registers while all
//! vectors of a batch pass by. So the weights need no second copy in another layout.

use crate::inputs::{Inputs, quantise};
use crate::processor::Output;
use crate::simd::{CACHE_LINE, LANES_MAX, Simd, Work};
use crate::unpack::{Packed, step};
use crate::{Activation, CALL_FUEL, Format, GROUP, Interrupted, Processor, padded};

const LEN_MAX: usize = 1 << 20;
const COLUMNS_MAX: usize = 1 << 16;
/// The vectors of one pass over the weights. Their inputs should fit the second cache.
const BATCH_MAX: usize = 128;
/// The multiplications of a piece: enough to be worth a thread, and few enough to be interrupted.
const PIECE_MIN: usize = 1 << 16;
const PIECE_MAX: usize = 1 << 25;

/// The shape of a product.
#[derive(Clone, Copy, Debug)]
pub struct Product {
    pub format: Format,
    pub rows: usize,
    pub columns: usize,
    pub vectors: usize,
    pub activation: Activation,
}

impl Product {
    /// The bytes of the weights, and the floats of inputs, bias and outputs. `None` if the shape is
    /// invalid.
    pub fn lens(&self) -> Option<[u64; 4]> {
        let is_valid = (1..=COLUMNS_MAX).contains(&self.columns)
            && [self.rows, self.vectors]
                .iter()
                .all(|len| (1..=LEN_MAX).contains(len));
        let row = self.format.bytes(self.columns).filter(|_| is_valid)? as u64;
        let [rows, columns, vectors] =
            [self.rows, self.columns, self.vectors].map(|len| len as u64);
        Some([rows * row, vectors * columns, rows, vectors * rows])
    }

    /// The cost of a valid shape.
    pub fn fuel(&self) -> u64 {
        let [rows, columns] = [self.rows, self.columns].map(padded);
        let vectors = self.vectors as u64;
        let per_fuel = if self.format.is_float() { 4 } else { 16 };
        CALL_FUEL + rows * columns * (vectors + 3) / per_fuel + 4 * vectors * (rows + columns)
    }

    /// The slices must have their [lengths](Self::lens), but the bias may be empty.
    pub fn run(
        &self,
        on: &Processor,
        weights: &[u8],
        inputs: &[f32],
        bias: &[f32],
        outputs: &mut [f32],
    ) -> Result<(), Interrupted> {
        let batch = self.vectors.div_ceil(self.vectors.div_ceil(BATCH_MAX));
        let work = self.columns * batch;
        let share = (self.rows / (2 * on.threads())).clamp(PIECE_MIN / work, PIECE_MAX / work);
        let piece_rows = share.max(1).next_multiple_of(LANES_MAX);
        for (floats, outputs) in inputs
            .chunks(batch * self.columns)
            .zip(outputs.chunks_mut(batch * self.rows))
        {
            let vectors = floats.len() / self.columns;
            let call = Call {
                shape: Self { vectors, ..*self },
                piece_rows,
                weights,
                floats,
                groups: if self.format.is_float() {
                    Vec::new()
                } else {
                    quantise(on, self.format, floats, vectors)?
                },
                bias,
                output: Output::new(outputs),
            };
            let pieces = self.rows.div_ceil(piece_rows);
            macro_rules! specialise {
                ($($place:literal)*) => {$(
                    if self.format == Format::ALL[$place] {
                        on.run(&In::<$place>(&call), pieces)?;
                    }
                )*};
            }
            specialise!(0 1 2 3 4 5 6 7 8 9 10);
        }
        Ok(())
    }
}

struct Call<'a> {
    shape: Product,
    piece_rows: usize,
    weights: &'a [u8],
    floats: &'a [f32],
    groups: Vec<Inputs>,
    bias: &'a [f32],
    output: Output<'a, f32>,
}

/// A call in the format with this place in [`Format::ALL`], which gets code of its own.
struct In<'a, const FORMAT: usize>(&'a Call<'a>);

impl<const FORMAT: usize> Work for In<'_, FORMAT> {
    #[inline(always)]
    fn piece<S: Simd>(&self, index: usize) {
        let Self(call) = self;
        let format = const { Format::ALL[FORMAT] };
        let Product { rows, vectors, .. } = call.shape;
        let row_bytes = call.weights.len() / rows;
        let stride = row_bytes.next_multiple_of(step(format));
        let totals = &mut [S::splat(0); BATCH_MAX][..vectors];
        let mut filled = Vec::new();
        for first in
            (index * call.piece_rows..rows.min((index + 1) * call.piece_rows)).step_by(S::LANES)
        {
            let mut panel = &call.weights[first * row_bytes..];
            // Zeros complete a panel or a block that the matrix does not fill.
            if first + S::LANES > rows || stride != row_bytes {
                filled.resize(S::LANES * stride, 0);
                for (to, row) in filled.chunks_mut(stride).zip(panel.chunks(row_bytes)) {
                    to[..row_bytes].copy_from_slice(row);
                }
                panel = &filled;
            }
            match (format.is_float(), vectors) {
                (true, 1) => {
                    // Its total needs no memory.
                    let mut total = [S::splat(0)];
                    call.add_floats(format, panel, stride, &mut total);
                    totals[0] = total[0];
                }
                (true, _) => call.add_floats(format, panel, stride, totals),
                (false, 1) => totals[0] = call.single_total(format, panel, stride),
                (false, _) => call.add_groups(format, panel, stride, totals),
            }
            call.finish(first, totals);
        }
    }
}

impl Call<'_> {
    #[inline(always)]
    fn add_floats<S: Simd>(&self, format: Format, panel: &[u8], stride: usize, totals: &mut [S]) {
        let columns = self.shape.columns;
        let step = step(format);
        for block in 0..stride / step {
            prefetch::<S>(format, panel, stride, block, 0);
            let packed = Packed::<S>::new(format, &panel[block * step..], stride);
            let weights = &packed.floats()[..step / format.block_bytes()];
            for (vector, total) in totals.iter_mut().enumerate() {
                let inputs = &self.floats[vector * columns..][block * weights.len()..columns];
                for (weight, &input) in weights.iter().zip(inputs) {
                    *total = total.add_float(weight.times(input));
                }
            }
        }
    }

    #[inline(always)]
    fn add_groups<S: Simd>(&self, format: Format, panel: &[u8], stride: usize, totals: &mut [S]) {
        let groups = format.block_values() / GROUP;
        let vectors = totals.len();
        for block in 0..stride / step(format) {
            let mut packed = Packed::new(format, &panel[block * step(format)..], stride);
            for group in 0..groups {
                prefetch::<S>(format, panel, stride, block, group);
                let inputs = &self.groups[(block * groups + group) * vectors..][..vectors];
                packed.group(group).add_terms(inputs, totals);
            }
        }
    }

    /// The same for one vector, whose total needs no memory.
    #[inline(always)]
    fn single_total<S: Simd>(&self, format: Format, panel: &[u8], stride: usize) -> S {
        let groups = format.block_values() / GROUP;
        let mut total = S::splat(0);
        for (block, inputs) in self.groups.chunks_exact(groups).enumerate() {
            let mut packed = Packed::new(format, &panel[block * step(format)..], stride);
            for (group, inputs) in inputs.iter().enumerate() {
                prefetch::<S>(format, panel, stride, block, group);
                total = total.add_float(packed.group(group).term(inputs));
            }
        }
        total
    }

    /// Writes the outputs of a panel, and clears its totals.
    #[inline(always)]
    fn finish<S: Simd>(&self, first: usize, totals: &mut [S]) {
        let len = S::LANES.min(self.shape.rows - first);
        if let Some(values) = self.bias.get(first..first + len) {
            let mut bias = S::splat(0);
            bias.lanes()[..len].copy_from_slice(values);
            for total in &mut *totals {
                *total = total.add_float(bias);
            }
        }
        self.shape
            .activation
            .apply(bytemuck::cast_slice_mut(totals));
        for (vector, total) in totals.iter_mut().enumerate() {
            let at = vector * self.shape.rows + first;
            // SAFETY: other pieces have other rows.
            unsafe {
                if len == S::LANES {
                    self.output.write(at, total.lanes());
                } else {
                    self.output.write(at, &total.lanes()[..len]);
                }
            }
            *total = S::splat(0);
        }
    }
}

/// Asks for the share of the next panel that matches a group. A panel is read across its rows,
/// which no processor predicts. Asking for a whole block of eight groups at once would stall.
#[inline(always)]
fn prefetch<S: Simd>(format: Format, panel: &[u8], stride: usize, block: usize, group: usize) {
    let share = S::LANES * step(format) / format.block_values().div_ceil(GROUP);
    let next = S::LANES * (stride + block * step(format)) + group * share;
    for line in 0..share.div_ceil(CACHE_LINE) {
        S::prefetch(panel.as_ptr().wrapping_add(next + line * CACHE_LINE));
    }
}
