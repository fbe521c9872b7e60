//! The arguments of `site` and `edge`.

use clap::{Args, Subcommand, value_parser};
use pocketmesh_cli::args::path;
use pocketmesh_types::{
    factors::Requirements,
    limits,
    site::{Domain, SiteName, is_label},
    size::Size,
};
use std::{net::SocketAddr, path::PathBuf};

#[derive(Subcommand)]
pub enum Command {
    /// Publish a folder as a website, which peers near its readers serve
    #[command(subcommand)]
    Site(Site),
    /// Host websites on this device
    #[command(subcommand)]
    Edge(Edge),
}

/// `site`
#[derive(Debug, Subcommand)]
pub enum Site {
    /// Publish a folder, or update its site; sends only what has changed
    ///
    /// --spa, --domain, --edges, --with, --require, --include and --exclude hold for later updates
    /// too. The exit code is 3 if the site has no edge yet, if one does not serve this version, or if
    /// a domain has no HTTPS; the daemon goes on.
    Publish(Box<Publish>),
    /// List your sites, and those that you have opened
    List,
    /// Verify and pay the peers that host a site (edges), and show their links
    Status {
        /// The site's label
        site: String,
    },
    /// Roll a site back to its previous version; this device keeps five versions
    Rollback {
        /// The site's label
        site: String,
    },
    /// Unpublish a site, and delete its local versions; you keep its name
    Rm {
        /// The site's label
        site: String,
        /// Do not ask for confirmation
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
        /// The site's name or label
        site: String,
    },
    /// Recover a site on this device; reads the site recovery phrase from standard input
    ///
    /// This device takes over publishing and paying from the previous one. The exit code is 3 if an
    /// edge does not confirm the change.
    Recover {
        /// The label under which it was published
        #[arg(value_parser = label)]
        label: String,
    },
    /// Print the site recovery phrase (twelve words)
    Words,
}

#[derive(Debug, Args)]
pub struct Publish {
    /// The folder with the finished files; without an index.html, readers get a list of them
    #[arg(value_parser = path())]
    pub dir: PathBuf,
    /// Your label for the site; the public name is derived from it and the site recovery phrase
    #[arg(long = "as", value_parser = label)]
    pub label: String,
    /// Answer unknown pages with index.html, for a single-page application
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_name = "true|false", hide_possible_values = true)]
    pub spa: Option<bool>,
    /// Serve the site at this domain, which must point to an edge of your fleet; can be repeated,
    /// and `none` clears the list
    #[arg(long, value_delimiter = ',')]
    pub domain: Vec<Domain>,
    /// Remove the hashed files of earlier versions now, not after a week
    #[arg(long)]
    pub fresh: bool,
    /// How many peers should host the site [default: 3, or all of --with]
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=limits::EDGES_MAX as i64))]
    pub edges: Option<u8>,
    /// Host the site only on this peer, by id or short name; can be repeated, and `any` clears the
    /// list
    #[arg(long, value_name = "PEER")]
    pub with: Vec<String>,
    /// Use strangers only if their measurements match, e.g. 'country=DE'; '' removes the filter
    #[arg(long, value_name = "LIST")]
    pub require: Option<Requirements>,
    /// Publish files that are excluded by default, such as .nojekyll or '*.pem'; adds to the site's
    /// list, and '' clears it
    #[arg(long, value_name = "PATTERN")]
    pub include: Vec<String>,
    /// Leave out paths by a .gitignore pattern, such as .htaccess or /drafts/; adds to the site's
    /// list, and '' clears it
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<String>,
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
    /// Start hosting your fleet's sites and those you allow; omitted options keep their values
    Enable(Enable),
    /// Close the ports, and delete the files of all sites
    Disable,
    /// Agree to host a site and all its future versions, or unblock a file
    Allow {
        /// The name of a site, or the hash of a file
        #[arg(value_name = "NAME|HASH")]
        what: String,
        /// Serve the site at this domain, which must point to this device; can be repeated
        /// [default: no domain]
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
    /// The public address and port, if a router forwards them to --listen
    #[arg(long, value_name = "IP:PORT", value_parser = socket)]
    pub public: Option<SocketAddr>,
    /// Give each site the host NAME.DOMAIN; *.DOMAIN must lead to this device
    #[arg(long)]
    pub domain: Option<Domain>,
    /// Get and renew a certificate for each domain, from Let's Encrypt; opens ports 80 and 443
    #[arg(long)]
    pub https: bool,
    /// Get certificates from this ACME directory instead of Let's Encrypt
    #[arg(long, value_name = "URL")]
    pub acme: Option<String>,
    /// Serve HTTPS and HTTP/2 with this chain of certificates, in PEM
    #[arg(long, value_name = "FILE", requires = "key", value_parser = path())]
    pub cert: Option<PathBuf>,
    /// The certificate's private key, in PEM
    #[arg(long, value_name = "FILE", requires = "cert", value_parser = path())]
    pub key: Option<PathBuf>,
    /// The disk space for all sites [default: 10GiB]
    #[arg(long, value_name = "SIZE")]
    pub space: Option<Size>,
    /// Do not ask for confirmation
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
