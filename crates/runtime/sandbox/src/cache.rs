//! Caches of compiled programs: in memory for the next task, on disk for the next start of the
//! daemon.

mod artifact;
mod compiled_file;
mod disk;
mod memory;

pub(crate) use artifact::{Artifact, Fingerprint, Needs};
pub(crate) use compiled_file::CacheKey;
#[cfg(unix)]
pub(crate) use compiled_file::{CompiledFile, CompiledFileWriter, unnamed};
pub(crate) use disk::DiskCache;
pub(crate) use memory::{Cacheable, MemoryCache};
