//! The table of handlers, as each request sees it.

use axum::http::Method;
use std::{any::Any, collections::HashMap, sync::Arc};

/// Calls handlers within the daemon, without HTTP and without JSON.
#[derive(Clone, Default)]
pub struct Local(pub(super) Arc<HashMap<(Method, &'static str), AnyHandler>>);

/// Holds the boxed handler of one request.
pub(super) type AnyHandler = Arc<dyn Any + Send + Sync>;
