//! Admits a request once `s3s` has verified its signature and chosen its operation.

use crate::{guard::text, honoured};
use hyper::{HeaderMap, Uri};
use s3s::{
    S3Result,
    access::{S3Access, S3AccessContext},
    s3_error,
};
use std::collections::BTreeMap;

/// A week, as in S3.
const LINK_SECONDS_MAX: u64 = 7 * 86_400;

pub struct Access;

#[async_trait::async_trait]
impl S3Access for Access {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result<()> {
        if request.credentials().is_none() {
            return Err(s3_error!(AccessDenied, "the request is not signed"));
        }
        let query = parameters(request.uri())?;
        let is_too_long = |text: &String| !matches!(text.parse(), Ok(0..=LINK_SECONDS_MAX));
        if query.get("X-Amz-Expires").is_some_and(is_too_long) {
            return Err(s3_error!(
                AuthorizationQueryParametersError,
                "a link lasts at most a week"
            ));
        }
        check_signed(&query, request.headers())?;
        honoured::check(request.s3_op().name(), &query, request.headers())
    }
}

/// Refuses a repeated parameter, which `s3s` would leave out of a signature of version 2.
pub fn parameters(uri: &Uri) -> S3Result<BTreeMap<String, String>> {
    let mut query = BTreeMap::new();
    for (name, value) in form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()) {
        if query.insert(name.to_string(), value.into_owned()).is_some() {
            return Err(s3_error!(
                InvalidRequest,
                "{:?} is repeated: send it once",
                name
            ));
        }
    }
    Ok(query)
}

/// A signature of version 4 covers only the headers that it names. With one more, the holder of a
/// link could turn an upload into a copy of any object. Version 2 covers all `x-amz-` headers.
fn check_signed(query: &BTreeMap<String, String>, headers: &HeaderMap) -> S3Result<()> {
    let of_link = query.get("X-Amz-SignedHeaders").map(String::as_str);
    let of_header = text(headers, "authorization")
        .and_then(|it| it.split_once("SignedHeaders=")?.1.split(',').next());
    for signed in of_link.into_iter().chain(of_header) {
        let unsigned = headers.keys().map(|name| name.as_str()).find(|&name| {
            name.starts_with("x-amz-")
                && name != "x-amz-content-sha256"
                && !signed.split(';').any(|it| it == name)
        });
        if let Some(name) = unsigned {
            return Err(s3_error!(AccessDenied, "the header {} is not signed", name));
        }
    }
    Ok(())
}
