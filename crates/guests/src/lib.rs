//! The kernels of the shipped programs: plain functions that compute the same bytes natively and in
//! WebAssembly.
//!
//! The programs in `src/bin` only read arguments and streams, and nothing here does. So a test can
//! run a kernel natively and compare the results.

pub mod arguments;
pub mod check;
pub mod factors;
pub mod mandelbrot;
pub mod model;
pub mod primes;
pub mod sorting;
pub mod sudoku;
pub mod text;
pub mod words;
pub mod zoom;
