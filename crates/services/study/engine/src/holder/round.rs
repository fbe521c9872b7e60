//! A holder's steps of one round. This file has all that leaves its device.
//! specs/protocol/studies.md §3.

use super::{AnswerError, Cache, Participant, RETRY_MIN, Session, Stage, while_wanted};
use crate::{
    Invitation,
    answer::{Task, WorkError},
    link::ABSENCE_MAX,
    masks::{self, Advertised, ByHolder, Masked},
    message::{timeout_for, transfer_max},
    network,
    noise::Csprng,
    sum::Sum,
    table::Table,
    terms::{Aggregate, Terms, Work},
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::{Bytes, study::Denial};
use std::{pin::pin, sync::Arc};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// A round that this data had not answered when its session took the device's turn.
pub struct Round<'a> {
    participant: &'a Participant,
    session: Session<'a>,
    number: u32,
    model: Bytes,
    is_billed: bool,
}

impl<'a> Round<'a> {
    pub fn new(
        participant: &'a Participant,
        session: Session<'a>,
        number: u32,
        model: Bytes,
    ) -> Self {
        Self {
            participant,
            session,
            number,
            model,
            is_billed: false,
        }
    }

    /// Only the owner learns why it has failed. If the future is dropped, the session stays on disk.
    pub async fn run(mut self, cache: &mut Cache) {
        let Self {
            participant,
            number,
            ..
        } = self;
        let terms = &participant.terms;
        participant.enter(Stage::Answering(number));
        // This holder waits for the transfers, absences and repeated work of the others too.
        let step_max =
            timeout_for(terms.vector_len()) + transfer_max(terms.vector_len(), terms.holders);
        let time_max = 2 * terms.round_time() + 8 * step_max + 3 * ABSENCE_MAX;
        let ended = tokio::select! {
            biased;
            () = participant.until_denied() => Err(AnswerError::Denied),
            () = sleep(time_max) => Err(AnswerError::Unreached),
            ended = self.steps(cache) => ended,
        };
        // Perhaps only the acknowledgement was lost.
        self.bill().await;
        self.session.end().await;
        if let Err(error) = ended {
            tracing::debug!(round = number, "a round broke off");
            participant.note(Some(format!("round {number} broke off: {error}")));
            sleep(RETRY_MIN).await;
        }
    }

    async fn steps(&mut self, cache: &mut Cache) -> Result<(), AnswerError> {
        let participant = self.participant;
        let (mask, masked) = self.exchange_keys().await?;
        let answer = match self.session.answer().cloned() {
            Some(answer) => answer,
            None => {
                let work = answer(
                    participant,
                    &participant.terms,
                    cache,
                    self.number,
                    &self.model,
                    mask,
                );
                let mut work = pin!(work);
                let done = self.session.during(&mut work).await;
                if done.is_err() && matches!(participant.terms.work, Work::Program(_)) {
                    // A researcher must not end the seclusion while its program may still run.
                    work.await?;
                }
                done??
            }
        };
        participant.check_admitted()?;
        self.session.keep_answer(answer.clone());
        let survivors = self.session.reply(&answer).await?;
        self.bill().await;
        let Some(masked) = masked else {
            return Ok(());
        };
        let (confirmed, signature) = masked.confirm(participant.host.key(), survivors)?;
        let shares = confirmed.reveal(&self.session.reply(&signature).await?)?;
        match self.session.reply::<bool>(&shares).await {
            // Both say that the coordinator needs nothing more.
            Ok(_) | Err(AnswerError::Ended) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the sum of this holder's masks, which is zeros in a study without them.
    async fn exchange_keys(&mut self) -> Result<(Sum, Option<Masked>), AnswerError> {
        let Participant {
            host,
            invitation,
            terms,
            ..
        } = self.participant;
        let mut mask = terms.mechanism().zeros();
        let mut rng = self.session.rng();
        let context = masks::context(invitation.study, self.number, &self.model);
        let advertised = Advertised::new(host.key(), context, &mut rng);
        if terms.aggregate != Aggregate::Masked {
            self.session.reply::<ByHolder>(&advertised.advert).await?;
            return Ok((mask, None));
        }
        let adverts = self.session.reply(&advertised.advert).await?;
        let (shared, ours) = advertised.share(adverts, terms.min_holders, &mut rng)?;
        let theirs = self.session.reply(&ours).await?;
        spawn_blocking(move || {
            let masked = shared.mask(&theirs, &mut mask)?;
            Ok((mask, Some(masked)))
        })
        .await?
    }

    /// Bills once, if an answer may have left.
    async fn bill(&mut self) {
        let Participant {
            host,
            invitation,
            terms,
            ..
        } = self.participant;
        let Invitation {
            study, researcher, ..
        } = *invitation;
        if self.session.answer().is_some() && !self.is_billed {
            host.bill(study, researcher, terms.price).await;
            self.is_billed = true;
        }
    }
}

/// Spends the round's cost, and adds the rows and the noise to `mask`.
async fn answer(
    participant: &Participant,
    terms: &Arc<Terms>,
    cache: &mut Cache,
    number: u32,
    model: &[u8],
    mask: Sum,
) -> Result<Bytes, AnswerError> {
    let host = &participant.host;
    let table = match cache {
        Some((table, _)) => Arc::clone(table),
        None => participant.read(cache).await?,
    };
    participant.enter(Stage::Answering(number));
    participant.check_admitted()?;
    let spending = participant.spending(number).await?;
    match host.spend(spending).await {
        // This very session has spent it before a restart, and has sent no answer for it.
        Err(Denial::Answered) if host.last_round(spending.data, spending.study).await == number => {
        }
        verdict => verdict?,
    }
    let _seclusion = match terms.work {
        Work::Program(_) => Some(host.seclude().await),
        _ => None,
    };
    // From here on, times depend on the data or on the noise.
    let deadline = Instant::now() + terms.round_time();
    let mechanism = terms.mechanism();
    let mut answer = spawn_blocking(move || mechanism.noise(&mut Csprng::from_os())).await?;
    answer.add(&mask);
    answer.add(
        &sum(
            participant,
            terms,
            table,
            network::from_bytes(model),
            deadline,
        )
        .await,
    );
    let answer = Bytes(answer.to_bytes());
    if terms.epsilon.is_some() {
        sleep_until(deadline).await;
    }
    Ok(answer)
}

/// It cannot fail, because silence would be an answer too. Without a result it has no
/// rows, and says so under its mask.
async fn sum(
    participant: &Participant,
    terms: &Arc<Terms>,
    table: Arc<Table>,
    model: Vec<f32>,
    deadline: Instant,
) -> Sum {
    let form = Arc::clone(terms);
    let sandbox = participant.host.sandbox();
    let work = while_wanted(move |is_wanted| {
        Task {
            terms: &form,
            table: &table,
            units: &table.units,
            model: &model,
            is_wanted,
        }
        .run(&*sandbox, &mut Csprng::from_os())
    });
    match timeout_at(deadline, work)
        .await
        .unwrap_or(Err(WorkError::TimedOut))
    {
        Ok(summed) => {
            participant.note(summed.failed.map(|(units, why)| {
                format!("the program failed for {units} rows or persons: {why}")
            }));
            summed.sum
        }
        Err(why) => {
            participant.note(Some(format!("its last round has failed: {why}")));
            terms.mechanism().unfinished()
        }
    }
}
