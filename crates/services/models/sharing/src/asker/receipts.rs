//! The signed claims of recent answers, with their inputs: a file `JOB-LINE` for each question.

use crate::message::{FRAMING, Identity};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_io::blocking;
use pocketmesh_models_api::sharing::AnswerOf;
use pocketmesh_types::{Hash, JobId};
use pocketmesh_wire::{Signed, cbor, task_receipt::Claim};
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicU32, Ordering};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Ordinary answers never push out those about which holders differed.
const ANSWERS: &str = "answers";
const DISPUTED: &str = "disputed";
/// For each of the two folders. The oldest files go first.
const FOLDER_BYTES_MAX: u64 = 32 << 20;
/// Each file counts at least this much, which bounds their number.
const FILE_BYTES_MIN: u64 = 8 << 10;
const PRUNE_EVERY: u32 = 16;

/// All that a replay needs, besides the program and the model.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Receipt {
    pub model: Identity,
    pub input: String,
    pub claim: Signed<Claim>,
}

pub struct Receipts {
    folder: PathBuf,
    written: AtomicU32,
}

impl Receipts {
    pub fn new(folder: &Path) -> Self {
        Self {
            folder: folder.into(),
            written: AtomicU32::default(),
        }
    }

    /// A server's answer has no receipt, since nobody can replay it.
    pub async fn keep(&self, job: JobId, first: u64, receipt: Receipt) {
        if receipt.model.file().is_some() {
            self.write(ANSWERS, job, first, &receipt).await;
        }
    }

    /// Returns the id under which it is found.
    pub async fn keep_disputed(&self, receipt: Receipt) -> JobId {
        let signature = receipt.claim.signature();
        let job = JobId(Hash::of_parts("pocketmesh disputed answer 1", &[signature]));
        self.write(DISPUTED, job, 0, &receipt).await;
        job
    }

    pub async fn find(&self, AnswerOf { job, line }: AnswerOf) -> Answer<Receipt> {
        let folders = [ANSWERS, DISPUTED].map(|name| self.folder.join(name));
        let search = move || {
            let files = folders.iter().flat_map(fs::read_dir).flatten().flatten();
            let mut found = Vec::from_iter(files.filter_map(|file| {
                let name = file.file_name().into_string().ok()?;
                let (id, first) = name.split_once('-')?;
                let offset = line.checked_sub(first.parse().ok()?)?;
                id.starts_with(&job)
                    .then(|| (offset, id.to_owned(), file.path()))
            }));
            found.sort();
            let (offset, id, path) = found.first()?;
            let is_unique = found.iter().all(|(_, other, _)| other == id);
            let receipt: Receipt =
                cbor::decode(&fs::read(path).ok()?, 2 * FRAMING.bytes_max).ok()?;
            (is_unique && *offset < receipt.input.lines().count() as u64).then_some(receipt)
        };
        blocking(search).await.ok_or_else(|| {
            let message = "no recent answer of a shared model has this job and number";
            Failure::new(Code::NotFound, message)
        })
    }

    /// A full disk must not cost the answer.
    async fn write(&self, name: &str, job: JobId, first: u64, receipt: &Receipt) {
        let folder = self.folder.join(name);
        let bytes = cbor::encode(receipt);
        let written = self.written.fetch_add(1, Ordering::Relaxed);
        let prunes = name == DISPUTED || written.is_multiple_of(PRUNE_EVERY);
        let write = move || {
            atomic_file::create_folder(&folder)?;
            if prunes {
                prune(&folder)?;
            }
            let path = folder.join(format!("{job}-{first}"));
            atomic_file::replace(&path, &bytes, Access::Owner)
        };
        if let Err(error) = blocking(write).await {
            tracing::warn!(%error, %job, "failed to keep the receipt of an answer");
        }
    }
}

fn prune(folder: &Path) -> io::Result<()> {
    let mut files = Vec::from_iter(fs::read_dir(folder)?.flatten().filter_map(|file| {
        let metadata = file.metadata().ok()?;
        Some((metadata.modified().ok()?, metadata.len(), file.path()))
    }));
    files.sort();
    let mut bytes = 0;
    for (_, len, path) in files.into_iter().rev() {
        bytes += len.max(FILE_BYTES_MIN);
        if bytes > FOLDER_BYTES_MAX {
            atomic_file::remove(&path)?;
        }
    }
    Ok(())
}
