//! What one version of a site answers: a file, a rule, or a page for missing files.

use super::{
    catalogue::Catalogue,
    file::File,
    near,
    path::{self, Entry, Found},
    response::{HttpError, Request, Response, redirect},
};
use crate::{
    Sandboxed, hashed,
    rules::{self, Action, Place, Rules},
    stage::Stage,
    version::Version,
};
use hyper::{
    StatusCode,
    header::{self, HeaderValue},
};
use pocketmesh_types::site::SiteName;
use std::sync::Arc;
use unicode_normalization::UnicodeNormalization;

const FOR_A_YEAR: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");

/// A request whose site and version are known.
pub struct SiteRequest<'a, C> {
    pub catalogue: &'a Arc<C>,
    pub name: SiteName,
    pub stage: &'a Arc<Stage>,
    pub version: &'a Arc<Version>,
    pub request: &'a Request,
    /// What stands before the site's paths: `/NAME`, or nothing.
    pub top: &'a str,
    pub place: Place<'a>,
    pub wants_html: bool,
    pub is_sandboxed: bool,
}

/// A file that answers a request.
struct Choice<'a> {
    entry: Entry<'a>,
    status: StatusCode,
    /// Whether it stands in for a file that is missing.
    is_fallback: bool,
}

impl<C: Catalogue> SiteRequest<'_, C> {
    pub async fn respond(&self) -> Result<Response, HttpError> {
        if let Some(entry) = self.challenged() {
            return self.file(entry, StatusCode::OK).await;
        }
        let rules = match self.version.rules.get() {
            Some(rules) => rules,
            None => Box::pin(self.version.rules.get_or_try_init(|| self.read_rules())).await?,
        };
        let wanted = self.place.path;
        let composed = (!wanted.is_ascii()).then(|| String::from_iter(wanted.nfc()));
        let place = Place {
            path: composed.as_deref().unwrap_or(wanted),
            ..self.place
        };
        let found = path::find(self.version, wanted);
        let action = rules.redirects.find(place, found.is_some());
        let page = match (&action, &found) {
            (None, Some(Found::File(entry))) if entry.path.ends_with(".html") => {
                Some(String::from_iter(entry.path.nfc()))
            }
            _ => None,
        };
        let choice = match (action, found) {
            (Some(Action { status, target }), _) if status.is_redirection() => {
                return Ok(self.redirect(status, &target));
            }
            (Some(action), _) => self.rewritten(&action).or_else(|| self.fallback()),
            (None, Some(Found::Beside(path))) => {
                return Ok(self.redirect(StatusCode::FOUND, &format!("/{}", path::encode(&path))));
            }
            (None, Some(Found::File(entry))) => Some(Choice {
                entry,
                status: StatusCode::OK,
                is_fallback: false,
            }),
            (None, None) => self.fallback(),
        };
        let Choice {
            entry,
            status,
            is_fallback,
        } = choice.ok_or(HttpError::NoFile)?;
        if self.would_be_blank(entry).await {
            return Ok(near::detour(self.request, self.name, wanted));
        }
        let mut response = self.file(entry, status).await?;
        let custom = match &page {
            Some(page) => rules.headers.find(place, &path::spellings(page)),
            None => rules.headers.find(place, &[place.path]),
        };
        let mut custom = custom.ok_or(HttpError::LongHeaders)?;
        if is_fallback || response.status().is_client_error() {
            custom.forget_file();
        } else if entry.path == wanted
            && !custom.decides_caching
            && hashed::is(wanted)
            && !self.version.additions.changing.contains(wanted)
        {
            response
                .headers_mut()
                .insert(header::CACHE_CONTROL, FOR_A_YEAR);
        }
        response.headers_mut().extend(custom.headers);
        Ok(response)
    }

    /// A publisher expects the signed bytes of all but `unserved` paths, whatever the rules say.
    /// Unlike browsers and curl, it asks for a range without `Accept`.
    fn challenged(&self) -> Option<Entry<'_>> {
        let headers = &self.request.headers;
        if !headers.contains_key(header::RANGE) || headers.contains_key(header::ACCEPT) {
            return None;
        }
        let (path, &content) = self.version.files.get_key_value(self.place.path)?;
        (!self.version.additions.unserved.contains(path)).then_some(Entry { path, content })
    }

    async fn read_rules(&self) -> Result<Rules, HttpError> {
        let mut rules = Rules::default();
        for name in [rules::REDIRECTS, rules::HEADERS] {
            let file = self.version.files.get(name);
            if let Some(&file) = file.filter(|it| (1..=rules::BYTES_MAX).contains(&it.len)) {
                // Without its headers, a site might be less safe than its owner has made it.
                self.catalogue.admit(self.name, file.id)?;
                let bytes = self.catalogue.part(self.name, file, 0).await;
                rules.read(name, &bytes.ok_or(HttpError::Unavailable)?);
            }
        }
        Ok(rules)
    }

    fn rewritten(&self, action: &Action) -> Option<Choice<'_>> {
        let mut path = path::decode(action.target.split(['?', '#']).next()?).ok()?;
        if let Found::Beside(other) = path::find(self.version, &path)? {
            path = other;
        }
        let Found::File(entry) = path::find(self.version, &path)? else {
            return None;
        };
        Some(Choice {
            entry,
            status: action.status,
            is_fallback: entry.path == path::INDEX,
        })
    }

    fn fallback(&self) -> Option<Choice<'_>> {
        // A missing script or image must not get a page.
        let name = self.place.path.rsplit('/').next().unwrap_or_default();
        let is_route = self.version.content.is_spa && (self.wants_html || !name.contains('.'));
        let choice = |path, status| {
            Some(Choice {
                entry: path::entry(self.version, path)?,
                status,
                is_fallback: true,
            })
        };
        choice(path::INDEX, StatusCode::OK)
            .filter(|_| is_route)
            .or_else(|| choice(path::NOT_FOUND, StatusCode::NOT_FOUND))
    }

    async fn would_be_blank(&self, entry: Entry<'_>) -> bool {
        self.is_sandboxed
            && self.wants_html
            && !near::is_insisting(self.request)
            && entry.path == path::INDEX
            && self.version.sandboxed().await == Sandboxed::Fails
    }

    fn redirect(&self, status: StatusCode, target: &str) -> Response {
        let is_inside = target.starts_with('/') && !target.starts_with("//");
        let top = if is_inside { self.top } else { "" };
        redirect(self.request, status, [top, target].concat())
    }

    async fn file(&self, entry: Entry<'_>, status: StatusCode) -> Result<Response, HttpError> {
        let file = File {
            catalogue: Arc::clone(self.catalogue),
            name: self.name,
            stage: Arc::clone(self.stage),
            version: Arc::clone(self.version),
            content: entry.content,
        };
        file.respond(self.request, entry.path, status).await
    }
}
