//! Declares requests. The route, the entry in the OpenAPI document and the client's call all follow
//! from one declaration, so they cannot drift apart.

mod input;
mod output;

pub use input::{
    ClientInput, Input, Job, Json, Parameter, Path, Query, UNPARSED_BYTES_MAX, Unparsed, Upload,
};
pub use output::{ClientOutput, EVENTS, Items, Lines, Output, Raw};

use axum::http::Method;
use std::{marker::PhantomData, time::Duration};

/// For requests that the daemon answers from memory.
pub(crate) const QUICK: Duration = Duration::from_secs(20);
/// For dialling another peer, which may try several addresses one after the other.
pub const DIAL: Duration = Duration::from_secs(60);
/// For a submission: the daemon may have to cut a large input into a million parts, or to read a
/// terabyte of files that a native job sends.
pub const SUBMIT: Duration = Duration::from_secs(6 * 3600);
/// For programs that have to be compiled. The daemon limits that time, except for built-in ones.
pub const COMPILE: Duration = Duration::MAX;

/// One request of the API. `I` is its [`Input`], and `O` its [`Output`].
///
/// A request is a constant beside its types. The daemon gives it a handler with
/// [`Api::on`](crate::Api::on), and a tool passes it to [`Client::call`](crate::Client::call).
///
/// ```no_run
/// use pocketmesh_api::endpoint::{Endpoint, Json};
/// use pocketmesh_api::{Answer, Api, Client};
///
/// const GREET: Endpoint<Json<String>, String> = Endpoint::post("/v1/greet", "Greet somebody");
///
/// async fn greet(greeting: &String, name: String) -> Answer<String> {
///     Ok(format!("{greeting}, {name}"))
/// }
///
/// # async fn example(api: &mut Api, client: Client) -> Result<(), pocketmesh_api::ClientError> {
/// api.on(GREET, &std::sync::Arc::new("Hello".to_owned()), greet);
/// assert_eq!(client.call(GREET, &"Ada".to_owned()).await?, "Hello, Ada");
/// # Ok(())
/// # }
/// ```
pub struct Endpoint<I, O> {
    pub(crate) method: Method,
    /// With `{name}` for each parameter, in the order of the input.
    pub(crate) path: &'static str,
    /// The request's title in the OpenAPI document.
    pub(crate) summary: &'static str,
    pub(crate) within: Duration,
    pub(crate) waits: bool,
    types: PhantomData<fn(I) -> O>,
}

impl<I, O> Clone for Endpoint<I, O> {
    fn clone(&self) -> Self {
        Self {
            method: self.method.clone(),
            ..*self
        }
    }
}

impl<I, O> Endpoint<I, O> {
    /// Declares a request that changes nothing.
    pub const fn get(path: &'static str, summary: &'static str) -> Self {
        Self::new(Method::GET, path, summary)
    }

    /// Declares a request that has a body or an effect.
    pub const fn post(path: &'static str, summary: &'static str) -> Self {
        Self::new(Method::POST, path, summary)
    }

    /// Declares a request that removes what its path names.
    pub const fn delete(path: &'static str, summary: &'static str) -> Self {
        Self::new(Method::DELETE, path, summary)
    }

    /// Sets how long a client waits for the beginning of the answer. The default is 20 s.
    pub const fn within(mut self, limit: Duration) -> Self {
        self.within = limit;
        self
    }

    /// Declares that the answer may last as long as a job. The socket counts such callers apart, so
    /// that they lock nobody out.
    pub const fn waiting(mut self) -> Self {
        self.waits = true;
        self
    }

    const fn new(method: Method, path: &'static str, summary: &'static str) -> Self {
        Self {
            method,
            path,
            summary,
            within: QUICK,
            waits: false,
            types: PhantomData,
        }
    }
}
