//! `sharing`: the messages between an asker and the holder of a model.

use crate::targets::{streams, vectors};
use pocketmesh_sharing::message::{FRAMING, Reply, Request};

/// The input is one direction of a stream, which is read as each kind of message.
pub fn run(bytes: &[u8]) {
    streams::block_on(async {
        streams::receive::<Request>(bytes, FRAMING).await;
        streams::receive::<Reply>(bytes, FRAMING).await;
    });
}

pub fn seeds() -> Vec<Vec<u8>> {
    vectors::frames_of("sharing")
}
