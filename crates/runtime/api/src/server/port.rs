//! The extensions that tell over which port a request has come.

use std::sync::{Arc, atomic::AtomicBool};

/// Whether a connection has shown a token. Each request over TCP has this as an extension.
#[derive(Clone, Default)]
pub(super) struct Authorized(pub(super) Arc<AtomicBool>);

/// A request has this as an extension if the port of a service has admitted it.
#[derive(Clone)]
pub(super) struct OfService;
