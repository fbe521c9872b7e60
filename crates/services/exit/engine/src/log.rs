//! Who went where and when: a file for each day, with a line of JSON for each connection.

use crate::Refusal;
use pocketmesh_io::day_of;
use pocketmesh_types::{PeerId, UnixTime};
use serde::{Deserialize, Serialize};
use std::{
    collections::VecDeque,
    fs::{self, File},
    io::{self, BufRead, BufReader, Write},
    net::IpAddr,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// How long an entry stays. Complaints about an address can take weeks.
pub const DAYS: u64 = 30;
/// Some 200,000 connections. Strangers may fill half of it.
const DAY_BYTES_MAX: u64 = 32 << 20;

/// One attempt to connect, or one refusal.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Entry {
    pub at: UnixTime,
    pub client: PeerId,
    /// The target, as the client has named it.
    pub to: String,
    /// The address that was dialled.
    pub address: Option<IpAddr>,
    pub refused: Option<Refusal>,
}

/// The files with their days, the oldest first.
fn files(folder: &Path) -> Vec<(u64, PathBuf)> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files = Vec::from_iter(entries.filter_map(|file| {
        Some((
            file.file_name()
                .to_str()?
                .strip_prefix("log.")?
                .parse()
                .ok()?,
            file.path(),
        ))
    }));
    files.sort();
    files
}

/// Appends an entry. If this fails, nothing may be dialled.
pub(crate) fn add(folder: &Path, entry: &Entry, is_known: bool) -> io::Result<()> {
    let path = folder.join(format!("log.{}", day_of(entry.at)));
    let mut file = File::options()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)?;
    if file.metadata()?.len()
        > if is_known {
            DAY_BYTES_MAX
        } else {
            DAY_BYTES_MAX / 2
        }
    {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    // The line end comes first, so that a torn entry cannot spoil the next one.
    file.write_all(format!("\n{}", serde_json::to_string(entry)?).as_bytes())
}

/// The last `count` entries from `since` on, the oldest first.
pub fn read(folder: &Path, since: UnixTime, count: usize) -> io::Result<VecDeque<Entry>> {
    let mut entries = VecDeque::new();
    for (_, path) in files(folder)
        .into_iter()
        .filter(|(day, _)| *day >= day_of(since))
    {
        for line in BufReader::new(File::open(path)?).split(b'\n') {
            entries.extend(
                serde_json::from_slice(&line?)
                    .ok()
                    .filter(|entry: &Entry| entry.at >= since),
            );
            entries.drain(..entries.len().saturating_sub(count));
        }
    }
    Ok(entries)
}

/// Deletes the days that are over their time.
pub fn prune(folder: &Path, today: u64) -> io::Result<()> {
    files(folder)
        .into_iter()
        .filter(|(day, _)| today.saturating_sub(*day) > DAYS)
        .try_for_each(|(_, path)| fs::remove_file(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::rental::DAY;

    #[test]
    fn an_entry_goes_after_thirty_days() {
        let folder = tempfile::tempdir().unwrap();
        for day in [9, 10, 40] {
            let entry = Entry {
                at: UnixTime(0) + day * DAY,
                client: PeerId([1; 32]),
                to: format!("{day}\n"),
                address: None,
                refused: None,
            };
            add(folder.path(), &entry, true).unwrap();
        }
        prune(folder.path(), 40).unwrap();
        assert!(
            read(folder.path(), UnixTime(0), 9)
                .unwrap()
                .iter()
                .map(|entry| &*entry.to)
                .eq(["10\n", "40\n"])
        );
    }
}
