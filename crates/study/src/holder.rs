//! A holder's part in one study. This file has all that leaves its device. specs/studies.md §3.

use crate::{
    Host, Invitation,
    answer::{self, Task, WorkError},
    masks::{self, Advertised},
    message::{
        Call, Channel, Hello, Purpose, SHORT_BYTES_MAX, STEP_TIMEOUT, timeout_for, transfer_max,
    },
    network,
    noise::Csprng,
    sum::Sum,
    table::Table,
    terms::{self, Aggregate, Terms, Work},
};
use pocketmesh_io::STALL_TIMEOUT;
use pocketmesh_types::{
    Bytes, DataId,
    study::{Denial, Rho, Spending},
};
use std::{fmt, io, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};

const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// After this long without a round, a holder opens a new stream: the old one may have died
/// unnoticed.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// How soon a round ends after its researcher is denied.
const DENIAL_POLL: Duration = Duration::from_secs(1);

/// A data set that the owner has registered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Data {
    pub id: DataId,
    pub path: PathBuf,
    /// The column that names persons. Without one, the noise protects each row.
    pub person: Option<String>,
    pub budget: Rho,
}

/// What the owner is shown. None of it is sent.
#[derive(Debug, Clone, Default)]
pub struct Status {
    pub stage: Stage,
    /// What went wrong last.
    pub trouble: Option<String>,
}

/// What a holder is doing for one study.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Stage {
    #[default]
    Reading,
    Paused,
    /// The consent stays, and holds again once the researcher is no longer denied.
    Denied,
    Unreached,
    Waiting,
    Answering(u32),
    Spent,
    Over,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reading => "reading the data",
            Self::Paused => "paused by your rules: see `pocketmesh status --why`",
            Self::Denied => "the researcher is denied: see `pocketmesh deny list`",
            Self::Unreached => "the researcher cannot be reached just now",
            Self::Waiting => "waiting for a round",
            Self::Answering(round) => return write!(f, "answering round {round}"),
            Self::Spent => "ended: the privacy budget of the data is spent",
            Self::Over => "over",
        })
    }
}

/// Why a round broke off at a holder. None of these depends on its data.
#[derive(Debug, thiserror::Error)]
enum AnswerError {
    #[error("the researcher was put on the deny list")]
    Denied,
    #[error(transparent)]
    Budget(#[from] Denial),
    #[error(transparent)]
    Breach(#[from] masks::Breach),
    #[error(transparent)]
    Stream(#[from] io::Error),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}

/// This device as a holder in one study.
pub struct Participant {
    pub host: Arc<dyn Host>,
    pub invitation: Invitation,
    pub terms: Arc<Terms>,
    /// A new budget holds from the next round on.
    pub data: watch::Receiver<Data>,
    pub status: watch::Sender<Status>,
}

async fn greet(host: &dyn Host, invitation: &Invitation, purpose: Purpose) -> io::Result<Channel> {
    if host.is_denied(invitation.researcher) {
        return Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            Stage::Denied.to_string(),
        ));
    }
    let greeting = async {
        let mut channel = Channel::new(host.open(invitation).await?);
        channel
            .send(&Hello {
                study: invitation.study,
                secret: invitation.secret,
                purpose,
            })
            .await
            .map(|()| channel)
    };
    timeout(STEP_TIMEOUT, greeting).await?
}

/// The very terms that an invitation names. `None` if the study is over.
pub async fn fetch_terms(host: &dyn Host, invitation: &Invitation) -> io::Result<Option<String>> {
    let mut channel = greet(host, invitation, Purpose::Terms).await?;
    let call = channel
        .wait_for(terms::BYTES_MAX + SHORT_BYTES_MAX, STALL_TIMEOUT)
        .await?;
    match call.ok_or(io::ErrorKind::TimedOut)? {
        Call::Terms(text) if terms::id_of(&text) == invitation.study => Ok(Some(text)),
        Call::Over => Ok(None),
        _ => Err(io::Error::other("it sends other terms")),
    }
}

/// Runs on another thread, and tells `work` when nobody waits for it any more.
async fn while_wanted<T: Send + 'static>(
    work: impl FnOnce(answer::IsWanted<'_>) -> Result<T, WorkError> + Send + 'static,
) -> Result<T, WorkError> {
    let wanted = Arc::new(());
    let weak = Arc::downgrade(&wanted);
    spawn_blocking(move || work(&|| weak.strong_count() > 0)).await?
}

impl Participant {
    fn enter(&self, stage: Stage) {
        tracing::debug!(study = %self.invitation.study.short(), ?stage, "taking part");
        self.status.send_modify(|status| status.stage = stage);
    }

    /// The text may quote private data, so it is not logged.
    fn note(&self, trouble: Option<String>) {
        self.status.send_modify(|status| status.trouble = trouble);
    }

    fn is_denied(&self) -> bool {
        self.host.is_denied(self.invitation.researcher)
    }

    fn check_admitted(&self) -> Result<(), AnswerError> {
        if self.is_denied() {
            return Err(AnswerError::Denied);
        }
        Ok(())
    }

    /// A holder that works does not read its stream, so it would not notice that this was cut.
    async fn until_denied(&self) {
        while !self.is_denied() {
            sleep(DENIAL_POLL).await;
        }
    }

    fn spending(&self, round: u32) -> Spending {
        let Invitation {
            researcher, study, ..
        } = self.invitation;
        let data = self.data.borrow();
        Spending {
            data: data.id,
            budget: data.budget,
            study,
            researcher,
            round,
            cost: self.terms.mechanism().cost,
        }
    }

    /// Answers rounds until the study is over or the budget is spent. Dropping the future ends that
    /// at once, also within a round.
    pub async fn run(self) {
        let data = self.data.borrow().id;
        let mut table = None;
        let mut backoff = RETRY_MIN;
        loop {
            let answered = self.host.last_round(data, self.invitation.study).await;
            if answered >= self.terms.rounds || self.terms.has_ended() {
                return self.enter(Stage::Over);
            }
            if self.host.may_spend(self.spending(answered + 1)).await == Err(Denial::Spent) {
                self.enter(Stage::Spent);
                // That depends on no row. The researcher may be off.
                if let Ok(mut channel) = greet(&*self.host, &self.invitation, Purpose::Spent).await
                {
                    let _ = timeout(STEP_TIMEOUT, channel.receive::<Call>(SHORT_BYTES_MAX)).await;
                }
                return;
            }
            if self.is_denied() {
                self.enter(Stage::Denied);
            } else if self.host.is_paused() {
                self.enter(Stage::Paused);
            } else if let Some(table) = &table {
                match self.attend(table, answered).await {
                    Ok(false) => return self.enter(Stage::Over),
                    Ok(true) => {
                        backoff = RETRY_MIN;
                        continue;
                    }
                    Err(_) if self.is_denied() => self.enter(Stage::Denied),
                    Err(error) => {
                        tracing::debug!(%error, "failed to attend a round");
                        self.enter(Stage::Unreached);
                    }
                }
            } else {
                let read = self.read().await;
                self.note(read.as_ref().err().map(WorkError::to_string));
                table = read.ok();
                if table.is_some() {
                    continue;
                }
            }
            sleep(backoff).await;
            // Slowly while the researcher is away, so that the pause is a small part of any outage.
            let is_unreached = self.status.borrow().stage == Stage::Unreached;
            backoff = RETRY_MAX.min(backoff + if is_unreached { backoff / 16 } else { backoff });
        }
    }

    async fn read(&self) -> Result<Arc<Table>, WorkError> {
        self.enter(Stage::Reading);
        let terms = Arc::clone(&self.terms);
        let data = self.data.borrow().clone();
        let sandbox = self.host.sandbox();
        while_wanted(move |is_wanted| {
            let mut table = Table::read(&data.path, &terms.columns, data.person.as_deref())?;
            answer::check_units(&terms, table.units.len())?;
            answer::prepare(&terms, &mut table, &*sandbox, is_wanted).map(|()| Arc::new(table))
        })
        .await
    }

    /// Waits for a round, and takes part. Returns whether the study goes on.
    async fn attend(&self, table: &Arc<Table>, answered: u32) -> io::Result<bool> {
        let terms = &self.terms;
        let len = terms.vector_len();
        let mut channel =
            greet(&*self.host, &self.invitation, Purpose::Attend { answered }).await?;
        self.enter(Stage::Waiting);
        let Some(call) = channel
            .wait_for(4 * len + SHORT_BYTES_MAX, WAIT_MAX)
            .await?
        else {
            return Ok(true);
        };
        let Call::Round { number, model } = call else {
            return Ok(false);
        };
        let is_allowed =
            self.host.may_spend(self.spending(number)).await.is_ok() && number <= terms.rounds;
        if !is_allowed || model.len() != 4 * len || terms.has_ended() || self.host.is_paused() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.enter(Stage::Answering(number));
        // This holder waits for the transfers of the others too, and cannot see their progress.
        let step_max = timeout_for(len) + transfer_max(len, terms.holders);
        let round = timeout(
            terms.round_time() + 8 * step_max,
            self.round(&mut channel, table, number, &model),
        );
        let ended = tokio::select! {
            biased;
            () = self.until_denied() => Err(AnswerError::Denied),
            ended = round => ended?,
        };
        if let Err(error) = ended {
            tracing::debug!(%error, round = number, "a round broke off");
            self.note(Some(format!("round {number} broke off: {error}")));
            sleep(RETRY_MIN).await;
        }
        Ok(true)
    }

    async fn round(
        &self,
        channel: &mut Channel,
        table: &Arc<Table>,
        number: u32,
        model: &[u8],
    ) -> Result<(), AnswerError> {
        let Invitation {
            researcher, study, ..
        } = self.invitation;
        let key = self.host.key();
        let mechanism = self.terms.mechanism();
        let _turn = self.host.take_turn().await;
        let advertised = Advertised::new(
            key,
            masks::context(study, number, model),
            &mut Csprng::from_os(),
        );
        channel.send(&advertised.advert).await?;
        let mut shared = None;
        if self.terms.aggregate == Aggregate::Masked {
            let adverts = channel.receive(SHORT_BYTES_MAX).await?;
            let (state, envelopes) =
                advertised.share(adverts, self.terms.min_holders, &mut Csprng::from_os())?;
            channel.send(&envelopes).await?;
            shared = Some(state);
        }
        let envelopes = channel.receive(SHORT_BYTES_MAX).await?;

        self.check_admitted()?;
        self.host.spend(self.spending(number)).await?;
        let is_foreign = matches!(self.terms.work, Work::Program(_));
        let seclusion = if is_foreign {
            Some(self.host.seclude().await)
        } else {
            None
        };
        // From here on, times depend on the data or on the noise.
        let deadline = Instant::now() + self.terms.round_time();
        let cover = spawn_blocking(move || {
            let mut cover = mechanism.noise(&mut Csprng::from_os());
            shared
                .map(|shared| shared.mask(&envelopes, &mut cover))
                .transpose()
                .map(|masked| (cover, masked))
        });
        let (mut answer, masked) = cover.await??;
        answer.add(&self.sum(table, network::from_bytes(model), deadline).await);
        let answer = Bytes(answer.to_bytes());
        if self.terms.epsilon.is_some() {
            sleep_until(deadline).await;
        }
        drop(seclusion);
        self.check_admitted()?;
        channel.send(&answer).await?;

        let survivors = channel.receive(SHORT_BYTES_MAX).await?;
        self.host.bill(study, researcher, self.terms.price).await;
        let Some(masked) = masked else {
            return Ok(());
        };
        let (confirmed, signature) = masked.confirm(key, survivors)?;
        channel.send(&signature).await?;
        let shares = confirmed.reveal(&channel.receive(SHORT_BYTES_MAX).await?)?;
        channel.send(&shares).await?;
        // A stream that is dropped may lose what is still on its way.
        channel.receive::<bool>(SHORT_BYTES_MAX).await?;
        Ok(())
    }

    /// It cannot fail, because silence would be an answer too. Without a result it is zeros.
    async fn sum(&self, table: &Arc<Table>, model: Vec<f32>, deadline: Instant) -> Sum {
        let terms = Arc::clone(&self.terms);
        let table = Arc::clone(table);
        let sandbox = self.host.sandbox();
        let work = while_wanted(move |is_wanted| {
            Task {
                terms: &terms,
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
                self.note(summed.failed.map(|(units, why)| {
                    format!(
                        "the program failed for {units} rows or persons, \
                         which count as zeros: {why}"
                    )
                }));
                summed.sum
            }
            Err(why) => {
                self.note(Some(format!("its last answer had none of the data: {why}")));
                self.terms.mechanism().zeros()
            }
        }
    }
}
