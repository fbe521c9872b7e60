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
    /// Names, times, modes, links and empty folders are kept. Files with the stored length, time and
    /// mode are not sent again, so the same command continues after a break.
    Put(Put),
    /// List stored files
    Ls {
        /// A stored file or folder [default: the top]
        path: Option<String>,
        /// List what is in further folders too
        #[arg(short, long)]
        recursive: bool,
        /// List all versions of the last 7 days, also removed ones; `get --at` takes their times
        #[arg(long, conflicts_with = "at")]
        versions: bool,
        #[command(flatten)]
        when: When,
    },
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
    /// This device then writes and pays, and the one before it only reads.
    Restore {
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
    /// Print the twelve words again
    Words,
}

#[derive(Debug, Args)]
pub struct Put {
    /// A file or a folder of this machine
    #[arg(value_parser = path())]
    pub source: PathBuf,
    /// Its path in the storage; a file goes into one that ends with / [default: its name]
    pub path: Option<String>,
    /// Remove from the stored folder what this one no longer has
    #[arg(long)]
    pub delete: bool,
    #[command(flatten)]
    pub patience: Patience,
}

#[derive(Debug, Args)]
pub struct Get {
    /// A stored file or folder, or / for everything
    pub path: String,
    /// The file or folder to write, or - for standard output [default: its name]
    #[arg(value_parser = path())]
    pub target: Option<PathBuf>,
    /// Replace files that exist, and differ
    #[arg(short, long)]
    pub force: bool,
    #[command(flatten)]
    pub when: When,
}

#[derive(Debug, Clone, Copy, Default, Args)]
pub struct When {
    /// As it was at a time of the last 7 days: yesterday, 90m, 3d, or '2030-01-31 18:00' in UTC
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub at: Option<UnixTime>,
}

#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Patience {
    /// Exit with 3 if the keepers take nothing for this long; the daemon goes on [default: 60s]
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
    /// Let a friend's device use all of the space; strangers get up to 1 GiB as a gift
    Allow {
        /// The peer's id or short name
        peer: String,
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
