//! Reads a request whose body has lines of JSON, and raw bytes between them.

use futures::{AsyncBufReadExt, AsyncReadExt, StreamExt, TryStreamExt, stream};
use pocketmesh_api::{Answer, Chunk, Chunks, Failure};
use serde::de::DeserializeOwned;

/// Two of the longest paths, with every character escaped.
const LINE_BYTES_MAX: u64 = 64 << 10;

pub struct Body(stream::IntoAsyncRead<Chunks>);

fn broken(error: impl ToString) -> Failure {
    Failure::malformed("body", error.to_string())
}

impl Body {
    pub fn new(chunks: Chunks) -> Self {
        Self(chunks.into_async_read())
    }

    /// `None` at the end.
    pub async fn line<T: DeserializeOwned>(&mut self) -> Answer<Option<T>> {
        let mut line = Vec::new();
        let mut bounded = (&mut self.0).take(LINE_BYTES_MAX);
        match bounded.read_until(b'\n', &mut line).await.map_err(broken)? {
            0 => Ok(None),
            _ => serde_json::from_slice(&line).map(Some).map_err(broken),
        }
    }

    pub async fn required_line<T: DeserializeOwned>(&mut self) -> Answer<T> {
        self.line()
            .await?
            .ok_or_else(|| broken("it ends too early"))
    }

    pub async fn bytes(&mut self, len: u64) -> Answer<Chunk> {
        let mut bytes = vec![0; len as usize];
        self.0.read_exact(&mut bytes).await.map_err(broken)?;
        Ok(bytes.into())
    }

    pub fn rest(self) -> Chunks {
        let next = |mut this: Self| async move {
            let chunk = Chunk::copy_from_slice(this.0.fill_buf().await?);
            this.0.consume_unpin(chunk.len());
            Ok((!chunk.is_empty()).then_some((chunk, this)))
        };
        stream::try_unfold(self, next).boxed()
    }
}
