//! The arguments of `invite`, `join` and `mesh`.

use crate::quantity;
use clap::{Args, Subcommand};
use pocketmesh_node::home::{Profile, address::outer_ip};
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
    /// How long it can be used, e.g. 2h or 30d [default: 7d; in an open mesh, for ever]
    #[arg(long, value_name = "TIME", value_parser = quantity::duration)]
    pub expires: Option<Duration>,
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
    /// In a closed mesh: your router's IPv4 address on the internet, if it does not tell that itself
    #[arg(long, value_name = "IP", value_parser = outer_ip)]
    pub address: Option<Ipv4Addr>,
}

/// `join`
#[derive(Debug, Args)]
pub struct Join {
    /// The string that `pocketmesh invite` has printed, or the reply of a device that has reached nobody
    #[arg(value_name = "INVITATION", allow_hyphen_values = true)]
    pub invitation: String,
    /// Its further parts, if a mail has broken it
    #[arg(hide = true)]
    pub parts: Vec<String>,
    #[command(flatten)]
    pub router: Router,
    /// If this device is in another mesh, leave that first, as `mesh leave` does
    #[arg(long)]
    pub switch: bool,
    #[command(flatten)]
    pub device: Device,
    /// Also start the daemon after each reboot, as `service install` does
    #[arg(long)]
    pub service: bool,
    /// Do not ask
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
    /// A closed mesh can begin at home: it asks the router for a port. An open one needs a device
    /// with a public address, or one local network.
    Create {
        /// The name of its network: a-z, 0-9 and -
        #[arg(value_name = "NETWORK")]
        network: String,
        /// Admit only invited devices; twelve words bring the mesh's key back
        #[arg(long)]
        closed: bool,
        #[command(flatten)]
        founder: Founder,
    },
    /// List the members: what each gives, its version, and when it was last seen
    Members,
    /// Remove a device, or all devices and invitations of an owner
    ///
    /// Connected members hear of it within seconds. One that is cut off hears of it when it next
    /// connects to one of them. The invitation of a removed device admits nobody else.
    Remove {
        /// OWNER, OWNER/DEVICE or a peer id, as `members` shows them
        #[arg(value_name = "MEMBER")]
        member: String,
        /// For a deputy: also remove those that it has invited, and undo its removals; this works
        /// after a plain removal too
        #[arg(long)]
        stolen: bool,
        /// Do not ask
        #[arg(short, long)]
        yes: bool,
    },
    /// End the open invitations of an owner; its devices stay
    Withdraw {
        /// The name that was given to `invite`
        #[arg(value_name = "OWNER")]
        owner: String,
    },
    /// Give this device another name
    Rename {
        /// Letters, digits, `-`, `_` or `.`; the owner's name stays
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Print a short reply with this device's address, for a member that it cannot reach
    ///
    /// That member runs `pocketmesh join REPLY`. Then both dial, which gets through ordinary routers.
    Reply(Router),
    /// Leave the mesh: set the data folder aside, and begin a new one with this device's rules
    Leave {
        /// Do not ask
        #[arg(short, long)]
        yes: bool,
    },
    /// Let a device invite and remove members, also while yours is off
    Appoint {
        #[arg(value_name = "MEMBER")]
        member: String,
    },
    /// End that; the members that the deputy has invited stay
    Dismiss {
        #[arg(value_name = "MEMBER")]
        member: String,
    },
    /// Become the founder again, with the twelve words from standard input
    Recover {
        /// The name of the mesh's network
        #[arg(value_name = "NETWORK")]
        network: String,
        /// The address of a member; can be repeated [default: wait until a member dials this home]
        #[arg(long, value_name = "ADDRESS")]
        bootstrap: Vec<String>,
        #[command(flatten)]
        founder: Founder,
    },
}
