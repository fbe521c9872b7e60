//! The response for one file: its coding, conditions, range and body. RFC 9110 §12.5.3, §13, §14.

use super::{
    catalogue::Catalogue,
    response::{Body, HttpError, Request, Response, begin, finish, text},
};
use crate::{
    media::{self, Coding},
    stage::Stage,
    version::Version,
};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use headers::{ETag, HeaderMapExt, IfMatch, IfNoneMatch};
use http_body_util::StreamBody;
use http_range_header::{RangeUnsatisfiableError, parse_range_header};
use hyper::{
    Method, StatusCode,
    body::Frame,
    header::{self, HeaderValue},
};
use pocketmesh_blobs::PART_BYTES;
use pocketmesh_types::{Output, site::SiteName};
use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
};

pub struct File<C> {
    pub catalogue: Arc<C>,
    pub name: SiteName,
    pub stage: Arc<Stage>,
    /// It keeps the file on the disk until the download ends.
    pub version: Arc<Version>,
    pub content: Output,
}

enum Selected {
    All,
    Range(Range<u64>),
    Unsatisfiable,
}

impl<C: Catalogue> File<C> {
    pub async fn respond(
        mut self,
        request: &Request,
        path: &str,
        status: StatusCode,
    ) -> Result<Response, HttpError> {
        self.catalogue.admit(self.name, self.content.id)?;
        let media_type = match media::by_name(path) {
            Some(known) => known,
            None => Box::pin(self.sniff()).await?,
        };
        let mut response = begin(status).header(
            header::VARY,
            const { HeaderValue::from_static("accept-encoding") },
        );
        let coding = self.precompressed(request, path).map(|(coding, content)| {
            self.content = content;
            coding
        });
        let len = self.content.len;
        let mut range = 0..len;
        if status == StatusCode::OK {
            let hex = blake3::Hash::from_bytes(*self.content.id.as_bytes()).to_hex();
            let tag = ["\"", hex.as_str(), "\""].concat();
            response = response.header(header::ETAG, &tag);
            if let Some(status) = unmet_condition(request, &tag) {
                return Ok(finish(response.status(status), ""));
            }
            match select(request, &tag, len) {
                Selected::All => {}
                Selected::Range(some) => {
                    let stated = format!("bytes {}-{}/{len}", some.start, some.end - 1);
                    response = response
                        .status(StatusCode::PARTIAL_CONTENT)
                        .header(header::CONTENT_RANGE, stated);
                    range = some;
                }
                Selected::Unsatisfiable => {
                    let response = response.header(header::CONTENT_RANGE, format!("bytes */{len}"));
                    return Ok(finish(
                        response.status(StatusCode::RANGE_NOT_SATISFIABLE),
                        "",
                    ));
                }
            }
        }
        response = match coding {
            Some(coding) => response.header(header::CONTENT_ENCODING, coding.name()),
            None => response.header(
                header::ACCEPT_RANGES,
                const { HeaderValue::from_static("bytes") },
            ),
        };
        response = match media_type {
            text if text.starts_with("text/") => {
                response.header(header::CONTENT_TYPE, [text, "; charset=utf-8"].concat())
            }
            other => response.header(header::CONTENT_TYPE, HeaderValue::from_static(other)),
        };
        let mut response = finish(
            response.header(header::CONTENT_LENGTH, range.end - range.start),
            "",
        );
        if request.method == Method::GET && !range.is_empty() {
            *response.body_mut() = self.body(range).await?;
        }
        Ok(response)
    }

    async fn sniff(&self) -> Result<&'static str, HttpError> {
        let first = match self.content.len {
            0 => Some(Bytes::new()),
            _ => self.catalogue.part(self.name, self.content, 0).await,
        };
        Ok(media::by_content(&first.ok_or(HttpError::Unavailable)?))
    }

    /// The best form that the reader accepts: one of the owner's, or else the publisher's.
    fn precompressed(&self, request: &Request, path: &str) -> Option<(Coding, Output)> {
        let accepted = text(request, header::ACCEPT_ENCODING);
        // Players count their ranges in plain bytes.
        if accepted.is_empty() || request.headers.contains_key(header::RANGE) {
            return None;
        }
        let Version {
            files, additions, ..
        } = &*self.version;
        let mut codings = Coding::ALL
            .into_iter()
            .filter(|it| accepts(accepted, it.name()));
        codings.find_map(|coding| {
            let path = coding.path_of(path);
            let content = match files.get(&path) {
                Some(own) if !additions.stale.contains(&path) => own,
                _ if coding == Coding::Gzip => additions.gzipped.get(&self.content.id)?,
                _ => return None,
            };
            Some((coding, *content))
        })
    }

    /// Reads the first part now, while a failure can still be a status. A later one cuts the body.
    async fn body(self, range: Range<u64>) -> Result<Body, HttpError> {
        let first = self.piece(range.start / PART_BYTES, range.clone()).await?;
        let further = range.start / PART_BYTES + 1..range.end.div_ceil(PART_BYTES);
        if further.is_empty() {
            return Ok(Body::Left(first.into()));
        }
        let this = Arc::new(self);
        let further = stream::iter(further).map(move |part| {
            let this = Arc::clone(&this);
            let range = range.clone();
            async move { this.piece(part, range).await }
        });
        let pieces = stream::iter([Ok(first)]).chain(further.buffered(C::PARTS_AHEAD));
        Ok(Body::Right(StreamBody::new(
            pieces.map_ok(Frame::data).boxed(),
        )))
    }

    /// The bytes of a range that are in this part.
    async fn piece(&self, part: u64, range: Range<u64>) -> Result<Bytes, HttpError> {
        self.catalogue.admit(self.name, self.content.id)?;
        let bytes = self
            .catalogue
            .part(self.name, self.content, part as u32)
            .await
            .ok_or(HttpError::Unavailable)?;
        let offset =
            |at: u64| at.saturating_sub(part * PART_BYTES).min(bytes.len() as u64) as usize;
        let piece = bytes.slice(offset(range.start)..offset(range.end));
        self.stage.sent.fetch_add(piece.len() as u64, Relaxed);
        Ok(piece)
    }
}

/// `headers` has no type for `Accept-Encoding`.
fn accepts(accepted: &str, coding: &str) -> bool {
    accepted.split(',').any(|item| {
        let (name, weight) = item.split_once(';').unwrap_or((item, "q=1"));
        name.trim().eq_ignore_ascii_case(coding) && weight.contains(|it| matches!(it, '1'..='9'))
    })
}

fn unmet_condition(request: &Request, tag: &str) -> Option<StatusCode> {
    let fails = |passes: &dyn Fn(&ETag) -> bool| tag.parse().is_ok_and(|tag| !passes(&tag));
    let headers = &request.headers;
    if headers
        .typed_get::<IfMatch>()
        .is_some_and(|it| fails(&|tag| it.precondition_passes(tag)))
    {
        return Some(StatusCode::PRECONDITION_FAILED);
    }
    let known = headers.typed_get::<IfNoneMatch>()?;
    fails(&|tag| known.precondition_passes(tag)).then_some(StatusCode::NOT_MODIFIED)
}

/// Several ranges get the whole file, unless they overlap: that only serves to multiply traffic.
fn select(request: &Request, tag: &str, len: u64) -> Selected {
    let is_outdated = request
        .headers
        .get(header::IF_RANGE)
        .is_some_and(|it| it != tag);
    match parse_range_header(text(request, header::RANGE)).and_then(|it| it.validate(len)) {
        _ if is_outdated || request.method != Method::GET => Selected::All,
        Err(RangeUnsatisfiableError::Invalid(_)) => Selected::All,
        Err(_) => Selected::Unsatisfiable,
        Ok(mut ranges) => {
            ranges.sort_by_key(|it| *it.start());
            match &ranges[..] {
                [one] => Selected::Range(*one.start()..one.end() + 1),
                all if all.is_sorted_by(|a, b| a.end() < b.start()) => Selected::All,
                _ => Selected::Unsatisfiable,
            }
        }
    }
}
