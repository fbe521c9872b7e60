//! The arguments of `proxy` and `exit`.

use crate::quantity;
use clap::{ArgGroup, Args, Subcommand, value_parser};
use pocketmesh_types::{factors::Requirements, site::Domain};
use std::time::Duration;

/// `proxy`
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(group = ArgGroup::new("exit").args(["via", "require"]).required(true).multiple(true))]
pub struct Proxy {
    /// The exit: a member's name, or a peer's id or short name
    #[arg(long, value_name = "PEER")]
    pub via: Option<String>,
    /// Choose an exit by what this device has measured, e.g. 'country=DE,network=home'
    #[arg(long, value_name = "LIST")]
    pub require: Option<Requirements>,
    /// Choose only an exit that lets you reach this domain
    #[arg(long, value_name = "DOMAIN")]
    pub to: Option<Domain>,
    /// The port on 127.0.0.1; 0 takes a free one
    #[arg(long, default_value_t = 1080)]
    pub port: u16,
    /// Make up a password; without one, every user and app of this device can use the port
    #[arg(long)]
    pub password: bool,
    /// Return at once; the daemon keeps the port, also after a restart, until `proxy stop`
    #[arg(long)]
    pub keep: bool,
    #[command(subcommand)]
    pub command: Option<ProxyCommand>,
}

#[derive(Debug, Subcommand)]
pub enum ProxyCommand {
    /// Reach a port that a member of your fleet has exposed, until Ctrl-C
    Forward {
        /// The port on 127.0.0.1 of this device
        local_port: u16,
        /// The member, and the name or number of its port, e.g. nas:ssh
        #[arg(value_name = "MEMBER:PORT")]
        target: String,
        /// Return at once; the daemon keeps the port, also after a restart, until `proxy stop`
        #[arg(long)]
        keep: bool,
    },
    /// Show the proxies and forwards, what they carry, and what they wait for
    List,
    /// Close a port that the daemon keeps, and end its connections
    Stop {
        /// As `proxy list` shows it
        port: u16,
    },
}

/// `exit`
#[derive(Debug, Subcommand)]
pub enum ExitCommand {
    /// Say what an exit means, and ask; this works only in a terminal
    Enable,
    /// Turn the exit off, and end its connections; the lists and exposed ports stay
    Disable,
    /// Let a peer go to any public address, or everybody to one domain on port 443
    Allow {
        /// A peer's whole id, or a domain without its subdomains
        #[arg(value_name = "PEER|DOMAIN")]
        what: String,
    },
    /// Take that back, and end those connections
    Deny {
        /// As `exit list` shows it
        #[arg(value_name = "PEER|DOMAIN")]
        what: String,
    },
    /// Let your fleet reach a port on 127.0.0.1 of this device; the exit may stay off
    Expose {
        /// What members call it, e.g. ssh
        name: String,
        /// Its number
        #[arg(required_unless_present = "rm", value_parser = value_parser!(u16).range(1..))]
        port: Option<u16>,
        /// Take that back
        #[arg(long, conflicts_with = "port")]
        rm: bool,
    },
    /// Show whether the exit is on, and who may go where
    List,
    /// Show who went where and when, in the last 30 days
    Log {
        /// Only this far back, e.g. 2h
        #[arg(long, value_name = "T", value_parser = quantity::duration, default_value = "30d")]
        since: Duration,
        /// At most this many of the newest entries
        #[arg(short = 'n', long, value_name = "N", default_value_t = 100)]
        last: usize,
    },
}
