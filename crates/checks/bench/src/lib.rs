//! The benchmarks behind `pocketmesh bench`. README.md describes the works and their figures.
//!
//! This crate sees a mesh from outside, as a user does: it starts `pocketmesh run`, and reads the
//! result folder, logs and `/proc`. It imports none of our crates, so it cannot turn off any check.

pub mod compare;
pub mod idle;
mod job;
mod kernels;
pub mod mandelbrot;
mod measure;
mod meter;
mod timeline;
mod work;

// Only the benchmarks use it, which cargo does not see.
#[cfg(feature = "parts")]
use criterion as _;
pub use measure::Bench;
pub use timeline::LOG_FILTER;
pub use work::{Policy, Sizes, Work};

/// The middle of sorted values, or `None` if there are none.
fn median(sorted: &[f64]) -> Option<f64> {
    let upper = sorted.get(sorted.len() / 2)?;
    Some(upper.midpoint(sorted[(sorted.len() - 1) / 2]))
}
