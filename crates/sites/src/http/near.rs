//! The page with which a browser finds its nearest edge. specs/sites.md §5.

use super::{HttpError, Response, begin, finish};
use crate::stage::Stage;
use hyper::{StatusCode, header::CONTENT_TYPE};
use pocketmesh_types::site::{Edge, SiteName};

pub const PAGE: &str = "/_near/";
pub const PING: &str = "/_ping/";

/// Renders the page. It inserts only numbers, names and domains, none of which can be markup.
pub fn page(name: SiteName, stage: &Stage) -> Result<Response, HttpError> {
    let head = stage.head().ok_or(HttpError::Unavailable)?.body;
    head.content.ok_or(HttpError::Removed)?;
    let link = |Edge { address, .. }: &Edge| {
        let ping = format!("{}{PING}{name}/{}", address.origin(), head.serial);
        format!(
            r#"<li><a href="{}" data-ping="{ping}">{}</a>"#,
            address.url(name),
            address.authority()
        )
    };
    let page = include_str!("near.html")
        .replace("{edges}", &String::from_iter(head.roster.iter().map(link)));
    Ok(finish(
        begin(StatusCode::OK).header(CONTENT_TYPE, "text/html; charset=utf-8"),
        page,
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
