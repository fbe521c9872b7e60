//! The arguments of `site` and `edge`.

use super::path;
use clap::{Args, Subcommand, value_parser};
use pocketmesh_types::{
    factors::Requirements,
    limits,
    site::{Domain, SiteName, is_label},
    size::Size,
};
use std::{net::SocketAddr, path::PathBuf};

/// `site`
#[derive(Debug, Subcommand)]
pub enum Site {
    /// Publish a folder, or update its site; sends only what has changed
    ///
    /// --spa, --domain, --edges, --with and --require hold for later updates too. The exit code is
    /// 3 if the site has no edge yet, if one does not serve this version, or if a domain has no
    /// HTTPS; the daemon goes on.
    Publish(Box<Publish>),
    /// List your sites, and those that you have opened
    List,
    /// Challenge the edges of a site now, pay those that pass, and show each with its link
    Status {
        /// The site's label
        site: String,
    },
    /// Go back to the version before; this device keeps five
    Rollback {
        /// The site's label
        site: String,
    },
    /// Take a site off its edges, and delete its versions here; its name stays yours
    Rm {
        /// The site's label
        site: String,
        /// Do not ask
        #[arg(short, long)]
        yes: bool,
    },
    /// Read a site through your own daemon, which verifies every byte
    Open {
        /// The name of any site, a link with it, or the label of one of yours
        site: String,
        /// Only print the link
        #[arg(long)]
        no_browser: bool,
    },
    /// Stop serving an opened site to your browser
    Close {
        /// Its name or label
        site: String,
    },
    /// Bring a site to this device; reads the twelve words from standard input
    ///
    /// This device then publishes and pays in place of the one before it. The exit code is 3 if an
    /// edge does not confirm that.
    Restore {
        /// The label under which it was published
        #[arg(value_parser = label)]
        label: String,
    },
    /// Print the twelve words of your sites again
    Words,
}

#[derive(Debug, Args)]
pub struct Publish {
    /// The folder with the finished files; without an index.html, readers get a list of them
    #[arg(value_parser = path())]
    pub dir: PathBuf,
    /// What you call the site; with your twelve words it gives the site's name
    #[arg(long = "as", value_parser = label)]
    pub label: String,
    /// Answer unknown pages with index.html, for a single-page application
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_name = "true|false", hide_possible_values = true)]
    pub spa: Option<bool>,
    /// Serve it at this domain, which leads to an edge of your fleet; can be repeated, and `none`
    /// lifts it
    #[arg(long, value_delimiter = ',')]
    pub domain: Vec<Domain>,
    /// Remove the hashed files of earlier versions now, not after a week
    #[arg(long)]
    pub fresh: bool,
    /// How many edges to hire [default: 3, or all of --with]
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=limits::EDGES_MAX as i64))]
    pub edges: Option<u8>,
    /// Hire only this peer, by its id or short name; can be repeated, and `any` lifts it
    #[arg(long, value_name = "PEER")]
    pub with: Vec<String>,
    /// Hire only strangers that this device has measured so, e.g. 'country=DE'; '' lifts it
    #[arg(long, value_name = "LIST")]
    pub require: Option<Requirements>,
    /// Also publish what is left out, such as .nojekyll or '*.pem'; can be repeated
    #[arg(long, value_name = "PATTERN")]
    pub include: Vec<glob::Pattern>,
    /// Only list the files that would be published
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask before the first publication, or if the folder looks wrong
    #[arg(short, long)]
    pub yes: bool,
}

/// `edge`
#[derive(Debug, Subcommand)]
pub enum Edge {
    /// Serve your fleet's sites and those that you accept; what you do not name stays as it was
    Enable(Enable),
    /// Close the ports, and delete the files of all sites
    Disable,
    /// Accept a site with all its future versions, or take back the denial of a file
    Allow {
        /// The name of a site, or the hash of a file
        #[arg(value_name = "NAME|HASH")]
        what: String,
        /// Add a domain that leads to this device; can be repeated; without this, the site has none
        #[arg(long, value_delimiter = ',')]
        domain: Vec<Domain>,
    },
    /// Stop serving a site or a file at once, and delete it
    Deny {
        /// The name of a site, or the hash of a file: its ETag, or what b3sum prints
        #[arg(value_name = "NAME|HASH")]
        what: String,
    },
    /// Show what this device serves, and when it was last paid
    List,
}

#[derive(Debug, Args)]
pub struct Enable {
    /// The address and port for browsers [default: 0.0.0.0:8080]
    #[arg(long, value_name = "IP:PORT", value_parser = socket)]
    pub listen: Option<SocketAddr>,
    /// Where readers reach that port, if a router forwards another to it
    #[arg(long, value_name = "IP:PORT", value_parser = socket)]
    pub public: Option<SocketAddr>,
    /// Give each site the host NAME.DOMAIN; *.DOMAIN must lead to this device
    #[arg(long)]
    pub domain: Option<Domain>,
    /// Get and renew a certificate for each domain, from Let's Encrypt; opens ports 80 and 443
    #[arg(long)]
    pub https: bool,
    /// The same from another authority, by the link of its ACME directory
    #[arg(long, value_name = "URL")]
    pub acme: Option<String>,
    /// Serve HTTPS and HTTP/2 with this chain of certificates, in PEM
    #[arg(long, value_name = "FILE", requires = "key", value_parser = path())]
    pub cert: Option<PathBuf>,
    /// Its private key, in PEM
    #[arg(long, value_name = "FILE", requires = "cert", value_parser = path())]
    pub key: Option<PathBuf>,
    /// The disk space for all sites [default: 10GiB]
    #[arg(long, value_name = "SIZE")]
    pub space: Option<Size>,
    /// Do not ask
    #[arg(short, long)]
    pub yes: bool,
}

fn label(text: &str) -> Result<String, &'static str> {
    is_label(text)
        .then(|| text.into())
        .ok_or("use up to 63 of a-z, 0-9, - and _")
}

fn socket(text: &str) -> Result<SocketAddr, &'static str> {
    text.parse()
        .map_err(|_| "write an address and a port, as in 0.0.0.0:8080 or [::]:8080")
}

/// A name, alone or in a link.
pub fn name_in(text: &str) -> Option<SiteName> {
    text.trim()
        .split(['/', '.'])
        .find_map(|part| part.parse().ok())
}
