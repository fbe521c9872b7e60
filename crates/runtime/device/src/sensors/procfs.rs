//! Other programs, and what they need. Source: proc_stat(5), proc_pid_stat(5), and the kernel's
//! `accounting/psi`.

use super::{entries, percent, text};
use std::path::Path;

/// The kernel cuts the name of a process to this length.
const NAME_BYTES_MAX: usize = 15;
/// The shortest measurement, in clock ticks of all cores together. A shorter one would mostly show
/// the command with which the owner asks for it. *Guess*.
const TICKS_MIN: u64 = 500;

/// How much other programs use the processor.
///
/// `/proc/pressure/cpu` cannot tell: our own tasks raise it whenever they yield.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CpuUsage {
    percent: Option<u8>,
    /// Clock ticks of all cores since the system started. Zero before the first reading.
    total: u64,
    /// The part of them that other programs have used.
    others: u64,
}

impl CpuUsage {
    /// Their share of all cores between the last two readings. `None` before the second one.
    pub fn percent(&self) -> Option<u8> {
        self.percent
    }

    /// Whether there has been a first reading.
    pub fn has_begun(&self) -> bool {
        self.total > 0
    }

    /// Measures the usage since this reading.
    pub(super) fn next(self, root: &Path) -> Option<Self> {
        let stat = text(root, "proc/stat")?;
        let fields = stat.lines().next()?.split_whitespace();
        let ticks: Vec<u64> = fields.filter_map(|field| field.parse().ok()).collect();
        let &[user, nice, system, idle, iowait] = ticks.first_chunk()?;
        let busy = user + nice + system;
        let total = busy + idle + iowait;
        let passed = total.saturating_sub(self.total);
        if passed < TICKS_MIN {
            return Some(self);
        }
        // Our own tasks must not count, or they would pause themselves.
        let me = std::process::id();
        let ours = processes(root)?.filter(|process| process.id == me || process.parent == me);
        let others = busy.saturating_sub(ours.map(|process| process.ticks).sum());
        let used = others.saturating_sub(self.others).min(passed);
        Some(Self {
            percent: self.has_begun().then_some((100 * used / passed) as u8),
            total,
            others,
        })
    }
}

struct Process {
    id: u32,
    parent: u32,
    name: String,
    /// Its processor time, with that of its children that have ended.
    ticks: u64,
}

impl Process {
    fn read(folder: &Path) -> Option<Self> {
        let id = folder.file_name()?.to_str()?.parse().ok()?;
        let stat = text(folder, "stat")?;
        // The name may itself contain spaces and brackets.
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let times = fields.get(11..15)?.iter();
        Some(Self {
            id,
            parent: fields[1].parse().ok()?,
            name: name.to_owned(),
            ticks: times.filter_map(|time| time.parse::<u64>().ok()).sum(),
        })
    }

    fn is_named(&self, name: &str) -> bool {
        let cut = &name.as_bytes()[..name.len().min(NAME_BYTES_MAX)];
        self.name
            .eq_ignore_ascii_case(&String::from_utf8_lossy(cut))
    }
}

fn processes(root: &Path) -> Option<impl Iterator<Item = Process>> {
    Some(entries(&root.join("proc"))?.filter_map(|folder| Process::read(&folder)))
}

/// Those of the named programs that run. Reads nothing if there are no names.
pub fn running(root: &Path, names: &[String]) -> Option<Vec<String>> {
    if names.is_empty() {
        return None;
    }
    let processes: Vec<Process> = processes(root)?.collect();
    let runs = |name: &&String| processes.iter().any(|process| process.is_named(name));
    Some(names.iter().filter(runs).cloned().collect())
}

/// The share of the last ten seconds in which a program waited for memory.
pub fn memory_pressure(root: &Path) -> Option<u8> {
    let pressure = text(root, "proc/pressure/memory")?;
    let (average, _) = pressure.strip_prefix("some avg10=")?.split_once(' ')?;
    percent(average.parse().ok()?)
}
