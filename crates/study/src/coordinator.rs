//! A study at its researcher: its folder, the holders that wait, and the run of its rounds.

mod round;

use crate::{
    Host, Invitation, Pipe, answer, blocking,
    learner::Learner,
    line::{Call, Hello, Line, PATIENCE, Purpose, SHORT, patience_for},
    network,
    table::Table,
    terms::{self, Terms},
};
use parking_lot::Mutex;
use pocketmesh_types::{Hash, PeerId, StudyId, limits, study::StudyReport};
use round::Round;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Write},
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

/// What never changes.
#[derive(Serialize, Deserialize)]
pub struct Plan {
    pub terms: String,
    pub invitation: Invitation,
    /// The researcher's own rows, on which each model is scored.
    pub test: Option<PathBuf>,
}

pub struct Study {
    pub terms: Terms,
    pub invitation: Invitation,
    plan: Plan,
    folder: PathBuf,
    learner: Mutex<Learner>,
    /// Each with the last round that it has answered.
    waiting: Mutex<BTreeMap<PeerId, (u32, Line)>>,
    arrived: Notify,
    progress: Mutex<Progress>,
}

/// Since the daemon started.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    pub is_running: bool,
    /// The holders of the round that is under way.
    pub working: BTreeSet<PeerId>,
    pub spent: BTreeSet<PeerId>,
    /// Why the last run has stopped.
    pub trouble: Option<String>,
}

/// Replaces a file in one step, durably.
pub fn save(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(bytes)?;
    file.as_file().sync_data()?;
    file.persist(folder.join(name))?;
    File::open(folder)?.sync_all()
}

pub fn is_study(folder: &Path) -> bool {
    folder.join(PLAN).exists()
}

/// Answers a stream, or keeps it for the next round.
pub async fn serve(
    find: impl FnOnce(StudyId) -> Option<Arc<Study>>,
    from: PeerId,
    pipe: Box<dyn Pipe>,
) -> io::Result<()> {
    let mut line = Line(pipe);
    let hello: Hello = timeout(PATIENCE, line.receive(SHORT)).await??;
    // By their hashes, so that the time tells nothing.
    let study = find(hello.study)
        .filter(|it| Hash::of(&it.invitation.secret.0) == Hash::of(&hello.secret.0));
    let call = match (study.filter(|it| !it.is_over()), hello.purpose) {
        (None, _) => Call::Over,
        (Some(study), Purpose::Terms) => Call::Terms(study.plan.terms.clone()),
        (Some(study), Purpose::Spent) => {
            let spent = &mut study.progress.lock().spent;
            spent.extend((spent.len() < limits::HOLDERS_MAX).then_some(from));
            Call::Over
        }
        (Some(study), Purpose::Attend { answered }) => {
            if study.present().len() < 2 * limits::HOLDERS_MAX {
                study.waiting.lock().insert(from, (answered, line));
                study.progress.lock().spent.remove(&from);
                study.arrived.notify_one();
            }
            return Ok(());
        }
    };
    timeout(patience_for(terms::BYTES_MAX / 8), line.conclude(&call)).await?
}

impl Study {
    /// The plan comes last: a folder without it is no study yet.
    pub fn create(folder: &Path, plan: &Plan, learner: &Learner) -> io::Result<()> {
        // A removal may have been cut short.
        let _ = fs::remove_file(folder.join(STARTED));
        save(folder, STATE, &serde_json::to_vec(learner)?)?;
        save(folder, PLAN, &serde_json::to_vec(plan)?)
    }

    /// The folder is then no study any more.
    pub fn withdraw(folder: &Path) -> io::Result<()> {
        fs::remove_file(folder.join(PLAN))
    }

    pub fn open(folder: PathBuf) -> io::Result<Self> {
        let plan: Plan = serde_json::from_slice(&fs::read(folder.join(PLAN))?)?;
        let terms = Terms::parse(&plan.terms).map_err(io::Error::other)?;
        let learner: Learner = serde_json::from_slice(&fs::read(folder.join(STATE))?)?;
        if learner.model.len() != terms.vector_len()
            || terms::id_of(&plan.terms) != plan.invitation.study
        {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(Self {
            terms,
            invitation: plan.invitation.clone(),
            plan,
            folder,
            learner: learner.into(),
            waiting: Mutex::default(),
            arrived: Notify::new(),
            progress: Mutex::default(),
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

    pub fn is_started(&self) -> bool {
        self.folder.join(STARTED).exists()
    }

    /// Those that wait or work.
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
        waiting.retain(|_, (answered, line)| *answered <= begun && line.is_waiting());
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

    async fn rounds(self: &Arc<Self>, host: &dyn Host) -> io::Result<()> {
        let this = Arc::clone(self);
        let sandbox = host.sandbox();
        let read = move || {
            save(&this.folder, STARTED, &[])
                .map_err(|error| format!("it cannot be saved ({error}): free some space"))?;
            let mut test = this
                .plan
                .test
                .as_ref()
                .filter(|_| !this.is_over())
                .map(|it| Table::read(it, &this.terms.columns, None))
                .transpose()?;
            test.iter_mut()
                .try_for_each(|it| answer::prepare(&this.terms, it, &*sandbox, &|| true))
                .map(|()| test.map(Arc::new))
        };
        let test = blocking(read).await?.map_err(io::Error::other)?;
        let mut last = None;
        while let Some(holders) = self.gather(last.as_ref()).await {
            self.progress.lock().working = holders.keys().copied().collect();
            let model = network::to_bytes(&self.learner.lock().model);
            if let Some(round) = Round::open(self, holders, self.begun() + 1, model).await {
                self.change(Learner::begin).await?;
                let (delivered, sums) = round.collect(host).await;
                let holders = last.insert(delivered).len();
                let test = test.clone();
                self.change(move |learner, terms| {
                    learner.end(terms, holders, sums, test.as_deref())
                })
                .await?;
            } else {
                sleep(GATHERING).await;
            }
            self.progress.lock().working.clear();
        }
        Ok(())
    }

    /// Waits out a full disk: the sums of a round cannot be asked for again.
    async fn change(
        self: &Arc<Self>,
        change: impl FnOnce(&mut Learner, &Terms) + Send + 'static,
    ) -> io::Result<()> {
        let this = Arc::clone(self);
        let mut learner = self.learner();
        let changed = blocking(move || {
            change(&mut learner, &this.terms);
            serde_json::to_vec(&learner).map(|bytes| (learner, Arc::new(bytes)))
        });
        let (learner, bytes) = changed.await??;
        loop {
            let folder = self.folder.clone();
            let bytes = Arc::clone(&bytes);
            let saved = blocking(move || save(&folder, STATE, &bytes)).await?;
            self.progress.lock().trouble = saved
                .as_ref()
                .err()
                .map(|error| format!("it cannot be saved ({error}): free some space"));
            if saved.is_ok() {
                *self.learner.lock() = learner;
                return Ok(());
            }
            sleep(GATHERING).await;
        }
    }

    /// At most `holders`, which bounds the cost. Those of the last round keep their places.
    async fn gather(&self, last: Option<&BTreeSet<PeerId>>) -> Option<BTreeMap<PeerId, Line>> {
        let patience = if last.is_some() {
            GATHERING
        } else {
            FIRST_GATHERING
        };
        let mut enough_since = None;
        while !self.is_over() {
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
                .is_some_and(|since| present.len() >= expected || since.elapsed() >= patience)
            {
                present.sort_by_key(|it| last.is_none_or(|last| !last.contains(it)));
                let mut waiting = self.waiting.lock();
                return Some(
                    present
                        .into_iter()
                        .take(self.terms.holders)
                        .filter_map(|it| Some((it, waiting.remove(&it)?.1)))
                        .collect(),
                );
            }
            let _ = timeout(Duration::from_secs(1), self.arrived.notified()).await;
        }
        None
    }
}
