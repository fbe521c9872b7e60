//! Reads the schedules of version 1, whose settings are the flags of a command line.
//!
//! Their files stay as they are, because `upgrade check`, `restore` and `storage schedule` also
//! read folders that no daemon has upgraded.

use crate::Settings;
use serde::Deserialize;

#[derive(Debug, thiserror::Error)]
#[error("no release has saved the option {0}")]
struct UnknownFlag(String);

/// Decodes the settings of a stored schedule, in either version.
pub fn decode<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Settings, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Saved {
        Flags(Vec<String>),
        Typed(Settings),
    }
    match Saved::deserialize(from)? {
        Saved::Flags(flags) => of_flags(flags).map_err(serde::de::Error::custom),
        Saved::Typed(settings) => Ok(settings),
    }
}

fn of_flags(flags: Vec<String>) -> Result<Settings, UnknownFlag> {
    let mut settings = Settings::default();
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

#[cfg(test)]
mod tests {
    use crate::{Keep, Schedule};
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
