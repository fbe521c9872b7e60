//! What the targets for the stream protocols of services have in common.

use pocketmesh_io::{BoxStream, Framed, Framing};
use serde::{Serialize, de::DeserializeOwned};
use std::io::{self, Cursor};
use tokio::io::AsyncReadExt;

/// Runs one input in virtual time, so that no timeout slows the fuzzer. Its tasks end with it.
pub fn block_on(run: impl Future<Output = ()>) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().start_paused(true).build();
    runtime.expect("a runtime can be built").block_on(run);
}

/// Receives the first message of `bytes`, and checks that sending it gives the same frame.
pub async fn receive<T: Serialize + DeserializeOwned>(bytes: &[u8], framing: Framing) -> Option<T> {
    let mut input = Framed::new(Cursor::new(bytes.to_vec()), framing);
    let message: T = input.receive().await.ok()?;
    let consumed = input.into_inner().position() as usize;
    let mut output = Framed::new(Cursor::new(Vec::new()), framing);
    output
        .send(&message)
        .await
        .expect("a received message can be sent");
    assert_eq!(
        output.into_inner().into_inner(),
        bytes[..consumed],
        "a message has one encoding"
    );
    Some(message)
}

/// Gives a server a stream that ends after `bytes`, and returns all that it has answered.
pub async fn answers<F: Future<Output = io::Result<()>>>(
    bytes: &[u8],
    serve: impl FnOnce(BoxStream) -> F,
) -> Vec<u8> {
    let (writer, mut reader) = tokio::io::duplex(64 << 10);
    let stream = Box::new(tokio::io::join(Cursor::new(bytes.to_vec()), writer));
    let mut answers = Vec::new();
    // The server may end the stream with any error.
    let (_, read) = tokio::join!(serve(stream), reader.read_to_end(&mut answers));
    read.expect("memory can be read");
    answers
}
