//! The command line, as clap parses it. Scripts rely on the names of commands and flags.

mod admission;
pub mod aliases;
mod bench;
mod blob;
mod config;
mod credit;
mod exec;
mod fleet;
mod grants;
mod help;
pub mod hints;
mod job;
mod mesh;
mod native;
mod provide;
mod services;
mod support;
mod testnet;
pub mod usage;

pub use admission::Admission;
pub use bench::{Bench, BenchCommand, Compare, Load};
pub use blob::Blob;
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
pub use config::{Config, Key};
#[cfg(feature = "chain")]
pub use credit::Price;
pub use credit::{Ledger, Receipts, Replay, Wallet};
pub use exec::Exec;
pub use fleet::Fleet;
pub use grants::{Custody, Extras, GrantsCommand};
pub use job::{Attempts, Job, Logs, Rerun, Submit};
pub use mesh::{Device, Founder, Invite, Join, Mesh, Router};
pub use native::Native;
use pocketmesh_cli::args::{Daemon, Global, Grantees, path};
use pocketmesh_home::Profile;
use pocketmesh_jobs::args::{Run, only_run};
pub use provide::Provide;
use std::ffi::OsString;
use std::path::PathBuf;
pub use support::Support;
pub use testnet::{Cheats, Demo, Newcomer, Testnet};

/// Run programs on a mesh of computers and phones, with checked results and without a server
#[derive(Parser)]
#[command(
    name = "pocketmesh",
    version,
    propagate_version = false,
    arg_required_else_help = true
)]
pub struct Cli {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Parses the arguments of this process.
    ///
    /// Building the parsers of all commands takes longer than a small task. So that of `run` is
    /// tried alone first. Help and errors always come from the whole.
    pub fn of_process() -> Result<Self, clap::Error> {
        only_run()
            .try_get_matches()
            .and_then(|mut matches| Self::from_arg_matches_mut(&mut matches))
            .or_else(|_| Self::with_all_commands())
    }

    /// Parses the arguments of this process again, if the command has not found `name` and that
    /// word is a verb too.
    pub fn with_verb(name: &str) -> Option<Result<Self, clap::Error>> {
        let verb = aliases::verb(&Self::command(), std::env::args_os())?;
        (verb.word == name).then(|| Self::of_args(verb.meant))
    }

    fn with_all_commands() -> Result<Self, clap::Error> {
        Self::of_args(std::env::args_os().collect()).or_else(|error| {
            match aliases::verb(&Self::command(), std::env::args_os()) {
                Some(verb) => Self::of_args(verb.meant),
                None => Err(error),
            }
        })
    }

    fn of_args(args: Vec<OsString>) -> Result<Self, clap::Error> {
        let mut root = help::overview(Self::command(), &args);
        let mut matches = match root.try_get_matches_from_mut(&args) {
            Err(error) if error.kind() == ErrorKind::InvalidSubcommand => {
                let args = aliases::resolve(&root, args);
                root.try_get_matches_from(args)?
            }
            parsed => parsed?,
        };
        Self::from_arg_matches_mut(&mut matches)
    }
}

/// The commands. `help::GROUPS` says where the help lists each.
#[derive(Subcommand)]
pub enum Command {
    /// Create a peer: its identity and its configuration
    Init {
        /// The network to join, e.g. lab; it can change until a peer is met [default: main]
        #[arg(long, value_name = "NAME")]
        network: Option<String>,
        /// Choose the settings that suit this kind of device: phone, laptop, desktop or server
        #[arg(long, value_name = "KIND")]
        profile: Option<Profile>,
    },
    /// Start the daemon, which connects this device to the mesh
    Daemon(Daemon),
    /// Stop the running daemon
    Stop,
    /// Have the system start the daemon after a reboot or a crash
    #[command(subcommand)]
    Service(Service),
    /// Show the peer's id
    Id,
    /// Show the version
    Version,
    /// Show what the daemon is doing
    Status {
        /// Explain the device's earnings, and check each of your rules
        #[arg(long)]
        why: bool,
    },
    /// Open the dashboard in a browser
    Open {
        /// Only print the login link; safer on a machine that you share with other users
        #[arg(long)]
        no_browser: bool,
    },
    /// Choose when this device works for others
    #[command(subcommand)]
    Provide(Provide),
    /// Show who may do what on this device, and how to revoke each grant
    ///
    /// The list covers all services. It includes grants that your rules or `provide never` suspend
    /// at the moment.
    Grants {
        #[command(subcommand)]
        command: Option<GrantsCommand>,
    },
    /// Show or change the settings
    #[command(subcommand)]
    Config(Config),
    /// Back up the peer's identity, or restore it
    #[command(subcommand)]
    Key(Key),
    /// Work only for certain requesters, or run only certain programs
    #[command(subcommand)]
    Allow(Admission),
    /// Never serve or hire certain peers, or never run certain programs
    #[command(subcommand)]
    Deny(Admission),
    /// Donate a share of this device to a project, or list donations
    ///
    /// Your own jobs and your fleet still come first, and a share that the project does not use
    /// goes to others. What the project already owes for computing is forgiven.
    Support(Support),
    /// Check this device for problems, and say how to fix them
    Doctor {
        /// Describe this device and its last 24 hours, without any secret, address or name
        #[arg(long)]
        report: bool,
    },
    /// List the connected peers, ping one, or connect to one
    #[command(subcommand)]
    Peers(Peers),
    /// Show or edit the addresses through which this peer joins the network
    #[command(subcommand)]
    Bootstrap(Bootstrap),
    /// Print an invitation to this mesh, as text and as a QR code
    Invite(Invite),
    /// Join a mesh with an invitation, and start the daemon
    ///
    /// The command shows what this device will share, and asks for confirmation.
    Join(Join),
    /// Create a mesh, and manage its members
    #[command(subcommand)]
    Mesh(Mesh),
    /// Join your own devices into a fleet, whose members trust each other
    #[command(subcommand)]
    Fleet(Fleet),
    /// Choose which of your devices may run commands here, outside the sandbox
    #[command(subcommand)]
    Native(Native),
    /// Accept the results of chosen devices unchecked, so that each task runs once
    ///
    /// Your jobs use trusted devices immediately, and report no error bound for their results. Idle
    /// cores still repeat a few sandboxed tasks, and a wrong result suspends the trust. Trust gives
    /// nobody access to this device. Repeat the command for devices that join later.
    ///
    /// Without names, the command lists the trusted devices.
    Trust(Grantees),
    /// Let chosen devices hand their jobs to this one, and go offline
    ///
    /// This device then hires, checks and pays for them, within the limits. Repeating the command
    /// replaces the limits, and begins a new budget. --remove pauses the jobs of a guest.
    ///
    /// Without names, the command lists your guests, and the peers that would take your jobs.
    Custody(Custody),
    /// Let chosen devices run native commands here, with restricted access
    ///
    /// Their tasks can read the system's programs, and can write only to their own folder. This
    /// isolation is weaker than the sandbox, so lend only to people you know. The time is unpaid,
    /// and your rules still apply. The borrower must also `trust` this device. Repeating the
    /// command replaces the options, and restarts the borrower's tasks if the options have changed.
    ///
    /// Without names, the command lists borrowers and lenders, with the hours used.
    Lend {
        #[command(flatten)]
        devices: Grantees,
        #[command(flatten)]
        extras: Extras,
    },
    /// Run a Python script or a WebAssembly program on the mesh
    #[command(after_help = help::RUN_EXAMPLES, help_template = help::EXAMPLES_FIRST)]
    #[command(mut_args = help::hide_unusual)]
    Run(Box<Run>),
    /// Run one task of a program on this machine, exactly as a worker would
    ///
    /// Needs no daemon, no data folder and no network, except to repeat a task of a job.
    Exec(Box<Exec>),
    /// List the built-in programs: Python, examples, and those for AI models
    Programs {
        /// Compile these programs in advance, e.g. python-numpy [default: all Python runtimes]
        #[arg(long, value_name = "NAME", num_args = 0..)]
        compile: Option<Vec<String>>,
        /// For packagers: write the machine code of the Python runtimes for x86-64 and ARM64 to this
        /// folder, and print its hashes
        #[arg(long, value_name = "DIR", value_parser = path(), conflicts_with = "compile")]
        machine_code: Option<PathBuf>,
    },
    /// List, watch and stop jobs, and fetch their results
    #[command(subcommand)]
    Job(Job),
    #[command(flatten)]
    OfService(services::OfService),
    /// Show what this device gave and earned by day, and what its credit buys
    Earnings,
    /// Store and fetch blobs: data named by its hash
    #[command(subcommand)]
    Blob(Blob),
    /// Show what peers owe each other
    ///
    /// Credit between peers is not money. Only a peer that has joined a chain, and holds a voucher
    /// of a client with a deposit there, can cash it.
    #[command(subcommand)]
    Wallet(Wallet),
    /// Show what work costs on this mesh
    #[cfg(feature = "chain")]
    #[command(subcommand)]
    Price(Price),
    /// Check and export receipts; replay proofs of fraud
    #[command(subcommand)]
    Receipts(Receipts),
    /// Show how other peers have behaved
    ///
    /// Reputation orders bids and shortens waits. It never reduces audits.
    #[command(subcommand)]
    Reputation(Reputation),
    /// Show or audit the journal of jobs and payments
    #[command(subcommand)]
    Ledger(Ledger),
    /// Back up or restore this peer's key, credit and jobs, but not your files
    #[command(subcommand)]
    DataDir(DataDir),
    /// Check whether this release can take over the data folder
    #[command(subcommand)]
    Upgrade(Upgrade),
    /// Run several peers on this machine; with --open, others can join them
    Testnet(Testnet),
    /// Start local peers, render an image, and catch a cheating worker
    Demo(Demo),
    /// Measure the speed of a mesh on this machine
    Bench(Bench),
    /// Write the manual pages of all commands
    Man {
        /// The folder for them, e.g. ~/.local/share/man/man1
        #[arg(value_parser = path())]
        dir: PathBuf,
    },
    /// Print a shell's completion script
    Completions {
        /// The shell to complete for
        shell: clap_complete::Shell,
    },
}

/// `service`
#[derive(Debug, Subcommand)]
pub enum Service {
    /// Run the daemon under systemd or in Termux, now and after each reboot; needs no root
    ///
    /// A running daemon is restarted, with its saved settings and without its flags. Repeat the
    /// command after an upgrade, or to start the daemon again after `stop`.
    Install,
    /// Show whether the service is installed, runs, and starts after a reboot
    Status,
    /// Stop the service and remove it; the data folder stays
    Remove,
}

/// `data-dir`
#[derive(Debug, Subcommand)]
pub enum DataDir {
    /// Copy the data folder, even while the daemon runs
    ///
    /// The copy contains the peer's key, settings, credit, jobs and results. It omits stored files,
    /// sites and consents, and the command lists these omissions. `restore` restores the copy. To
    /// back up your own files, use `storage backup` or `storage put`.
    Backup {
        /// The destination: a new or empty folder outside the data folder
        #[arg(value_parser = path())]
        dir: PathBuf,
    },
    /// Restore credit, jobs and results from a copy of the data folder; stop the daemon first
    ///
    /// The command keeps the current settings, fleet, spent privacy budgets, storage and sites, and
    /// the files that you store for others. It withdraws your consent to all studies. Replaced
    /// files move to `before-restore-NUMBER` in the data folder, so the disk needs room for both
    /// versions. If the command is interrupted, repeat it.
    Restore {
        /// A folder that `backup` has made, in this release or an earlier one; it is not changed
        #[arg(value_parser = path())]
        dir: PathBuf,
    },
}

/// Moving to a new release.
#[derive(Debug, Subcommand)]
pub enum Upgrade {
    /// Read the data folder, and say what the next start will change in it
    Check,
}

/// `peers`
#[derive(Debug, Subcommand)]
pub enum Peers {
    /// List the connected peers, and how this peer learned of each
    List {
        /// Show the measurements of each peer, which --require uses
        #[arg(long)]
        wide: bool,
    },
    /// Set the GeoIP databases that give the country and network of each peer
    Locate {
        /// MMDB files; the daemon reads them in place, so you can update them there
        #[arg(required = true, value_parser = path())]
        files: Vec<PathBuf>,
    },
    /// Measure the round trip to a connected peer
    Ping {
        /// The peer's id or short name
        peer: String,
        /// The number of round trips, at most 10
        #[arg(short = 'n', long, default_value_t = 3, value_parser = 1..=10)]
        count: i64,
    },
    /// Connect to a peer
    Connect {
        /// The peer's address, e.g. /ip4/192.0.2.1/tcp/4001; a trailing /p2p/… is optional
        #[arg(value_name = "MULTIADDR")]
        address: String,
    },
}

/// `bootstrap`
#[derive(Debug, Subcommand)]
pub enum Bootstrap {
    /// List the addresses
    List,
    /// Add an address
    Add {
        /// The address, e.g. /ip4/192.0.2.1/tcp/4001; a trailing /p2p/… is optional
        #[arg(value_name = "MULTIADDR")]
        address: String,
    },
    /// Remove an address
    Rm {
        /// The address, exactly as `list` shows it
        #[arg(value_name = "MULTIADDR")]
        address: String,
    },
}

/// `reputation`
#[derive(Debug, Subcommand)]
pub enum Reputation {
    /// List what this peer has observed of others
    List,
    /// Show everything observed of one peer
    Show {
        /// The peer's id, or its beginning or end
        #[arg(value_name = "PEER")]
        peer: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_accepts_the_command_line() {
        Cli::command().debug_assert();
    }
}
