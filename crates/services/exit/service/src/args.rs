//! The arguments of `proxy` and `exit`.

use clap::{ArgGroup, Args, Subcommand, value_parser};
use pocketmesh_cli::format::quantity;
use pocketmesh_types::{factors::Requirements, site::Domain};
use std::time::Duration;

#[derive(Subcommand)]
pub enum Command {
    /// Reach the internet through another peer: SOCKS5 and HTTP, until Ctrl-C or with --keep
    Proxy(Box<Proxy>),
    /// Let peers that you choose reach the internet from your address
    #[command(subcommand)]
    Exit(ExitCommand),
}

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
    /// Generate a password; without one, every user and app on this device can use the port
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
    /// List proxies and port forwards, with their traffic and state
    List,
    /// Stop a proxy or forward that was started with --keep, and close its connections
    Stop {
        /// The local port, as `proxy list` shows it
        port: u16,
    },
}

/// `exit`
#[derive(Debug, Subcommand)]
pub enum ExitCommand {
    /// Turn the exit on, after a warning and a confirmation; needs a terminal
    Enable,
    /// Turn the exit off, and end its connections; the lists and exposed ports stay
    Disable,
    /// Let one peer connect to any public address, or all peers to one domain on port 443
    Allow {
        /// A peer's whole id, or a domain without its subdomains
        #[arg(value_name = "PEER|DOMAIN")]
        what: String,
    },
    /// Revoke `exit allow` for a peer or a domain, and close its connections
    Deny {
        /// The peer or domain, as `exit list` shows it
        #[arg(value_name = "PEER|DOMAIN")]
        what: String,
    },
    /// Let your fleet reach a port on 127.0.0.1 of this device; the exit may stay off
    Expose {
        /// A name for the port, e.g. ssh
        name: String,
        /// The port number
        #[arg(required_unless_present = "rm", value_parser = value_parser!(u16).range(1..))]
        port: Option<u16>,
        /// Revoke the permission
        #[arg(long, conflicts_with = "port")]
        rm: bool,
    },
    /// Show whether the exit is on, and the allowed peers, domains and ports
    List,
    /// Show the exit's connections of the last 30 days
    Log {
        /// Show only entries newer than this, e.g. 2h
        #[arg(long, value_name = "T", value_parser = quantity::duration, default_value = "30d")]
        since: Duration,
        /// The maximum number of entries to show
        #[arg(short = 'n', long, value_name = "N", default_value_t = 100)]
        last: usize,
    },
}
