//! Whether a site needs an origin of its own, and which ones an edge gives it.
//! specs/protocol/sites.md §6.

use crate::{http::path::INDEX, version::Version};
use pocketmesh_blobs::Store;
use pocketmesh_types::site::{Address, Domain, SiteName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Where an edge states the [`Origins`] of a site, before its name.
pub const PATH: &str = "/_origins/";
/// A site with more scripts than this is taken for an application.
const SEARCHED_BYTES_MAX: u64 = 8 << 20;
/// What throws an exception in the sandbox.
const FORBIDDEN: [&str; 6] = [
    "localStorage",
    "sessionStorage",
    "indexedDB",
    "document.cookie",
    "serviceWorker",
    "Worker(",
];

/// What an edge has for a site, beyond its address in the roster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Origins {
    /// The port that has only this site. A firewall may keep readers from it.
    pub port: Option<u16>,
    pub domains: BTreeMap<Domain, Https>,
}

impl Origins {
    /// The site's own port at an edge, if it has one and needs it.
    pub fn beside(&self, address: &Address) -> Option<Address> {
        let mut own = address.clone();
        own.socket.set_port(self.port?);
        own.host.is_none().then_some(own)
    }

    /// The best link to the site at the edge with this address.
    pub fn url(&self, address: &Address, name: SiteName) -> String {
        self.beside(address)
            .map_or_else(|| address.url(name), |own| own.origin() + "/")
    }
}

/// Whether an edge serves a domain over HTTPS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Https {
    Ready { port: u16 },
    Ordered,
    Missing { why: String },
}

impl Https {
    /// The origin of `host`, if it is ready.
    pub fn origin(&self, host: &str) -> Option<String> {
        match self {
            Self::Ready { port: 443 } => Some(format!("https://{host}")),
            Self::Ready { port } => Some(format!("https://{host}:{port}")),
            _ => None,
        }
    }
}

/// How a site does in a folder and in the sandbox, as far as its text shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sandboxed {
    Works,
    /// It has links from the root, or uses storage or workers.
    Limps,
    /// Its front page cannot load its script.
    Fails,
}

impl Sandboxed {
    /// Searches the front page and the scripts. It blocks.
    pub(crate) fn judge(version: &Version, store: &Store) -> Self {
        let read = |path: &str| {
            let bytes = store
                .get(version.files.get(path)?.id, SEARCHED_BYTES_MAX)
                .ok()?;
            Some(String::from_utf8_lossy(&bytes).into_owned())
        };
        let page = read(INDEX).unwrap_or_default();
        let from_root = Vec::from_iter(
            page.split(['"', '\'', '=', ' ', '>', '?'])
                .filter_map(|word| word.strip_prefix('/'))
                .filter(|path| version.files.contains_key(*path)),
        );
        // A page shows its content without its service worker.
        let is_worker = |path: &str| {
            let calls = ['"', '\''].map(|quote| format!("register({quote}/{path}"));
            calls.iter().any(|call| page.contains(call))
        };
        let is_needed = |path: &&str| is_script(path) && !is_worker(path);
        if from_root.iter().any(is_needed) {
            return Self::Fails;
        }
        let scripts = || version.own_files().filter(|(path, _)| is_script(path));
        let is_forbidden = |text: String| FORBIDDEN.iter().any(|word| text.contains(word));
        if !from_root.is_empty()
            || is_forbidden(page)
            || scripts().map(|(_, file)| file.len).sum::<u64>() > SEARCHED_BYTES_MAX
            || scripts().any(|(path, _)| read(path).is_none_or(is_forbidden))
        {
            Self::Limps
        } else {
            Self::Works
        }
    }
}

fn is_script(path: &str) -> bool {
    path.ends_with(".js") || path.ends_with(".mjs")
}
