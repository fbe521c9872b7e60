//! Finds the running program, to start it again as a child.

use std::{io, path::PathBuf};

/// The path of this binary. On Linux, it stays valid even if the file has been replaced since the
/// start.
pub fn this_binary() -> io::Result<PathBuf> {
    if cfg!(target_os = "linux") {
        Ok(PathBuf::from("/proc/self/exe"))
    } else {
        std::env::current_exe()
    }
}
