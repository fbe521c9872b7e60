//! A log for people that never outgrows two files.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

/// Appends to a file. A full file gets the ending `.old`, and replaces the one before.
#[derive(Debug)]
pub struct LogFile {
    path: PathBuf,
    bytes_max: u64,
}

impl LogFile {
    /// The log at `path`, each of whose two files holds `bytes_max` and at most one more write.
    pub fn new(path: &Path, bytes_max: u64) -> Self {
        let mut log = Self {
            path: path.into(),
            bytes_max,
        };
        // Creates the file, so that people can follow it before its first line. If that fails,
        // each write tries again.
        let _ = log.write(&[]);
        log
    }
}

impl Write for LogFile {
    /// Opens the file each time, so its owner may remove it. Lines are too few for that to matter.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if fs::metadata(&self.path).is_ok_and(|file| file.len() >= self.bytes_max) {
            fs::rename(&self.path, self.path.with_added_extension("old"))?;
        }
        File::options()
            .append(true)
            .create(true)
            .open(&self.path)?
            .write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_lines_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = LogFile::new(&folder.path().join("a.log"), 6);
        for number in 0..8 {
            log.write_all(format!("{number}\n").as_bytes()).unwrap();
        }
        let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!([read("a.log.old"), read("a.log")], ["3\n4\n5\n", "6\n7\n"]);
    }
}
