//! A holder's side of one round, which outlasts streams and restarts. specs/protocol/studies.md §3.

use super::{AnswerError, Participant, greet};
use crate::{
    folder::sealed,
    link::{ABSENCE_MAX, Link, LinkError},
    message::{Call, Channel, Purpose, SHORT_BYTES_MAX},
    noise::Csprng,
};
use pocketmesh_io::{Activity, atomic_file, spawn_blocking};
use pocketmesh_types::{Bytes, Hash};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::OwnedMutexGuard,
    time::{Instant, sleep},
};

const REOPEN_AFTER: Duration = Duration::from_millis(500);
/// A holder gives its round up once so many streams in a row end without an answer.
const REFUSALS_MAX: u32 = 4;

/// All that decides what a holder says in a round.
#[derive(Clone, Serialize, Deserialize)]
struct Transcript {
    /// Of its keys and shares, but not of the noise.
    seed: Hash,
    /// The coordinator's messages.
    heard: Vec<Bytes>,
    /// With noise and masks. While this is `None`, no answer has left.
    answer: Option<Bytes>,
}

/// It saves the [`Transcript`] before each message leaves. After a restart, the round runs again from
/// its beginning and hears the saved messages. It thus says the very same, and the [`Link`] sends
/// only what the coordinator lacks.
pub struct Session<'a> {
    participant: &'a Participant,
    link: Link,
    transcript: Transcript,
    /// The messages of the transcript that the round has taken.
    taken: usize,
    /// It also guards the file, so that no write of a cancelled round lands after a later one.
    turn: Option<Arc<OwnedMutexGuard<()>>>,
}

impl<'a> Session<'a> {
    /// A session that has heard nothing, and has no stream.
    pub fn new(participant: &'a Participant, activity: &Activity) -> Self {
        Self {
            participant,
            link: Link::new(activity.clone(), &[]),
            transcript: Transcript {
                seed: Hash(Csprng::from_os().bytes()),
                heard: Vec::new(),
                answer: None,
            },
            taken: 0,
            turn: None,
        }
    }

    /// The session that was under way when the daemon stopped. A damaged one is given up.
    pub async fn restore(participant: &'a Participant, activity: &Activity) -> Option<Self> {
        let mut session = Self::new(participant, activity);
        if !session.path().exists() {
            return None;
        }
        session.turn = Some(participant.host.take_turn().await.into());
        let Ok(Some(transcript)) = session.on_disk(sealed::read::<Transcript>).await else {
            session.end().await;
            return None;
        };
        session.link = Link::new(activity.clone(), &transcript.heard);
        session.transcript = transcript;
        Some(session)
    }

    /// Takes the stream on which the coordinator's call will come.
    pub fn begin(&mut self, channel: Channel) {
        self.link.attach(channel, 0);
    }

    /// Waits until no round of another study is under way. Call this before the first reply.
    pub async fn take_turn(&mut self) -> Result<(), AnswerError> {
        let host = &self.participant.host;
        self.turn = Some(self.during(host.take_turn()).await?.into());
        Ok(())
    }

    /// It gives the same numbers after a restart.
    pub fn rng(&self) -> Csprng {
        Csprng::from_seed(self.transcript.seed.0)
    }

    /// The answer that may have left. There must never be another.
    pub fn answer(&self) -> Option<&Bytes> {
        self.transcript.answer.as_ref()
    }

    /// Call this before the answer is sent.
    pub fn keep_answer(&mut self, answer: Bytes) {
        self.transcript.answer = Some(answer);
    }

    /// Sends a message, and returns the coordinator's next one.
    pub async fn reply<T: Serialize + DeserializeOwned>(
        &mut self,
        message: &(impl Serialize + Sync),
    ) -> Result<T, AnswerError> {
        if self.taken == self.transcript.heard.len() {
            let transcript = self.transcript.clone();
            // On a full disk the round goes on from memory, but no outdated file may stay.
            self.on_disk(move |path| {
                sealed::write(path, &transcript).or_else(|_| atomic_file::remove(path))
            })
            .await?;
        }
        self.link.queue(message);
        self.receive(SHORT_BYTES_MAX).await
    }

    pub async fn receive<T: Serialize + DeserializeOwned>(
        &mut self,
        bytes_max: usize,
    ) -> Result<T, AnswerError> {
        if self.taken == self.transcript.heard.len() {
            let body = self.exchange(bytes_max).await?;
            self.transcript.heard.push(body.into());
        }
        let body = &self.transcript.heard[self.taken];
        self.taken += 1;
        cbor::decode(body, bytes_max).map_err(|_| AnswerError::Unexpected)
    }

    /// Waits for `work` while it is this side's turn to speak, and replaces a stream that breaks.
    pub async fn during<T>(&mut self, work: impl Future<Output = T>) -> Result<T, AnswerError> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            heard = self.exchange(0) => heard.and(Err(AnswerError::Unexpected)),
        }
    }

    /// Deletes the secrets of the round.
    pub async fn end(mut self) {
        if let Err(error) = self.on_disk(atomic_file::remove).await {
            tracing::warn!(%error, "failed to remove a study's finished round");
        }
    }

    async fn exchange(&mut self, bytes_max: usize) -> Result<Vec<u8>, AnswerError> {
        loop {
            match self.link.exchange(bytes_max).await {
                Ok(body) => return Ok(body),
                Err(LinkError::TooLong) => return Err(AnswerError::Unexpected),
                // No round has begun, as far as this side knows.
                Err(LinkError::Broken) if self.link.received() == 0 => {
                    return Err(AnswerError::Unreached);
                }
                Err(LinkError::Broken) => self.resume().await?,
            }
        }
    }

    async fn resume(&mut self) -> Result<(), AnswerError> {
        for _ in 0..REFUSALS_MAX {
            let mut channel = reopen(self.participant, self.link.received()).await?;
            // The answer comes when the coordinator next needs this holder.
            match channel.receive(SHORT_BYTES_MAX).await {
                Ok(Call::Resume { received }) => {
                    self.link.attach(channel, received);
                    return Ok(());
                }
                Ok(_) => return Err(AnswerError::Ended),
                Err(error) => tracing::debug!(%error, "failed to resume a round"),
            }
        }
        Err(AnswerError::Unreached)
    }

    fn path(&self) -> PathBuf {
        self.participant
            .folder
            .round(self.participant.invitation.study)
    }

    async fn on_disk<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let path = self.path();
        let turn = self.turn.clone();
        spawn_blocking(move || {
            let _turn = turn;
            work(&path)
        })
        .await?
    }
}

/// Asks to resume, as soon as the researcher is back.
async fn reopen(participant: &Participant, received: u64) -> Result<Channel, AnswerError> {
    let deadline = Instant::now() + ABSENCE_MAX;
    while Instant::now() < deadline {
        sleep(REOPEN_AFTER).await;
        let purpose = Purpose::Resume { received };
        if let Ok(channel) = greet(&*participant.host, &participant.invitation, purpose).await {
            return Ok(channel);
        }
    }
    Err(AnswerError::Unreached)
}
