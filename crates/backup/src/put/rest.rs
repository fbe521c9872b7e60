//! Waits until files that were written a moment ago are whole. specs/protocol/backups.md §1.
//!
//! A program may pause between two writes, so a file that is still while it is read may be half
//! written. It counts as whole once it has rested, or if it only grows, as a log does.

use super::reader::Reader;
use crate::contents::Stat;
use pocketmesh_io::blocking;
use std::{
    io::{self, Read, Seek},
    mem,
    path::PathBuf,
    time::Duration,
};
use tokio::time::sleep;

/// Longer than most pauses within one save, and too short to annoy after an edit. *Guess*.
pub const REST: Duration = Duration::from_millis(500);
/// Each is open, and a process may have as few as 256 descriptors.
pub const WATCHED_AT_ONCE: usize = 128;
const ROUNDS: usize = 3;
/// A file that is written anew is short for only a part of the round.
const LOOKS_PER_ROUND: u32 = 10;
const RESTLESS: &str =
    "it is rewritten all the time; stop its program, or back up a dump that --before makes";

/// How much longer a file must stay as it is. The clock of a file server may be ahead.
pub fn remaining(stat: &Stat, rest: Duration) -> Duration {
    let (seconds, nanos) = stat.changed();
    let changed = i128::from(seconds) * 1_000_000_000 + i128::from(nanos);
    let age = jiff::Timestamp::now().as_nanosecond().abs_diff(changed);
    rest.saturating_sub(Duration::from_nanos(age.try_into().unwrap_or(u64::MAX)))
}

/// Some files, each with a number of the caller's.
pub struct Watch {
    files: Vec<Watched>,
    rest: Duration,
    round: usize,
}

struct Watched {
    number: usize,
    place: PathBuf,
    /// At the last look.
    len: u64,
    has_shrunk: bool,
}

/// A file in one round. It stays open, so a version that a rename replaces can still be read.
struct Trial {
    file: Watched,
    reader: Reader,
    /// Of the bytes that it had at the start. The first round spares that reading.
    digest: Option<blake3::Hash>,
}

/// The number of a file, and its whole version or the reason why there is none.
pub type Verdict = (usize, io::Result<Reader>);

impl Watch {
    pub fn new(files: impl Iterator<Item = (usize, PathBuf)>, rest: Duration) -> Self {
        let watched = |(number, place)| Watched {
            number,
            place,
            len: 0,
            has_shrunk: false,
        };
        Self {
            files: files.map(watched).collect(),
            rest,
            round: 0,
        }
    }

    /// Takes a round, and returns the files that it has decided. `None` when none is left.
    pub async fn next(&mut self) -> Option<Vec<Verdict>> {
        if self.files.is_empty() {
            return None;
        }
        self.round += 1;
        let is_first = self.round == 1;
        let files = mem::take(&mut self.files);
        let (mut trials, mut verdicts) = blocking(move || begin(files, is_first)).await;
        let waits = trials
            .iter()
            .map(|trial| remaining(&trial.reader.opened, self.rest));
        let wait = waits.max().unwrap_or_default();
        for _ in 0..LOOKS_PER_ROUND {
            sleep(wait / LOOKS_PER_ROUND).await;
            trials = blocking(move || {
                trials.iter_mut().for_each(Trial::look);
                trials
            })
            .await;
        }
        let judge = |mut trial: Trial| (trial.is_whole(), trial);
        let judged = blocking(move || Vec::from_iter(trials.into_iter().map(judge))).await;
        for (is_whole, Trial { file, reader, .. }) in judged {
            match is_whole {
                Ok(true) => verdicts.push((file.number, Ok(reader))),
                Ok(false) if self.round < ROUNDS => self.files.push(file),
                Ok(false) => verdicts.push((file.number, Err(io::Error::other(RESTLESS)))),
                Err(error) => verdicts.push((file.number, Err(error))),
            }
        }
        Some(verdicts)
    }
}

/// Also returns the files that cannot be opened. It blocks.
fn begin(files: Vec<Watched>, is_first: bool) -> (Vec<Trial>, Vec<Verdict>) {
    let mut trials = Vec::new();
    let mut failed = Vec::new();
    for mut file in files {
        match Reader::open(&file.place) {
            Ok(reader) => {
                file.note(reader.opened.len);
                let digest = if is_first { None } else { digest(&reader).ok() };
                trials.push(Trial {
                    file,
                    reader,
                    digest,
                });
            }
            Err(error) => failed.push((file.number, Err(error))),
        }
    }
    (trials, failed)
}

impl Watched {
    fn note(&mut self, len: u64) {
        self.has_shrunk |= len < self.len;
        self.len = len;
    }
}

impl Trial {
    fn look(&mut self) {
        if let Ok(about) = self.reader.file.metadata() {
            self.file.note(about.len());
        }
    }

    fn is_whole(&mut self) -> io::Result<bool> {
        let now = Stat::of(&self.reader.file.metadata()?);
        if now.likeness() == self.reader.opened.likeness() {
            return Ok(true);
        }
        self.file.note(now.len);
        let has_grown = now.len > self.reader.opened.len && !self.file.has_shrunk;
        self.reader.is_log =
            has_grown && self.digest.is_some() && self.digest == Some(digest(&self.reader)?);
        Ok(self.reader.is_log)
    }
}

/// Of the bytes up to the length that a file had when it was opened.
fn digest(reader: &Reader) -> io::Result<blake3::Hash> {
    let mut file = &reader.file;
    file.rewind()?;
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(file.take(reader.opened.len))?;
    Ok(hasher.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        fs::{self, File},
        io::Write,
        path::Path,
        time::SystemTime,
    };

    /// What a run reads of a file that `write` changes twenty times in each round.
    async fn read_beside(write: impl Fn(&Path, u64)) -> io::Result<Vec<u8>> {
        // Time is paused, and the age of a real file is nothing against this.
        let rest = Duration::from_secs(20_000);
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().join("file");
        write(&place, 0);
        let writing = async {
            for step in 1..=u64::MAX {
                sleep(rest / 20).await;
                write(&place, step);
            }
        };
        let watching = async {
            let mut watch = Watch::new([(0, place.clone())].into_iter(), rest);
            loop {
                if let Some((_, reader)) = watch.next().await.unwrap().pop() {
                    return reader?.read_all();
                }
            }
        };
        tokio::select! {
            biased;
            read = watching => read,
            () = writing => unreachable!(),
        }
    }

    /// The clock of a file system may not tick between two steps.
    fn save(place: &Path, text: &str, step: u64) {
        fs::write(place, text).unwrap();
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(step);
        File::open(place).unwrap().set_modified(time).unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_that_is_saved_in_two_steps_is_read_only_when_that_ends() {
        let text = |step: u64| ["half", "half and half", "half and half"][step as usize % 3];
        let forever = read_beside(|place, step| save(place, text(step), step));
        assert_eq!(forever.await.unwrap_err().to_string(), RESTLESS);
        let once = read_beside(|place, step| {
            if step < 2 {
                save(place, text(step), step);
            }
        });
        assert_eq!(once.await.unwrap(), b"half and half");
    }

    #[tokio::test(start_paused = true)]
    async fn a_log_and_a_file_that_is_renamed_into_place_need_no_rest() {
        let log = read_beside(|place, _| {
            let file = File::options().create(true).append(true).open(place);
            file.unwrap().write_all(b"line\n").unwrap();
        });
        assert!(log.await.unwrap().ends_with(b"line\nline\n"));
        let renamed = read_beside(|place, step| {
            let new = place.with_extension("new");
            save(&new, "whole", step);
            fs::rename(new, place).unwrap();
        });
        assert_eq!(renamed.await.unwrap(), b"whole");
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_that_grows_and_changes_within_is_no_log() {
        let text = |step: u64| format!("{step}{}", "x".repeat(step as usize));
        let read = read_beside(|place, step| save(place, &text(step), step));
        assert!(read.await.is_err());
    }
}
