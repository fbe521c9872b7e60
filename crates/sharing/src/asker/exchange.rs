//! The asker's end of one stream. It believes nothing that it can verify.

use super::{live::Live, routing::Seat};
use crate::message::{
    Claim, Identity, OFFERS_MAX, OUTPUT_BYTES_MAX, Offer, Question, Refusal, Reply, Request,
    SILENCE_MAX,
};
use crate::{PARALLEL_MAX, Standing, lines};
use pocketmesh_api::{Model, ModelKind};
use pocketmesh_io::Framed;
use pocketmesh_types::{BlobId, Output, PeerId};
use pocketmesh_wire::Signed;
use std::{io, time::Duration};
use tokio::time::Instant;

/// The longest reply, which is a claim with the defaults in its job.
const REPLY_BYTES_MAX: usize = 128 << 10;
/// A question waits in buffers after it is sent. The slowest line takes so many bytes a second.
const RATE_MIN: u64 = 8 << 10;
/// A holder that only says that it is at work has stalled after this long.
const PROGRESS_WITHIN: Duration = Duration::from_secs(1800);

/// Why a holder has not answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    #[error(transparent)]
    Refused(#[from] Refusal),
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
    pub fn may_pass(self) -> bool {
        matches!(
            self,
            Self::Lost | Self::Refused(Refusal::Full | Refusal::Failed)
        )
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

    pub fn agrees_with(&self, other: &Self) -> bool {
        self.claim.body.output == other.claim.body.output
    }

    /// Whether both have run the same program in the same way. Holders of two releases may not.
    pub fn is_comparable_with(&self, other: &Self) -> bool {
        let [ours, theirs] = [self, other].map(|vote| {
            let job = &vote.claim.body.execution.as_ref()?.job;
            Some((job.program, job.profile, &job.env))
        });
        ours == theirs
    }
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

pub async fn ask(
    mut seat: Seat<'_>,
    model: &Identity,
    question: Question,
    live: &Live,
) -> Result<Vote, Fault> {
    seat.stream.send(&Request::Ask(question.clone())).await?;
    let upload = Duration::from_secs(question.input.len() as u64 / RATE_MIN);
    let (claim, output) = receive(&mut seat.stream, upload, live).await?;
    let output = String::from_utf8(output).map_err(|_| Fault::Malformed)?;
    let is_signed = claim.body.holder == seat.peer && claim.is_by(seat.peer);
    let is_whole = Output::of(output.as_bytes()) == claim.body.output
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

async fn receive(
    stream: &mut Framed,
    mut upload: Duration,
    live: &Live,
) -> Result<(Signed<Claim>, Vec<u8>), Fault> {
    let activity = stream.activity().clone();
    let mut output = Vec::new();
    let mut best = (0, std::cmp::Reverse(u32::MAX));
    let mut advanced = Instant::now();
    while advanced.elapsed() < PROGRESS_WITHIN {
        let silence = SILENCE_MAX + std::mem::take(&mut upload);
        let reply = stream.receive_up_to(REPLY_BYTES_MAX);
        let place = match activity.unless_stalled(silence, reply).await?? {
            Reply::Place(place) => place,
            Reply::Output(offset, bytes) => {
                let offset = offset as usize;
                if offset > output.len() || offset + bytes.len() > OUTPUT_BYTES_MAX {
                    return Err(Fault::Malformed);
                }
                output.truncate(offset);
                output.extend_from_slice(&bytes);
                0
            }
            Reply::Done(claim) => return Ok((*claim, output)),
            Reply::Refused(refusal) => return Err(refusal.into()),
            Reply::Offers(_) => return Err(Fault::Malformed),
        };
        live.set_place(place);
        live.show(&output);
        let progress = (output.len(), std::cmp::Reverse(place));
        if progress > best {
            best = progress;
            advanced = Instant::now();
        }
    }
    Err(Refusal::Failed.into())
}

/// Whether a claim is about this question. Otherwise its receipt would prove something else.
fn is_about(claim: &Claim, model: &Identity, question: &Question) -> bool {
    let is_replayable = match (&claim.execution, model.list_of_files()) {
        (None, None) => true,
        (Some(ran), Some(list)) => {
            ran.job.check().is_ok()
                && !ran.job.is_native()
                && ran.job.files == Output::of(list.as_bytes())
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
