//! The commands that this device has started, one line of JSON for each.

use crate::Task;
use parking_lot::Mutex;
use pocketmesh_io::atomic_file;
use pocketmesh_types::{JobId, PeerId, UnixTime};
use serde::{Deserialize, Serialize};
use std::{
    fs::File,
    io::{self, BufRead, BufReader, ErrorKind, Write},
    path::{Path, PathBuf},
};

/// The size at which the log replaces the older one: some 80,000 commands.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// A command that was about to start.
#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    pub at: UnixTime,
    pub requester: PeerId,
    pub job: JobId,
    pub command: Vec<String>,
}

/// The entries in the data folder `dir`, oldest first. Skips lines that a crash has torn.
pub fn read(dir: &Path) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for path in paths(dir) {
        let file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            file => file?,
        };
        for line in BufReader::new(file).split(b'\n') {
            entries.extend(serde_json::from_slice(&line?).ok());
        }
    }
    Ok(entries)
}

/// Appends entries, one thread at a time.
pub(crate) struct Log(Mutex<[PathBuf; 2]>);

impl Log {
    pub fn new(dir: &Path) -> Self {
        Self(Mutex::new(paths(dir)))
    }

    /// If this fails, the command must not start.
    pub fn add(&self, task: &Task, command: &[String]) -> io::Result<()> {
        let entry = Entry {
            at: pocketmesh_io::now(),
            requester: task.setup.requester,
            job: task.job,
            command: command.to_vec(),
        };
        // The line end comes first, so that a torn entry cannot spoil the next one.
        let line = format!("\n{}", serde_json::to_string(&entry)?);
        let [older, newer] = &*self.0.lock();
        let mut file = File::options().append(true).create(true).open(newer)?;
        file.write_all(line.as_bytes())?;
        if file.metadata()?.len() > FILE_BYTES_MAX {
            atomic_file::rename(newer, older)?;
        }
        Ok(())
    }
}

fn paths(dir: &Path) -> [PathBuf; 2] {
    ["log.old", "log"].map(|name| dir.join(crate::FOLDER).join(name))
}
