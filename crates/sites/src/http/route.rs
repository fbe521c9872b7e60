//! Finds the site of a request, and keeps the sites of one server apart.

use super::{
    Catalogue, EDGE, HttpError, Request, Response, begin,
    file::File,
    finish, near,
    path::{self, Found},
};
use crate::stage::Reader;
use hyper::{
    Method, StatusCode,
    header::{self, HeaderName, HeaderValue},
};
use pocketmesh_types::site::SiteName;
use std::sync::{Arc, atomic::Ordering::Relaxed};

/// Without `allow-same-origin`, each page has an origin of its own, and no storage.
const SANDBOX: HeaderValue = HeaderValue::from_static(
    "sandbox allow-scripts allow-forms allow-modals \
     allow-downloads allow-popups allow-popups-to-escape-sandbox",
);
/// It stops siblings under one domain from joining their origins with `document.domain`.
const OWN_CLUSTER: HeaderName = HeaderName::from_static("origin-agent-cluster");

pub struct Router<C> {
    pub catalogue: Arc<C>,
    /// The peer of an edge. `None` on loopback, where each site has a host.
    pub edge: Option<HeaderValue>,
}

pub fn text(request: &Request, name: HeaderName) -> &str {
    request
        .headers
        .get(name)
        .and_then(|it| it.to_str().ok())
        .unwrap_or_default()
}

/// Splits `NAME/rest` into the name and `/rest`.
fn named(path: &str) -> Option<(SiteName, &str)> {
    let (name, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
    Some((name.parse().ok()?, rest))
}

fn redirect(request: &Request, path: String) -> Response {
    let query = request
        .uri
        .query()
        .map(|it| format!("?{it}"))
        .unwrap_or_default();
    finish(
        begin(StatusCode::FOUND).header(header::LOCATION, path + &query),
        "",
    )
}

impl<C: Catalogue> Router<C> {
    pub async fn respond(&self, request: &Request, has_body: bool, reader: Reader) -> Response {
        let host = request
            .uri
            .host()
            .or_else(|| text(request, header::HOST).split(':').next());
        let site = host.and_then(|host| self.catalogue.site_at(host));
        let answer = match request.method {
            Method::GET | Method::HEAD if has_body => Err(HttpError::Body),
            Method::GET | Method::HEAD => self.route(request, site, reader).await,
            _ => Err(HttpError::Method),
        };
        let mut response = answer.unwrap_or_else(HttpError::response);
        if request.method == Method::HEAD {
            *response.body_mut() = super::Body::Left(Default::default());
        }
        let headers = response.headers_mut();
        match site {
            Some(_) => headers.insert(OWN_CLUSTER, HeaderValue::from_static("?1")),
            None => headers.insert(header::CONTENT_SECURITY_POLICY, SANDBOX),
        };
        if let Some(edge) = &self.edge {
            headers.insert(EDGE, edge.clone());
            // All of it is public, and to a page in the sandbox even its own modules are foreign.
            headers.insert(
                header::ACCESS_CONTROL_ALLOW_ORIGIN,
                HeaderValue::from_static("*"),
            );
        } else {
            // Other pages are not to learn which sites the owner has opened.
            headers.insert(
                "cross-origin-resource-policy",
                HeaderValue::from_static("same-origin"),
            );
        }
        response
    }

    async fn route(
        &self,
        request: &Request,
        site: Option<SiteName>,
        reader: Reader,
    ) -> Result<Response, HttpError> {
        let path = request.uri.path();
        let below = |top| named(path.strip_prefix(top)?).filter(|_| self.edge.is_some());
        if let Some((name, _)) = below(near::PAGE) {
            return near::page(name, &*self.catalogue.stage(name, false).await?);
        }
        if let Some((name, serial)) = below(near::PING) {
            return near::ping(&*self.catalogue.stage(name, false).await?, serial);
        }
        let unknown = if self.edge.is_some() {
            HttpError::NoSite
        } else {
            HttpError::NotOpened
        };
        let (name, rest) = site
            .map(|name| (name, path))
            .or_else(|| below("/"))
            .ok_or(unknown)?;
        let wanted = path::decode(rest.strip_prefix('/').unwrap_or(rest))?;
        let wants_html = text(request, header::ACCEPT).contains("text/html");
        let is_page = wants_html
            && text(request, const { HeaderName::from_static("sec-fetch-dest") }) != "iframe";
        let stage = self.catalogue.stage(name, is_page).await?;
        let Some(version) = stage.version_for(reader, is_page) else {
            return match stage.head().map(|it| it.body.content) {
                Some(None) => Err(HttpError::Removed),
                // A former edge still knows the way to the others.
                Some(_) if wants_html && self.edge.is_some() => {
                    Ok(redirect(request, format!("{}{name}{rest}", near::PAGE)))
                }
                _ => Err(HttpError::Unavailable),
            };
        };
        stage.hits.fetch_add(1, Relaxed);
        let found = if rest.is_empty() {
            Some(Found::Folder)
        } else {
            path::find(&version, wanted, wants_html)
        };
        let (status, path) = match found.ok_or(HttpError::NoFile)? {
            Found::Folder => return Ok(redirect(request, format!("{path}/"))),
            Found::File(path) => (StatusCode::OK, path),
            Found::Missing(path) => (StatusCode::NOT_FOUND, path),
        };
        let file = File {
            catalogue: Arc::clone(&self.catalogue),
            name,
            stage,
            content: version.files[&path],
            version,
        };
        file.respond(request, &path, status).await
    }
}
