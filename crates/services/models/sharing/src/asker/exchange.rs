//! The asker's end of one stream. It believes nothing that it can verify.

use super::{call::Callee, live::Live, routing::Seat};
use crate::message::{
    Call, Facts, Identity, OFFERS_MAX, OUTPUT_BYTES_MAX, Offer, PIECE_BYTES, Question, Refusal,
    Reply, Request, SILENCE_MAX,
};
use crate::{PARALLEL_MAX, Standing, lines};
use flate2::write::DeflateDecoder;
use pocketmesh_io::Framed;
use pocketmesh_models_api::{Model, ModelKind};
use pocketmesh_types::{self as types, BlobId, Hash, PeerId, answers};
use pocketmesh_wire::{Signed, cbor, task_receipt::Claim};
use std::{cmp::Reverse, io, io::Write, time::Duration};
use tokio::time::Instant;

/// The longest reply, which is a claim with the defaults in its job.
const REPLY_BYTES_MAX: usize = 128 << 10;
/// A question waits in buffers after it is sent. The slowest line takes so many bytes a second.
const RATE_MIN: u64 = 8 << 10;
/// A holder that only says that it is at work has stalled after this long.
const PROGRESS_WITHIN: Duration = Duration::from_secs(1800);

/// Why a holder has not answered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// In the holder's own words.
    #[error("{1}")]
    Explained(Refusal, String),
    #[error("cannot be reached: check that it is on, and that its daemon runs")]
    Lost,
    #[error("is denied or removed: see `pocketmesh deny list`")]
    Denied,
    #[error("gave a malformed answer")]
    Malformed,
    #[error("gave a wrong answer before: see `pocketmesh status`")]
    Refuted,
    #[error("is outside your fleet: see --no-fleet-only, and the setting `jobs.fleet_only`")]
    OutsideFleet,
}

impl Fault {
    /// Whether asking again in a moment may help.
    pub fn may_pass(&self) -> bool {
        *self == Self::Lost || self.refusal() == Some(Refusal::Full)
    }

    pub fn refusal(&self) -> Option<Refusal> {
        match self {
            Self::Refused(refusal) | Self::Explained(refusal, _) => Some(*refusal),
            _ => None,
        }
    }
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::PermissionDenied => Self::Denied,
            io::ErrorKind::InvalidData => Self::Malformed,
            _ => Self::Lost,
        }
    }
}

/// One holder's signed answer to a question.
pub struct Vote {
    pub standing: Standing,
    pub claim: Signed<Claim>,
    /// Empty if only the claim was asked for.
    pub output: String,
}

impl Vote {
    pub fn peer(&self) -> PeerId {
        self.claim.body.holder
    }

    /// All that the judge needs.
    pub fn counted(&self) -> answers::Vote {
        let program = self.claim.body.execution.as_ref().map(|ran| {
            let job = &ran.job;
            Hash::of(&cbor::encode(&(job.program, job.profile, &job.env)))
        });
        answers::Vote {
            voter: self.standing.voter(self.peer()),
            output: self.claim.body.output,
            program,
        }
    }
}

/// A holder's output so far.
pub struct Output {
    bytes: Vec<u8>,
    /// The number of the call, once the holder has accepted it.
    call: Option<u64>,
    /// How long the input may still be under way.
    upload: Duration,
    /// The longest output so far, and the best place with it.
    best: (usize, Reverse<u32>),
    advanced: Instant,
    heard: Instant,
}

/// The offers that make sense.
pub async fn offers(stream: &mut Framed) -> io::Result<Vec<Offer>> {
    stream.send(&Request::Offers).await?;
    let Reply::Offers(mut offers) = stream.receive_up_to(REPLY_BYTES_MAX).await? else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    offers.truncate(OFFERS_MAX);
    offers.retain(|offer| {
        Model::check_name(&offer.name).is_ok()
            && offer.model.kind != ModelKind::Classify
            && (1..=PARALLEL_MAX).contains(&offer.parallel)
            && (offer.price == 0 || offer.model.file().is_some())
    });
    Ok(offers)
}

/// What the holder's servers have said.
pub async fn facts(stream: &mut Framed) -> io::Result<Vec<(Hash, Facts)>> {
    stream.send(&Request::Facts).await?;
    match stream.receive_up_to(REPLY_BYTES_MAX).await? {
        Reply::Facts(facts) => Ok(facts),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// With a `call`, the question goes as that.
pub async fn ask(
    mut seat: Seat<'_>,
    model: &Identity,
    question: Question,
    call: Option<(Callee<'_>, Call)>,
    live: &Live,
) -> Result<Vote, Fault> {
    let (claim, output) = match call {
        Some((callee, call)) => {
            callee
                .call(seat.stream, call, &question.input, live)
                .await?
        }
        None => {
            seat.stream.send(&Request::Ask(question.clone())).await?;
            let mut output = Output::after(&question.input);
            (output.receive(&mut seat.stream, live).await?, output.bytes)
        }
    };
    let output = String::from_utf8(output).map_err(|_| Fault::Malformed)?;
    let is_signed = claim.body.holder == seat.peer && claim.is_by(seat.peer);
    let is_whole = types::Output::of(output.as_bytes()) == claim.body.output
        && lines::tokens(&question.input, &output).is_some();
    if !is_signed || !is_about(&claim.body, model, &question) || question.wants_output && !is_whole
    {
        return Err(Fault::Malformed);
    }
    Ok(Vote {
        standing: seat.standing,
        claim,
        output,
    })
}

impl Output {
    /// For a question whose `input` was sent just now.
    pub fn after(input: &str) -> Self {
        Self {
            bytes: Vec::new(),
            call: None,
            upload: Duration::from_secs(input.len() as u64 / RATE_MIN),
            best: (0, Reverse(u32::MAX)),
            advanced: Instant::now(),
            heard: Instant::now(),
        }
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// When the holder said something last.
    pub fn heard(&self) -> Instant {
        self.heard
    }

    /// The request for the rest of an accepted call.
    pub fn resumption(&self) -> Option<Request> {
        let offset = self.bytes.len() as u32;
        self.call.map(|call| Request::Resume { call, offset })
    }

    /// Reads one stream up to the claim.
    pub async fn receive(
        &mut self,
        stream: &mut Framed,
        live: &Live,
    ) -> Result<Signed<Claim>, Fault> {
        let activity = stream.activity().clone();
        let mut inflate = DeflateDecoder::new(Vec::new());
        while self.advanced.elapsed() < PROGRESS_WITHIN {
            let silence = SILENCE_MAX + std::mem::take(&mut self.upload);
            let reply = stream.receive_up_to(REPLY_BYTES_MAX);
            let reply = activity.unless_stalled(silence, reply).await??;
            self.heard = Instant::now();
            let place = match reply {
                Reply::Accepted(call) => {
                    self.call = Some(call);
                    continue;
                }
                Reply::Place(place) => place,
                Reply::Output(offset, bytes) => self.write(offset as usize, &bytes).map(|()| 0)?,
                // This bounds what it can inflate to.
                Reply::Deflated(bytes) if bytes.len() <= 2 * PIECE_BYTES => {
                    let inflated = inflate.write_all(&bytes).and_then(|()| inflate.flush());
                    inflated.map_err(|_| Fault::Malformed)?;
                    self.write(self.bytes.len(), &std::mem::take(inflate.get_mut()))?;
                    0
                }
                Reply::Done(claim) => return Ok(*claim),
                Reply::Refused(refusal) => return Err(refusal.into()),
                Reply::Explained(refusal, reason) => {
                    let reason = format!("{:.400}", reason.replace(char::is_control, " "));
                    return Err(Fault::Explained(refusal, reason));
                }
                Reply::Offers(_) | Reply::Facts(_) | Reply::Deflated(_) => {
                    return Err(Fault::Malformed);
                }
            };
            live.set_place(place);
            live.show(&self.bytes);
            let progress = (self.bytes.len(), Reverse(place));
            if progress > self.best {
                self.best = progress;
                self.advanced = Instant::now();
            }
        }
        Err(Refusal::Failed.into())
    }

    fn write(&mut self, offset: usize, bytes: &[u8]) -> Result<(), Fault> {
        if offset > self.bytes.len() || offset + bytes.len() > OUTPUT_BYTES_MAX {
            return Err(Fault::Malformed);
        }
        self.bytes.truncate(offset);
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }
}

/// Whether a claim is about this question. Otherwise its receipt would prove something else.
fn is_about(claim: &Claim, model: &Identity, question: &Question) -> bool {
    let is_replayable = match (&claim.execution, model.list_of_files()) {
        (None, None) => true,
        (Some(ran), Some(list)) => {
            ran.job.check().is_ok()
                && !ran.job.is_native()
                && ran.job.folder.is_none()
                && ran.job.files == types::Output::of(list.as_bytes())
                && ran.job.input_name.is_empty()
                && ran.job.args == question.args(model.kind)
                && ran.outcome.is_success()
                && ran.outcome.stdout == claim.output
        }
        _ => false,
    };
    is_replayable
        && claim.model == question.model
        && claim.input == BlobId::of(question.input.as_bytes())
        && claim.price <= question.price_max
}
