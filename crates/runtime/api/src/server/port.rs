//! The extensions that tell over which port a request has come.

use std::sync::{Arc, atomic::AtomicBool};

/// Whether a connection has shown a token. Each request over TCP has this as an extension.
#[derive(Clone, Default)]
pub(super) struct Authorized(pub(super) Arc<AtomicBool>);

/// A request of the port of the models has this as an extension.
#[derive(Clone)]
pub(super) struct ForModels;
