//! `exit`: a request to an exit, its answers, and the frames of a tunnel. It opens no connection.

use crate::targets::{streams, vectors};
use pocketmesh_exit::{
    Refusal, Terms,
    request::{FRAMING, Request},
    tunnel::{Event, Memory, Tunnel},
};
use std::io::Cursor;
use tokio::io::AsyncReadExt;

/// The longest frame of a tunnel: specs/protocol/exit.md §3.
const FRAME_BYTES_MAX: usize = 128 << 10;
/// The only valid acknowledgement while nothing is sent.
const ACK_OF_NOTHING: [u8; 4] = [1, 0, 0, 0];

/// The input is one direction of a stream, which is read as each kind of message.
pub fn run(bytes: &[u8]) {
    streams::block_on(async {
        streams::receive::<Result<Terms, Refusal>>(bytes, FRAMING).await;
        streams::receive::<Result<(), Refusal>>(bytes, FRAMING).await;
        streams::receive::<Result<u64, Refusal>>(bytes, FRAMING).await;
        if let Some(Request::Open { target, .. }) = streams::receive(bytes, FRAMING).await {
            assert!(
                target.to_string().chars().count() < 300,
                "a target cannot flood the log"
            );
        }
        assert_eq!(carry(bytes, b"").await, whole_frames(bytes));
        // Here acknowledgements have something to count.
        assert!(carry(bytes, b"hello").await.0.len() <= bytes.len());
    });
}

/// What reaches a socket that sends `request` and stays open, and whether it ends in order.
async fn carry(bytes: &[u8], request: &[u8]) -> (Vec<u8>, bool) {
    let stream = tokio::io::join(Cursor::new(bytes.to_vec()), tokio::io::sink());
    let mut tunnel = Tunnel::new(Box::new(stream), &Memory::default());
    let (silence, _open) = tokio::io::duplex(1);
    let mut socket = tokio::io::join(request.chain(silence), Vec::new());
    while !tunnel.is_complete() {
        match tunnel.next(&mut socket).await {
            Event::Progress { .. } => {}
            Event::Interrupted => tunnel.abandon(),
            Event::Ended => break,
        }
    }
    (socket.into_inner().1, tunnel.is_complete())
}

/// The data of the whole frames, and whether the empty frame ends them.
fn whole_frames(mut stream: &[u8]) -> (Vec<u8>, bool) {
    let mut data = Vec::new();
    while let Some((header, rest)) = stream.split_first_chunk() {
        if *header == ACK_OF_NOTHING {
            stream = rest;
            continue;
        }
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
