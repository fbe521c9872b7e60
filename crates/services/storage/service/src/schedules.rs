//! The files of the schedules.
//!
//! A schedule reads files and runs a command, so it is a consent: only the command line writes it,
//! and no copy of its file counts.

use crate::entries::{SCHEDULES, read_schedule};
use pocketmesh_backup::Schedule;
use pocketmesh_io::consent;
use pocketmesh_types::Hash;
use std::{
    io,
    path::{Path, PathBuf},
};

fn file_of(data_folder: &Path, schedule: &Schedule) -> PathBuf {
    let name = Hash::of(schedule.path.as_bytes()).to_string();
    SCHEDULES.path(data_folder).join(&name[..16])
}

/// The schedules in a data folder.
#[derive(Debug, Default)]
pub struct Schedules {
    /// Sorted by source.
    pub valid: Vec<Schedule>,
    /// Copied and damaged files.
    pub void: Vec<PathBuf>,
}

impl Schedules {
    /// Records one durably, in place of one with the same stored path.
    pub fn save(data_folder: &Path, schedule: &Schedule) -> io::Result<()> {
        consent::write(
            &file_of(data_folder, schedule),
            &serde_json::to_string(schedule)?,
        )
    }

    /// Removes one durably.
    pub fn withdraw(data_folder: &Path, schedule: &Schedule) -> io::Result<()> {
        consent::withdraw(&file_of(data_folder, schedule))
    }

    /// Needs no daemon.
    pub fn read(data_folder: &Path) -> Self {
        let mut found = Self::default();
        for file in consent::list(&SCHEDULES.path(data_folder)) {
            match read_schedule(&file) {
                Ok(schedule) => found.valid.push(schedule),
                Err(_) => found.void.push(file),
            }
        }
        found.valid.sort();
        found
    }
}
