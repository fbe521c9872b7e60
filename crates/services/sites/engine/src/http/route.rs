//! Finds the site of a request, and answers what an edge says for itself.

use super::{
    catalogue::Catalogue,
    isolation, near, path,
    response::{EDGE, HttpError, Request, Response, begin, finish, redirect, text},
    site::SiteRequest,
};
use crate::{acme, origin, rules::Place, stage::Reader};
use hyper::{
    Method, StatusCode,
    header::{self, HeaderName, HeaderValue},
};
use pocketmesh_types::site::SiteName;
use std::{
    net::Ipv4Addr,
    sync::{Arc, atomic::Ordering::Relaxed},
};

/// What one port is for.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entrance {
    /// The site that has it alone.
    pub site: Option<SiteName>,
    pub has_tls: bool,
}

pub struct Router<C> {
    pub catalogue: Arc<C>,
    /// The peer of an edge. `None` on loopback, where each site has a host.
    pub edge: Option<HeaderValue>,
}

/// Splits `NAME/rest` into the name and `/rest`.
fn named(path: &str) -> Option<(SiteName, &str)> {
    let (name, rest) = path.split_at_checked(52)?;
    (rest.is_empty() || rest.starts_with('/')).then_some((name.parse().ok()?, rest))
}

/// Without its port. Of an address of IPv6, only the `[` counts.
fn host_of(request: &Request) -> &str {
    let stated = || text(request, header::HOST).split(':').next();
    request.uri.host().or_else(stated).unwrap_or_default()
}

fn is_address(host: &str) -> bool {
    host.starts_with('[') || host.parse::<Ipv4Addr>().is_ok()
}

impl<C: Catalogue> Router<C> {
    pub async fn respond(
        &self,
        request: &Request,
        has_body: bool,
        mut entrance: Entrance,
        reader: Reader,
    ) -> Response {
        let host = host_of(request);
        // Cookies ignore ports. Under a domain, a site's port would get the cookies of that domain.
        let is_misdirected = entrance.site.is_some() && !is_address(host);
        entrance.site = entrance.site.or_else(|| self.catalogue.site_at(host));
        let answer = match request.method {
            _ if is_misdirected => Err(HttpError::Misdirected),
            Method::GET | Method::HEAD if has_body => Err(HttpError::Body),
            Method::GET | Method::HEAD => match self.for_edge(request.uri.path()).await {
                Some(answer) => answer,
                None => self.for_site(request, host, entrance, reader).await,
            },
            _ => Err(HttpError::Method),
        };
        let mut response = answer.unwrap_or_else(HttpError::response);
        if request.method == Method::HEAD {
            *response.body_mut() = super::response::Body::Left(Default::default());
        }
        let headers = response.headers_mut();
        isolation::impose(headers, entrance.site.is_some(), self.edge.is_some());
        if let Some(edge) = &self.edge {
            headers.insert(EDGE, edge.clone());
        }
        response
    }

    /// `None` unless the path is one of the edge's own.
    async fn for_edge(&self, path: &str) -> Option<Result<Response, HttpError>> {
        self.edge.as_ref()?;
        let catalogue = &*self.catalogue;
        let below = |top| named(path.strip_prefix(top)?);
        if let Some((name, _)) = below(near::PAGE) {
            Some(Box::pin(near::page(catalogue, name)).await)
        } else if let Some((name, serial)) = below(near::PING) {
            let stage = catalogue.stage(name, false).await;
            Some(stage.and_then(|stage| near::ping(&stage, serial)))
        } else if let Some((name, _)) = below(origin::PATH) {
            Some(near::origins(catalogue, name))
        } else {
            let proof = catalogue.proof(path.strip_prefix(acme::PROOF_PATH)?)?;
            Some(Ok(finish(begin(StatusCode::OK), proof)))
        }
    }

    async fn for_site(
        &self,
        request: &Request,
        host: &str,
        Entrance { site, has_tls }: Entrance,
        reader: Reader,
    ) -> Result<Response, HttpError> {
        let path = request.uri.path();
        if !has_tls
            && !is_address(host)
            && let Some(origin) = self.catalogue.secure_origin(host)
        {
            return Ok(redirect(
                request,
                StatusCode::MOVED_PERMANENTLY,
                origin + path,
            ));
        }
        let (name, rest) = match (site, path.strip_prefix('/').and_then(named)) {
            // A site may have been built for its folder at an edge.
            (Some(site), Some((name, rest))) if name == site => (name, rest),
            (Some(site), _) => (site, path),
            (None, _) if self.edge.is_none() => return Err(HttpError::NotOpened),
            (None, below) => below.ok_or(HttpError::NoSite)?,
        };
        let wanted = path::decode(rest)?;
        let wants_html = text(request, header::ACCEPT).contains("text/html");
        let is_page = wants_html
            && text(request, const { HeaderName::from_static("sec-fetch-dest") }) != "iframe";
        let stage = self.catalogue.stage(name, is_page).await?;
        let Some(version) = stage.version_for(reader, is_page) else {
            return match stage.head().map(|it| it.body.content) {
                Some(None) => Err(HttpError::Removed),
                // A former edge still knows the way to the others.
                Some(_) if wants_html && self.edge.is_some() => {
                    Ok(near::detour(request, name, &wanted))
                }
                _ => Err(HttpError::Unavailable),
            };
        };
        stage.hits.fetch_add(1, Relaxed);
        if rest.is_empty() {
            return Ok(redirect(request, StatusCode::FOUND, format!("{path}/")));
        }
        let request = SiteRequest {
            catalogue: &self.catalogue,
            name,
            stage: &stage,
            version: &version,
            request,
            top: &path[..path.len() - rest.len()],
            place: Place {
                has_tls,
                host,
                path: &wanted,
            },
            wants_html,
            is_sandboxed: site.is_none(),
        };
        request.respond().await
    }
}
