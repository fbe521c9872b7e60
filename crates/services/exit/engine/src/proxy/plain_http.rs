//! Forwards one request for an `http://` link. To the exit, it is a connection like any other.
//!
//! Both ends are told that the connection closes, and nothing behind the first request reaches the
//! server.

use super::{Ending, Proxy, Socket, dialer::Opened};
use httparse::Status;
use pocketmesh_io::http_proxy::{Body, Forwarded, HEAD_BYTES_MAX, final_head, has_ended};
use std::{
    io::{self, ErrorKind},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader,
};

const BUFFER_BYTES: usize = 64 << 10;

/// Sends the request through the tunnel, and passes the response to the program.
pub(super) async fn forward(
    request: Forwarded,
    proxy: &Proxy,
    program: &mut Socket,
    opened: Opened,
) -> io::Result<Ending> {
    let (near, mut far) = tokio::io::duplex(BUFFER_BYTES);
    let (from_server, mut to_server) = tokio::io::split(near);
    let (from_program, mut to_program) = tokio::io::split(program);
    let mut from_server = BufReader::with_capacity(BUFFER_BYTES, from_server);
    let mut from_program = BufReader::with_capacity(BUFFER_BYTES, from_program);
    let is_cut = AtomicBool::new(false);
    let up = async {
        send(&request, &mut from_program, &mut to_server).await?;
        // Only the program's orderly end shows that it has read the response.
        tokio::io::copy_buf(&mut from_program, &mut tokio::io::sink()).await?;
        to_server.shutdown().await
    };
    let carry = async {
        let ending = proxy.carry(&mut far, opened).await;
        is_cut.store(!ending.is_complete, Relaxed);
        far.shutdown().await.map(|()| ending)
    };
    let down = async {
        pass_response(&mut from_server, &mut to_program).await?;
        if !is_cut.load(Relaxed) {
            to_program.shutdown().await?;
        }
        io::Result::Ok(())
    };
    tokio::select! {
        Err(error) = up => Err(error),
        ended = futures::future::try_join(carry, down) => ended.map(|(ending, ())| ending),
    }
}

async fn send(
    request: &Forwarded,
    from: &mut (impl AsyncBufRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    to.write_all(&request.head).await?;
    if let Body::Sized(len) = request.body {
        return copy_exactly(from, to, len).await;
    }
    loop {
        let mut line = Vec::new();
        append_line(from, &mut line).await?;
        let Ok(Status::Complete((_, len))) = httparse::parse_chunk_size(&line) else {
            return Err(ErrorKind::InvalidData.into());
        };
        if len == 0 {
            append_fields(from, &mut line).await?;
            return to.write_all(&line).await;
        }
        to.write_all(&line).await?;
        copy_exactly(from, to, len.saturating_add("\r\n".len() as u64)).await?;
    }
}

async fn pass_response(
    from: &mut (impl AsyncBufRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    loop {
        let head = read_head(from).await?;
        match final_head(&head)? {
            None => to.write_all(&head).await?,
            Some(head) => {
                to.write_all(&head).await?;
                return tokio::io::copy_buf(from, to).await.map(drop);
            }
        }
    }
}

/// Reads the head of a request or a response, and nothing behind it.
pub async fn read_head(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    append_fields(from, &mut head).await?;
    Ok(head)
}

/// Reads up to an empty line.
async fn append_fields(from: &mut (impl AsyncBufRead + Unpin), to: &mut Vec<u8>) -> io::Result<()> {
    while !has_ended(to) {
        append_line(from, to).await?;
    }
    Ok(())
}

async fn append_line(from: &mut (impl AsyncBufRead + Unpin), to: &mut Vec<u8>) -> io::Result<()> {
    let room = HEAD_BYTES_MAX - to.len();
    match from.take(room as u64).read_until(b'\n', to).await? {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

async fn copy_exactly(
    from: &mut (impl AsyncBufRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    len: u64,
) -> io::Result<()> {
    if tokio::io::copy_buf(&mut from.take(len), to).await? < len {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_io::http_proxy::Request;

    /// The target, and all that it gets.
    async fn forwarded(input: &str) -> Option<String> {
        let mut input = input.as_bytes();
        let head = read_head(&mut input).await.ok()?;
        let request = Request::parse(&head)?;
        let mut sent = format!("{}:{} ", request.host, request.port).into_bytes();
        send(&request.forwarded?, &mut input, &mut sent)
            .await
            .ok()?;
        String::from_utf8(sent).ok()
    }

    #[tokio::test]
    async fn the_server_gets_neither_the_password_nor_a_second_request() {
        for (framing, body) in [
            ("Accept: */*", ""),
            ("Content-Length: 2", "hi"),
            (
                "Transfer-Encoding: chunked",
                "2;x\r\nhi\r\n0\r\nSum: 1\r\n\r\n",
            ),
        ] {
            let input = format!(
                "PUT http://a.org?q HTTP/1.1\r\nHost: b.org\r\nProxy-Authorization: Basic x\r\n\
                 Connection: Hop\r\nHop: 1\r\n{framing}\r\n\r\n{body}\
                 GET http://b.org/ HTTP/1.1\r\n\r\n"
            );
            let expected = format!(
                "a.org:80 PUT /?q HTTP/1.1\r\nHost: a.org\r\n{framing}\r\n\
                 Connection: close\r\n\r\n{body}"
            );
            assert_eq!(forwarded(&input).await, Some(expected));
        }
    }

    #[tokio::test]
    async fn a_link_may_have_a_port_or_an_ipv6_address() {
        for (link, start) in [
            ("HTTP://a.org:81/x:y", "a.org:81 GET /x:y "),
            ("http://[2a00::1]", "[2a00::1]:80 GET / "),
            ("http://[2a00::1]:81//", "[2a00::1]:81 GET // "),
        ] {
            let sent = forwarded(&format!("GET {link} HTTP/1.0\r\n\r\n")).await;
            assert!(sent.unwrap().starts_with(start), "{link}");
        }
    }

    #[tokio::test]
    async fn an_unclear_request_is_refused() {
        for rest in [
            "https://a.org/ HTTP/1.1",
            "http://me@a.org/ HTTP/1.1",
            "http://a.org:99999/ HTTP/1.1",
            "http://a.org/ HTTP/1.1\r\nContent-Length: 1, 2",
            "http://a.org/ HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked",
        ] {
            let input = format!("PUT {rest}\r\n\r\n0\r\n\r\n");
            assert_eq!(forwarded(&input).await, None, "{rest}");
        }
    }

    #[tokio::test]
    async fn the_final_response_says_that_the_connection_closes() {
        let response = "HTTP/1.1 100 Continue\r\n\r\n\
            HTTP/1.1 200 OK\r\nConnection: keep-alive\r\n\r\nbody";
        let mut passed = Vec::new();
        pass_response(&mut response.as_bytes(), &mut passed)
            .await
            .unwrap();
        assert_eq!(passed, response.replace("keep-alive", "close").as_bytes());
    }
}
