//! The folder of fraud proofs. It has one proof per worker and job, up to a limit.

use super::evidence::{Parts, Proof};
use pocketmesh_api::ProofFile;
use pocketmesh_blobs::Store;
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_types::{JobId, PeerId, TaskIndex, UnixTime};
use std::{
    cmp::Reverse,
    fs, io,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

/// The most proofs, and their total size. Beyond either limit no proof is written, until somebody
/// removes some.
const PROOFS_MAX: usize = 256;
const PROOFS_TOTAL_BYTES_MAX: u64 = 512 << 20;

/// The folder of fraud proofs.
#[derive(Debug, Clone)]
pub struct ProofStore(PathBuf);

impl ProofStore {
    /// The proofs in this folder, which need not exist.
    pub fn new(folder: PathBuf) -> Self {
        Self(folder)
    }

    /// The path for the proof of a refuted claim.
    pub fn place(&self, job: &JobId, task: TaskIndex, worker: &PeerId) -> PathBuf {
        self.0.join(name_of(job, task, worker))
    }

    /// Writes a proof, unless it exists or a limit is reached. Blocks on the disk.
    pub(crate) fn write(&self, path: &Path, store: &Store, parts: Parts) -> io::Result<()> {
        if path.exists() {
            return Ok(());
        }
        fs::create_dir_all(&self.0)?;
        let proofs = self.list()?;
        let bytes: u64 = proofs
            .iter()
            .filter_map(|path| Some(fs::metadata(path).ok()?.len()))
            .sum();
        if proofs.len() >= PROOFS_MAX || bytes >= PROOFS_TOTAL_BYTES_MAX {
            let message = format!(
                "there are {} proofs of {} MiB in {}: remove some",
                proofs.len(),
                bytes >> 20,
                self.0.display()
            );
            return Err(io::Error::new(io::ErrorKind::QuotaExceeded, message));
        }
        atomic_file::replace(
            path,
            &Proof::gather(store, parts).encode(),
            Access::Everyone,
        )
    }

    /// The files of all proofs, sorted by name.
    pub fn list(&self) -> io::Result<Vec<PathBuf>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let paths = entries
            .map(|entry| Ok(entry?.path()))
            .collect::<io::Result<Vec<_>>>()?;
        let mut proofs: Vec<_> = paths
            .into_iter()
            .filter(|path| path.extension().is_some_and(|end| end == "cbor"))
            .collect();
        proofs.sort();
        Ok(proofs)
    }

    /// Describes all proofs without reading them, newest first.
    pub fn describe(&self) -> io::Result<Vec<ProofFile>> {
        let paths = self.list()?;
        let mut proofs: Vec<_> = paths.iter().filter_map(|path| describe(path)).collect();
        proofs.sort_by_key(|proof| Reverse(proof.time));
        Ok(proofs)
    }

    /// The bytes of the proof with this name, if there is one. The name is only compared, and never
    /// joined to a path, so it cannot lead out of the folder.
    pub fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        let mut paths = self.list()?.into_iter();
        let path = paths.find(|path| path.file_name().is_some_and(|own| own == name));
        path.map(fs::read).transpose()
    }
}

/// `None` if the file is gone, or if its name is not from [`name_of`].
fn describe(path: &Path) -> Option<ProofFile> {
    let mut parts = path.file_stem()?.to_str()?.split('-');
    let metadata = fs::metadata(path).ok()?;
    let written = metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(ProofFile {
        name: path.file_name()?.to_str()?.into(),
        job: parts.next()?.into(),
        worker: parts.next_back()?.parse().ok()?,
        time: UnixTime(written.as_millis().try_into().ok()?),
        len: metadata.len(),
    })
}

/// The name of a proof's file.
pub fn name_of(job: &JobId, task: TaskIndex, worker: &PeerId) -> String {
    format!("{}-{task}-{worker}.cbor", &job.to_string()[..12])
}
