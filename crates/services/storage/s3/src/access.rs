//! Admits a request once `s3s` has verified its signature and chosen its operation.

use crate::honoured;
use hyper::Uri;
use s3s::{
    S3Result,
    access::{S3Access, S3AccessContext},
    s3_error,
};
use std::collections::BTreeMap;

pub struct Access;

#[async_trait::async_trait]
impl S3Access for Access {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result<()> {
        if request.credentials().is_none() {
            return Err(s3_error!(AccessDenied, "the request is not signed"));
        }
        let query = parameters(request.uri())?;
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
