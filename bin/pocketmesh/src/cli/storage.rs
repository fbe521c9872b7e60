//! The arguments of `storage` and `keep`.

use super::path;
use crate::{quantity, wait};
use clap::{Args, Subcommand};
use pocketmesh_types::{UnixTime, factors::Requirements, size::Size};
use std::{path::PathBuf, time::Duration};

/// `storage`
#[derive(Debug, Subcommand)]
pub enum Storage {
    /// Begin a storage, and print the twelve words that bring it back
    Init {
        /// A keeper that you know: a peer's id or short name, or a member's name; can be repeated
        #[arg(long, value_name = "PEER")]
        with: Vec<String>,
        /// Hire only strangers that this device has measured so, e.g. 'country=DE'; sets rent.require
        #[arg(long, value_name = "LIST")]
        require: Option<Requirements>,
    },
    /// Store a file or a folder; exits with 0 only when the keepers have it
    ///
    /// Names, times, modes, links and empty folders are kept. Only what the keepers lack is sent, so
    /// the same command continues after a break.
    Put {
        #[command(flatten)]
        args: Put,
        /// Remove nothing where a person would be asked, and record a snapshot
        #[arg(long, conflicts_with = "yes")]
        unattended: bool,
    },
    /// Store a folder, and record a snapshot that gives it back as it is now
    ///
    /// If the folder has a schedule, its options apply too. Earlier snapshots are thinned out as
    /// --keep says. The exit code is 3 if a file could not be read.
    Backup(Backup),
    /// List the snapshots of backups; compare, accept or delete them
    Snapshots(Snapshots),
    /// Take back all changes that wait on this device, such as those of an interrupted put
    Cancel,
    /// Have the daemon back up a folder again and again; without arguments, list these backups
    Schedule(ScheduleArgs),
    /// End a scheduled backup; its stored files and snapshots stay
    Unschedule {
        /// Its source, or its path in the storage
        #[arg(value_name = "SOURCE|PATH", value_parser = path())]
        name: PathBuf,
    },
    /// List stored files
    Ls(Ls),
    /// Fetch a file or a folder; the same command continues after a break
    Get(Get),
    /// Remove stored files; `get --at` still finds them for 7 days
    Rm {
        /// Stored files or folders
        #[arg(required = true)]
        paths: Vec<String>,
        /// Remove folders with all that is in them
        #[arg(short, long)]
        recursive: bool,
        #[command(flatten)]
        patience: Patience,
    },
    /// Wait until the keepers have all that was stored, also through S3
    Sync(Patience),
    /// Show what loss the data survives, until when it is kept, and each keeper
    Status,
    /// Read random pieces from each keeper now, pay those that have them, and repair
    ///
    /// The daemon does this once a day by itself. The exit code is 3 if a keeper had lost data, or
    /// still lacks any.
    Check {
        /// Read every byte from every keeper
        #[arg(long)]
        all: bool,
        /// Replace the keepers that do not answer now, instead of after 7 days
        #[arg(long)]
        replace: bool,
    },
    /// Bring a storage to this device; reads the twelve words from standard input
    ///
    /// This device then writes and pays, and the one before it only reads. If too few keepers answer,
    /// it warns, and merges what the others have when they return.
    Restore {
        /// Only read, and let the other device go on writing: for a second device, or a rehearsal
        #[arg(long)]
        read_only: bool,
        /// The address of a keeper, if none is found without it
        #[arg(long, value_name = "MULTIADDR")]
        from: Option<String>,
        /// After a theft of the words: only read, what the keepers had at that time, e.g. 2d
        #[arg(long, value_name = "TIME", value_parser = time)]
        at: Option<UnixTime>,
    },
    /// Copy the whole storage, still encrypted, to a folder that the words alone open
    Export {
        /// A new folder, or that of an earlier export
        #[arg(value_parser = path())]
        dir: PathBuf,
    },
    /// Serve the storage as S3 on this machine, and print settings for restic, rclone and others
    S3 {
        /// The port from now on [default: as before, or 9555]
        #[arg(long)]
        port: Option<u16>,
        /// Stop serving, and forget the keys
        #[arg(long, conflicts_with = "port")]
        off: bool,
    },
    /// Let a device of your fleet that is always on challenge, pay and repair; it cannot read
    Custodian {
        /// A member's name, or self
        #[arg(value_name = "MEMBER|self")]
        member: String,
    },
    /// Name all the keepers that you know; they take the places of strangers
    With {
        /// Peers' ids or short names, or members' names; none empties the list
        #[arg(value_name = "PEER")]
        peers: Vec<String>,
    },
    /// Show or choose how long replaced and removed files stay readable
    Retention {
        /// E.g. 90d; at least 7d, and the time beyond that costs rent
        #[arg(value_parser = days)]
        days: Option<u32>,
    },
    /// Print the twelve words again
    Words,
}

#[derive(Debug, Default, Args)]
pub struct Put {
    /// A file or a folder of this machine
    #[arg(value_parser = path())]
    pub source: PathBuf,
    /// Its path in the storage; a file goes into one that ends with / [default: its name]
    pub path: Option<String>,
    #[command(flatten)]
    pub selection: Selection,
    /// List what would be added, replaced and removed, and change nothing
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub patience: Patience,
}

#[derive(Debug, Clone, Default, Args)]
#[group(requires = "source")]
pub struct Selection {
    /// Remove from the stored folder what this one no longer has
    #[arg(long)]
    pub delete: bool,
    /// Leave out what matches, as in .gitignore, e.g. '*.tmp' or /cache/; can be repeated
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<String>,
    /// Read such patterns from a file, one on each line; can be repeated
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub exclude_from: Vec<PathBuf>,
    /// Compare the contents of all files, also of those that the file system calls untouched
    #[arg(short, long)]
    pub checksum: bool,
    /// Begin even if the keepers seem to lack room, as for copies of stored files
    #[arg(long)]
    pub ignore_room: bool,
    /// Do not ask about a large removal, another source or an emptied folder
    #[arg(short, long)]
    pub yes: bool,
}

#[derive(Debug, Args)]
pub struct Backup {
    #[command(flatten)]
    pub put: Put,
    #[command(flatten)]
    pub policy: Policy,
    /// Ask nothing, and print how the run has ended for the daemon
    #[arg(long, hide = true)]
    pub scheduled: bool,
}

#[derive(Debug, Args)]
#[group(requires = "source")]
pub struct Policy {
    /// Which snapshots stay: the newest in each of so many periods; yearly=N works too [default: as
    /// before, or last=10,hourly=24,daily=14,weekly=8,monthly=12]
    #[arg(long, value_name = "COUNTS", overrides_with = "keep")]
    pub keep: Option<pocketmesh_backup::Keep>,
    /// A shell command to run first in your home folder, e.g. a database's dump; if it fails, the
    /// run fails
    #[arg(long, value_name = "COMMAND")]
    pub before: Option<String>,
}

#[derive(Debug, Args)]
pub struct Snapshots {
    /// Only those of the backups that this stored path belongs to
    pub path: Option<String>,
    #[command(subcommand)]
    pub action: Option<SnapshotAction>,
}

#[derive(Debug, Subcommand)]
pub enum SnapshotAction {
    /// List the files in which two snapshots differ
    Diff {
        /// An id, or a local time as for `get --snapshot`
        from: String,
        /// The same [default: the newest snapshot of the same folder]
        to: Option<String>,
    },
    /// Answer an alert about a large change: the held snapshot may be thinned out like any other
    Accept {
        /// Held snapshots [default: all]
        #[arg(value_name = "ID")]
        ids: Vec<String>,
    },
    /// Delete snapshots, also held ones and the last of a folder
    Forget {
        /// As `storage snapshots` shows them
        #[arg(value_name = "ID", required = true)]
        ids: Vec<String>,
        /// Do not ask
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct ScheduleArgs {
    /// A file or a folder of this machine
    #[arg(value_parser = path(), requires = "every")]
    pub source: Option<PathBuf>,
    /// Its path in the storage [default: its name]
    pub path: Option<String>,
    /// The time between two runs, e.g. 1h or 1d
    #[arg(long, value_name = "T", value_parser = quantity::duration, requires = "source")]
    pub every: Option<Duration>,
    /// A shell command to run if the backup is overdue or at risk; $POCKETMESH_MESSAGE says why
    #[arg(long, value_name = "COMMAND", requires = "source")]
    pub on_alert: Option<String>,
    #[command(flatten)]
    pub policy: Policy,
    #[command(flatten)]
    pub selection: Selection,
}

#[derive(Debug, Args)]
pub struct Ls {
    /// A stored file or folder [default: the top]
    pub path: Option<String>,
    /// List what is in further folders too
    #[arg(short, long)]
    pub recursive: bool,
    /// List all versions of the last 7 days, also removed ones; `get --at` takes their times
    #[arg(long, conflicts_with_all = ["at", "snapshot"])]
    pub versions: bool,
    #[command(flatten)]
    pub when: When,
}

#[derive(Debug, Args)]
pub struct Get {
    /// A stored file or folder, or / for everything
    pub path: String,
    /// The file or folder to write, or - for standard output [default: its name]
    #[arg(value_parser = path())]
    pub target: Option<PathBuf>,
    #[command(flatten)]
    pub how: Retrieval,
    #[command(flatten)]
    pub when: When,
}

#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Retrieval {
    /// Replace files that exist, and have other contents
    #[arg(short, long)]
    pub force: bool,
    /// Give up if the keepers stay away for this long [default: 20s; 10m once begun, or offline]
    #[arg(long, value_name = "T", value_parser = quantity::duration)]
    pub timeout: Option<Duration>,
}

#[derive(Debug, Args)]
pub struct When {
    /// As a backup saw it: a snapshot's id, latest, or the newest up to a local time, such as
    /// tuesday, 3d or '2030-01-31 18:00'
    #[arg(long, value_name = "ID|TIME", conflicts_with = "at")]
    pub snapshot: Option<String>,
    /// As it was stored at a time of the last 7 days: yesterday, 90m, 3d, or '2030-01-31 18:00' in UTC
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub at: Option<UnixTime>,
}

#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Patience {
    /// Exit with 3 if the keepers take nothing for this long; the daemon goes on [default: 60s, and
    /// 10m in an outage]
    #[arg(long, value_name = "T", value_parser = quantity::duration)]
    pub timeout: Option<Duration>,
}

/// `keep`
#[derive(Debug, Subcommand)]
pub enum Keep {
    /// Give this much of the disk to the encrypted files of other peers
    Space {
        /// E.g. 200GiB; less than is used deletes nothing
        size: Size,
    },
    /// Keep the files on another disk, and move those that are here
    Disk {
        /// A folder on that disk; keeping pauses whenever it is not mounted
        #[arg(value_parser = path())]
        folder: PathBuf,
    },
    /// Let a friend's device use all of the space; strangers get up to 1 GiB as a gift
    Allow {
        /// The peer's id or short name
        peer: String,
        /// Keep its files even if it never pays or calls again
        #[arg(long, conflicts_with = "rm")]
        forever: bool,
        /// Take that back
        #[arg(long)]
        rm: bool,
    },
    /// Show what this device keeps, for whom, and until when
    List,
    /// Delete a locker at once, and never take it again
    Drop {
        /// Its id, or the beginning that `keep list` shows
        locker: String,
    },
    /// Stop keeping: each locker is deleted when another keeper has it, or after 14 days
    Leave,
}

fn days(text: &str) -> Result<u32, &'static str> {
    let number = text.strip_suffix('d').unwrap_or(text);
    number
        .parse()
        .map_err(|_| "write a number of days, such as 90d")
}

fn time(text: &str) -> Result<UnixTime, String> {
    if let Ok(ago) = quantity::duration(if text == "yesterday" { "1d" } else { text }) {
        return Ok(UnixTime(
            wait::since(UnixTime(0)).saturating_sub(ago).as_millis() as u64,
        ));
    }
    // Listings show whole seconds, so a time that is copied from one means the end of its second.
    let rest = if text.contains('.') { 0 } else { 999 };
    let forms = [
        text.to_owned(),
        format!("{text}Z"),
        format!("{text} 00:00Z"),
    ];
    let stamp = forms
        .iter()
        .find_map(|form| form.parse::<jiff::Timestamp>().ok());
    let millis = stamp.and_then(|stamp| (stamp.as_millisecond() + rest).try_into().ok());
    millis
        .map(UnixTime)
        .ok_or("write yesterday, an age such as 90m or 3d, or '2030-01-31 18:00'".into())
}
