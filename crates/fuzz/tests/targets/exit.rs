//! `exit`: a request to an exit, its answers, and the frames of a tunnel. It opens no connection.

use crate::targets::{streams, vectors};
use pocketmesh_exit::{
    Refusal, Terms,
    request::{FRAMING, Request},
    tunnel,
};
use std::future::ready;

/// The longest frame of a tunnel: specs/exit.md §3.
const FRAME_BYTES_MAX: usize = 128 << 10;

/// The input is one direction of a stream, which is read as each kind of message.
pub fn run(bytes: &[u8]) {
    streams::block_on(async {
        streams::receive::<Result<Terms, Refusal>>(bytes, FRAMING).await;
        streams::receive::<Result<(), Refusal>>(bytes, FRAMING).await;
        if let Some(Request::Connect { target, .. }) = streams::receive(bytes, FRAMING).await {
            assert!(
                target.to_string().chars().count() < 300,
                "a target cannot flood the log"
            );
        }
        let mut data = Vec::new();
        let unpacked = tunnel::unpack(bytes, &mut data, |_| ready(Ok(()))).await;
        assert_eq!((data, unpacked.is_ok()), whole_frames(bytes));
    });
}

/// The data of the whole frames, and whether the empty frame ends them.
fn whole_frames(mut stream: &[u8]) -> (Vec<u8>, bool) {
    let mut data = Vec::new();
    while let Some((header, rest)) = stream.split_first_chunk() {
        let len = u32::from_be_bytes(*header) as usize;
        if len == 0 || len > rest.len().min(FRAME_BYTES_MAX) {
            return (data, len == 0);
        }
        data.extend(&rest[..len]);
        stream = &rest[len..];
    }
    (data, false)
}

/// Every message, and a short tunnel.
pub fn seeds() -> Vec<Vec<u8>> {
    vectors::frames_of("exit")
}
