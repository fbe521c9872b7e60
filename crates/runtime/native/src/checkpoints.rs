//! Fills a task's folder `checkpoint/`, and copies it while the task runs.
//! specs/protocol/confinement.md §5.

use crate::{
    family::{Family, Member},
    files::{self, Listing},
    folder::TaskFolder,
    outputs::{self, Outline},
    process::TICK,
    progress::Live,
    task::{Blobs, Fault, Task},
};
use pocketmesh_types::{Exit, Folder, folder::Entry};
use rustix::process::Signal;
use std::{
    collections::BTreeSet,
    fmt::Display,
    fs::{self, File},
    io::{self, Read, Seek},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

pub const FOLDER: &str = "checkpoint";
/// The pause after a look that has succeeded.
const INTERVAL: Duration = Duration::from_millis(500);
/// A pause is at least this many times as long as the look before it.
const PAUSE_FACTOR: u32 = 20;
/// In this time a signal arrives, and the clock of files advances.
const SETTLING: Duration = Duration::from_millis(10);
/// A look fails if the task has not stopped after so many of those times.
const SETTLINGS_MAX: usize = 10;
/// If looks fail for so long at the end of a run, the task gets a warning.
const FAILING_MAX: Duration = Duration::from_secs(1);
/// If they fail for so long while it runs, its owner learns of it. A large save takes seconds.
const UNREPORTED_MAX: Duration = Duration::from_secs(3);
/// The longest wait for another look while a file is open, or the task does not pause.
const RETRY_MAX: Duration = Duration::from_millis(250);

/// The checkpoints of one run.
pub struct Checkpoints<'a> {
    task: &'a Task,
    blobs: &'a dyn Blobs,
    folder: PathBuf,
    /// Where a copy waits until it is known to be whole.
    staging: &'a Path,
    live: &'a Live,
    saved: Listing,
    /// The newest whole copy.
    last: Option<Folder>,
    /// Whether the owner was told that looks fail, and whether that has passed.
    reported: Option<bool>,
    due: Instant,
    /// Since when each look has failed, and the latest reason.
    failure: Option<(Instant, io::Error)>,
}

impl<'a> Checkpoints<'a> {
    /// Begins to watch the folder, after [`restore`] and before the task begins.
    pub fn new(
        task: &'a Task,
        blobs: &'a dyn Blobs,
        place: &TaskFolder,
        staging: &'a Path,
        live: &'a Live,
    ) -> io::Result<Self> {
        let folder = place.path().join(FOLDER);
        fs::create_dir_all(&folder)?;
        Ok(Self {
            task,
            blobs,
            live,
            saved: files::list(&folder)?,
            last: blobs.folder(task.checkpoint).ok(),
            reported: None,
            folder,
            staging,
            due: Instant::now() + TICK,
            failure: None,
        })
    }

    /// Saves a copy if one is due, and the files have changed.
    pub fn poll(&mut self, family: &Family) -> Result<(), Fault> {
        let began = Instant::now();
        if began < self.due {
            return Ok(());
        }
        let pause = match self.look(Some(family)) {
            Ok(()) => {
                self.failure = None;
                if self.reported == Some(false) {
                    self.reported = Some(true);
                    self.live.note(format!("{FOLDER}/ is saved now"));
                }
                INTERVAL.max(began.elapsed() * PAUSE_FACTOR)
            }
            // Usually the task is saving right now. The gap before its next save may be short.
            Err(Fault::Device(error)) => {
                let is_busy = error.kind() == io::ErrorKind::ResourceBusy;
                let since = self.failure.take().map_or(began, |(since, _)| since);
                if self.reported.is_none() && since.elapsed() > UNREPORTED_MAX {
                    self.reported = Some(false);
                    self.live.note(warning_of(&error));
                }
                self.failure = Some((since, error));
                let pause = began.elapsed() * PAUSE_FACTOR;
                if is_busy { pause.min(RETRY_MAX) } else { pause }
            }
            Err(fault) => return Err(fault),
        };
        self.due = Instant::now() + pause;
        Ok(())
    }

    /// Saves a copy before the task is asked to end, and leaves its processes stopped. Returns
    /// whether no save is under way, which that request would tear.
    pub fn prepare_end(&mut self, family: &Family) -> bool {
        // If this fails, the last copy stays.
        let _ = self.look(Some(family));
        let listing = stop(family).and_then(|()| files::list(&self.folder));
        listing.is_ok_and(|listing| require_closed(&listing, family).is_ok())
    }

    /// Saves what a task has left that has ended by its own will, but without success.
    pub fn save_last(&mut self) {
        self.failure = None;
        match self.look(None) {
            Ok(()) => {}
            Err(Fault::Device(error)) => self.live.note(warning_of(error)),
            Err(Fault::Task(_, why)) => self.live.note(warning_of(why)),
        }
    }

    /// The newest copy, and why the latest state has none, if that has lasted.
    pub fn finish(self) -> (Option<Folder>, Option<String>) {
        let failure = self
            .failure
            .filter(|(since, _)| since.elapsed() > FAILING_MAX);
        (self.last, failure.map(|(_, error)| warning_of(&error)))
    }

    /// `family` is `None` if all processes have ended.
    fn look(&mut self, family: Option<&Family>) -> Result<(), Fault> {
        let listing = files::list(&self.folder)?;
        if listing == self.saved {
            return Ok(());
        }
        family.map_or(Ok(()), |family| require_closed(&listing, family))?;
        let staged = self.stage(family);
        family.inspect(|family| family.signal(Signal::CONT));
        let (listing, outline, copy) = staged?;
        self.save(outline, copy)?;
        self.saved = listing;
        Ok(())
    }

    /// Copies all files into one, in the order of their paths.
    fn stage(&self, family: Option<&Family>) -> Result<(Listing, Outline, File), Fault> {
        // Otherwise a task that saves faster than we copy would never get a copy.
        family.map_or(Ok(()), stop)?;
        let listing = files::list(&self.folder)?;
        family.map_or(Ok(()), |family| require_closed(&listing, family))?;
        let outline = self.outline(&listing);
        // A task must not continue from a part of its state.
        outline.require_whole()?;
        if outline.bytes() > self.task.folder_bytes_max {
            let why =
                "the checkpoint is larger than its limit: raise `--output-limit`, or save less";
            return Err(Fault::Task(Exit::OutputLimit, why.into()));
        }
        let mut copy = tempfile::tempfile_in(self.staging)?;
        for (path, entry) in &outline.entries {
            if let Entry::File(file) = entry {
                let original = files::open(&self.folder, path.as_ref())?;
                io::copy(&mut original.take(file.content.len), &mut copy)?;
            }
        }
        if files::list(&self.folder)? != listing {
            return Err(
                io::Error::other("its files keep changing; pause between two saves").into(),
            );
        }
        Ok((listing, outline, copy))
    }

    /// A checkpoint keeps no modes, times or empty folders.
    fn outline(&self, listing: &Listing) -> Outline {
        let mut outline = Outline::default();
        for (path, found) in listing.iter().filter(|(_, found)| !found.kind.is_dir()) {
            outline.add(&self.folder, path, path, found);
        }
        for entry in outline.entries.values_mut() {
            if let Entry::File(file) = entry {
                file.mode = None;
                file.modified = None;
            }
        }
        outline
    }

    fn save(&mut self, mut outline: Outline, mut copy: File) -> io::Result<()> {
        // A task may remove its old state before it writes the new one.
        let report = self.task.on_checkpoint.as_ref();
        let Some(report) = report.filter(|_| !outline.entries.is_empty()) else {
            return Ok(());
        };
        copy.rewind()?;
        for entry in outline.entries.values_mut() {
            if let Entry::File(file) = entry {
                let len = file.content.len;
                file.content = self.blobs.save(&mut (&copy).take(len), len)?;
            }
        }
        let saved = outputs::checked(outline)?;
        report(outputs::save_list(&saved, self.blobs)?, saved.bytes());
        self.last = Some(saved);
        Ok(())
    }
}

fn warning_of(error: impl Display) -> String {
    format!("warning: cannot save {FOLDER}/: {error}")
}

/// Fills the folder with all files of the task's checkpoint, or with none.
pub fn restore(task: &Task, blobs: &dyn Blobs, place: &TaskFolder) -> io::Result<()> {
    if task.checkpoint.len > 0
        && let Err(error) = fill(task, blobs, place)
    {
        files::remove(&place.path().join(FOLDER))?;
        if pocketmesh_io::is_shortage(&error) {
            return Err(error);
        }
        return Err(io::Error::other(format!(
            "cannot restore {FOLDER}/: {error}"
        )));
    }
    Ok(())
}

fn fill(task: &Task, blobs: &dyn Blobs, place: &TaskFolder) -> io::Result<()> {
    let saved = blobs.folder(task.checkpoint)?;
    // Another device has written the list.
    if saved.bytes() > task.folder_bytes_max {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    saved.entries().iter().try_for_each(|(path, entry)| {
        let path = format!("{FOLDER}/{path}");
        match entry {
            Entry::File(file) => {
                let bytes = blobs.open(file.content.id)?.take(file.content.len);
                place.write(&path, bytes).map(drop)
            }
            Entry::Link(target) => files::symlink(place.path(), path.as_ref(), target.as_ref()),
            Entry::Folder => files::create_folder(place.path(), path.as_ref()),
        }
    })
}

/// A task that is still within `open` may have emptied a file for which it has no descriptor yet.
fn stop(family: &Family) -> io::Result<()> {
    family.signal(Signal::STOP);
    for _ in 0..SETTLINGS_MAX {
        thread::park_timeout(SETTLING);
        if family.has_stopped() {
            return Ok(());
        }
    }
    let why = "the task is too slow to pause";
    Err(io::Error::new(io::ErrorKind::ResourceBusy, why))
}

fn require_closed(listing: &Listing, family: &Family) -> io::Result<()> {
    let inodes: BTreeSet<u64> = listing.values().map(|entry| entry.inode).collect();
    let members = family.members();
    let is_open = members
        .iter()
        .flat_map(Member::written_inodes)
        .any(|inode| inodes.contains(&inode));
    // The kernel closes the files of a killed task, however little it has written. It frees the
    // task's memory before that, so this check must come second.
    let has_ended = cfg!(target_os = "linux") && members.iter().all(|it| it.resident_bytes() == 0);
    if is_open || has_ended {
        return Err(io::Error::new(
            io::ErrorKind::ResourceBusy,
            "a file stays open for writing; close it after each save, or open a log for appending",
        ));
    }
    Ok(())
}
