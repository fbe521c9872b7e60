//! The messages between a holder and its coordinator. specs/protocol/studies.md §3.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use futures::FutureExt;
use pocketmesh_io::{BoxStream, Framed, Framing, Width};
use pocketmesh_types::{Bytes, Hash, PeerId, StudyId};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{io, time::Duration};
use tokio::io::AsyncReadExt;

/// How long a step of a round may go without a byte, besides the time for work.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(15);
/// All messages but terms and vectors. A hundred adverts have 27 KiB.
pub const SHORT_BYTES_MAX: usize = 64 << 10;
/// There is no common timeout, because each step of a round has its own.
pub const FRAMING: Framing = Framing {
    width: Width::U32,
    bytes_max: SHORT_BYTES_MAX,
    timeout: None,
};
/// How fast the slowest holder is taken to mask and encode a vector.
const WORK_BYTES_PER_SECOND: usize = 32 << 10;
/// All holders together must reach this rate, or one that trickles would hold up a round for ever.
const TRICKLE_BYTES_PER_SECOND: u64 = 4 << 10;
/// What each holder adds to a short message.
const SHORT_BYTES_PER_HOLDER: u64 = 300;
const PREFIX: &str = "study-";

/// The code that a researcher sends to holders. With it, any peer can read the terms and take part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Invitation {
    pub researcher: PeerId,
    pub study: StudyId,
    pub secret: Hash,
    /// The researcher's multiaddrs.
    pub contacts: Vec<Bytes>,
}

#[derive(Debug, thiserror::Error)]
#[error("the invitation is invalid or incomplete: copy what `study new` has printed")]
pub struct ParseInvitationError;

impl From<Invitation> for String {
    fn from(invitation: Invitation) -> Self {
        PREFIX.to_owned()
            + &BASE64_URL_SAFE_NO_PAD.encode(cbor::encode(&(
                invitation.researcher,
                invitation.study,
                invitation.secret,
                invitation.contacts,
            )))
    }
}

impl TryFrom<String> for Invitation {
    type Error = ParseInvitationError;

    /// A mail may have broken it into lines.
    fn try_from(code: String) -> Result<Self, Self::Error> {
        let code = String::from_iter(code.split_whitespace());
        let bytes = code
            .strip_prefix(PREFIX)
            .and_then(|text| BASE64_URL_SAFE_NO_PAD.decode(text).ok());
        let decoded = bytes.and_then(|bytes| cbor::decode(&bytes, 4096).ok());
        let (researcher, study, secret, contacts) = decoded.ok_or(ParseInvitationError)?;
        Ok(Self {
            researcher,
            study,
            secret,
            contacts,
        })
    }
}

/// The first message of each stream, which the holder sends.
#[derive(Serialize, Deserialize)]
pub struct Hello {
    pub study: StudyId,
    pub secret: Hash,
    pub purpose: Purpose,
}

/// Why a holder has opened a stream.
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
    /// Its stream has broken within a round, of which it has this many bytes.
    Resume {
        received: u64,
    },
}

/// The coordinator's answer to a [`Hello`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    Terms(String),
    Round {
        number: u32,
        model: Bytes,
    },
    /// No round follows, or the one to resume has ended. An unknown study and a wrong secret get
    /// this answer too.
    Over,
    /// The round goes on. The coordinator has this many of the holder's bytes.
    Resume {
        received: u64,
    },
}

/// How long a step with a vector of this length may go without a byte.
pub fn timeout_for(len: usize) -> Duration {
    STEP_TIMEOUT + Duration::from_secs((8 * len / WORK_BYTES_PER_SECOND) as u64)
}

/// The longest time for which the bytes of one step may keep moving. They all share the
/// coordinator's line.
pub fn transfer_max(len: usize, holders: usize) -> Duration {
    let holders = holders as u64;
    let bytes = holders * (8 * len as u64 + holders * SHORT_BYTES_PER_HOLDER);
    Duration::from_secs(bytes / TRICKLE_BYTES_PER_SECOND)
}

/// The stream between a holder and its coordinator. Callers set the timeouts.
pub struct Channel(Framed);

impl Channel {
    pub fn new(stream: BoxStream) -> Self {
        Self(Framed::new(stream, FRAMING))
    }

    pub fn into_inner(self) -> BoxStream {
        self.0.into_inner()
    }

    pub async fn send(&mut self, message: &(impl Serialize + Sync)) -> io::Result<()> {
        self.0.send(message).await
    }

    pub async fn receive<T: Serialize + DeserializeOwned>(
        &mut self,
        bytes_max: usize,
    ) -> io::Result<T> {
        self.0.receive_up_to(bytes_max).await
    }

    /// Receives a message, however slowly it comes. `None` if no byte arrives for `timeout`.
    pub async fn wait_for<T: Serialize + DeserializeOwned>(
        &mut self,
        bytes_max: usize,
        timeout: Duration,
    ) -> io::Result<Option<T>> {
        let activity = self.0.activity().clone();
        activity
            .unless_stalled(timeout, self.receive(bytes_max))
            .await
            .ok()
            .transpose()
    }

    /// Sends the last message, and closes the stream.
    pub async fn conclude(mut self, message: &(impl Serialize + Sync)) -> io::Result<()> {
        let activity = self.0.activity().clone();
        let sent = async {
            self.send(message).await?;
            self.0.close().await
        };
        activity.unless_stalled(STEP_TIMEOUT, sent).await?
    }

    /// Whether the other side is still there, and silent as it should be.
    pub fn is_waiting(&mut self) -> bool {
        tokio::task::unconstrained(self.0.get_mut().read_u8())
            .now_or_never()
            .is_none()
    }
}
