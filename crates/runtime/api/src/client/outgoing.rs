//! Builds a request from its declaration and the caller's values.

use crate::{
    client::error::{ClientError, Reply},
    endpoint::Endpoint,
};
use axum::{body::Body, http::Method};
use serde::Serialize;
use serde_json::Value;
use std::time::Duration;

/// A request to which a [`ClientInput`](crate::endpoint::ClientInput) writes itself.
pub struct Outgoing {
    pub(super) method: Method,
    /// With the query.
    pub(super) path: String,
    pub(super) within: Duration,
    pub(crate) body: Body,
}

impl Outgoing {
    pub(super) fn new<I, O>(endpoint: Endpoint<I, O>) -> Self {
        Self {
            method: endpoint.method,
            path: endpoint.path.into(),
            within: endpoint.within,
            body: Body::empty(),
        }
    }

    pub(crate) fn json(&mut self, value: &impl Serialize) -> Reply<()> {
        self.body = serde_json::to_vec(value).map_err(unwritable)?.into();
        Ok(())
    }

    /// Fills in the first parameter of the path that has no value yet.
    pub(crate) fn parameter(&mut self, value: &impl Serialize) -> Reply<()> {
        let text = escaped(&serde_json::to_value(value).map_err(unwritable)?);
        let place = self.path.find('{').zip(self.path.find('}'));
        let (start, end) = place.expect("the path names each parameter of its input");
        self.path.replace_range(start..=end, &text);
        Ok(())
    }

    /// Appends the fields of a struct, except those that are `None`.
    pub(crate) fn query(&mut self, fields: &impl Serialize) -> Reply<()> {
        let fields = serde_json::to_value(fields).map_err(unwritable)?;
        let pairs: Vec<String> = (fields.as_object().into_iter().flatten())
            .filter(|(_, value)| !value.is_null())
            .map(|(name, value)| format!("{name}={}", escaped(value)))
            .collect();
        self.path += &format!("?{}", pairs.join("&"));
        Ok(())
    }
}

/// A text or a number, written so that it cannot change the rest of a URL.
fn escaped(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), Into::into);
    // A form writes a space as `+`, which a path does not understand.
    String::from_iter(form_urlencoded::byte_serialize(text.as_bytes())).replace('+', "%20")
}

fn unwritable(error: serde_json::Error) -> ClientError {
    ClientError::Foreign(error.to_string())
}
