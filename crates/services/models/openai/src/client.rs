//! The client's end of a streamed chat.

use crate::server::chat::{COMPLETE_CHAT, Served};
use crate::{ChatChunk, ChatRequest};
use axum::body::Body;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use pocketmesh_api::client::{ANSWER_BYTES_MAX, LineReader, Reply, decode};
use pocketmesh_api::{Client, ClientError, endpoint::ClientOutput, failure::Problem};

/// Streams the next message of a conversation. Dropping the stream stops the job.
///
/// The last item is an error, or the only chunk that is not provisional. If that chunk has a
/// [`correction`](crate::Provenance::correction), the text before it was wrong.
pub async fn chat(
    client: &Client,
    request: &ChatRequest,
) -> Reply<BoxStream<'static, Reply<ChatChunk>>> {
    let request = ChatRequest {
        stream: Some(true),
        stream_options: None,
        ..request.clone()
    };
    client.call(COMPLETE_CHAT, &request).await
}

impl ClientOutput for Served {
    type Received = BoxStream<'static, Reply<ChatChunk>>;

    async fn receive(body: Body) -> Reply<Self::Received> {
        let lines = LineReader::new(body, ANSWER_BYTES_MAX);
        let chunks = stream::try_unfold(Some(lines), |lines| async move {
            let Some(mut lines) = lines else {
                return Ok(None);
            };
            let chunk = next_chunk(&mut lines).await?;
            let rest = chunk.pocketmesh.provisional.then_some(lines);
            Ok(Some((chunk, rest)))
        });
        Ok(chunks.boxed())
    }
}

async fn next_chunk(lines: &mut LineReader) -> Reply<ChatChunk> {
    while let Some(line) = lines.next_line().await? {
        if let Some(data) = line.strip_prefix(b"data: ") {
            return match decode::<Problem>(data) {
                Ok(problem) => Err(ClientError::Failed(problem.into())),
                Err(_) => decode(data),
            };
        }
    }
    Err(ClientError::BrokeOff(
        "the answer was not checked yet".into(),
    ))
}
