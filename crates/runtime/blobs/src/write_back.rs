//! Sends a long file to the disk while it is still being written.

use std::{
    fs::File,
    io,
    thread::{self, JoinHandle},
};

/// The least number of new bytes for which a sync starts early. *Guess*.
const STEP_BYTES: u64 = 8 << 20;

/// Syncs one file in the background, so that its last sync waits only for its last bytes.
#[derive(Debug, Default)]
pub struct WriteBack {
    sync: Option<JoinHandle<io::Result<()>>>,
    /// The length of the file when the last sync started.
    len: u64,
}

impl WriteBack {
    /// Call this after each write, with the file's new length. It does not block.
    pub fn advance(&mut self, file: &File, len: u64) -> io::Result<()> {
        let is_idle = self.sync.as_ref().is_none_or(JoinHandle::is_finished);
        if is_idle && len.abs_diff(self.len) >= STEP_BYTES {
            self.join()?;
            let file = file.try_clone()?;
            self.sync = Some(thread::Builder::new().spawn(move || file.sync_data())?);
            self.len = len;
        }
        Ok(())
    }

    /// Waits until the whole file is on disk.
    pub fn finish(&mut self, file: &File) -> io::Result<()> {
        file.sync_all()?;
        self.join()
    }

    /// The kernel reports a failed write to only one sync, so the result of each counts.
    fn join(&mut self) -> io::Result<()> {
        let sync = self.sync.take();
        sync.map_or(Ok(()), |sync| sync.join().expect("a sync does not panic"))
    }
}
