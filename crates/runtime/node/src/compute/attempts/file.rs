//! The attempts of one job that have ended: a file with one line of JSON for each.
//!
//! Nothing is decided by it, so it is not synced. A power cut may lose its last lines. The first
//! few are in the job's story instead, if they have succeeded.

use crate::compute::{
    pins,
    results::{ATTEMPTS, Results},
};
use pocketmesh_api::attempt::{Attempt, AttemptState};
use pocketmesh_blobs::Store;
use pocketmesh_io::files::unless_absent;
use pocketmesh_types::JobId;
use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Cursor, Read, Seek, SeekFrom, Write},
    path::PathBuf,
};

/// A page ends with the attempt that makes it so long.
const PAGE_BYTES: usize = 1 << 20;

pub struct AttemptFile(PathBuf);

/// The line end comes first, so that a torn line cannot spoil the next one.
pub fn line_of(attempt: &Attempt) -> io::Result<String> {
    Ok(format!("\n{}", serde_json::to_string(attempt)?))
}

impl AttemptFile {
    pub fn of(results: &Results, job: &JobId) -> Self {
        Self(results.folder_of(job).join(ATTEMPTS))
    }

    pub fn append(&self, attempt: &Attempt) -> io::Result<()> {
        self.0.parent().map_or(Ok(()), fs::create_dir_all)?;
        let line = line_of(attempt)?;
        let mut file = File::options().append(true).create(true).open(&self.0)?;
        file.write_all(line.as_bytes())
    }

    pub fn len(&self) -> u64 {
        self.0.metadata().map_or(0, |about| about.len())
    }

    /// The first `wanted` attempts between two positions, and the position behind them. `head` has
    /// the lines that precede the file.
    pub fn page(
        &self,
        head: &str,
        after: u64,
        end: u64,
        is_wanted: impl Fn(&Attempt) -> bool,
    ) -> io::Result<(Vec<Attempt>, u64)> {
        let mut lines = Cursor::new(head);
        lines.set_position(after);
        let rest: Box<dyn Read> = match unless_absent(File::open(&self.0))? {
            Some(mut file) => {
                file.seek(SeekFrom::Start(
                    after.min(end).saturating_sub(head.len() as u64),
                ))?;
                Box::new(file)
            }
            None => Box::new(io::empty()),
        };
        let lines = lines.chain(rest).take(end.saturating_sub(after));
        let mut attempts = Vec::new();
        let mut position = after;
        let mut bytes = 0;
        for line in BufReader::new(lines).split(b'\n') {
            let line = line?;
            position += line.len() as u64 + 1;
            if let Some(attempt) = serde_json::from_slice(&line).ok().filter(&is_wanted) {
                attempts.push(attempt);
                bytes += line.len();
            }
            if bytes >= PAGE_BYTES {
                return Ok((attempts, position.min(end)));
            }
        }
        Ok((attempts, end))
    }

    /// Pins the outputs of the attempts that have failed. No result may name them.
    pub fn pin_failed(&self, store: &Store, job: &JobId) {
        let lines = File::open(&self.0).into_iter();
        let lines = lines.flat_map(|file| BufReader::new(file).lines().map_while(Result::ok));
        // A job may have millions of others, which are not worth parsing.
        for line in lines.filter(|line| line.contains("\"failed\"")) {
            if let Ok(attempt) = serde_json::from_str::<Attempt>(&line)
                && let (AttemptState::Failed, Some(outcome)) = (attempt.state, attempt.outcome)
            {
                pins::pin_outcome(store, &outcome, job);
            }
        }
    }

    pub fn remove(&self) -> io::Result<()> {
        unless_absent(fs::remove_file(&self.0)).map(drop)
    }
}
