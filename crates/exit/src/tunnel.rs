//! The bytes of a connection, in frames: four bytes of length, and the data. An empty frame ends a
//! direction. Without it, a lost peer would look like the end of a download.

use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const HEADER_BYTES: usize = 4;
/// A buffer grows from the first to the second while reads fill it. Most connections carry little.
const FRAME_BYTES_MIN: usize = 4 << 10;
const FRAME_BYTES_MAX: usize = 128 << 10;

/// Reads one frame into `data`.
pub async fn read_frame(from: &mut (impl AsyncRead + Unpin), data: &mut Vec<u8>) -> io::Result<()> {
    let len = from.read_u32().await? as usize;
    if len > FRAME_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    data.resize(len, 0);
    from.read_exact(data).await.map(drop)
}

/// From a socket to a peer. `passed` follows each frame, also the last.
pub async fn pack<F: Future<Output = io::Result<()>>>(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    passed: impl Fn(u64) -> F,
) -> io::Result<()> {
    let mut frame = vec![0; FRAME_BYTES_MIN];
    loop {
        let len = from.read(&mut frame[HEADER_BYTES..]).await?;
        frame[..HEADER_BYTES].copy_from_slice(&(len as u32).to_be_bytes());
        to.write_all(&frame[..HEADER_BYTES + len]).await?;
        to.flush().await?;
        passed(len as u64).await?;
        if len == 0 {
            // The peer may have all that it needs, and be gone.
            let _ = to.shutdown().await;
            return Ok(());
        } else if HEADER_BYTES + len == frame.len() {
            frame.resize(FRAME_BYTES_MAX.min(2 * frame.len()), 0);
        }
    }
}

/// From a peer to a socket.
pub async fn unpack<F: Future<Output = io::Result<()>>>(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    passed: impl Fn(u64) -> F,
) -> io::Result<()> {
    let mut data = Vec::new();
    loop {
        read_frame(&mut from, &mut data).await?;
        if data.is_empty() {
            return to.shutdown().await;
        }
        to.write_all(&data).await?;
        passed(data.len() as u64).await?;
    }
}
