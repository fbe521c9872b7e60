//! Looks up the hub's name as the daemon looks up those of peers. A static binary's C library finds
//! no name server on Android.

use ureq::unversioned::resolver::{self, ResolvedSocketAddrs};
use ureq::unversioned::transport::NextTimeout;
use ureq::{Error, config::Config, http::Uri};

/// ureq has room for so many.
const ADDRESSES_MAX: usize = 16;

#[derive(Debug)]
pub struct Resolver;

impl resolver::Resolver for Resolver {
    fn resolve(&self, uri: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let host = uri.host().ok_or_else(|| Error::BadUri(uri.to_string()))?;
        let usual_port = match uri.scheme_str() {
            Some("https") => 443,
            _ => 80,
        };
        // The command's own runtime may end while a download still runs.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let found = runtime.block_on(pocketmesh_node::resolve(host.trim_matches(['[', ']'])))?;
        let mut addresses = self.empty();
        for ip in found.into_iter().take(ADDRESSES_MAX) {
            addresses.push((ip, uri.port_u16().unwrap_or(usual_port)).into());
        }
        Some(addresses)
            .filter(|it| !it.is_empty())
            .ok_or(Error::HostNotFound)
    }
}
