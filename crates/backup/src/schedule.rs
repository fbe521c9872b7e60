//! What the owner wants backed up, and how. specs/protocol/backups.md §7.

use crate::Keep;
use pocketmesh_types::UnixTime;
use serde::{Deserialize, Serialize};
use std::{path::PathBuf, time::Duration};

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

    /// Releases up to 0.5.0 have saved flags.
    fn of_flags(flags: Vec<String>) -> Result<Self, UnknownFlag> {
        let mut settings = Self::default();
        for flag in flags {
            match flag.split_once('=').unwrap_or((&flag, "")) {
                ("--exclude", pattern) => settings.exclude.push(pattern.into()),
                ("--exclude-from", file) => settings.exclude_from.push(file.into()),
                ("--delete", "") => settings.delete = true,
                ("--checksum", "") => settings.checksum = true,
                ("--ignore-room", "") => settings.ignore_room = true,
                ("--before", command) => settings.before = Some(command.into()),
                ("--keep", counts) if let Ok(keep) = counts.parse() => settings.keep = Some(keep),
                _ => return Err(UnknownFlag(flag)),
            }
        }
        Ok(settings)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("no release has saved the option {0}")]
struct UnknownFlag(String);

/// One `storage backup` that the daemon repeats. Each stored path has at most one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// An absolute path of this machine.
    pub source: String,
    /// Its path in the storage.
    pub path: String,
    #[serde(alias = "options", deserialize_with = "settings_of_any_release")]
    pub settings: Settings,
    /// From the end of one run to the start of the next.
    pub every: Duration,
    /// For `sh -c`.
    pub on_alert: Option<String>,
    pub created: UnixTime,
}

impl Schedule {
    /// Which snapshots stay. Release 0.4.0 has saved no choice. With `--delete`, it kept each state
    /// for the retention. Without, it kept deleted files, which only old snapshots can do now.
    pub fn keep(&self) -> Keep {
        match self.settings.keep {
            Some(chosen) => chosen,
            None if self.settings.delete => Keep::Retention,
            None => Keep::default(),
        }
    }

    /// Those of each of its runs.
    pub fn run_settings(&self) -> Settings {
        Settings {
            keep: Some(self.keep()),
            ..self.settings.clone()
        }
    }
}

fn settings_of_any_release<'de, D: serde::Deserializer<'de>>(
    from: D,
) -> Result<Settings, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Saved {
        Flags(Vec<String>),
        Typed(Settings),
    }
    match Saved::deserialize(from)? {
        Saved::Flags(flags) => Settings::of_flags(flags).map_err(serde::de::Error::custom),
        Saved::Typed(settings) => Ok(settings),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn read(options: &[&str]) -> serde_json::Result<Schedule> {
        serde_json::from_value(json!({
            "source": "/a", "path": "a/", "options": options,
            "every": { "secs": 1, "nanos": 0 }, "on_alert": null, "created": 0,
        }))
    }

    #[test]
    fn the_flags_of_earlier_releases_keep_their_meaning() {
        let flags = [
            "--exclude=a=b",
            "--exclude-from=/list",
            "--delete",
            "--checksum",
            "--ignore-room",
            "--keep=last=2",
            "--before=x=1 dump",
        ];
        let schedule = read(&flags).unwrap();
        assert_eq!(schedule.settings.flags(), flags);
        let saved = serde_json::to_string(&schedule).unwrap();
        assert_eq!(serde_json::from_str::<Schedule>(&saved).unwrap(), schedule);
        assert_eq!(read(&["--delete"]).unwrap().keep(), Keep::Retention);
        assert_eq!(read(&[]).unwrap().keep(), Keep::default());
        assert!(read(&["--private"]).is_err());
    }
}
