//! A holder's part in one study. It waits for rounds, and decides whether to take part.
//! specs/protocol/studies.md §3.

mod budget;
mod round;
mod session;

use crate::{
    Host, Invitation,
    answer::{self, WorkError},
    folder::StudyFolder,
    link::Traffic,
    masks,
    message::{Call, Channel, Hello, Purpose, SHORT_BYTES_MAX, STEP_TIMEOUT},
    table::{self, Mapping, ReadError, Table},
    terms::{self, Terms},
};
use pocketmesh_io::{Activity, STALL_TIMEOUT, spawn_blocking};
use pocketmesh_types::{
    DataId, Hash,
    study::{Denial, Rho},
};
use round::Round;
use session::Session;
use std::{fmt, io, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
const REDIAL_MAX: Duration = Duration::from_secs(10);
/// After this long without a round, a holder opens a new stream: the old one may have died
/// unnoticed.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// How soon a round ends after its researcher is denied.
const DENIAL_POLL: Duration = Duration::from_secs(1);

/// The table that was read last, and the [`table::stamp`] of its files.
type Cache = Option<(Arc<Table>, Hash)>;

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
    /// Of the round that it answers or waits for.
    pub traffic: Option<Traffic>,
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

/// Why a round broke off at a holder. `Work` may quote private data, so it is never logged.
#[derive(Debug, thiserror::Error)]
enum AnswerError {
    #[error("the researcher was put on the deny list")]
    Denied,
    #[error("the researcher cannot be reached")]
    Unreached,
    #[error("the researcher has ended the study")]
    Ended,
    #[error("the researcher has sent an unexpected message")]
    Unexpected,
    #[error(transparent)]
    Work(#[from] WorkError),
    #[error(transparent)]
    Budget(#[from] Denial),
    #[error(transparent)]
    Breach(#[from] masks::Breach),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}

/// This device as a holder in one study.
pub struct Participant {
    pub host: Arc<dyn Host>,
    pub folder: StudyFolder,
    pub invitation: Invitation,
    pub terms: Arc<Terms>,
    pub mapping: Mapping,
    /// A new budget holds from the next round on. It also counts as changed when the overlaps have.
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

    fn show(&self, traffic: Option<Traffic>) {
        self.status.send_modify(|status| status.traffic = traffic);
    }

    /// Shows the bytes of the next round to the owner.
    fn measure(&self) -> Activity {
        let traffic = Traffic::new(self.terms.vector_len(), 1);
        self.show(Some(traffic.clone()));
        traffic.activity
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

    /// A denial cuts the stream, which a round would otherwise take for an outage.
    async fn until_denied(&self) {
        while !self.is_denied() {
            sleep(DENIAL_POLL).await;
        }
    }

    /// Answers rounds until the study is over, whenever the budget allows it. Dropping the future
    /// ends that at once, also within a round.
    pub async fn run(self) {
        let data = self.data.borrow().id;
        let mut table = None;
        self.finish_saved_round(&mut table).await;
        let mut backoff = RETRY_MIN;
        loop {
            let answered = self.host.last_round(data, self.invitation.study).await;
            if answered >= self.terms.rounds || self.terms.has_ended() {
                return self.enter(Stage::Over);
            }
            if self
                .wait_for_budget(answered + 1, &mut table)
                .await
                .is_err()
            {
                return;
            }
            if self.is_denied() {
                self.enter(Stage::Denied);
            } else if self.host.is_paused() {
                self.enter(Stage::Paused);
            } else if self.read(&mut table).await.is_ok() {
                let attended = self.attend(&mut table, answered).await;
                self.show(None);
                match attended {
                    Ok(false) => return self.enter(Stage::Over),
                    Ok(true) => {
                        backoff = RETRY_MIN;
                        continue;
                    }
                    Err(_) if self.is_denied() => self.enter(Stage::Denied),
                    // The owner has been told.
                    Err(AnswerError::Work(_)) => {}
                    Err(AnswerError::Budget(Denial::Spent)) => self.enter(Stage::Spent),
                    Err(error) => {
                        tracing::debug!(%error, "failed to attend a round");
                        self.enter(Stage::Unreached);
                    }
                }
            }
            sleep(backoff).await;
            // Slowly while the researcher is away, so that the pause is a small part of any outage.
            backoff = match self.status.borrow().stage {
                Stage::Unreached => REDIAL_MAX.min(backoff + backoff / 16),
                _ => RETRY_MAX.min(2 * backoff),
            };
        }
    }

    /// The table as its files are now.
    async fn read(&self, cache: &mut Cache) -> Result<Arc<Table>, WorkError> {
        let data = self.data.borrow().clone();
        let path = data.path.clone();
        let stamp = spawn_blocking(move || table::stamp(&path)).await?;
        match (&*cache, &stamp) {
            (Some((table, before)), Ok(now)) if before == now => return Ok(Arc::clone(table)),
            _ => *cache = None,
        }
        self.enter(Stage::Reading);
        let terms = Arc::clone(&self.terms);
        let mapping = self.mapping.clone();
        let folder = self.folder.clone();
        let sandbox = self.host.sandbox();
        let read = while_wanted(move |is_wanted| {
            let stamp = stamp?;
            let person = data.person.as_deref();
            let mut table = Table::read_mapped(&data.path, &terms.columns, person, &mapping)?;
            folder.people().record(&data)?;
            if table::stamp(&data.path)? != stamp {
                return Err(ReadError::Changing.into());
            }
            answer::check_units(&terms, &table, &table.units)?;
            answer::prepare(&terms, &mut table, &*sandbox, is_wanted)?;
            Ok((Arc::new(table), stamp))
        })
        .await;
        self.note(read.as_ref().err().map(WorkError::to_string));
        Ok(Arc::clone(&cache.insert(read?).0))
    }

    fn model_bytes(&self) -> usize {
        4 * self.terms.vector_len()
    }

    /// Goes on with the round that was under way when the daemon stopped, if there was one.
    async fn finish_saved_round(&self, cache: &mut Cache) {
        if let Some(mut session) = Session::restore(self, &self.measure()).await
            && let Ok(Call::Round { number, model }) =
                session.receive(self.model_bytes() + SHORT_BYTES_MAX).await
            && model.len() == self.model_bytes()
        {
            Round::new(self, session, number, model).run(cache).await;
        }
        self.show(None);
    }

    /// Waits for a round, and takes part. Returns whether the study goes on.
    async fn attend(&self, cache: &mut Cache, answered: u32) -> Result<bool, AnswerError> {
        let terms = &self.terms;
        let activity = self.measure();
        let mut session = Session::new(self, &activity);
        let purpose = Purpose::Attend { answered };
        session.begin(greet(&*self.host, &self.invitation, purpose).await?);
        self.enter(Stage::Waiting);
        let call = session.receive(self.model_bytes() + SHORT_BYTES_MAX);
        let Ok(call) = activity.unless_stalled(WAIT_MAX, call).await else {
            return Ok(true);
        };
        let Call::Round { number, model } = call? else {
            return Ok(false);
        };
        self.enter(Stage::Answering(number));
        session.take_turn().await?;
        // Rows may have been deleted while this holder has waited.
        session.during(self.read(cache)).await??;
        self.host.may_spend(self.spending(number).await?).await?;
        let fits = model.len() == self.model_bytes() && number <= terms.rounds;
        if !fits || terms.has_ended() || self.host.is_paused() {
            return Err(AnswerError::Unexpected);
        }
        Round::new(self, session, number, model).run(cache).await;
        Ok(true)
    }
}
