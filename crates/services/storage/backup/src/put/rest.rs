//! Waits until files that were written a moment ago are whole. specs/protocol/backups.md §1.
//!
//! A program may pause between two writes, so a file that is still while it is read may be half
//! written. It counts as whole once it has rested, or if it only grows, as a log does. While a
//! program has it open for writing, either takes much longer.

use super::{
    file_systems::FileSystems,
    reader::Reader,
    seen,
    writers::{Writer, Writers},
};
use crate::contents::{Stat, remaining_rest};
use pocketmesh_io::blocking;
use std::{
    io, mem,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// Longer than most pauses within one save, and too short to annoy after an edit. *Guess*.
pub const REST: Duration = Duration::from_millis(500);
/// A file that stays open for writing needs so many rests. Each run may wait that long for a
/// program that never closes its file. *Guess*.
const RESTS_WHILE_OPEN: u32 = 20;
/// Each is open, and a process may have as few as 256 descriptors.
pub const WATCHED_AT_ONCE: usize = 128;
const ROUNDS: usize = 3;
/// A file that is written anew is short for only a part of the round.
const LOOKS_PER_ROUND: u32 = 10;
const RESTLESS: &str =
    "it is rewritten all the time; stop its program, or back up a dump that --before makes";

/// Decides which files must be watched. All calls block.
#[derive(Clone)]
pub struct Rule {
    /// How long a closed file must have been left alone. With zero, every file is whole.
    pub rest: Duration,
    writers: Writers,
}

impl Rule {
    pub fn new(rest: Duration) -> Self {
        Self {
            rest,
            writers: Writers::default(),
        }
    }

    fn rest_while_open(&self) -> Duration {
        self.rest * RESTS_WHILE_OPEN
    }

    /// Whether a file can be read at once.
    pub fn has_rested(&self, reader: &Reader, place: &Path) -> bool {
        remaining_rest(&reader.opened, self.rest).is_zero()
            && self.busy_writer(reader, place).is_none()
    }

    pub fn writer(&self, file: &Stat) -> Option<Writer> {
        if self.rest.is_zero() {
            return None;
        }
        self.writers.of(file)
    }

    /// The file's writer, unless the file's times show that it merely keeps it open.
    fn busy_writer(&self, reader: &Reader, place: &Path) -> Option<Writer> {
        let writer = self.writer(&reader.opened)?;
        let is_recent = |span| !remaining_rest(&reader.opened, span).is_zero();
        let hides_writes = || {
            let about = reader.file.metadata();
            about.is_ok_and(|about| FileSystems::default().hides_writes(place, &about))
        };
        let is_busy = if writer.has_map {
            is_recent(seen::settling_time()) || hides_writes()
        } else {
            is_recent(self.rest_while_open())
        };
        is_busy.then_some(writer)
    }
}

/// Some files, each with a number of the caller's.
pub struct Watch {
    /// Those that the next round opens.
    files: Vec<Watched>,
    /// Those that have passed a round, and that a program still has open.
    open: Vec<Vigil>,
    rule: Rule,
}

struct Watched {
    number: usize,
    place: PathBuf,
    /// Those that have begun.
    rounds: usize,
    /// At the last look.
    len: u64,
    has_shrunk: bool,
    /// Whether a program had it open at the end of the last round.
    was_open: bool,
    /// Whether a save has ended during the watch. One more round reads what that has left.
    was_closed: bool,
}

/// A file in one round. It stays open, so a version that a rename replaces can still be read.
struct Trial {
    file: Watched,
    reader: Reader,
    /// Of the bytes that it had at the start. The first round spares that reading.
    digest: Option<blake3::Hash>,
}

/// A trial that goes on while a program has the file open.
struct Vigil {
    trial: Trial,
    /// The file is whole if it stays as it is until then.
    rested: Instant,
    has_changed: bool,
}

/// The number of a file, and its whole version or the reason why there is none.
pub type Verdict = (usize, io::Result<Reader>);

impl Watch {
    pub fn new(files: impl Iterator<Item = (usize, PathBuf)>, rule: Rule) -> Self {
        let watched = |(number, place)| Watched {
            number,
            place,
            rounds: 0,
            len: 0,
            has_shrunk: false,
            was_open: false,
            was_closed: false,
        };
        Self {
            files: files.map(watched).collect(),
            open: Vec::new(),
            rule,
        }
    }

    /// Waits for a while, and returns the files that it has decided. `None` when none is left.
    pub async fn next(&mut self) -> Option<Vec<Verdict>> {
        if !self.files.is_empty() {
            Some(self.round().await)
        } else if !self.open.is_empty() {
            Some(self.look_at_open_files().await)
        } else {
            None
        }
    }

    async fn round(&mut self) -> Vec<Verdict> {
        let files = mem::take(&mut self.files);
        let (mut trials, mut verdicts) = blocking(move || begin(files)).await;
        let waits = trials
            .iter()
            .map(|trial| remaining_rest(&trial.reader.opened, self.rule.rest));
        let wait = waits.max().unwrap_or_default();
        for _ in 0..LOOKS_PER_ROUND {
            sleep(wait / LOOKS_PER_ROUND).await;
            trials = blocking(move || {
                trials.iter_mut().for_each(Trial::look);
                trials
            })
            .await;
        }
        let rule = self.rule.clone();
        let judge = move |mut trial: Trial| (trial.judge(&rule), trial);
        let judged = blocking(move || Vec::from_iter(trials.into_iter().map(judge))).await;
        for (outcome, trial) in judged {
            match outcome {
                Ok(Outcome::Open { rest }) => self.open.push(Vigil {
                    trial,
                    rested: Instant::now() + rest,
                    has_changed: false,
                }),
                outcome => verdicts.extend(self.conclude(trial, outcome)),
            }
        }
        verdicts
    }

    async fn look_at_open_files(&mut self) -> Vec<Verdict> {
        sleep(self.rule.rest).await;
        let open = mem::take(&mut self.open);
        let rule = self.rule.clone();
        let now = Instant::now();
        let judged = blocking(move || {
            rule.writers.look();
            let judge = |mut vigil: Vigil| (vigil.judge(&rule, now), vigil);
            Vec::from_iter(open.into_iter().map(judge))
        });
        let mut verdicts = Vec::new();
        for (outcome, vigil) in judged.await {
            match outcome.transpose() {
                None => self.open.push(vigil),
                Some(outcome) => verdicts.extend(self.conclude(vigil.trial, outcome)),
            }
        }
        verdicts
    }

    /// `None` if the file gets another round.
    fn conclude(&mut self, trial: Trial, outcome: io::Result<Outcome>) -> Option<Verdict> {
        let Trial { file, reader, .. } = trial;
        let whole = match outcome {
            Ok(Outcome::Whole) => Ok(reader),
            Ok(_) if file.rounds < ROUNDS + usize::from(file.was_closed) => {
                self.files.push(file);
                return None;
            }
            Ok(_) => Err(io::Error::other(RESTLESS)),
            Err(error) => Err(error),
        };
        Some((file.number, whole))
    }
}

enum Outcome {
    Whole,
    Changed,
    /// It looks whole, but a program may only be pausing. It needs this much more rest.
    Open {
        rest: Duration,
    },
}

/// Also returns the files that cannot be opened. It blocks.
fn begin(files: Vec<Watched>) -> (Vec<Trial>, Vec<Verdict>) {
    let mut trials = Vec::new();
    let mut failed = Vec::new();
    for mut file in files {
        match Reader::open(&file.place) {
            Ok(reader) => {
                file.note(reader.opened.len);
                file.rounds += 1;
                let is_first = file.rounds == 1;
                let digest = if is_first { None } else { reader.digest().ok() };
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

    fn judge(&mut self, rule: &Rule) -> io::Result<Outcome> {
        // This comes first: a save that ends in between then shows as a change.
        let writer = rule.busy_writer(&self.reader, &self.file.place);
        let is_saved = self.file.was_open && writer.is_none();
        self.file.was_open = writer.is_some();
        self.file.was_closed |= is_saved;
        if !self.is_still()? && (is_saved || !self.is_log()?) {
            return Ok(Outcome::Changed);
        }
        let Some(writer) = writer else {
            return Ok(Outcome::Whole);
        };
        if self.digest.is_none() {
            self.digest = Some(self.reader.digest()?);
        }
        let mut rest = rule.rest_while_open();
        if !writer.has_map {
            rest = remaining_rest(&self.reader.opened, rest);
        }
        Ok(Outcome::Open { rest })
    }

    fn is_still(&mut self) -> io::Result<bool> {
        let now = Stat::of(&self.reader.file.metadata()?);
        self.file.note(now.len);
        Ok(now.likeness() == self.reader.opened.likeness())
    }

    fn is_log(&mut self) -> io::Result<bool> {
        let has_grown = self.file.len > self.reader.opened.len && !self.file.has_shrunk;
        self.reader.is_log = has_grown && self.has_same_start()?;
        Ok(self.reader.is_log)
    }

    fn has_same_start(&self) -> io::Result<bool> {
        Ok(self.digest.is_some() && self.digest == Some(self.reader.digest()?))
    }
}

impl Vigil {
    /// `None` while it goes on.
    fn judge(&mut self, rule: &Rule, now: Instant) -> io::Result<Option<Outcome>> {
        let trial = &mut self.trial;
        let Some(writer) = rule.writers.at_last_look(&trial.reader.opened) else {
            trial.file.was_closed = true;
            return Ok(Some(Outcome::Changed));
        };
        self.has_changed = self.has_changed
            || !trial.is_still()?
            || (writer.has_map && !trial.has_same_start()?);
        trial.look();
        if !self.has_changed {
            trial.reader.expected = trial.digest.filter(|_| writer.has_map);
            return Ok((now >= self.rested).then_some(Outcome::Whole));
        }
        if now < writer.since + rule.rest_while_open() {
            return Ok(None);
        }
        // No save is expected to last this long. A shell opens a log without the flag for appending.
        Ok(Some(if trial.is_log()? {
            Outcome::Whole
        } else {
            Outcome::Changed
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        fs::{self, File},
        io::Write,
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
            let mut watch = Watch::new([(0, place.clone())].into_iter(), Rule::new(rest));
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
