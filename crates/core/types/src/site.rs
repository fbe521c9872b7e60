//! The nouns of sites: their names, their edges, and what a visit to an edge finds.
//! specs/protocol/sites.md.

use crate::{
    Hash, PeerId, Tree,
    factors::Requirements,
    limits,
    text::as_text,
    tree::{File, TreeError},
};
use alloc::{format, string::String, vec, vec::Vec};
use core::{fmt, net::SocketAddr, str::FromStr};
use data_encoding::BASE32_NOPAD;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A site's public signing key. The key's 52 base32 characters fit in a DNS label.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
pub struct SiteName(pub [u8; 32]);

impl FromStr for SiteName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = BASE32_NOPAD
            .decode(text.to_ascii_uppercase().as_bytes())
            .ok();
        let key = bytes.and_then(|bytes| bytes.try_into().ok());
        key.map(Self)
            .ok_or("the name of a site has 52 letters and digits")
    }
}

impl fmt::Display for SiteName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE32_NOPAD.encode(&self.0).to_ascii_lowercase())
    }
}

/// Which files of its folder a site has. Each list is as the lines of a `.gitignore`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SitePatterns {
    pub include: Vec<String>,
    pub exclude: Vec<String>,
}

/// A lower-case host name that needs no escaping in a link, a header or a page.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct Domain(String);

impl Domain {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Domain {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim_suffix('.').to_ascii_lowercase();
        // With a number at its end, resolvers and browsers read it as an address.
        let last = text.rsplit('.').next().unwrap_or_default();
        let is_valid = text.len() <= 253
            && text.split('.').all(is_label)
            && last.starts_with(char::is_alphabetic);
        is_valid
            .then_some(Self(text))
            .ok_or("write a domain such as example.org, in ASCII and without a port")
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

as_text!(SiteName, Domain);

/// Whether an owner may call a site this, or a domain may have it between two dots.
pub fn is_label(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && !text.starts_with('-')
        && text
            .bytes()
            .all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

/// Deals the files of a site to trees by the hashes of their paths, so that a change of one file
/// changes one tree.
pub fn trees(files: Vec<File>) -> Result<Vec<Tree>, TreeError> {
    let bytes: usize = files.iter().map(|file| 90 + file.path.len()).sum();
    let count = bytes
        .div_ceil(64 << 10)
        .next_power_of_two()
        .min(limits::SITE_TREES_MAX);
    let mut trees = vec![Vec::new(); count];
    for file in files {
        trees[(Hash::of(file.path.as_bytes()).to_u64() % count as u64) as usize].push(file);
    }
    trees.into_iter().map(Tree::new).collect()
}

/// Where browsers find one site at one edge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    pub socket: SocketAddr,
    /// A host that has only this site. Without one, the site is in a folder and in a sandbox.
    pub host: Option<Domain>,
    pub has_tls: bool,
}

impl Address {
    /// The value of the header `Host`.
    pub fn authority(&self) -> String {
        match (&self.host, self.socket.port(), self.has_tls) {
            (Some(host), 80, false) | (Some(host), 443, true) => format!("{host}"),
            (Some(host), port, _) => format!("{host}:{port}"),
            (None, ..) => format!("{}", self.socket),
        }
    }

    pub fn origin(&self) -> String {
        let scheme = if self.has_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.authority())
    }

    /// The path of the site's top, which ends with `/`.
    pub fn top(&self, name: SiteName) -> String {
        if self.host.is_some() {
            "/".into()
        } else {
            format!("/{name}/")
        }
    }

    pub fn url(&self, name: SiteName) -> String {
        self.origin() + &self.top(name)
    }
}

/// One place in the roster of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edge {
    pub peer: PeerId,
    pub address: Address,
}

/// An edge server's prices, in nano-credits. Both are 0 within a fleet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EdgePrices {
    /// The storage price per GiB-hour.
    pub rent: u64,
    /// The flat fee per hour, regardless of traffic.
    pub fee: u64,
}

impl EdgePrices {
    pub fn exceed(self, other: Self) -> bool {
        self.rent > other.rent || self.fee > other.fee
    }
}

/// What a peer offers for a site that its owner has accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    pub address: Address,
    pub prices: EdgePrices,
    /// The most bytes that the site may have there.
    pub room: u64,
}

/// All that the publisher's decisions need to know of a site. It is on disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outline {
    pub serial: u64,
    /// `None` once the site is removed.
    pub bytes: Option<u64>,
    pub wanted: usize,
    /// If there are any, no other peer becomes an edge.
    pub chosen: Vec<PeerId>,
    /// What a stranger must meet.
    pub require: Requirements,
    pub roster: Vec<Edge>,
}

/// What a visit to an edge has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It has the site of this serial, and has passed the challenge.
    Serving { serial: u64, offer: Offer },
    /// It says that it lacks this many bytes.
    Fetching(u64),
    /// Readers do not get the site there. The text says why.
    Failing(String),
    /// It does not have a file that it has acknowledged.
    Lost,
    /// It has sent other bytes than the signed ones.
    Altered,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_one_spelling_apart_from_its_case() {
        let text = format!("{}", SiteName([255; 32]));
        assert_eq!(text, "7".repeat(51) + "q");
        assert_eq!(text.to_uppercase().parse(), Ok(SiteName([255; 32])));
        assert!(text.replace('q', "r").parse::<SiteName>().is_err());
    }

    #[test]
    fn a_domain_is_neither_markup_nor_an_address() {
        for text in [
            "", "a..b", "a b", "a\"b", "</a>", "a:80", "a/b", "ä.de", "1.2.3.4", "0x7f", "*.a",
        ] {
            assert!(text.parse::<Domain>().is_err(), "{text}");
        }
        assert_eq!("A-1.Example.".parse(), Ok(Domain("a-1.example".into())));
    }

    #[test]
    fn the_largest_site_fits_and_a_further_file_changes_one_tree() {
        let content = crate::Output {
            id: crate::BlobId::of(b""),
            len: 0,
        };
        let site = |count| {
            trees(
                (0..count)
                    .map(|at| File {
                        path: format!("{at:0>200}"),
                        content,
                    })
                    .collect(),
            )
            .unwrap()
        };
        let pairs = site(limits::SITE_FILES_MAX - 1)
            .into_iter()
            .zip(site(limits::SITE_FILES_MAX));
        assert_eq!(pairs.filter(|(old, new)| old != new).count(), 1);
    }
}
