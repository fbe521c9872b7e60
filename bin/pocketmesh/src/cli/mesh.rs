//! The arguments of `invite`, `join` and `mesh`.

use clap::{Args, Subcommand};
use pocketmesh_cli::format::quantity;
use pocketmesh_home::{Profile, address::outer_ip};
use std::{net::Ipv4Addr, time::Duration};

/// `invite`
#[derive(Debug, Args)]
pub struct Invite {
    /// In a closed mesh: the people or rooms to invite; each gets an invitation and counts as one
    /// owner [default: one guest]
    #[arg(value_name = "OWNER")]
    pub owners: Vec<String>,
    /// In a closed mesh: how many devices can join with each invitation [default: 1]
    #[arg(long, value_name = "N")]
    pub devices: Option<u16>,
    /// How long the invitation is valid, e.g. 2h or 30d [default: 7d; no limit in an open mesh]
    #[arg(long, value_name = "TIME", value_parser = quantity::duration)]
    pub expires: Option<Duration>,
    /// It is for a new person, even if an earlier member had this name
    #[arg(long, requires = "owners", conflicts_with_all = ["known", "replaces"])]
    pub new: bool,
    /// It is for the person who had this name, even if that owner was removed
    ///
    /// The new device takes over the shares and denials of that person's removed devices.
    #[arg(long, requires = "owners")]
    pub known: bool,
    /// The invited device takes over the shares and denials of this one, which is removed once the
    /// new one has joined
    #[arg(
        long,
        value_name = "OWNER/DEVICE",
        requires = "owners",
        conflicts_with = "devices"
    )]
    pub replaces: Option<String>,
    /// Print a line for Linux or Termux that first installs pocketmesh, from the packages that you
    /// have published as a site
    #[arg(long)]
    pub install: bool,
    #[command(flatten)]
    pub router: Router,
}

/// What the router of a home may not tell.
#[derive(Debug, Clone, Copy, Args)]
pub struct Router {
    /// In a closed mesh: your router's public IPv4 address, if it cannot be detected
    #[arg(long, value_name = "IP", value_parser = outer_ip)]
    pub address: Option<Ipv4Addr>,
}

/// `join`
#[derive(Debug, Args)]
pub struct Join {
    /// An invitation from `pocketmesh invite`, the addresses that `testnet --open` prints, or a reply
    /// code from `mesh reply`
    #[arg(value_name = "INVITATION", allow_hyphen_values = true)]
    pub invitation: String,
    /// Its further parts, if a mail has broken it
    #[arg(hide = true)]
    pub parts: Vec<String>,
    #[command(flatten)]
    pub router: Router,
    /// Do not use BitTorrent's public directory to find the members, even if the mesh does
    #[arg(long)]
    pub no_lookup: bool,
    /// Also settle in the tokens of a testnet's chain, and draw some; `testnet --chain` prints this
    #[arg(long, value_name = "URL")]
    pub chain: Option<String>,
    /// If this device is in another mesh, leave that first, as `mesh leave` does
    #[arg(long)]
    pub switch: bool,
    #[command(flatten)]
    pub device: Device,
    /// Also start the daemon after each reboot, as `service install` does
    #[arg(long)]
    pub service: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
}

/// How a device begins in a mesh.
#[derive(Debug, Args)]
pub struct Device {
    /// In a closed mesh: the name of this device [default: the computer's name]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Choose the settings that suit this kind of device: phone, laptop, desktop or server
    #[arg(long, value_name = "KIND")]
    pub profile: Option<Profile>,
    /// Use the mesh, but work only for you and your fleet
    #[arg(long)]
    pub private: bool,
}

/// How the device of a founder begins.
#[derive(Debug, Args)]
pub struct Founder {
    /// In a closed mesh: your name as the owner of this device
    #[arg(long, value_name = "NAME", default_value = "founder")]
    pub owner: String,
    #[command(flatten)]
    pub device: Device,
}

/// `mesh`
#[derive(Debug, Subcommand)]
pub enum Mesh {
    /// Start a new mesh on this device, and run its daemon in the background
    ///
    /// A closed mesh works behind a home router, and asks the router to forward a port. An open
    /// mesh needs a device with a public address, unless all devices are on one local network.
    Create {
        /// The name of the mesh: a-z, 0-9 and -
        #[arg(value_name = "NETWORK")]
        network: String,
        /// Admit only invited devices, and print the mesh recovery phrase
        #[arg(long)]
        closed: bool,
        /// Let members find each other through BitTorrent's public directory (its DHT), where each
        /// leaves its addresses, encrypted [default: ask on a terminal, and else no]
        #[arg(long, requires = "closed")]
        lookup: bool,
        /// Do not use that directory, and do not ask
        #[arg(long, conflicts_with = "lookup")]
        no_lookup: bool,
        #[command(flatten)]
        founder: Founder,
    },
    /// List the members: what each gives, its version, and when it was last seen
    Members,
    /// Remove a device, or all devices and invitations of an owner
    ///
    /// Connected members learn of the removal within seconds, and others when they reconnect. The
    /// removed device's invitation becomes invalid, and it loses its rights in its fleet.
    Remove {
        /// OWNER, OWNER/DEVICE or a peer id, as `members` shows them
        #[arg(value_name = "MEMBER")]
        member: String,
        /// Bar the device's key permanently, and withdraw its owner's open invitations; for a
        /// deputy, also remove the members it invited, and undo its removals; works even if the
        /// device is already removed
        #[arg(long)]
        stolen: bool,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Cancel an owner's unused invitations; devices that have joined remain members
    Withdraw {
        /// The name that was given to `invite`
        #[arg(value_name = "OWNER")]
        owner: String,
    },
    /// Admit a device that has joined while its invitation was being withdrawn
    ///
    /// Such a device gets no service until the founder or a deputy admits or removes it.
    Admit {
        /// Its name or id, as `members` shows them
        #[arg(value_name = "DEVICE")]
        device: String,
    },
    /// Give this device another name
    Rename {
        /// Letters, digits, `-`, `_` or `.`; the owner's name stays
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Print a reply code with this device's address, to send to a member that it cannot reach
    ///
    /// That member runs `pocketmesh join REPLY`. Both devices then connect at the same time, which
    /// works through most home routers.
    Reply(Router),
    /// Leave the mesh: archive the data folder, and create a new one with the same rules
    Leave {
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Make a member a deputy, who can invite and remove members even while you are offline
    Appoint {
        #[arg(value_name = "MEMBER")]
        member: String,
    },
    /// Revoke a deputy's rights; the members that it invited remain
    Dismiss {
        #[arg(value_name = "MEMBER")]
        member: String,
    },
    /// Regain the founder's rights; reads the mesh recovery phrase from standard input
    Recover {
        /// The name of the mesh's network
        #[arg(value_name = "NETWORK")]
        network: String,
        /// The address of a member; can be repeated [default: wait for a member to connect]
        #[arg(long, value_name = "ADDRESS")]
        bootstrap: Vec<String>,
        #[command(flatten)]
        founder: Founder,
    },
}
