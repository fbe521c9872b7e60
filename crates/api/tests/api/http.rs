//! The TCP port serves callers with a token, and logs browsers in.

use crate::fake::Running;
use pocketmesh_api::Update;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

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

impl Running {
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

    async fn send_with(&self, token: &str, line: &str) -> u16 {
        let request = format!("{line} | $HOST | Authorization: Bearer {token}");
        self.send(&request).await.status
    }
}

#[tokio::test]
async fn the_port_gives_the_same_answers_as_the_socket() {
    let running = Running::start();
    let expected = serde_json::to_value(running.client.status().await.unwrap()).unwrap();
    for request in [
        "GET /v1/status | $HOST | $AUTH",
        "GET /v1/status | $HOST | $AUTH | Origin: http://127.0.0.1:$PORT",
        "GET /v1/status | Host: localhost:$PORT | $AUTH | Origin: http://localhost:$PORT",
    ] {
        assert_eq!(running.send(request).await.json(), expected);
    }
    let post = "POST /v1/collect | $HOST | $AUTH | $JSON; charset=utf-8 || {}";
    assert_eq!(running.send(post).await.status, 200);
}

#[tokio::test]
async fn a_browser_may_not_run_what_a_job_wrote() {
    let running = Running::start();
    let Response { head, .. } = running
        .send("GET /v1/jobs/020202/stdout | $HOST | $AUTH")
        .await;
    for part in ["application/octet-stream", "nosniff", "default-src 'none'"] {
        assert!(head.contains(part), "{head}");
    }
}

#[tokio::test]
async fn progress_comes_as_server_sent_events_on_request() {
    let running = Running::start();
    let response = running
        .send("GET /v1/jobs/020202/events | $HOST | $AUTH | $SSE")
        .await;
    assert!(response.head.contains("content-type: text/event-stream"));
    let updates: Vec<Update> = response
        .body
        .lines()
        .filter_map(|line| line.strip_prefix("data: "))
        .map(|data| serde_json::from_str(data).unwrap())
        .collect();
    assert!(matches!(&updates[..], [_, _, Update::Progress(last)] if last.state.is_final()));
}

#[tokio::test]
async fn a_link_logs_in_once_and_its_second_use_logs_the_first_out() {
    let running = Running::start();
    let link = running.client.login_link().await.unwrap();
    let (_, code) = link.url.split_once("/#login=").unwrap();
    assert_eq!(running.send_with(code, "GET /v1/status").await, 401);

    let login = format!(r#"POST /v1/login | $HOST | $JSON || {{"code":"{code}"}}"#);
    let answer = running.send(&login).await.json();
    let token = answer["token"].as_str().unwrap();
    assert_eq!(running.send_with(token, "GET /v1/status").await, 200);
    assert_eq!(running.send_with(token, "POST /v1/login/link").await, 403);

    assert_eq!(running.send(&login).await.status, 401);
    assert_eq!(running.send_with(token, "GET /v1/status").await, 401);
}
