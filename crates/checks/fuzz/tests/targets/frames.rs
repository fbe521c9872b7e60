//! `frames`: the frames of a direct stream, received in pieces of any size.

// The decoder does no IO, but it is private to a crate that takes long to compile. So this compiles
// its file again.
#[path = "../../../../runtime/network/src/frame.rs"]
mod frame;

use frame::{Decoder, head};
use pocketmesh_types::limits::MESSAGE_BYTES_MAX;

/// The first byte is the size of the pieces, and the rest is the stream.
pub fn run(bytes: &[u8]) {
    let Some((&piece, stream)) = bytes.split_first() else {
        return;
    };
    assert_eq!(
        decoded(stream, usize::from(piece).max(1)),
        whole(stream),
        "frames do not depend on the size of the pieces"
    );
}

/// Decodes the stream in pieces. Returns the frames, and whether an oversized frame followed.
fn decoded(stream: &[u8], piece: usize) -> (Vec<Vec<u8>>, bool) {
    let mut decoder = Decoder::default();
    let mut frames = Vec::new();
    for mut input in stream.chunks(piece) {
        while !input.is_empty() {
            match decoder.feed(&mut input) {
                Ok(frame) => frames.extend(frame),
                Err(oversized) => {
                    assert!(
                        oversized.bytes > MESSAGE_BYTES_MAX,
                        "only oversized frames are refused"
                    );
                    return (frames, true);
                }
            }
        }
    }
    (frames, false)
}

/// The same result, computed from the whole stream at once.
fn whole(mut stream: &[u8]) -> (Vec<Vec<u8>>, bool) {
    let mut frames = Vec::new();
    while let Some((head, rest)) = stream.split_first_chunk() {
        let bytes = u32::from_be_bytes(*head) as usize;
        if bytes > MESSAGE_BYTES_MAX {
            return (frames, true);
        }
        let Some((frame, rest)) = rest.split_at_checked(bytes) else {
            break;
        };
        frames.push(frame.to_vec());
        stream = rest;
    }
    (frames, false)
}

/// Three frames and the start of a fourth, in small and in large pieces.
pub fn seeds() -> Vec<Vec<u8>> {
    let frame = |bytes: usize| [&head(bytes)[..], &vec![7; bytes]].concat();
    let stream = [
        frame(0),
        frame(5),
        frame(300),
        head(MESSAGE_BYTES_MAX).to_vec(),
    ]
    .concat();
    [1, 3, 64, u8::MAX]
        .map(|piece| [&[piece], &stream[..]].concat())
        .to_vec()
}
