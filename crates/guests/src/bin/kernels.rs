//! `kernels noop | data | primes LOW HIGH | mandel INDEX`: the kernels of `crates/checks/bench`, exactly
//! as other systems run them. `noop` and `data` read standard input.

#[path = "../../../checks/bench/src/kernels.rs"]
mod kernels;

use std::error::Error;
use std::io::{self, Read, Write};

const PIECE_BYTES: usize = 64 << 10;

// Does not use our library, so that `rustc` alone can build it for GNU parallel.
fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let output = match args[..] {
        ["noop"] => kernels::noop(&input()?),
        ["data"] => return Ok(filter()?),
        ["primes", low, high] => kernels::primes(low.parse()?, high.parse()?)
            .to_le_bytes()
            .into(),
        ["mandel", index] => kernels::mandel(index.parse()?),
        _ => return Err("usage: kernels noop | data | primes LOW HIGH | mandel INDEX".into()),
    };
    io::stdout().write_all(&output)?;
    Ok(io::stdout().flush()?)
}

/// Passes the input through the kernel piece by piece, as filters do.
fn filter() -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    loop {
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        let mut input = io::stdin().take(PIECE_BYTES as u64);
        if input.read_to_end(&mut piece)? == 0 {
            return stdout.flush();
        }
        stdout.write_all(&kernels::data(piece))?;
    }
}

fn input() -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}
