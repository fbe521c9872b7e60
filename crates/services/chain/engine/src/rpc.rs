//! One endpoint of Ethereum's JSON-RPC. Nothing that it says is trusted here or checked:
//! [`Chain`](crate::chain::Chain) compares it with others.

use alloy_primitives::{Address, B256, Bytes, U64};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use ureq::{Agent, tls::TlsConfig};

/// Time for one request and its answer.
const REQUEST_WITHIN: Duration = Duration::from_secs(20);
/// The longest answer: twice a block of 100 million gas that is full of events.
const ANSWER_BYTES_MAX: u64 = 64 << 20;
/// How much of an endpoint's error is repeated to people.
const MESSAGE_CHARS_MAX: usize = 200;
/// The pauses of a [`Patient`] endpoint, in seconds. Together they are shorter than the minute for
/// which a node keeps the state of a block.
const PAUSES: [u64; 5] = [1, 2, 4, 8, 16];

/// The code of an error that has no code of its own.
const SERVER_ERROR: i64 = -32_000;
/// The code for too many requests, and on some endpoints for every `eth_getLogs`.
pub const LIMIT_EXCEEDED: i64 = -32_005;
/// HTTP's status for too many requests, which serves as a code too.
pub const TOO_MANY_REQUESTS: i64 = 429;

/// Answers requests.
pub trait Endpoint: Send + Sync {
    /// Returns the `result` of the answer.
    fn request(&self, method: &str, params: Value) -> Result<Value, RpcError>;
}

/// Why there is no result.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct RpcError {
    #[serde(default)]
    pub code: i64,
    pub message: String,
    /// What a call has reverted with, if it has.
    #[serde(default)]
    pub data: Value,
}

impl RpcError {
    /// An error without data, and without a code of its own.
    pub fn new(message: impl ToString) -> Self {
        Self::with_code(SERVER_ERROR, message)
    }

    /// An error without data.
    pub fn with_code(code: i64, message: impl ToString) -> Self {
        Self {
            code,
            message: message.to_string(),
            data: Value::Null,
        }
    }

    /// The endpoint limits the rate of requests.
    pub fn too_many_requests() -> Self {
        Self::with_code(TOO_MANY_REQUESTS, "too many requests, so try again later")
    }

    fn is_rate_limit(&self, method: &str) -> bool {
        self.code == TOO_MANY_REQUESTS || (self.code == LIMIT_EXCEEDED && method != "eth_getLogs")
    }
}

/// Waits out a limit on the rate of requests, for half a minute at most.
pub(crate) struct Patient(pub Arc<dyn Endpoint>);

impl Endpoint for Patient {
    fn request(&self, method: &str, params: Value) -> Result<Value, RpcError> {
        for pause in PAUSES {
            match self.0.request(method, params.clone()) {
                Err(error) if error.is_rate_limit(method) => {}
                answer => return answer,
            }
            #[expect(clippy::disallowed_methods, reason = "only time lifts the limit")]
            std::thread::sleep(Duration::from_secs(pause));
        }
        self.0.request(method, params)
    }
}

/// The parts of a block that we read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub number: U64,
    pub hash: B256,
    pub timestamp: U64,
}

/// The parts of a receipt that we read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Receipt {
    pub block_number: U64,
    pub block_hash: B256,
    /// 1 unless the transaction has reverted.
    pub status: U64,
}

/// The parts of an event that we read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Log {
    pub address: Address,
    pub topics: Vec<B256>,
    pub data: Bytes,
    pub block_number: U64,
    pub transaction_hash: B256,
}

/// An endpoint at a URL.
pub struct Http {
    url: String,
    agent: Agent,
}

impl Http {
    /// Connects with the first request.
    pub fn new(url: &str) -> Self {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(provider);
        let mut config = Agent::config_builder()
            .tls_config(tls.build())
            .timeout_global(Some(REQUEST_WITHIN))
            .max_redirects(0);
        if url.starts_with("http://127.0.0.1:") || url.starts_with("http://localhost:") {
            config = config.proxy(None);
        }
        Self {
            url: url.into(),
            agent: pocketmesh_io::dns::http_agent(config.build()),
        }
    }

    fn post(&self, request: &Value) -> Result<Vec<u8>, ureq::Error> {
        let post = self.agent.post(&self.url).content_type("application/json");
        let mut response = post.send(request.to_string())?;
        response
            .body_mut()
            .with_config()
            .limit(ANSWER_BYTES_MAX)
            .read_to_vec()
    }
}

impl Endpoint for Http {
    fn request(&self, method: &str, params: Value) -> Result<Value, RpcError> {
        #[derive(Deserialize)]
        struct Answer {
            #[serde(default)]
            result: Value,
            error: Option<RpcError>,
        }
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let bytes = self.post(&request).map_err(|error| match error {
            ureq::Error::StatusCode(429) => RpcError::too_many_requests(),
            other => RpcError::new(other),
        })?;
        let answer: Answer =
            serde_json::from_slice(&bytes).map_err(|_| RpcError::new("it is not JSON-RPC"))?;
        match answer.error {
            None => Ok(answer.result),
            Some(error) => {
                let printable = error.message.chars().filter(|letter| !letter.is_control());
                let message = printable.take(MESSAGE_CHARS_MAX).collect();
                Err(RpcError { message, ..error })
            }
        }
    }
}
