//! A streamed chat.

use super::transport::{self, ANSWER_BYTES_MAX, Lines};
use super::{Client, ClientError, Reply, SUBMIT};
use crate::failure::Problem;
use crate::openai::{ChatChunk, ChatRequest};
use futures::StreamExt;
use futures::stream::{self, BoxStream};

impl Client {
    /// Streams the next message of a conversation. Dropping the stream stops the job.
    ///
    /// The last item is an error, or the only chunk that is not provisional. If that chunk has a
    /// [`correction`](crate::openai::Provenance::correction), the text before it was wrong.
    pub async fn chat(&self, request: &ChatRequest) -> Reply<BoxStream<'static, Reply<ChatChunk>>> {
        let body = transport::json_body(&ChatRequest {
            stream: Some(true),
            stream_options: None,
            ..request.clone()
        })?;
        let response = self
            .send("POST", "/v1/chat/completions", body, Some(SUBMIT))
            .await?;
        let lines = Lines::new(response, ANSWER_BYTES_MAX);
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

async fn next_chunk(lines: &mut Lines) -> Reply<ChatChunk> {
    while let Some(line) = lines.next().await? {
        if let Some(data) = line.strip_prefix(b"data: ") {
            return match transport::decode::<Problem>(data) {
                Ok(problem) => Err(ClientError::Failed(problem.into())),
                Err(_) => transport::decode(data),
            };
        }
    }
    Err(ClientError::BrokeOff(
        "the answer was not checked yet".into(),
    ))
}
