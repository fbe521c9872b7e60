//! Fills a task's folder `checkpoint/`, and copies it while the task runs.
//! specs/protocol/confinement.md §5.

use crate::{
    family::{Family, Member},
    files::{self, Listing},
    folder::{self, Folder},
    process::TICK,
    task::{Blobs, Fault, Task},
};
use pocketmesh_types::{Exit, Tree};
use rustix::process::Signal;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Read, Seek},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

const FOLDER: &str = "checkpoint";
/// The pause after a look that has succeeded.
const INTERVAL: Duration = Duration::from_millis(500);
/// A pause is at least this many times as long as the look before it.
const PAUSE_FACTOR: u32 = 20;
/// In this time a signal arrives, and the clock of files advances.
const SETTLING: Duration = Duration::from_millis(10);
/// If looks fail for so long at the end of a run, the task gets a warning.
const FAILING_MAX: Duration = Duration::from_secs(1);
/// The longest wait for another look while a file is open.
const RETRY_MAX: Duration = Duration::from_millis(250);

/// The checkpoints of one run.
pub struct Checkpoints<'a> {
    task: &'a Task,
    blobs: &'a dyn Blobs,
    folder: PathBuf,
    /// Where a copy waits until it is known to be whole.
    staging: &'a Path,
    saved: Listing,
    due: Instant,
    /// Since when each look has failed, and the latest reason.
    failure: Option<(Instant, io::Error)>,
}

impl<'a> Checkpoints<'a> {
    /// Begins to watch the folder, after [`restore`] and before the task begins.
    pub fn new(
        task: &'a Task,
        blobs: &'a dyn Blobs,
        place: &Folder,
        staging: &'a Path,
    ) -> io::Result<Self> {
        let folder = place.path().join(FOLDER);
        fs::create_dir_all(&folder)?;
        Ok(Self {
            task,
            blobs,
            saved: files::list(&folder)?,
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
        let pause = match self.look(family) {
            Ok(()) => {
                self.failure = None;
                INTERVAL.max(began.elapsed() * PAUSE_FACTOR)
            }
            // Usually the task is saving right now. The gap before its next save may be short.
            Err(Fault::Device(error)) => {
                let is_open = error.kind() == io::ErrorKind::ResourceBusy;
                let since = self.failure.take().map_or(began, |(since, _)| since);
                self.failure = Some((since, error));
                let pause = began.elapsed() * PAUSE_FACTOR;
                if is_open { pause.min(RETRY_MAX) } else { pause }
            }
            Err(fault) => return Err(fault),
        };
        self.due = Instant::now() + pause;
        Ok(())
    }

    /// Why the latest state has no copy, if that has lasted.
    pub fn warning(self) -> Option<String> {
        let (since, error) = self.failure?;
        (since.elapsed() > FAILING_MAX).then(|| format!("warning: cannot save {FOLDER}/: {error}"))
    }

    fn look(&mut self, family: &Family) -> Result<(), Fault> {
        let listing = files::list(&self.folder)?;
        if listing == self.saved {
            return Ok(());
        }
        require_closed(&listing, family)?;
        // Otherwise a task that saves faster than we copy would never get a copy.
        family.signal(Signal::STOP);
        thread::park_timeout(SETTLING);
        let staged = self.stage(family);
        family.signal(Signal::CONT);
        let (listing, copy) = staged?;
        self.save(&folder::outline(&listing)?, copy)?;
        self.saved = listing;
        Ok(())
    }

    /// Copies all files into one, in the order of their tree.
    fn stage(&self, family: &Family) -> Result<(Listing, File), Fault> {
        let listing = files::list(&self.folder)?;
        require_closed(&listing, family)?;
        let outline = folder::outline(&listing)?;
        if outline.bytes() > self.task.limits.output {
            let why =
                "the checkpoint is larger than its limit: raise `--output-limit`, or save less";
            return Err(Fault::Task(Exit::OutputLimit, why.into()));
        }
        let mut copy = tempfile::tempfile_in(self.staging)?;
        for file in outline.files() {
            let original = files::open(&self.folder, file.path.as_ref())?;
            io::copy(&mut original.take(file.content.len), &mut copy)?;
        }
        if files::list(&self.folder)? != listing {
            return Err(
                io::Error::other("its files keep changing; pause between two saves").into(),
            );
        }
        Ok((listing, copy))
    }

    fn save(&self, outline: &Tree, mut copy: File) -> io::Result<()> {
        // A task may remove its old state before it writes the new one.
        let Some(report) = self
            .task
            .on_checkpoint
            .as_ref()
            .filter(|_| !outline.is_empty())
        else {
            return Ok(());
        };
        copy.rewind()?;
        let mut files = outline.files().to_vec();
        for file in &mut files {
            let len = file.content.len;
            file.content = self.blobs.save(&mut (&copy).take(len), len)?;
        }
        let list = Tree::new(files).map_err(io::Error::other)?.to_text();
        let list = self.blobs.save(&mut list.as_bytes(), list.len() as u64)?;
        report(list, outline.bytes());
        Ok(())
    }
}

/// Fills the folder with all files of the task's checkpoint, or with none.
pub fn restore(task: &Task, blobs: &dyn Blobs, place: &Folder) -> io::Result<()> {
    if task.checkpoint.len > 0
        && let Err(error) = fill(task, blobs, place)
    {
        files::remove(&place.path().join(FOLDER))?;
        return Err(io::Error::other(format!(
            "cannot restore {FOLDER}/: {error}"
        )));
    }
    Ok(())
}

fn fill(task: &Task, blobs: &dyn Blobs, place: &Folder) -> io::Result<()> {
    let tree = blobs.tree(task.checkpoint)?;
    // Another device has written the list.
    if tree.bytes() > task.limits.output {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    tree.files().iter().try_for_each(|file| {
        let bytes = blobs.open(file.content.id)?.take(file.content.len);
        place.write(&format!("{FOLDER}/{}", file.path), bytes)
    })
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
            "a file stays open for writing; close it after each save",
        ));
    }
    Ok(())
}
