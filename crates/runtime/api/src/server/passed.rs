//! Files that a caller passes over the socket in place of a body. specs/protocol/api.md §1.

use super::places::Place;
use crate::{
    Chunk, Code, Failure,
    headers::PASSED_FILE,
    server::{
        connection::{HEAD_TIMEOUT, serve_connection},
        kept::KeptConnections,
    },
};
use axum::{
    Router,
    body::Body,
    extract::Request,
    http::{Extensions, Method, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use futures::{TryStreamExt, stream};
use rustix::{
    buffer::spare_capacity,
    io::{FdFlags, fcntl_setfd},
};
use sendfd::RecvWithFd;
use std::{
    fs::File,
    io::{self, Write},
    os::fd::FromRawFd,
    sync::Arc,
};
use tokio::{io::AsyncReadExt, net::UnixStream, task::spawn_blocking, time::timeout};

/// How much is read together with the descriptor: the whole of most requests.
const FIRST_BYTES: usize = 2 << 10;
/// The pieces in which a file is read. Each wakes several threads; with 256 KiB, storing a long file
/// took 1.4 times as long. Longer pieces stay in the allocator's arena of each thread.
const READ_BYTES: usize = 1 << 20;

/// The file that came with the first bytes of a connection.
#[derive(Clone)]
struct Passed(Option<Arc<File>>);

/// Serves one connection of the socket.
pub(super) async fn serve(
    mut stream: UnixStream,
    place: Place,
    router: Router,
    connections: KeptConnections,
) {
    let mut first = [0; FIRST_BYTES];
    if let Ok(Ok((len, passed))) = timeout(HEAD_TIMEOUT, receive(&stream, &mut first)).await {
        // A passed file belongs to one request.
        let has_file = passed.0.is_some();
        let kept = connections.admit(&first[..len]).filter(|_| !has_file);
        let (reader, writer) = stream.split();
        let reader = AsyncReadExt::chain(&first[..len], reader);
        let mut extensions = Extensions::new();
        extensions.insert(passed);
        extensions.insert(place);
        serve_connection(tokio::io::join(reader, writer), router, extensions, kept).await;
    }
}

async fn receive(stream: &UnixStream, bytes: &mut [u8]) -> io::Result<(usize, Passed)> {
    // The kernel rounds the room for one descriptor up to two, and closes any further ones.
    let mut numbers = [0; 2];
    let (len, count) = loop {
        stream.readable().await?;
        match stream.recv_with_fd(bytes, &mut numbers) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            received => break received?,
        }
    };
    let mut passed = None;
    for &number in &numbers[..count] {
        // SAFETY: the kernel has just made this descriptor, so nothing else owns it.
        #[expect(unsafe_code, reason = "the library returns bare numbers")]
        let file = unsafe { File::from_raw_fd(number) };
        passed = fcntl_setfd(&file, FdFlags::CLOEXEC)
            .ok()
            .map(|()| Arc::new(file));
    }
    Ok((len, Passed(passed)))
}

/// Reads the body of a request from its file, or for `GET` writes the answer's body to that file.
pub(super) async fn redirect(request: Request, next: Next) -> Response {
    // The header tells a request without a file from one whose file the kernel has dropped.
    if !request.headers().contains_key(PASSED_FILE) {
        return next.run(request).await;
    }
    let file = request
        .extensions()
        .get()
        .and_then(|Passed(file)| file.clone());
    // A pipe or a device could block a thread for ever, even after the caller has left.
    let Some(file) = file.filter(|file| file.metadata().is_ok_and(|about| about.is_file())) else {
        let message = "no regular file came with the request: use the body instead";
        return Failure::new(Code::Invalid, message).into_response();
    };
    if request.method() != Method::GET {
        return next.run(request.map(|_| read_from(file))).await;
    }
    let mut response = next.run(request).await;
    if !response.status().is_success() {
        return response;
    }
    response.headers_mut().remove(header::CONTENT_LENGTH);
    response.map(|body| Body::from_stream(stream::once(write_to(file, body))))
}

/// Copies instead of mapping: the bytes that are hashed and stored must not change with the file.
fn read_from(file: Arc<File>) -> Body {
    Body::from_stream(stream::try_unfold(file, |file| async {
        let read = spawn_blocking(move || {
            let mut chunk = Vec::with_capacity(READ_BYTES);
            let len = rustix::io::read(&*file, spare_capacity(&mut chunk))?;
            io::Result::Ok((len > 0).then_some((chunk, file)))
        });
        read.await?
    }))
}

/// Returns the body that the caller gets instead: `null`, or the reason of a failure.
async fn write_to(file: Arc<File>, body: Body) -> serde_json::Result<Chunk> {
    let reason = copy(body, file).await.err().map(|error| error.to_string());
    serde_json::to_vec(&reason).map(Chunk::from)
}

/// Nothing is written after this has returned, not even after an error.
async fn copy(body: Body, file: Arc<File>) -> io::Result<()> {
    let mut chunks = body.into_data_stream().map_err(io::Error::other);
    let mut next = chunks.try_next().await;
    while let Some(chunk) = next? {
        let file = Arc::clone(&file);
        let writing = spawn_blocking(move || (&*file).write_all(&chunk));
        // The next chunk is read while this one is written.
        next = chunks.try_next().await;
        writing.await??;
    }
    Ok(())
}
