//! The bytes with which a relay says that it has reached a limit.

use futures::{AsyncRead, AsyncReadExt};
use pocketmesh_types::{PeerId, rental::DAY};
use std::{io, time::Duration};

/// The relay carries nothing to or from `client` for the time that is `left` of its day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Notice {
    pub(crate) client: PeerId,
    pub(crate) left: Duration,
}

impl Notice {
    pub(crate) fn encode(self) -> Vec<u8> {
        [&self.client.0[..], &self.left.as_secs().to_be_bytes()[..]].concat()
    }

    /// Any 40 bytes are a valid notice.
    pub(crate) async fn read(mut stream: impl AsyncRead + Unpin) -> io::Result<Self> {
        let mut client = [0; 32];
        let mut seconds = [0; 8];
        stream.read_exact(&mut client).await?;
        stream.read_exact(&mut seconds).await?;
        Ok(Self {
            client: PeerId(client),
            left: Duration::from_secs(u64::from_be_bytes(seconds)).min(DAY),
        })
    }
}
