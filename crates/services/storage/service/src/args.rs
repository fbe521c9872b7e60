//! The arguments of `storage` and `keep`.

use clap::{Args, Subcommand};
use pocketmesh_cli::{args::path, format::quantity, system::wait};
use pocketmesh_types::{UnixTime, factors::Requirements, size::Size};
use std::{path::PathBuf, time::Duration};

#[derive(Subcommand)]
pub enum Command {
    /// Back up and restore your files, stored encrypted on other peers
    #[command(subcommand)]
    Storage(Box<Storage>),
    /// Offer disk space for other peers' encrypted files
    #[command(subcommand)]
    Keep(Keep),
}

/// `storage`
#[derive(Debug, Subcommand)]
pub enum Storage {
    /// Set up your storage, and print the storage recovery phrase
    Init {
        /// A peer that should store your data (a keeper), by id or name; can be repeated
        #[arg(long, value_name = "PEER")]
        with: Vec<String>,
        /// Use strangers only if their measurements match, e.g. 'country=DE'; sets rent.require
        #[arg(long, value_name = "LIST")]
        require: Option<Requirements>,
    },
    /// Upload a file or a folder; exits with 0 only when other peers have stored it
    ///
    /// Names, times, permissions, links and empty folders are preserved. Only missing data is sent,
    /// so repeating the command resumes an interrupted upload.
    Put {
        #[command(flatten)]
        args: Put,
        /// Skip removals that would need confirmation, and record a snapshot
        #[arg(long, conflicts_with = "yes")]
        unattended: bool,
    },
    /// Back up a folder: record a snapshot of its current state
    ///
    /// For several folders, write `storage backup --each Documents Pictures`. If a folder has a
    /// schedule, the schedule's options apply too. Old snapshots are pruned according to --keep. The
    /// exit code is 3 if a file could not be read.
    Backup(Backup),
    /// List the snapshots of backups; compare, accept, keep or delete them
    Snapshots(Snapshots),
    /// Discard all changes that are not uploaded yet, such as those of an interrupted put
    Cancel,
    /// Back up a folder at regular intervals; without arguments, list the schedules
    ///
    /// If the folder has a schedule, omitted options keep their values. To drop one, `unschedule` first.
    Schedule(ScheduleArgs),
    /// End a scheduled backup; its stored files and snapshots stay
    Unschedule {
        /// The backup's local folder, or its path in the storage
        #[arg(value_name = "SOURCE|PATH", value_parser = path())]
        name: PathBuf,
    },
    /// List stored files
    Ls(Ls),
    /// Download a file or a folder; repeat the command to resume
    Get(Get),
    /// Remove stored files; `get --at` still finds them for 7 days
    Rm {
        /// Stored files or folders
        #[arg(required = true)]
        paths: Vec<String>,
        /// Remove folders and their contents
        #[arg(short, long)]
        recursive: bool,
        #[command(flatten)]
        patience: Patience,
    },
    /// Wait until all pending uploads are complete, such as those of an interrupted put
    Sync(Patience),
    /// Show the peers that store your data (keepers), how many may fail, and when the data expires
    Status,
    /// Verify random samples at each keeper, pay the keepers that pass, and repair missing data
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
    /// Recover your storage on this device; reads the storage recovery phrase from standard input
    ///
    /// This device takes over writing and paying, and the previous device becomes read-only. If too
    /// few keepers answer, the command warns, and the daemon merges the remaining data when they
    /// return. Download your files with `storage get`.
    Recover {
        /// Open the storage read-only, e.g. on a second device or to test a recovery
        #[arg(long)]
        read_only: bool,
        /// The address of a keeper, if none is found without it
        #[arg(long, value_name = "MULTIADDR")]
        from: Option<String>,
        /// If the phrase was stolen: open the storage read-only, as it was at this time, e.g. 2d
        #[arg(long, value_name = "TIME", value_parser = time)]
        at: Option<UnixTime>,
    },
    /// Export the encrypted storage to a folder; reading it needs only the storage recovery phrase
    Export {
        /// A new folder, or that of an earlier export
        #[arg(value_parser = path())]
        dir: PathBuf,
    },
    /// Serve the storage as S3 on this machine, and print settings for restic, rclone and others
    S3 {
        /// The port to listen on [default: the previous one, or 9555]
        #[arg(long)]
        port: Option<u16>,
        /// Stop serving, and forget the keys
        #[arg(long, conflicts_with = "port")]
        off: bool,
    },
    /// Let an always-on device of your fleet check, pay and replace keepers; it cannot read files
    Custodian {
        /// A member's name, or self
        #[arg(value_name = "MEMBER|self")]
        member: String,
    },
    /// Set the list of preferred keepers, which replace strangers
    With {
        /// Peers' ids or short names, or members' names; none empties the list
        #[arg(value_name = "PEER")]
        peers: Vec<String>,
    },
    /// Show or choose how long replaced and removed files stay readable
    Retention {
        /// The number of days, e.g. 90d; the minimum is 7d, and longer periods cost extra
        #[arg(value_parser = days)]
        days: Option<u32>,
    },
    /// Print the storage recovery phrase (twelve words)
    Words,
}

#[derive(Debug, Clone, Default, Args)]
pub struct Put {
    /// A file or a folder of this machine
    #[arg(value_parser = path())]
    pub source: PathBuf,
    /// The destination in the storage; a trailing / means a folder [default: the source's name]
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
    /// Remove files that `put` has stored and the source no longer has; snapshots keep their copies
    #[arg(long)]
    pub delete: bool,
    /// Exclude paths by a .gitignore pattern, e.g. '*.tmp' or /cache/; can be repeated
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<String>,
    /// Read exclude patterns from a file, one per line; can be repeated
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub exclude_from: Vec<PathBuf>,
    /// Exclude the contents of folders that are marked with a CACHEDIR.TAG
    #[arg(long)]
    pub exclude_caches: bool,
    /// Exclude the contents of other file systems that are mounted in the source
    #[arg(short = 'x', long)]
    pub one_file_system: bool,
    /// Compare the contents of all files, even if their metadata is unchanged
    #[arg(short, long)]
    pub checksum: bool,
    /// Start even if the keepers seem to lack space, e.g. when most files are duplicates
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
    pub sources: Sources,
    #[command(flatten)]
    pub policy: Policy,
    /// Ask nothing, and print how the run has ended for the daemon
    #[arg(long, hide = true)]
    pub scheduled: bool,
}

/// What follows the first two arguments of `backup` and `schedule`.
#[derive(Debug, Args)]
#[group(requires = "source")]
pub struct Sources {
    /// Further sources; with these, the second argument is a source too
    #[arg(value_name = "MORE", value_parser = path())]
    pub more: Vec<PathBuf>,
    /// Treat every argument as a source, and back up each under its own name
    #[arg(long)]
    pub each: bool,
    /// The destination in the storage, instead of the second argument
    #[arg(long = "as", value_name = "PATH", conflicts_with_all = ["path", "each"])]
    pub name: Option<String>,
}

#[derive(Debug, Args)]
#[group(requires = "source")]
pub struct Policy {
    /// How many snapshots to keep, one per period; yearly=N works too [default: the previous
    /// policy, or last=10,hourly=24,daily=14,weekly=8,monthly=12]
    #[arg(long, value_name = "COUNTS", overrides_with = "keep")]
    pub keep: Option<pocketmesh_backup::Keep>,
    /// A shell command to run first in your home folder, e.g. a database's dump; if it fails, the
    /// run fails
    #[arg(long, value_name = "COMMAND")]
    pub before: Option<String>,
}

#[derive(Debug, Args)]
pub struct Snapshots {
    /// List only the snapshots of backups that contain this stored path
    pub path: Option<String>,
    /// Also list the pruned snapshots that the keepers still have
    #[arg(long)]
    pub pruned: bool,
    #[command(subcommand)]
    pub action: Option<SnapshotAction>,
}

#[derive(Debug, Subcommand)]
pub enum SnapshotAction {
    /// List the files in which two snapshots differ
    Diff {
        /// The first snapshot: an id, or a local time as for `get --snapshot`
        from: String,
        /// The second snapshot [default: the newest snapshot of the same folder]
        to: Option<String>,
    },
    /// Confirm that a large change was intended, so that the snapshot on hold can be pruned
    Accept {
        /// Held snapshots [default: the only one]
        #[arg(value_name = "ID")]
        ids: Vec<String>,
    },
    /// Keep snapshots until you delete them; this brings back one that was pruned in the last 7 days
    Keep {
        /// The ids, as `storage snapshots --pruned` shows them
        #[arg(value_name = "ID", required = true)]
        ids: Vec<String>,
    },
    /// Delete snapshots, even one on hold or a folder's only snapshot
    Forget {
        /// The ids, as `storage snapshots` shows them
        #[arg(value_name = "ID", required = true)]
        ids: Vec<String>,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct ScheduleArgs {
    /// A file or a folder of this machine
    #[arg(value_parser = path(), requires = "every")]
    pub source: Option<PathBuf>,
    /// The destination in the storage [default: the source's name]
    pub path: Option<String>,
    #[command(flatten)]
    pub sources: Sources,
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
    /// List subfolders recursively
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
    /// Overwrite local files that differ
    #[arg(short, long)]
    pub force: bool,
    /// Give up if the keepers are unreachable for this long [default: 20s; 10m during a download or
    /// while offline]
    #[arg(long, value_name = "T", value_parser = quantity::duration)]
    pub timeout: Option<Duration>,
}

#[derive(Debug, Args)]
pub struct When {
    /// Read from a snapshot: its id, latest, or the newest up to a local time, such as tuesday, 3d
    /// or '2030-01-31 18:00'
    #[arg(long, value_name = "ID|TIME", conflicts_with = "at")]
    pub snapshot: Option<String>,
    /// Read the state at a time in the last 7 days: yesterday, 90m, 3d, or '2030-01-31 18:00' in
    /// UTC
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub at: Option<UnixTime>,
}

#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Patience {
    /// Exit with 3 if the upload stalls for this long; the daemon keeps trying [default: 60s, or
    /// 10m during an outage]
    #[arg(long, value_name = "T", value_parser = quantity::duration)]
    pub timeout: Option<Duration>,
}

/// `keep`
#[derive(Debug, Subcommand)]
pub enum Keep {
    /// Set how much disk space other peers may use for their encrypted files
    Space {
        /// The limit, e.g. 200GiB; lowering it deletes nothing
        size: Size,
    },
    /// Move other peers' files to another disk, and store new ones there
    Disk {
        /// A folder on that disk; keeping pauses whenever it is not mounted
        #[arg(value_parser = path())]
        folder: PathBuf,
    },
    /// Let a friend's device use all of the space; strangers get up to 1 GiB as a gift
    Allow {
        /// The peer's id or short name
        peer: String,
        /// Keep the peer's files even if it never pays or connects again
        #[arg(long, conflicts_with = "rm")]
        forever: bool,
        /// Revoke the permission
        #[arg(long)]
        rm: bool,
    },
    /// Show what this device keeps, for whom, and until when
    List,
    /// Delete one owner's data (a locker) immediately, and refuse it from now on
    Drop {
        /// The locker's id, or the prefix that `keep list` shows
        locker: String,
    },
    /// Stop storing files for others; their data is deleted once it has moved, or after 14 days
    Leave,
}

fn days(text: &str) -> Result<u32, &'static str> {
    let number = text.trim_suffix('d');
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
