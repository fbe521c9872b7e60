//! All processes that stem from one command: how to signal them, and what they hold.
//!
//! The figures come from `/proc`. A system without it shows no process.

use crate::{confinement::Cell, group};
use pocketmesh_io::procfs;
use rustix::process::{Pid, Signal, kill_process_group};
use std::{
    collections::BTreeSet,
    fs::Metadata,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

pub use pocketmesh_io::procfs::{numbered, text_of};

/// The type of the kernel's overlay file system.
const OVERLAY: i128 = 0x794c_7630;

pub enum Family {
    /// A signal reaches only the processes that have stayed in the guard's group.
    Group {
        guard: Pid,
        command: Pid,
    },
    Confined(Cell),
}

impl Family {
    /// Sends `STOP`, `CONT`, `TERM` or `KILL`.
    pub fn signal(&self, signal: Signal) {
        match self {
            Self::Group { guard, command } => {
                group::signal(*guard, signal);
                // Some commands, such as `timeout`, begin a group of their own.
                if signal == Signal::TERM {
                    let _ = kill_process_group(*command, signal);
                }
            }
            Self::Confined(cell) => cell.signal(signal),
        }
    }

    /// Whether each thread that `STOP` reaches has stopped or ended. A thread first finishes its
    /// system call, which can take long on a busy device.
    pub fn has_stopped(&self) -> bool {
        let processes = self.folders().into_iter();
        let mut threads = processes.flat_map(|process| numbered(&process.join("task")));
        threads.all(|(id, folder)| {
            Stat::of(&folder).is_none_or(|stat| stat.is_still || !self.is_reached(id, stat.group))
        })
    }

    fn is_reached(&self, id: i32, group: i32) -> bool {
        match self {
            Self::Group { guard, .. } => group == guard.as_raw_nonzero().get() && id != group,
            Self::Confined(_) => true,
        }
    }

    pub fn members(&self) -> Vec<Member> {
        self.folders().into_iter().filter_map(Member::at).collect()
    }

    fn folders(&self) -> Vec<PathBuf> {
        match self {
            Self::Group { guard, command } => descendants(*guard, *command),
            Self::Confined(cell) => numbered(&cell.proc())
                .filter_map(|(id, folder)| (id != 1).then_some(folder))
                .collect(),
        }
    }
}

/// What `/proc` says of a process or a thread.
struct Stat {
    /// Whether it has stopped or ended.
    is_still: bool,
    parent: i32,
    group: i32,
}

impl Stat {
    fn of(folder: &Path) -> Option<Self> {
        let text = text_of(&folder.join("stat"));
        let mut fields = text.rsplit_once(") ")?.1.split(' ');
        Some(Self {
            is_still: matches!(fields.next()?, "T" | "t" | "Z" | "X"),
            parent: fields.next()?.parse().ok()?,
            group: fields.next()?.parse().ok()?,
        })
    }
}

/// One process. If it has ended, it holds nothing.
pub struct Member {
    /// That of a living thread. A main thread that has ended shows no memory and no files.
    folder: PathBuf,
    pub threads: usize,
}

impl Member {
    fn at(process: PathBuf) -> Option<Self> {
        let threads: Vec<_> = numbered(&process.join("task")).collect();
        let (_, folder) = threads.get(1).or(threads.first())?;
        Some(Self {
            folder: folder.clone(),
            threads: threads.len(),
        })
    }

    /// Its memory in bytes, without mapped files. Cheap, but counts pages that it shares in full.
    pub fn resident_bytes(&self) -> u64 {
        let fields = ["RssAnon", "RssShmem", "VmSwap", "VmPTE"];
        bytes_in(&self.folder.join("status"), &fields).unwrap_or_default()
    }

    /// The same with only its part of shared pages, for which the kernel visits each page.
    pub fn proportional_bytes(&self) -> u64 {
        let fields = ["Pss_Anon", "Pss_Shmem", "SwapPss"];
        let tables = bytes_in(&self.folder.join("status"), &["VmPTE"]).unwrap_or_default();
        bytes_in(&self.folder.join("smaps_rollup"), &fields)
            .map_or_else(|| self.resident_bytes(), |pages| pages + tables)
    }

    /// The files that it keeps open, and that no folder lists. Each comes with whether it lies in
    /// an overlay, which gives it a device number of its own.
    pub fn nameless_files(&self) -> impl Iterator<Item = (Metadata, bool)> {
        numbered(&self.folder.join("fd")).filter_map(|(_, link)| {
            let file = link.metadata().ok();
            let file = file.filter(|file| file.is_file() && file.nlink() == 0)?;
            let system = rustix::fs::statfs(&link);
            Some((
                file,
                system.is_ok_and(|it| i128::from(it.f_type) == OVERLAY),
            ))
        })
    }

    /// The inodes of the files that it has opened or mapped for writing. A file to which it
    /// only appends, such as a log, is whole at any time.
    pub fn written_inodes(&self) -> Vec<u64> {
        let opened = procfs::opened_for_writing(&self.folder);
        opened
            .chain(procfs::mapped_for_writing(&self.folder))
            .collect()
    }
}

/// The sum of lines such as `MemTotal: 4 kB`. `None` if one is missing.
fn bytes_in(file: &Path, fields: &[&str]) -> Option<u64> {
    let text = text_of(file);
    let bytes = fields.iter().map(|field| {
        let mut lines = text.lines();
        let value = lines.find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
        Some(value.split_whitespace().next()?.parse::<u64>().ok()? << 10)
    });
    bytes.sum()
}

/// The folders of the command, of the guard's group, and of all that these have started.
fn descendants(guard: Pid, command: Pid) -> Vec<PathBuf> {
    let mut others: Vec<_> = numbered(Path::new("/proc"))
        .filter_map(|(id, folder)| {
            let Stat { parent, group, .. } = Stat::of(&folder)?;
            Some([id, parent, group])
        })
        .collect();
    let mut ids = BTreeSet::from([guard, command].map(|id| id.as_raw_nonzero().get()));
    while let Some(at) = others
        .iter()
        .position(|kin| kin.iter().any(|id| ids.contains(id)))
    {
        let [id, ..] = others.swap_remove(at);
        ids.insert(id);
    }
    ids.iter().map(|id| format!("/proc/{id}").into()).collect()
}
