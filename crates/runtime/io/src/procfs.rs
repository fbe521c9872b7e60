//! Reads what `/proc` says of processes. A system without it shows none. All calls block.

use rustix::fs::OFlags;
use std::{
    fs::{self, Metadata},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The entries of a folder whose names are numbers: processes, threads or descriptors.
pub fn numbered(folder: &Path) -> impl Iterator<Item = (i32, PathBuf)> + use<> {
    let entries = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .map_while(Result::ok);
    entries.filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path())))
}

/// A file of `/proc`. A process chooses the names in it, and they need not be UTF-8.
pub fn text_of(file: &Path) -> String {
    String::from_utf8_lossy_owned(fs::read(file).unwrap_or_default())
}

/// The inodes of the files that a process has opened for writing. A file to which it only
/// appends, such as a log, is whole at any time, and so is left out.
pub fn opened_for_writing(process: &Path) -> impl Iterator<Item = u64> {
    // The mode of such a link tells how the file was opened.
    numbered(&process.join("fd"))
        .filter(|(_, link)| {
            link.symlink_metadata()
                .is_ok_and(|link| link.mode() & 0o200 != 0)
        })
        .filter(move |(number, _)| !appends_to(process, *number))
        .filter_map(|(_, link)| Some(link.metadata().ok().filter(Metadata::is_file)?.ino()))
}

/// The inodes of the files that a process can write through a memory map.
pub fn mapped_for_writing(process: &Path) -> Vec<u64> {
    let maps = text_of(&process.join("maps"));
    maps.lines()
        .filter(|line| line.contains(" rw-s "))
        .filter_map(|line| line.split(' ').nth(4)?.parse().ok())
        .collect()
}

fn appends_to(process: &Path, descriptor: i32) -> bool {
    let about = text_of(&process.join(format!("fdinfo/{descriptor}")));
    let flags = about.lines().find_map(|line| line.strip_prefix("flags:"));
    let flags = flags.and_then(|digits| u32::from_str_radix(digits.trim(), 8).ok());
    flags.is_some_and(|flags| flags & OFlags::APPEND.bits() != 0)
}
