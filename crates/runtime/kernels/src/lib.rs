//! Matrix products and attention at native speed, with the same bits on every machine.
//! specs/protocol/kernels.md.
//!
//! Each lane of a register computes one result, and no float is ever added across lanes. So neither
//! the [`Form`] nor the number of threads in a [`Crew`] changes a bit.
//!
//! Results and fuel are part of the profile `det-3`, and must never change.

mod attention;
mod crew;
mod format;
pub mod functions;
mod inputs;
mod matmul;
mod processor;
mod product;
mod simd;
mod transpose;
mod unpack;
mod weights;

pub use attention::Attention;
pub use crew::Crew;
pub use format::{Format, GROUP, Group};
pub use functions::Activation;
pub use matmul::{Float, Matmul};
pub use processor::{Interrupted, Processor};
pub use product::Product;
pub use simd::Form;

/// What every call costs besides its work.
const CALL_FUEL: u64 = 2_000;

/// Fuel counts whole registers of the widest form.
fn padded(len: usize) -> u64 {
    len.next_multiple_of(simd::LANES_MAX) as u64
}
