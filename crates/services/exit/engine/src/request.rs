//! How a stream to an exit begins. specs/protocol/exit.md §3.

use pocketmesh_io::{Framed, Framing, STALL_TIMEOUT, Stream, Width};
use pocketmesh_types::{PerGib, site::Domain};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{fmt, io, time::Duration};

/// The time for a step that involves no peer: a lookup, or the greeting of a local program.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// All steps of an exit before its answer take less than the timeout together.
pub const FRAMING: Framing = Framing {
    width: Width::U16,
    bytes_max: u16::MAX as usize,
    timeout: Some(STALL_TIMEOUT),
};

/// Names a tunnel among those of its client. It is random, so that no restart repeats it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TunnelId(pub u64);

/// The first message of each stream, which the client sends.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// The answer is `Result<Terms, Refusal>`: for an exposed port, or else for the internet.
    Terms(Option<String>),
    /// The answer is `Result<(), Refusal>`, and then the tunnel follows.
    Open {
        id: TunnelId,
        target: Target,
        price_max: PerGib,
    },
    /// The answer is `Result<u64, Refusal>`: the number of segments that the exit has received.
    Resume { id: TunnelId, received: u64 },
}

/// Where a client wants to go, before any check.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    Internet {
        host: String,
        port: u16,
    },
    /// A port of the exit's own device, by its name or its number.
    Exposed(String),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Internet { host, port } if host.parse::<std::net::Ipv6Addr>().is_ok() => {
                write!(f, "[{host}]:{port}")
            }
            Self::Internet { host, port } => write!(f, "{host:.255}:{port}"),
            Self::Exposed(name) => write!(f, "the exposed port {name:.64}"),
        }
    }
}

/// What an exit offers one client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    pub price: PerGib,
    /// `None` for any public address.
    pub only: Option<Vec<Domain>>,
    /// How long the exit keeps its log of connections.
    pub log_days: u64,
}

/// Why there is no connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    #[error("that peer is not an exit for this client")]
    Off,
    #[error("the exit is paused by its owner's rules")]
    Paused,
    #[error("an exit reaches only public addresses outside its own network")]
    Forbidden,
    #[error("exits block the ports for sending mail")]
    Mail,
    #[error("strangers reach only the listed domains, by name and on port 443")]
    NotListed,
    #[error("the TLS handshake is missing, or names another host")]
    OtherName,
    #[error("no such port is exposed to this client")]
    NotExposed,
    #[error("the exit has raised its price since the proxy was started")]
    Price,
    #[error("the limit on connections is reached")]
    Connections,
    #[error("the limit on new destinations for this hour is reached")]
    Destinations,
    #[error("the limit on bytes for this day is reached")]
    Bytes,
    #[error("too many bytes are unpaid, or the exit gives no more credit")]
    Unpaid,
    #[error("the exit cannot write its log")]
    Log,
    #[error("the name was not found")]
    NoName,
    #[error("nothing answers there")]
    NoAnswer,
    #[error("the exit does not answer")]
    Lost,
    /// Only in answer to [`Request::Resume`].
    #[error("the exit has ended the connection, or has restarted")]
    Gone,
    /// The client's own refusal. No exit can send it.
    #[error("you have denied that peer: see `pocketmesh deny list`")]
    #[serde(skip)]
    Denied,
}

/// Sends a request or its answer.
pub async fn send(stream: &mut impl Stream, value: &impl Serialize) -> io::Result<()> {
    Framed::new(stream, FRAMING).send(value).await
}

/// Reads a request or its answer, and nothing of the tunnel behind it.
pub async fn receive<T: Serialize + DeserializeOwned>(stream: &mut impl Stream) -> io::Result<T> {
    Framed::new(stream, FRAMING).receive().await
}
