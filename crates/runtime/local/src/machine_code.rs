//! Gives the executor the machine code of the Python runtimes, from a file or from peers.
//! specs/protocol/machine-code.md.

use crate::code_files::{CodeFiles, Listing, decompress};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use pocketmesh_blobs::Progress;
use pocketmesh_io::spawn;
use pocketmesh_sandbox::{CodeSource, Target};
use pocketmesh_types::{BlobId, Output};
use std::{
    fmt,
    fs::File,
    io::Read,
    path::Path,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    time::{Duration, Instant},
};
use tokio::runtime::Handle;

const PROGRESS_EVERY: Duration = Duration::from_millis(250);
/// A download's speed is judged from then on. *Guess*.
const GRACE: Duration = Duration::from_secs(8);
/// One core compiles about so many bytes of the compressed file in a second. *Measured*.
const COMPILED_BYTES_PER_SECOND: u64 = 250_000;
/// More cores than these hardly shorten compiling. *Guess*.
const COMPILING_CORES_MAX: usize = 4;

/// Fetches a blob from peers, and opens it.
pub type Download =
    Arc<dyn Fn(Output, Arc<Progress>) -> BoxFuture<'static, Option<File>> + Send + Sync>;

/// The [`CodeSource`] of a daemon or of a single command.
pub struct MachineCode {
    pub files: CodeFiles,
    /// Set while a daemon may download.
    peers: Mutex<Option<(Download, Handle)>>,
}

impl MachineCode {
    /// `cache` is the folder of compiled programs. At first, nothing is downloaded.
    pub fn new(cache: Option<&Path>) -> Arc<Self> {
        Arc::new(Self {
            files: CodeFiles::new(cache),
            peers: Mutex::default(),
        })
    }

    /// Allows downloads. `None` also ends the current one.
    pub fn download_with(&self, download: Option<Download>) {
        *self.peers.lock() = download.map(|download| (download, Handle::current()));
    }

    /// The file with the code of a program, if this device has it. Blocks.
    pub fn file_of(&self, program: BlobId) -> Option<File> {
        self.files.open(listing_of(program)?)
    }
}

impl CodeSource for MachineCode {
    fn expected(&self, program: BlobId) -> Option<Output> {
        listing_of(program).map(|listing| listing.code)
    }

    fn local_copy(&self, program: BlobId) -> Option<Box<dyn Read>> {
        decompress(self.file_of(program)?)
    }

    fn download(
        &self,
        program: BlobId,
        can_compile: bool,
        on_progress: &dyn Fn(u8) -> bool,
    ) -> Option<Box<dyn Read>> {
        let listing = listing_of(program)?;
        let blob = listing.compressed;
        let (download, runtime) = self.peers.lock().clone()?;
        let progress = Arc::new(Progress::default());
        let fetch = download(blob, Arc::clone(&progress));
        let (done, fetched) = mpsc::sync_channel(1);
        let _entered = runtime.enter();
        let task = spawn(async move { drop(done.send(fetch.await)) });
        let began = Instant::now();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let file = loop {
            match fetched.recv_timeout(PROGRESS_EVERY) {
                Err(RecvTimeoutError::Timeout) => {}
                ended => break ended.ok()??,
            }
            let arrived = progress.arrived();
            let is_wanted = on_progress((arrived * 99 / blob.len) as u8);
            let is_slow = is_compiling_sooner(blob.len, arrived, began.elapsed(), cores);
            if !is_wanted || self.peers.lock().is_none() || (can_compile && is_slow) {
                tracing::info!(is_slow, "gave up the download of {}", listing.file);
                task.abort();
                return None;
            }
        };
        tracing::info!("got the machine code {} from peers", listing.file);
        decompress(file)
    }

    fn on_compiled(&self, program: BlobId, code: &mut dyn Read) {
        if let Some(listing) = listing_of(program)
            && let Err(error) = self.files.keep(listing, code)
        {
            tracing::warn!(%error, "cannot keep {} for other devices", listing.file);
        }
    }
}

impl fmt::Debug for MachineCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineCode").finish_non_exhaustive()
    }
}

fn listing_of(program: BlobId) -> Option<&'static Listing> {
    Listing::of(program, Target::of_host()?)
}

/// Whether compiling from now on would end before the rest of a download of `len` bytes.
fn is_compiling_sooner(len: u64, arrived: u64, elapsed: Duration, cores: usize) -> bool {
    let compiling_s = len / (COMPILED_BYTES_PER_SECOND * cores.min(COMPILING_CORES_MAX) as u64);
    let download_s = len.saturating_sub(arrived) * elapsed.as_secs() / arrived.max(1);
    elapsed >= GRACE && download_s > compiling_s
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_download_is_given_up_only_if_its_rest_takes_longer_than_compiling() {
        const MB: u64 = 1_000_000;
        let gives_up = |arrived, seconds, cores| {
            is_compiling_sooner(50 * MB, arrived, Duration::from_secs(seconds), cores)
        };
        assert!(!gives_up(0, 1, 4), "it has just begun");
        assert!(gives_up(0, 10, 1), "nothing arrives");
        assert!(gives_up(MB, 10, 1), "from a DSL line");
        assert!(!gives_up(12 * MB, 10, 64), "from a cable line");
        assert!(gives_up(4 * MB, 10, 4) && !gives_up(4 * MB, 10, 1));
        assert!(!gives_up(49 * MB, 500, 4), "it is slow, but nearly done");
    }

    /// When a download of Python's code is given up, if its bytes begin to arrive after `delay`.
    fn given_up_after(bytes_per_second: u64, delay: Duration, cores: usize) -> Option<Duration> {
        const LEN: u64 = 8_000_000;
        let mut elapsed = Duration::ZERO;
        loop {
            elapsed += PROGRESS_EVERY;
            let arrived =
                bytes_per_second * elapsed.saturating_sub(delay).as_millis() as u64 / 1000;
            if arrived >= LEN {
                return None;
            }
            if is_compiling_sooner(LEN, arrived, elapsed, cores) {
                return Some(elapsed);
            }
        }
    }

    #[test]
    fn a_download_ends_on_cable_and_is_given_up_early_on_dsl_or_at_a_stalled_peer() {
        const CABLE: u64 = 1_250_000;
        const DSL: u64 = 125_000;
        let usual = Duration::from_secs(4);
        for cores in [1, 2, 64] {
            assert_eq!(given_up_after(CABLE, usual, cores), None);
            assert_eq!(given_up_after(DSL, usual, cores), Some(GRACE));
            assert_eq!(given_up_after(CABLE, 2 * GRACE, cores), Some(GRACE));
        }
    }
}
