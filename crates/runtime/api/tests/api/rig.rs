//! A real server with few handlers, and ways to send it raw requests.

use crate::samples::{status, summary, wallet};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::blob::{GET_BLOB, PUT_BLOB};
use pocketmesh_api::endpoint::{ClientInput, ClientOutput, Endpoint};
use pocketmesh_api::status::{GET_STATUS, STOP_DAEMON};
use pocketmesh_api::{job::LIST_JOBS, wallet::GET_WALLET, *};
use pocketmesh_types::BlobId;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::{net::TcpStream, sync::oneshot, task::JoinHandle};

/// The longest blob.
pub const QUOTA: usize = 1 << 20;

/// The state that shows whether a request has had an effect.
#[derive(Default)]
pub struct Daemon {
    blobs: Mutex<BTreeMap<BlobId, Vec<u8>>>,
    stopped: AtomicBool,
}

impl Daemon {
    pub fn has_blobs(&self) -> bool {
        !self.blobs.lock().expect("not poisoned").is_empty()
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::SeqCst)
    }

    async fn stop(&self, (): ()) -> Answer<()> {
        self.stopped.store(true, Ordering::SeqCst);
        Ok(())
    }

    async fn put_blob(&self, mut bytes: Chunks) -> Answer<Blob> {
        let mut all = Vec::new();
        while let Some(chunk) = bytes.next().await {
            all.extend_from_slice(&chunk.map_err(Failure::internal)?);
            if all.len() > QUOTA {
                return Err(Failure::new(Code::Quota, "the storage quota is used up"));
            }
        }
        let blob = Blob {
            id: BlobId::of(&all),
            len: all.len() as u64,
        };
        self.blobs
            .lock()
            .expect("not poisoned")
            .insert(blob.id, all);
        Ok(blob)
    }

    async fn get_blob(&self, id: BlobId) -> Answer<Chunks> {
        let blob = self.blobs.lock().expect("not poisoned").get(&id).cloned();
        let blob = blob.ok_or_else(|| Failure::new(Code::NotFound, "no such blob"))?;
        Ok(stream::iter([Ok(Chunk::from(blob))]).boxed())
    }
}

/// A server on a socket and a port of its own. Dropping the value stops it.
pub struct Running {
    pub daemon: Arc<Daemon>,
    pub socket: PathBuf,
    pub port: u16,
    pub tokens: Tokens,
    pub client: Client,
    stop: Option<oneshot::Sender<()>>,
    server: JoinHandle<()>,
    _folder: tempfile::TempDir,
}

impl Running {
    pub fn start() -> Self {
        Self::with(|_| {})
    }

    /// `register` adds the handlers that a test needs beside those of [`Daemon`].
    pub fn with(register: impl FnOnce(&mut Api)) -> Self {
        let daemon = Arc::new(Daemon::default());
        let mut api = Api::default();
        api.route(GET_STATUS, async |()| Ok(status()));
        api.route(GET_WALLET, async |()| Ok(wallet()));
        api.route(LIST_JOBS, async |()| Ok((0..3).map(summary).collect()));
        api.on(STOP_DAEMON, &daemon, Daemon::stop);
        api.on(PUT_BLOB, &daemon, Daemon::put_blob);
        api.on(GET_BLOB, &daemon, Daemon::get_blob);
        register(&mut api);
        let folder = tempfile::tempdir().expect("a folder");
        let socket = folder.path().join("api.sock");
        let listener = Listener::bind(&socket).expect("bound");
        let tokens = Tokens {
            api: Secret::generate().expect("random numbers"),
            metrics: Secret::generate().expect("random numbers"),
        };
        let loopback = Loopback::bind(0, tokens, Vec::new()).expect("bound");
        let (_, port) = loopback.url().rsplit_once(':').expect("a port");
        let port = port.parse().expect("a number");
        let (stop, stopped) = oneshot::channel();
        let shutdown = async {
            let _ = stopped.await;
        };
        let server = tokio::spawn(serve(listener, Some(loopback), api, shutdown));
        let client = Client::new(&socket, folder.path());
        Self {
            daemon,
            socket,
            port,
            tokens,
            client,
            stop: Some(stop),
            server,
            _folder: folder,
        }
    }

    /// Sends a request that must succeed.
    pub async fn ask<I: ClientInput, O: ClientOutput>(
        &self,
        endpoint: Endpoint<I, O>,
        input: I::Given<'_>,
    ) -> O::Received {
        self.client.call(endpoint, input).await.expect("an answer")
    }

    pub async fn stop(&mut self) {
        drop(self.stop.take());
        (&mut self.server).await.expect("the server ends");
    }

    /// Connects, and sends text in the notation of `hostile.txt`.
    pub async fn begin(&self, text: &str) -> TcpStream {
        let text = text
            .replace(" | ", "\r\n")
            .replace("$HOST", "Host: 127.0.0.1:$PORT")
            .replace("$AUTH", "Authorization: Bearer $TOKEN")
            .replace("$JSON", "Content-Type: application/json")
            .replace("$SSE", "Accept: text/event-stream")
            .replace("$PORT", &self.port.to_string())
            .replace("$TOKEN", &self.tokens.api.reveal())
            .replace("$PREFIX", &self.tokens.api.reveal()[..63])
            .replace("$METRICS", &self.tokens.metrics.reveal())
            .replace("$ZEROS", &"0".repeat(64));
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))
            .await
            .expect("connected");
        // The server may refuse a request before its end.
        let _ = stream.write_all(text.as_bytes()).await;
        stream
    }

    /// Sends a whole request in the notation of `hostile.txt`.
    pub async fn send(&self, request: &str) -> Response {
        let text = match request.split_once(" || ") {
            Some((head, body)) => format!("{head} | Content-Length: {}\r\n\r\n{body}", body.len()),
            None => format!("{request}\r\n\r\n"),
        };
        Response::read(self.begin(&text.replacen(" | ", " HTTP/1.1 | ", 1)).await).await
    }
}

/// A response as it arrived. Without one, the status is 0.
#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Response {
    /// Reads until the server closes the connection.
    pub async fn read(mut stream: TcpStream) -> Self {
        let mut bytes = Vec::new();
        // A server that has not read the whole request resets the connection after its answer.
        let _ = stream.read_to_end(&mut bytes).await;
        let text = String::from_utf8_lossy(&bytes);
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or_default();
        let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
        Self {
            status: status.unwrap_or(0),
            head: head.into(),
            body: body.into(),
        }
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("JSON")
    }
}

/// The code of a failure that the daemon has explained in one line.
pub fn code<T>(reply: Result<T, ClientError>) -> Code {
    match reply.map(drop) {
        Err(ClientError::Failed(failure)) => {
            assert!(
                !failure.message.contains('\n'),
                "one line: {}",
                failure.message
            );
            failure.code
        }
        other => panic!("expected a failure that the daemon explains, got {other:?}"),
    }
}

pub fn chunks(bytes: impl AsRef<[u8]>) -> Chunks {
    let pieces = bytes.as_ref().chunks(50_000).map(Chunk::copy_from_slice);
    stream::iter(Vec::from_iter(pieces)).map(Ok).boxed()
}

pub async fn read(chunks: Chunks) -> std::io::Result<Vec<u8>> {
    chunks.map_ok(Vec::from).try_concat().await
}
