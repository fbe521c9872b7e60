//! The two sides of shared models, which the service and its handlers use together.

use super::host::Host;
use crate::entries;
use pocketmesh_host::Context;
use pocketmesh_protocol::services::answers::TwoOwners;
use pocketmesh_sharing::{Asker, Holder};
use std::sync::Arc;

pub struct Sides {
    pub host: Arc<Host>,
    pub holder: Holder,
    pub asker: Arc<Asker>,
}

impl Sides {
    pub fn new(context: Context) -> Self {
        let folder = context.path(entries::SHARING);
        let key = Arc::clone(&context.key);
        let host = Arc::new(Host::new(context));
        Self {
            holder: Holder::new(host.clone(), key, &folder),
            asker: Arc::new(Asker::new(host.clone(), &TwoOwners, &folder)),
            host,
        }
    }
}
