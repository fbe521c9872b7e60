//! Loads machine code from a file, on systems where fuel would otherwise differ.
//!
//! The engine maps a program's data into its memory from an *image*, at no cost in fuel. Without an
//! image it copies the data, and charges for that. On every Unix, the file of the code serves as
//! the image. Only Linux also gets one for code in memory, and there we prefer that: a runner then
//! needs no call that tells about files. specs/protocol/execution.md §2.

use wasmtime::{Engine, Module};

/// Whether the engine has images only for code that it loads from a file.
#[cfg(target_os = "linux")]
pub(crate) fn is_needed() -> bool {
    use rustix::fs::{MemfdFlags, memfd_create};

    // The engine makes an image with this call, and silently does without if the system lacks it.
    let image = memfd_create("wasm-memory-image", MemfdFlags::CLOEXEC);
    image.is_err_and(|error| std::io::Error::from(error).kind() == std::io::ErrorKind::Unsupported)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn is_needed() -> bool {
    true
}

/// Writes the code to an unnamed file, and loads it from there.
///
/// # Safety
///
/// Machine code can do anything. It must come from our compiler, unchanged.
#[cfg(unix)]
#[expect(unsafe_code, reason = "the only way to load machine code")]
pub(crate) unsafe fn load(engine: &Engine, code: &[u8]) -> wasmtime::Result<Module> {
    let file = crate::shared_bytes::file::immutable(&|to| to.write_all(code))?;
    // SAFETY: the caller vouches for the code. The file has no name, so nobody else can change it.
    unsafe { Module::deserialize_open_file(engine, file) }
}
