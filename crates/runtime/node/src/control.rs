//! Answers the control API: most requests become a call into the event loop.

mod attempts;
mod audience;
mod blobs;
mod budget;
mod config;
mod damage;
mod files;
mod fleet;
mod follower;
mod grants;
mod handing_out;
mod handover;
mod invite;
mod jobs;
mod live;
pub mod loopback;
mod mesh;
mod naming;
mod native;
mod origins;
mod outputs;
mod peers;
mod prepared;
mod programs;
mod provisional;
mod quote;
mod receipts;
mod records;
mod rerun;
mod results;
mod rules;
mod run;
mod server;
mod sources;
mod status;
mod steering;
mod stream;
mod submit;
mod support;
mod tasks;
mod trial;
mod why;
mod working_folder;

pub use server::ControlServer;
pub use submit::DEFAULT_CEILING;

use crate::services::Services;
use pocketmesh_api::Api;
use std::sync::Arc;

/// Gives every request its handler.
pub fn api(server: ControlServer, services: &Services) -> Api {
    let server = &Arc::new(server);
    let mut api = Api::default();
    blobs::register(&mut api, server);
    config::register(&mut api, server);
    fleet::register(&mut api, server);
    grants::register(&mut api, server);
    jobs::register(&mut api, server);
    mesh::register(&mut api, server);
    native::register(&mut api, server);
    peers::register(&mut api, server);
    records::register(&mut api, server);
    results::register(&mut api, server);
    rules::register(&mut api, server);
    run::register(&mut api, server);
    status::register(&mut api, server);
    steering::register(&mut api, server);
    support::register(&mut api, server);
    tasks::register(&mut api, server);
    why::register(&mut api, server);
    // Last, because their handlers call those above.
    services.register(&mut api, server.clone());
    api
}
