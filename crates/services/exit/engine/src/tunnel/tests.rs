//! Two ends of a tunnel, joined by pipes in memory, in paused time.

use super::{
    Event, Memory, Tunnel,
    memory::{WINDOW_BYTES_MAX, WINDOW_BYTES_MIN},
};
use pocketmesh_io::Stream;
use std::{io::Cursor, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, duplex, join, repeat, sink},
    time::timeout,
};

/// Paused time passes only while nothing can move.
const STANDSTILL: Duration = Duration::from_secs(1);

struct End<S> {
    tunnel: Tunnel,
    socket: S,
    read: u64,
    written: u64,
    has_ended: bool,
}

impl<S: Stream> End<S> {
    fn new(stream: impl Stream + 'static, socket: S) -> Self {
        Self {
            tunnel: Tunnel::new(Box::new(stream), &Memory::default()),
            socket,
            read: 0,
            written: 0,
            has_ended: false,
        }
    }

    async fn finish(mut self) -> S {
        self.run().await;
        assert!(self.has_ended);
        self.tunnel.close().await;
        self.socket
    }

    /// Runs until the tunnel ends, or stands still.
    async fn run(&mut self) {
        while let Ok(event) = timeout(STANDSTILL, self.tunnel.next(&mut self.socket)).await {
            match event {
                Event::Progress { read, written } => {
                    self.read += read.unwrap_or(0);
                    self.written += written;
                }
                Event::Interrupted => {}
                Event::Ended => {
                    self.has_ended = true;
                    return;
                }
            }
        }
    }
}

fn pair<A: Stream, B: Stream>(left: A, right: B) -> (End<A>, End<B>) {
    let (near, far) = duplex(50_000);
    (End::new(near, left), End::new(far, right))
}

/// Resumes both ends on a stream that loses all behind the first `bytes` of each direction.
fn reconnect<A, B>(left: &mut End<A>, right: &mut End<B>, bytes: u64) {
    let [near, far] = <[_; 2]>::from(duplex(50_000)).map(|stream| {
        let (reader, writer) = tokio::io::split(stream);
        Box::new(join(reader.take(bytes), writer))
    });
    left.tunnel.resume(near, right.tunnel.received()).unwrap();
    right.tunnel.resume(far, left.tunnel.received()).unwrap();
}

fn numbered(words: u32) -> Vec<u8> {
    (0..words).flat_map(u32::to_le_bytes).collect()
}

#[tokio::test(start_paused = true)]
async fn each_byte_arrives_and_counts_once_wherever_streams_break() {
    // First at each byte of a short exchange, and then all over a long one.
    for (words, step) in [(3, 1), (500_000, 4999)] {
        let up = numbered(words);
        let down = numbered(words / 2);
        let (mut left, mut right) = pair(join(&up[..], Vec::new()), join(&down[..], Vec::new()));
        for round in 0..100 {
            reconnect(&mut left, &mut right, round * step);
            tokio::join!(left.run(), right.run());
        }
        for (end, sent, expected) in [(left, &up, &down), (right, &down, &up)] {
            assert!(end.has_ended && end.tunnel.is_complete());
            assert!(end.socket.writer() == expected);
            assert_eq!(
                [end.read, end.written],
                [sent.len() as u64, expected.len() as u64]
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_download_takes_little_and_lets_the_upload_pass() {
    let upload = 2 * WINDOW_BYTES_MAX as u64;
    let (unread, _program) = duplex(1);
    let program = join(repeat(1).take(upload), unread);
    let (mut client, mut exit) = pair(program, join(repeat(2), sink()));
    tokio::join!(client.run(), exit.run());
    assert_eq!(exit.written, upload);
    assert!(exit.read < 2 * WINDOW_BYTES_MIN as u64);
}

#[tokio::test(start_paused = true)]
async fn an_answer_arrives_although_the_upload_fails() {
    let answer = numbered(200_000);
    let (closed, _) = duplex(1);
    let program = join(repeat(1), Vec::new());
    let (client, exit) = pair(program, join(&answer[..], closed));
    let (program, _) = tokio::join!(client.finish(), exit.finish());
    assert!(*program.writer() == answer);
}

#[tokio::test(start_paused = true)]
async fn a_cut_download_never_looks_whole() {
    let (socket, mut server) = duplex(16);
    server.write_all(b"half").await.unwrap();
    let (mut client, mut exit) = pair(join(&b""[..], Vec::new()), socket);
    exit.run().await;
    drop(exit);
    client.run().await;
    assert!(client.has_ended && !client.tunnel.is_complete());
    assert_eq!(client.socket.writer(), b"half");
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_ignores_the_window_fills_no_memory() {
    let flood = Cursor::new(b"\0\0\0\x01x".repeat(WINDOW_BYTES_MAX / 32));
    let (unread, _program) = duplex(1);
    let mut end = End::new(join(flood, sink()), join(repeat(1), unread));
    end.run().await;
    assert!(end.tunnel.received() < WINDOW_BYTES_MAX as u64 / 60);
    assert!(end.read < 2 * WINDOW_BYTES_MIN as u64);
}

#[tokio::test(start_paused = true)]
async fn a_false_or_stale_count_does_not_disturb_a_tunnel() {
    let (socket, mut server) = duplex(16);
    let (mut client, mut exit) = pair(join(&b"hi"[..], Vec::new()), socket);
    tokio::join!(client.run(), exit.run());
    for count in [1, 3, u64::MAX] {
        assert!(client.tunnel.resume(Box::new(duplex(1).0), count).is_err());
    }
    server.shutdown().await.unwrap();
    tokio::join!(client.run(), exit.run());
    assert!(client.has_ended && client.tunnel.is_complete());
}

#[tokio::test(start_paused = true)]
async fn a_full_tunnel_notices_the_loss_of_its_stream() {
    let frame = [&[0, 1, 0, 0][..], &[7; 1 << 16]].concat();
    let flood = Cursor::new(frame.repeat(2 * WINDOW_BYTES_MAX / frame.len()));
    let (lost, _) = duplex(1);
    let (mut unread, _program) = duplex(1);
    let stream = Box::new(join(flood, lost));
    let mut tunnel = Tunnel::new(stream, &Memory::default());
    let interruption = async { while tunnel.next(&mut unread).await != Event::Interrupted {} };
    assert!(timeout(super::RESUME_WITHIN, interruption).await.is_ok());
}
