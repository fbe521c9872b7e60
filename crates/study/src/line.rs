//! The messages between a holder and its coordinator. specs/studies.md §3.

use crate::Pipe;
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use futures::FutureExt;
use pocketmesh_types::{Bytes, Hash, PeerId, StudyId};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{io, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The time for a step of a round, without its vectors.
pub const PATIENCE: Duration = Duration::from_secs(15);
/// All messages but terms and vectors. A hundred adverts have 27 KiB.
pub const SHORT: usize = 64 << 10;
const SLOWEST_BYTES_PER_SECOND: usize = 32 << 10;
const PREFIX: &str = "study-";

/// Whoever has it can read the terms, and take part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Invitation {
    pub researcher: PeerId,
    pub study: StudyId,
    pub secret: Hash,
    pub contacts: Vec<Bytes>,
}

impl From<Invitation> for String {
    fn from(it: Invitation) -> Self {
        PREFIX.to_owned()
            + &BASE64_URL_SAFE_NO_PAD.encode(cbor::encode(&(
                it.researcher,
                it.study,
                it.secret,
                it.contacts,
            )))
    }
}

impl TryFrom<String> for Invitation {
    type Error = &'static str;

    /// A mail may have broken it into lines.
    fn try_from(code: String) -> Result<Self, Self::Error> {
        let code = String::from_iter(code.split_whitespace());
        let bytes = code
            .strip_prefix(PREFIX)
            .and_then(|it| BASE64_URL_SAFE_NO_PAD.decode(it).ok());
        let decoded = bytes.and_then(|it| cbor::decode(&it, 4096).ok());
        let (researcher, study, secret, contacts) = decoded
            .ok_or("that is no invitation, or not all of it: copy what `study new` has printed")?;
        Ok(Self {
            researcher,
            study,
            secret,
            contacts,
        })
    }
}

#[derive(Serialize, Deserialize)]
pub struct Hello {
    pub study: StudyId,
    pub secret: Hash,
    pub purpose: Purpose,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    Terms,
    /// The holder waits for a round after this one.
    Attend {
        answered: u32,
    },
    /// Its budget has no room for another round.
    Spent,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    Terms(String),
    Round { number: u32, model: Bytes },
    Over,
}

/// The time for a step in which a vector of this length travels.
pub fn patience_for(len: usize) -> Duration {
    PATIENCE + Duration::from_secs((8 * len / SLOWEST_BYTES_PER_SECOND) as u64)
}

/// Four bytes of length, and CBOR. Callers set the time limits.
pub struct Line(pub Box<dyn Pipe>);

impl Line {
    pub async fn send(&mut self, message: &(impl Serialize + Sync)) -> io::Result<()> {
        let bytes = cbor::encode(message);
        self.0
            .write_all(&[&(bytes.len() as u32).to_be_bytes(), &bytes[..]].concat())
            .await?;
        self.0.flush().await
    }

    pub async fn receive<T: Serialize + DeserializeOwned>(
        &mut self,
        bytes_max: usize,
    ) -> io::Result<T> {
        let len = self.0.read_u32().await? as usize;
        if len > bytes_max {
            return Err(io::Error::other("a message is too long"));
        }
        let mut bytes = vec![0; len];
        self.0.read_exact(&mut bytes).await?;
        cbor::decode(&bytes, len).map_err(io::Error::other)
    }

    pub async fn conclude(mut self, message: &(impl Serialize + Sync)) -> io::Result<()> {
        self.send(message).await?;
        self.0.shutdown().await
    }

    /// Whether the other side is still there, and silent as it should be.
    pub fn is_waiting(&mut self) -> bool {
        tokio::task::unconstrained(self.0.read_u8())
            .now_or_never()
            .is_none()
    }
}
