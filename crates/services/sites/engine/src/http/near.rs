//! The page with which a browser finds its nearest edge. specs/protocol/sites.md §5.

use super::{
    catalogue::Catalogue,
    path,
    response::{HttpError, Request, Response, begin, finish, redirect},
};
use crate::{Sandboxed, origin, stage::Stage};
use hyper::{StatusCode, header::CONTENT_TYPE};
use pocketmesh_types::site::{Edge, SiteName};

pub const PAGE: &str = "/_near/";
pub const PING: &str = "/_ping/";
/// Ends the query of the links that the page offers when nothing better has answered.
const ANYWAY: &str = "in-sandbox";

/// Renders the page. It inserts only numbers, names and domains, none of which can be markup.
pub async fn page(catalogue: &impl Catalogue, name: SiteName) -> Result<Response, HttpError> {
    let stage = catalogue.stage(name, false).await?;
    let head = stage.head().ok_or(HttpError::Unavailable)?.body;
    head.content.ok_or(HttpError::Removed)?;
    let link = |Edge { address, .. }: &Edge| {
        format!(
            r#"<li><a href="{}">{}</a>"#,
            address.url(name),
            address.authority()
        )
    };
    let works_in_sandbox = match stage.version() {
        Some(version) => version.sandboxed().await == Sandboxed::Works,
        // A former edge cannot judge, and must still send readers on. An own port wins the race.
        None => true,
    };
    let page = include_str!("near.html")
        .replace("{ping}", &format!("{PING}{name}/{}", head.serial))
        .replace("{origins}", &format!("{}{name}", origin::PATH))
        .replace("{works_in_sandbox}", &works_in_sandbox.to_string())
        .replace("{anyway}", ANYWAY)
        .replace("{edges}", &String::from_iter(head.roster.iter().map(link)));
    Ok(finish(
        begin(StatusCode::OK).header(CONTENT_TYPE, "text/html; charset=utf-8"),
        page,
    ))
}

/// Sends a browser through the page, to a decoded path of the site.
pub fn detour(request: &Request, name: SiteName, wanted: &str) -> Response {
    let target = format!("{PAGE}{name}/{}", path::encode(wanted));
    redirect(request, StatusCode::FOUND, target)
}

/// Whether the reader has come from the page, to which a [`detour`] would lead back.
pub fn is_insisting(request: &Request) -> bool {
    request.uri.query().is_some_and(|it| it.ends_with(ANYWAY))
}

/// Tells the page and the publisher where else the site is.
pub fn origins(catalogue: &impl Catalogue, name: SiteName) -> Result<Response, HttpError> {
    let origins = catalogue.origins(name).ok_or(HttpError::NoSite)?;
    Ok(finish(
        begin(StatusCode::OK).header(CONTENT_TYPE, "application/json"),
        serde_json::to_vec(&origins).expect("all keys are text"),
    ))
}

/// Answers the page's probe. An edge with an older version than `serial` fails it.
pub fn ping(stage: &Stage, serial: &str) -> Result<Response, HttpError> {
    let serial: u64 = serial
        .trim_start_matches('/')
        .parse()
        .map_err(|_| HttpError::Path)?;
    let head = stage.version().and(stage.head());
    head.filter(|it| it.body.serial >= serial)
        .ok_or(HttpError::Unavailable)?;
    Ok(finish(begin(StatusCode::NO_CONTENT), ""))
}
