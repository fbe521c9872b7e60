//! The journal format: a chain of hashed records. Each record also states which earlier records had
//! reached the disk. specs/protocol/journal.md.
//!
//! [`Chain`] writes frames and [`Reader`] reads them. The reader never guesses. If a crash may have
//! torn the end of the file, it reports where the last whole record ends, so that the file can be
//! cut there. Any other fault is an error that names the record and its offset.

mod chain;
mod frame;
mod header;
mod reader;
mod scan;

pub use chain::{AppendError, Chain};
pub use frame::{BATCH_BYTES_MAX, FRAME_OVERHEAD_BYTES, PAYLOAD_BYTES_MAX};
pub use header::{HEADER_BYTES, Header, HeaderError};
pub use reader::{Damage, End, Extent, Fault, ReadError, Reader, Record};
