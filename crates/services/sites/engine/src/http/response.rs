//! Builds responses, also those that report an error.

use bytes::Bytes;
use futures::stream::BoxStream;
use http_body_util::{Either, Full, StreamBody};
use hyper::{
    StatusCode,
    body::Frame,
    header::{self, HeaderName, HeaderValue},
    http::response::Builder,
};

/// The header in which an edge names its peer.
pub const EDGE: HeaderName = HeaderName::from_static("pocketmesh-edge");

pub type Request = hyper::http::request::Parts;
pub type Body =
    Either<Full<Bytes>, StreamBody<BoxStream<'static, Result<Frame<Bytes>, HttpError>>>>;
pub type Response = hyper::Response<Body>;

/// Why a request gets no file. The text is the response's body, and never repeats the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HttpError {
    #[error("The path is invalid.")]
    Path,
    #[error("The path is too long.")]
    LongPath,
    #[error("Only GET and HEAD are answered.")]
    Method,
    #[error("A request cannot have a body.")]
    Body,
    #[error("No such site is served here.")]
    NoSite,
    #[error("This port answers only under the IP address of its edge.")]
    Misdirected,
    #[error("Run `pocketmesh site open NAME` on this device, and use the link that it prints.")]
    NotOpened,
    #[error("The site has no such file.")]
    NoFile,
    #[error("The site's _headers gives this file too many headers. Tell its publisher.")]
    LongHeaders,
    #[error("The owner of this edge does not serve this.")]
    Denied,
    #[error("The publisher has removed this site.")]
    Removed,
    #[error("This edge is paused. Try later, or another link of the site.")]
    Paused,
    #[error("The signed bytes are not available here now. Try later, or another link of the site.")]
    Unavailable,
}

impl HttpError {
    pub(super) fn response(self) -> Response {
        let response = match self {
            Self::Path => begin(StatusCode::BAD_REQUEST),
            Self::LongPath => begin(StatusCode::URI_TOO_LONG),
            Self::Method => {
                begin(StatusCode::METHOD_NOT_ALLOWED).header(header::ALLOW, "GET, HEAD")
            }
            Self::Body => begin(StatusCode::PAYLOAD_TOO_LARGE),
            Self::Misdirected => begin(StatusCode::MISDIRECTED_REQUEST),
            Self::NoSite | Self::NotOpened | Self::NoFile => begin(StatusCode::NOT_FOUND),
            Self::LongHeaders => begin(StatusCode::INTERNAL_SERVER_ERROR),
            Self::Denied | Self::Removed => begin(StatusCode::GONE),
            Self::Paused | Self::Unavailable => {
                begin(StatusCode::SERVICE_UNAVAILABLE).header(header::RETRY_AFTER, 60)
            }
        };
        finish(
            response.header(header::CONTENT_TYPE, "text/plain; charset=utf-8"),
            format!("{self}\n"),
        )
    }
}

pub fn begin(status: StatusCode) -> Builder {
    let mut response = Builder::new().status(status);
    if let Some(headers) = response.headers_mut() {
        headers.reserve(12);
        // A cache may keep everything, but has to ask: any file can change with the next head.
        headers.insert(
            header::CACHE_CONTROL,
            const { HeaderValue::from_static("no-cache") },
        );
    }
    response
}

pub fn text(request: &Request, name: HeaderName) -> &str {
    let value = request.headers.get(name);
    value.and_then(|it| it.to_str().ok()).unwrap_or_default()
}

/// The query of the request goes along, unless the target has one.
pub fn redirect(request: &Request, status: StatusCode, mut target: String) -> Response {
    if let Some(query) = request.uri.query().filter(|_| !target.contains('?')) {
        let end = target.find('#').unwrap_or(target.len());
        target.insert_str(end, &format!("?{query}"));
    }
    finish(begin(status).header(header::LOCATION, target), "")
}

/// Only the target of a redirect can be an invalid header.
pub fn finish(response: Builder, body: impl Into<Bytes>) -> Response {
    response
        .body(Either::Left(Full::new(body.into())))
        .unwrap_or_else(|_| HttpError::Path.response())
}
