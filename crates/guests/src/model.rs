//! The file of a model, which all runners of a device share. specs/memory.md §2.

use std::fs::File;
use std::io::{self, Read};

/// A read into a buffer with this alignment maps the file instead of copying it.
const PAGE: usize = 64 << 10;

/// Maps `/in/model` for the rest of the program. Call it once, in the warm-up.
pub fn bytes() -> io::Result<&'static [u8]> {
    let mut file = File::open("/in/model")?;
    let len = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
    let buffer = vec![0; len + PAGE].leak();
    let start = buffer.as_ptr().align_offset(PAGE);
    let aligned = &mut buffer[start..][..len];
    file.read_exact(aligned)?;
    Ok(aligned)
}
