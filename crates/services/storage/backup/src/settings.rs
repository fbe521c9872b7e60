//! What a person may choose for a run.

use crate::Keep;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The options of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    pub exclude: Vec<String>,
    pub exclude_from: Vec<PathBuf>,
    /// Whether to leave out what is in folders with a `CACHEDIR.TAG`.
    pub exclude_caches: bool,
    /// Whether to leave out what is in mount points.
    pub one_file_system: bool,
    pub delete: bool,
    /// Whether to read files that the file system calls untouched.
    pub checksum: bool,
    pub ignore_room: bool,
    /// Without a choice, that of the run before holds.
    pub keep: Option<Keep>,
    /// For `sh -c`.
    pub before: Option<String>,
}

impl Settings {
    /// Adds the options of a single run. Its patterns come last, and so win.
    pub fn extend(&mut self, more: Self) {
        self.exclude.extend(more.exclude);
        self.exclude_from.extend(more.exclude_from);
        self.exclude_caches |= more.exclude_caches;
        self.one_file_system |= more.one_file_system;
        self.delete |= more.delete;
        self.checksum |= more.checksum;
        self.ignore_room |= more.ignore_room;
        self.keep = more.keep.or(self.keep);
        self.before = more.before.or(self.before.take());
    }

    /// Replaces the options that are given, and keeps the others.
    pub fn change(&mut self, given: Self) {
        if !given.exclude.is_empty() {
            self.exclude.clear();
        }
        if !given.exclude_from.is_empty() {
            self.exclude_from.clear();
        }
        self.extend(given);
    }

    /// As a person would type them.
    pub fn flags(&self) -> Vec<String> {
        let mut flags = Vec::from_iter(self.exclude.iter().map(|it| format!("--exclude={it}")));
        let files = self.exclude_from.iter();
        flags.extend(files.map(|it| format!("--exclude-from={}", it.display())));
        let switches = [
            ("--exclude-caches", self.exclude_caches),
            ("--one-file-system", self.one_file_system),
            ("--delete", self.delete),
            ("--checksum", self.checksum),
            ("--ignore-room", self.ignore_room),
        ];
        flags.extend(switches.iter().filter(|it| it.1).map(|it| it.0.into()));
        flags.extend(self.keep.map(|it| format!("--keep={it}")));
        flags.extend(self.before.as_ref().map(|it| format!("--before={it}")));
        flags
    }
}
