//! The jobs that works consist of: their programs, their inputs, and their right outputs.
//!
//! `peers/works.py` makes the same bytes for the other systems.

use crate::kernels;
use crate::meter;
use anyhow::Result;
use sha2::{Digest, Sha512};
use shake::{Shake128, digest::ExtendableOutput};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::ops::Range;
use std::path::Path;

/// The size of the input, and of the output, of a task of [`Program::Data`].
pub const DATA_BYTES: usize = 4 << 20;
/// The first number that [`Program::Primes`] tests.
const PRIMES_FROM: u32 = 20_000_000;

/// A WebAssembly program with its arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    Noop,
    /// Each task tests this many numbers.
    Primes(u32),
    Mandel,
    MandelScalar,
    Data,
}

impl Program {
    fn name(self) -> &'static str {
        match self {
            Self::Noop => "noop",
            Self::Primes(_) => "primes",
            Self::Mandel => "mandelbrot",
            Self::MandelScalar | Self::Data => "kernels",
        }
    }

    fn input(self, index: u32) -> Vec<u8> {
        let seed = u64::from(index).to_le_bytes();
        match self {
            Self::Noop => Sha512::digest(seed).to_vec(),
            Self::Data => {
                let mut bytes = vec![0; DATA_BYTES];
                Shake128::digest_xof(seed, &mut bytes);
                bytes
            }
            Self::Primes(_) | Self::Mandel | Self::MandelScalar => Vec::new(),
        }
    }

    /// The right output of a task, computed natively.
    pub fn output(self, index: u32) -> Vec<u8> {
        match self {
            Self::Noop => kernels::noop(&self.input(index)),
            Self::Data => kernels::data(self.input(index)),
            Self::Mandel | Self::MandelScalar => kernels::mandel(index),
            Self::Primes(span) => {
                let low = PRIMES_FROM + index * span;
                kernels::primes(low, low + span).to_le_bytes().into()
            }
        }
    }

    /// Computes a job natively. The speed of a machine drifts, so each run needs its own reference.
    pub fn reference(self, tasks: u32) -> Result<Reference> {
        let before = meter::own_cpu_s()?;
        let mut output = Vec::new();
        for index in 0..tasks {
            output.extend(self.output(index));
        }
        let cpu_s = meter::own_cpu_s()? - before;
        Ok(Reference { output, cpu_s })
    }

    /// Writes the input to `folder`. Returns the arguments for a `run` there.
    pub fn prepare(self, tasks: Range<u32>, folder: &Path) -> Result<String> {
        let mut input = BufWriter::new(File::create(folder.join("input"))?);
        for index in tasks.clone() {
            input.write_all(&self.input(index))?;
        }
        // Otherwise the disk would still be busy with this file while the clock runs.
        input.into_inner()?.sync_all()?;
        let args = match self {
            Self::Noop => "-i input --split bytes=64".into(),
            Self::Data => format!("-i input --split bytes={DATA_BYTES} -- data"),
            Self::Primes(span) => format!("--range {tasks:?} -- {{index}} {PRIMES_FROM} {span}"),
            Self::Mandel => format!("--range {tasks:?} -- {{index}}"),
            Self::MandelScalar => format!("--range {tasks:?} -- mandel {{index}}"),
        };
        Ok(format!("builtin:{} {args}", self.name()))
    }
}

/// A job as one native thread computes it.
#[derive(Debug)]
pub struct Reference {
    /// The outputs of all tasks, joined in task order.
    pub output: Vec<u8>,
    pub cpu_s: f64,
}
