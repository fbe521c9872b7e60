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

/// Answers requests.
pub trait Endpoint: Send + Sync {
    /// Returns the `result` of the answer.
    fn request(&self, method: &str, params: Value) -> Result<Value, RpcError>;
}

/// Why there is no result.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct RpcError {
    pub message: String,
    /// What a call has reverted with, if it has.
    #[serde(default)]
    pub data: Value,
}

impl RpcError {
    /// An error without data.
    pub fn new(message: impl ToString) -> Self {
        Self {
            message: message.to_string(),
            data: Value::Null,
        }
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
            agent: config.build().into(),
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
        let bytes = self.post(&request).map_err(RpcError::new)?;
        let answer: Answer =
            serde_json::from_slice(&bytes).map_err(|_| RpcError::new("it is not JSON-RPC"))?;
        match answer.error {
            None => Ok(answer.result),
            Some(RpcError { message, data }) => {
                let printable = message.chars().filter(|letter| !letter.is_control());
                let message = printable.take(MESSAGE_CHARS_MAX).collect();
                Err(RpcError { message, data })
            }
        }
    }
}
