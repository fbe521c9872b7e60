//! The error numbers of WASI preview 1.

/// Why a host function refused a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub(super) enum Errno {
    /// The descriptor is not open, or not for this operation.
    Badf = 8,
    /// The file or directory exists already.
    Exist = 20,
    /// A pointer beyond the program's memory.
    Fault = 21,
    /// A position beyond 2^63 - 1.
    Fbig = 22,
    /// The path is not UTF-8.
    Ilseq = 25,
    /// An invalid argument.
    Inval = 28,
    /// A directory where a file is needed.
    Isdir = 31,
    /// Too many open descriptors.
    Mfile = 33,
    /// The path or a name in it is too long.
    Nametoolong = 37,
    Noent = 44,
    /// The memory limit is reached, or the limit on the number of files and directories.
    Nospc = 51,
    Nosys = 52,
    Notdir = 54,
    /// The directory is not empty.
    Notempty = 55,
    Notsock = 57,
    /// Not supported for this kind of descriptor.
    Notsup = 58,
    /// The path leads out of the directory where it starts.
    Perm = 63,
    /// The file or directory cannot be changed.
    Rofs = 69,
    /// Streams have no position.
    Spipe = 70,
}
