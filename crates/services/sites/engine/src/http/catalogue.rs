//! What a server asks of the edge or the gateway behind it.

use super::response::HttpError;
use crate::{Origins, stage::Stage};
use bytes::Bytes;
use pocketmesh_types::{BlobId, Output, site::SiteName};
use std::sync::Arc;

/// The sites of one server.
pub trait Catalogue: Send + Sync + 'static {
    /// How many parts of one response are read at once.
    const PARTS_AHEAD: usize;

    /// The site that has this host for itself.
    fn site_at(&self, host: &str) -> Option<SiteName>;
    /// The site to answer from. `is_page` tells a page from the files that it loads.
    fn stage(
        &self,
        name: SiteName,
        is_page: bool,
    ) -> impl Future<Output = Result<Arc<Stage>, HttpError>> + Send;
    /// Whether a file may be served. The server asks before each part, so this also ends downloads.
    fn admit(&self, name: SiteName, file: BlobId) -> Result<(), HttpError>;
    /// The verified bytes of one part of a file, if they are available.
    fn part(
        &self,
        name: SiteName,
        file: Output,
        part: u32,
    ) -> impl Future<Output = Option<Bytes>> + Send;

    /// What an edge has for a site, beyond its address in the roster.
    fn origins(&self, _: SiteName) -> Option<Origins> {
        None
    }

    /// Where an edge serves this host over HTTPS.
    fn secure_origin(&self, _host: &str) -> Option<String> {
        None
    }

    /// What an edge shows to its certificate authority for this token.
    fn proof(&self, _token: &str) -> Option<String> {
        None
    }
}
