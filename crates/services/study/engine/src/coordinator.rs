//! A study at its researcher: its folder, the holders that wait, and the run of its rounds.

mod round;
mod seat;
mod spent;

use crate::{
    Host, Invitation,
    answer::{self, WorkError},
    folder::save,
    learner::{Learner, RoundError},
    link::Traffic,
    message::{Call, Channel, Hello, Purpose, SHORT_BYTES_MAX, STEP_TIMEOUT},
    network,
    noise::Csprng,
    program::Sandbox,
    report,
    table::Table,
    terms::{self, Terms, TermsError},
};
use parking_lot::Mutex;
use pocketmesh_io::{BoxStream, atomic_file, spawn_blocking};
use pocketmesh_types::{Hash, PeerId, StudyId, limits, study::StudyReport};
use round::Round;
use seat::Seats;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

const PLAN: &str = "plan.json";
const STATE: &str = "state.json";
/// An empty file, from `study run` on.
const STARTED: &str = "started";
/// Once `min_holders` are there, the first round waits this long for all. A later one waits that
/// long for as many as have just delivered.
const FIRST_GATHERING: Duration = Duration::from_secs(60);
const GATHERING: Duration = Duration::from_secs(3);
/// After so many rounds in a row whose work has failed, further ones would only spend budgets.
/// *Guess*.
const FAILED_ROUNDS_MAX: u32 = 3;

/// The part of a study's folder that never changes.
#[derive(Serialize, Deserialize)]
pub struct Plan {
    /// The exact JSON whose hash names the study.
    pub terms: String,
    pub invitation: Invitation,
    /// The researcher's own rows, on which each model is scored.
    pub test: Option<PathBuf>,
}

/// A study that this device coordinates. [`serve`] adds the holders that wait, and [`Study::run`]
/// takes them into rounds. Each change is on disk before the next step.
pub struct Study {
    /// In the form that the rounds have.
    pub terms: Terms,
    pub invitation: Invitation,
    plan: Plan,
    folder: PathBuf,
    learner: Mutex<Learner>,
    waiting: Mutex<BTreeMap<PeerId, Waiting>>,
    arrived: Notify,
    seats: Seats,
    progress: Mutex<Progress>,
}

/// A holder that waits for a round.
struct Waiting {
    /// The last round that it has answered.
    answered: u32,
    channel: Channel,
}

impl Plan {
    /// Gives a study its id and a new secret. Fails if holders would refuse the terms.
    pub fn new(terms: &Terms, test: Option<PathBuf>) -> Result<Self, TermsError> {
        let text = serde_json::to_string(terms)?;
        Terms::parse(&text)?;
        let invitation = Invitation {
            researcher: terms.researcher,
            study: terms::id_of(&text),
            secret: Hash(Csprng::from_os().bytes()),
            contacts: Vec::new(),
        };
        Ok(Self {
            terms: text,
            invitation,
            test,
        })
    }
}

/// What a study has done since the daemon started.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    pub is_running: bool,
    /// The holders of the round that is under way.
    pub working: BTreeSet<PeerId>,
    /// Of that round, or else of the last one.
    pub traffic: Option<Traffic>,
    /// The holders that have reported the end of their privacy budget, also before that start.
    pub spent: BTreeSet<PeerId>,
    /// Why the last run has stopped.
    pub trouble: Option<String>,
}

/// Why the rounds of a study have stopped, or wait.
#[derive(Debug, thiserror::Error)]
enum RunError {
    #[error("it cannot be saved ({0}): free some space")]
    Save(io::Error),
    #[error("it has stopped after {FAILED_ROUNDS_MAX} rounds without a sum, because {0}")]
    Repeated(RoundError),
    #[error(transparent)]
    Outdated(#[from] report::Outdated),
    #[error(transparent)]
    TestData(#[from] WorkError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}

/// Whether [`Study::create`] has completed in this folder.
pub fn is_study(folder: &Path) -> bool {
    folder.join(PLAN).exists()
}

/// Answers a stream, or keeps it for a round.
pub async fn serve(
    find: impl FnOnce(StudyId) -> Option<Arc<Study>>,
    from: PeerId,
    stream: BoxStream,
) -> io::Result<()> {
    let mut channel = Channel::new(stream);
    let hello: Hello = timeout(STEP_TIMEOUT, channel.receive(SHORT_BYTES_MAX)).await??;
    // By their hashes, so that the time tells nothing.
    let study = find(hello.study)
        .filter(|study| Hash::of(&study.invitation.secret.0) == Hash::of(&hello.secret.0));
    let call = match (study, hello.purpose) {
        (None, _) => Call::Over,
        // A study counts as over while its last round is still under way.
        (Some(study), Purpose::Resume { received }) => {
            let Some(unseated) = study.seats.resume(from, channel, received) else {
                return Ok(());
            };
            channel = unseated;
            Call::Over
        }
        (Some(study), _) if study.is_over() => Call::Over,
        (Some(study), Purpose::Terms) => Call::Terms(study.plan.terms.clone()),
        (Some(study), Purpose::Spent) => {
            study.mark_spent(from).await?;
            Call::Over
        }
        (Some(study), Purpose::Attend { answered }) => {
            if study.present().len() < 2 * limits::HOLDERS_MAX {
                study.unmark_spent(from).await?;
                let waiting = Waiting { answered, channel };
                study.waiting.lock().insert(from, waiting);
                study.arrived.notify_one();
                study.seats.on_waiting(from);
            }
            return Ok(());
        }
    };
    channel.conclude(&call).await
}

impl Study {
    /// Writes the folder of a new study. The plan comes last: a folder without it is no study yet.
    pub fn create(folder: &Path, plan: &Plan, learner: &Learner) -> io::Result<()> {
        // A removal may have been cut short.
        atomic_file::remove(&folder.join(STARTED))?;
        spent::clear(folder)?;
        save(folder, STATE, &serde_json::to_vec(learner)?)?;
        save(folder, PLAN, &serde_json::to_vec(plan)?)
    }

    /// Ends a study in one durable step, before the rest of its folder is deleted.
    pub fn withdraw(folder: &Path) -> io::Result<()> {
        atomic_file::remove(&folder.join(PLAN))
    }

    /// Reads a study from its folder. A damaged one fails, and never begins anew: that would pay
    /// for its rounds again.
    pub fn open(folder: PathBuf) -> io::Result<Self> {
        let plan: Plan = serde_json::from_slice(&fs::read(folder.join(PLAN))?)?;
        let mut terms = Terms::parse(&plan.terms).map_err(io::Error::other)?;
        let mut learner: Learner = serde_json::from_slice(&fs::read(folder.join(STATE))?)?;
        if !learner.fits(&terms) || terms::id_of(&plan.terms) != plan.invitation.study {
            return Err(io::ErrorKind::InvalidData.into());
        }
        if !terms.is_extended() && report::require_current(&learner).is_ok() {
            // The state of such a study may have been stored without them.
            learner.report.warnings = report::warnings(&terms, &learner);
        }
        if learner.is_basic {
            terms = terms.basic().ok_or(io::ErrorKind::InvalidData)?;
        }
        let progress = Progress {
            spent: spent::read(&folder),
            ..Progress::default()
        };
        Ok(Self {
            terms,
            invitation: plan.invitation.clone(),
            plan,
            folder,
            learner: learner.into(),
            waiting: Mutex::default(),
            arrived: Notify::new(),
            seats: Seats::default(),
            progress: progress.into(),
        })
    }

    pub fn learner(&self) -> Learner {
        self.learner.lock().clone()
    }

    pub fn report(&self) -> StudyReport {
        self.learner.lock().report.clone()
    }

    pub fn progress(&self) -> Progress {
        self.progress.lock().clone()
    }

    /// Whether the researcher has ever run it. It then resumes after a restart.
    pub fn is_started(&self) -> bool {
        self.folder.join(STARTED).exists()
    }

    /// The holders that wait or work.
    pub fn holders(&self) -> BTreeSet<PeerId> {
        self.present()
            .into_iter()
            .chain(self.progress().working)
            .collect()
    }

    fn begun(&self) -> u32 {
        self.learner.lock().report.rounds.len() as u32
    }

    /// Whether no further round can begin.
    pub fn is_over(&self) -> bool {
        self.begun() >= self.terms.rounds || self.terms.has_ended()
    }

    /// The holders that wait for the next round.
    fn present(&self) -> Vec<PeerId> {
        let begun = self.begun();
        let mut waiting = self.waiting.lock();
        waiting.retain(|_, holder| holder.answered <= begun && holder.channel.is_waiting());
        waiting.keys().copied().collect()
    }

    /// The rounds that are left. `None` if they run already.
    pub fn run(self: Arc<Self>, host: Arc<dyn Host>) -> Option<impl Future<Output = ()> + Send> {
        let was_running = std::mem::replace(&mut self.progress.lock().is_running, true);
        (!was_running).then_some(async move {
            self.progress.lock().trouble = None;
            let trouble = self
                .rounds(&*host)
                .await
                .err()
                .map(|error| error.to_string());
            // Those who come again hear that it is over.
            self.waiting.lock().clear();
            let mut progress = self.progress.lock();
            *progress = Progress {
                trouble,
                spent: std::mem::take(&mut progress.spent),
                ..Progress::default()
            };
        })
    }

    fn read_test_data(&self, sandbox: &dyn Sandbox) -> Result<Option<Table>, WorkError> {
        let Some(path) = self.plan.test.as_ref().filter(|_| !self.is_over()) else {
            return Ok(None);
        };
        let mut table = Table::read(path, &self.terms.columns, None)?;
        answer::prepare(&self.terms, &mut table, sandbox, &|| true)?;
        Ok(Some(table))
    }

    async fn rounds(self: &Arc<Self>, host: &dyn Host) -> Result<(), RunError> {
        if !self.is_over() {
            // A further round would spend the holders' budgets in vain.
            report::require_current(&self.learner.lock())?;
        }
        let this = Arc::clone(self);
        let sandbox = host.sandbox();
        let started = spawn_blocking(move || {
            save(&this.folder, STARTED, &[]).map_err(RunError::Save)?;
            this.read_test_data(&*sandbox).map_err(RunError::TestData)
        });
        let test = started.await??.map(Arc::new);
        let mut last = None;
        let mut failed_rounds = 0;
        while let Some(holders) = self.gather(host, last.as_ref()).await {
            self.progress.lock().working = holders.keys().copied().collect();
            let holders = holders
                .into_iter()
                .map(|(holder, waiting)| (holder, waiting.channel))
                .collect();
            let model = network::to_bytes(&self.learner.lock().request(&self.terms));
            if let Some(round) = Round::open(self, host, holders, self.begun() + 1, model).await {
                self.change(Learner::begin).await?;
                let (delivered, sums) = round.collect(host).await;
                let holders = last.insert(delivered).len();
                let number = self.begun();
                tracing::info!(study = %self.terms.name, number, holders, "a round has ended");
                let test = test.clone();
                let ended = self.change(move |learner, terms| {
                    learner.end(terms, holders, sums, test.as_deref())
                });
                let failure = ended.await?.filter(RoundError::is_of_work);
                failed_rounds = failure.as_ref().map_or(0, |_| failed_rounds + 1);
                if let Some(failure) = failure
                    && failed_rounds == FAILED_ROUNDS_MAX
                    && !self.is_over()
                {
                    return Err(RunError::Repeated(failure));
                }
            } else {
                sleep(GATHERING).await;
            }
            self.progress.lock().working.clear();
        }
        Ok(())
    }

    /// Changes the learner durably. It waits out a full disk, because the sums of a round cannot be
    /// asked for again.
    async fn change<T: Send + 'static>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut Learner, &Terms) -> T + Send + 'static,
    ) -> Result<T, RunError> {
        let this = Arc::clone(self);
        let mut learner = self.learner();
        let changed = spawn_blocking(move || {
            let outcome = change(&mut learner, &this.terms);
            serde_json::to_vec(&learner).map(|bytes| (learner, Arc::new(bytes), outcome))
        });
        let (learner, bytes, outcome) = changed.await??;
        loop {
            let folder = self.folder.clone();
            let bytes = Arc::clone(&bytes);
            let saved = spawn_blocking(move || save(&folder, STATE, &bytes)).await?;
            let Err(error) = saved else {
                self.progress.lock().trouble = None;
                *self.learner.lock() = learner;
                return Ok(outcome);
            };
            let trouble = RunError::Save(error).to_string();
            if self
                .progress
                .lock()
                .trouble
                .replace(trouble.clone())
                .is_none()
            {
                tracing::warn!(study = %self.terms.name, "{trouble}");
            }
            sleep(GATHERING).await;
        }
    }

    /// Waits for the holders of the next round: at most `holders`, which bounds the cost. Those of
    /// the last round keep their places. `None` if the study is over.
    async fn gather(
        &self,
        host: &dyn Host,
        last: Option<&BTreeSet<PeerId>>,
    ) -> Option<BTreeMap<PeerId, Waiting>> {
        let wait_max = if last.is_some() {
            GATHERING
        } else {
            FIRST_GATHERING
        };
        let mut enough_since = None;
        while !self.is_over() {
            self.waiting
                .lock()
                .retain(|&holder, _| !host.is_denied(holder));
            let mut present = self.present();
            let expected = last.map_or(
                self.terms
                    .holders
                    .saturating_sub(self.progress().spent.len()),
                BTreeSet::len,
            );
            enough_since = enough_since
                .or(Some(Instant::now()))
                .filter(|_| present.len() >= self.terms.min_holders);
            if enough_since
                .is_some_and(|since| present.len() >= expected || since.elapsed() >= wait_max)
            {
                present.sort_by_key(|holder| last.is_none_or(|last| !last.contains(holder)));
                let mut waiting = self.waiting.lock();
                return Some(
                    present
                        .into_iter()
                        .take(self.terms.holders)
                        .filter_map(|holder| waiting.remove_entry(&holder))
                        .collect(),
                );
            }
            let _ = timeout(Duration::from_secs(1), self.arrived.notified()).await;
        }
        None
    }
}
