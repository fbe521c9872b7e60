//! Answers the questions of askers, within the owner's rules. specs/protocol/sharing.md §3.

mod progress;
mod sandbox;

use crate::message::{
    Claim, DEFAULTS_BYTES_MAX, Execution, FRAMING, INPUT_BYTES_MAX, Identity, OFFERS_MAX, Offer,
    Question, Refusal, Reply, Request, Weights,
};
use crate::queue::{Queue, Ticket};
use crate::{Delivery, Engine, Host, PARALLEL_MAX, Server, Share, lines};
use parking_lot::Mutex;
use pocketmesh_api::{Finding, Model, earnings::Engagement, reason, sharing::OwnShare};
use pocketmesh_io::{BoxStream, Framed};
use pocketmesh_types::{BlobId, Output, PeerId};
use pocketmesh_wire::{Key, Signed, Signer};
use progress::Progress;
use std::{collections::BTreeMap, io, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};

/// Each waiting question holds up to 1 MiB.
const QUEUE_LEN_MAX: usize = 64;
/// Ollama keeps an idle model for this long, and a runner for longer.
const WARM_FOR: Duration = Duration::from_secs(300);

/// What the owner allows just now.
#[derive(Clone, Default)]
pub struct Policy {
    pub shares: BTreeMap<String, Share>,
    pub sandbox: Permission,
    pub servers: Permission,
    /// The most memory of one task, in bytes.
    pub memory: u64,
    /// Whether the tasks of jobs take all cores, so that a question has to wait for one.
    pub are_cores_taken: bool,
}

/// What the owner's rules allow an engine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Permission {
    #[default]
    Paused,
    /// It completes its questions, and takes no others.
    Finishing,
    Open,
}

/// This device as the holder of models. It shares nothing before the first [`Self::enforce`].
pub struct Holder {
    host: Arc<dyn Host>,
    key: Arc<Key>,
    policy: watch::Sender<Policy>,
    /// All models of the sandbox take turns, because they share cores and memory.
    sandbox_queue: Queue,
    /// By the names of the shares.
    states: Mutex<BTreeMap<String, State>>,
}

#[derive(Default)]
struct State {
    server_queue: Queue,
    tokens: u64,
    last_answer: Option<Instant>,
    /// Why the last question failed.
    failure: Option<String>,
}

/// A share that one asker may use.
struct Grant {
    offer: Offer,
    runner: Runner,
    queue: Queue,
    permission: Permission,
    is_for_fleet: bool,
}

enum Runner {
    Sandbox(Model),
    Server(Server),
}

/// Why an engine has no answer.
enum Trouble {
    Refused(Refusal),
    /// Only the owner learns the cause.
    Failed {
        cause: String,
    },
}

impl Trouble {
    fn failed(cause: impl ToString) -> Self {
        let cause = cause.to_string();
        Self::Failed { cause }
    }
}

impl Holder {
    pub fn new(host: Arc<dyn Host>, key: Arc<Key>) -> Self {
        Self {
            host,
            key,
            policy: watch::Sender::default(),
            sandbox_queue: Queue::default(),
            states: Mutex::default(),
        }
    }

    /// Puts a policy in force, and ends the questions that it or the owner's lists forbid. Returns
    /// whether the shares have changed.
    pub fn enforce(&self, policy: Policy) -> bool {
        let before = self.policy.send_replace(policy.clone()).shares;
        let mut states = self.states.lock();
        states.retain(|name, _| policy.shares.contains_key(name));
        for (name, state) in states.iter_mut() {
            if before.get(name) != policy.shares.get(name) {
                state.failure = None;
            }
        }
        before != policy.shares
    }

    /// Serves one stream. If the asker closes it, its question is cancelled.
    pub async fn serve(&self, asker: PeerId, stream: BoxStream) -> io::Result<()> {
        let mut stream = Framed::new(stream, FRAMING);
        let mut request = stream.receive().await?;
        if request == Request::Offers {
            let offers = self.grants(asker).await.into_iter().map(|it| it.offer);
            stream.send(&Reply::Offers(offers.collect())).await?;
            request = stream.receive().await?;
        }
        let Request::Ask(question) = request else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        let progress = Progress::default();
        let work = async {
            let answer = self.answer(asker, &question, &progress).await;
            progress.finish();
            Ok(answer)
        };
        let reports = progress.report(&mut stream, question.wants_output);
        match tokio::try_join!(work, reports)?.0 {
            Ok((claim, delivery)) => {
                let claim = Signed::new(claim, &self.key);
                stream.send(&Reply::Done(Box::new(claim))).await?;
                self.host.on_served(delivery).await;
            }
            Err(refusal) => stream.send(&Reply::Refused(refusal)).await?,
        }
        stream.close().await
    }

    pub fn shares(&self) -> Vec<OwnShare> {
        let shares = self.policy.borrow().shares.clone();
        let view = |(name, share): (String, Share)| OwnShare {
            audience: share.audience.to_string(),
            server: share.server().map(|server| server.url.clone()),
            price: share.price(),
            requests: self.queue(&name, &share).entries().len() as u32,
            tokens: self.with_state(&name, |state| state.tokens),
            name,
        };
        shares.into_iter().map(view).collect()
    }

    /// The askers whose questions run or wait.
    pub fn engagements(&self) -> Vec<Engagement> {
        let mut entries = self.sandbox_queue.entries();
        for state in self.states.lock().values() {
            entries.extend(state.server_queue.entries());
        }
        entries.sort_by_key(|entry| (entry.peer, entry.since));
        entries.dedup_by_key(|entry| entry.peer);
        let engagements = entries.into_iter().map(|entry| Engagement {
            client: entry.peer,
            what: "answers of a shared model".into(),
            since: entry.since,
        });
        engagements.collect()
    }

    /// The shares that cannot answer.
    pub async fn problems(&self) -> Vec<Finding> {
        let shares = self.policy.borrow().shares.clone();
        let mut problems = Vec::new();
        for (name, share) in shares {
            let cause = match self.runner(&name, &share).await {
                Some(_) => self.with_state(&name, |state| state.failure.clone()),
                None => Some("this device no longer has its file".into()),
            };
            problems.extend(cause.map(|cause| {
                let text = format!("the shared model `{name}` cannot answer: {cause}");
                let remedy = format!("`pocketmesh model unshare {name}` ends the share");
                Finding::new(reason::sharing::SHARE_FAILING, text, &remedy)
            }));
        }
        problems
    }

    async fn answer(
        &self,
        asker: PeerId,
        question: &Question,
        progress: &Progress,
    ) -> Result<(Claim, Delivery), Refusal> {
        let grant = self.grant(asker, question).await?;
        let ticket = grant.enqueue(asker, question)?;
        let ran = tokio::select! {
            refusal = self.forbidden(asker, question) => return Err(refusal),
            ran = self.run(&grant, ticket, question, progress) => ran,
        };
        let Offer { name, price, .. } = grant.offer;
        let execution = ran.map_err(|trouble| self.refusal_for(&name, trouble))?;
        let output = progress.output();
        let tokens = lines::tokens(&question.input, &String::from_utf8_lossy(&output));
        let delivery = Delivery {
            peer: asker,
            model: question.model,
            tokens: tokens.unwrap_or(0),
            price,
        };
        self.with_state(&name, |state| {
            state.tokens += delivery.tokens;
            state.last_answer = Some(Instant::now());
            state.failure = None;
        });
        let claim = Claim {
            holder: self.key.peer(),
            model: question.model,
            input: BlobId::of(question.input.as_bytes()),
            output: Output::of(&output),
            price,
            execution,
        };
        Ok((claim, delivery))
    }

    async fn run(
        &self,
        grant: &Grant,
        ticket: Ticket,
        question: &Question,
        progress: &Progress,
    ) -> Result<Option<Execution>, Trouble> {
        let parallel = grant.offer.parallel.into();
        ticket.turn(parallel, |it| progress.set_place(it)).await;
        match &grant.runner {
            Runner::Sandbox(model) => {
                progress.set_place(self.policy.borrow().are_cores_taken.into());
                let sandbox = sandbox::Sandbox {
                    host: &*self.host,
                    memory: self.policy.borrow().memory,
                    is_for_fleet: grant.is_for_fleet,
                };
                sandbox.answer(model, question, progress).await.map(Some)
            }
            Runner::Server(server) => {
                progress.set_place(0);
                let write = |line: String| progress.add_line(&line);
                let answered = server.answer(question, &write).await;
                answered.map(|()| None).map_err(Trouble::failed)
            }
        }
    }

    fn refusal_for(&self, name: &str, trouble: Trouble) -> Refusal {
        match trouble {
            Trouble::Refused(refusal) => refusal,
            Trouble::Failed { cause } => {
                tracing::warn!(name, cause, "a shared model failed");
                self.with_state(name, |state| state.failure = Some(cause));
                Refusal::Failed
            }
        }
    }

    /// Ends when the owner no longer allows a question.
    async fn forbidden(&self, asker: PeerId, question: &Question) -> Refusal {
        let mut policies = self.policy.subscribe();
        loop {
            policies.changed().await.expect("this has the sender");
            match self.grant(asker, question).await {
                Ok(grant) if grant.permission == Permission::Paused => return Refusal::Paused,
                Ok(_) => {}
                Err(refusal) => return refusal,
            }
        }
    }

    async fn grant(&self, asker: PeerId, question: &Question) -> Result<Grant, Refusal> {
        let mut grants = self.grants(asker).await.into_iter();
        let grant = grants.find(|grant| grant.offer.model.id() == question.model);
        grant.ok_or(Refusal::NotShared)
    }

    /// An asker learns nothing of the other shares.
    async fn grants(&self, asker: PeerId) -> Vec<Grant> {
        let policy = self.policy.borrow().clone();
        let standing = self.host.standing(asker).await;
        let mut grants = Vec::new();
        for (name, share) in policy.shares.into_iter().take(OFFERS_MAX) {
            if !share.admits(asker, &standing) {
                continue;
            }
            let Some(runner) = self.runner(&name, &share).await else {
                continue;
            };
            let (permission, other_load) = match runner {
                Runner::Sandbox(_) => (policy.sandbox, policy.are_cores_taken.into()),
                Runner::Server(_) => (policy.servers, 0),
            };
            let queue = self.queue(&name, &share);
            let last_answer = self.with_state(&name, |state| state.last_answer);
            let is_for_fleet = standing.is_in_fleet;
            let offer = Offer {
                name,
                model: runner.identity(),
                price: if is_for_fleet { 0 } else { share.price() },
                parallel: share.parallel(),
                load: queue.entries().len() as u16 + other_load,
                is_warm: last_answer.is_some_and(|at| at.elapsed() < WARM_FOR),
                is_paused: permission != Permission::Open,
            };
            grants.push(Grant {
                offer,
                runner,
                queue,
                permission,
                is_for_fleet,
            });
        }
        grants
    }

    async fn runner(&self, name: &str, share: &Share) -> Option<Runner> {
        match &share.engine {
            Engine::Server(server) => Some(Runner::Server(server.clone())),
            Engine::Sandbox { file, .. } => {
                let mut models = self.host.models().await.ok()?.into_iter();
                let model = models.find(|it| it.name == name && it.blob == *file)?;
                model.lost.is_none().then_some(Runner::Sandbox(model))
            }
        }
    }

    fn queue(&self, name: &str, share: &Share) -> Queue {
        match share.engine {
            Engine::Sandbox { .. } => self.sandbox_queue.clone(),
            Engine::Server(_) => self.with_state(name, |state| state.server_queue.clone()),
        }
    }

    fn with_state<T>(&self, name: &str, act: impl FnOnce(&mut State) -> T) -> T {
        act(self.states.lock().entry(name.into()).or_default())
    }
}

impl Grant {
    fn enqueue(&self, asker: PeerId, question: &Question) -> Result<Ticket, Refusal> {
        let entries = self.queue.entries();
        let of_asker = entries.iter().filter(|it| it.peer == asker).count();
        let is_well_formed = question.input.len() <= INPUT_BYTES_MAX
            && question.defaults.as_ref().map_or(0, String::len) <= DEFAULTS_BYTES_MAX
            && (1..=self.offer.model.lines_max()).contains(&question.input.lines().count());
        if !is_well_formed {
            Err(Refusal::Malformed)
        } else if self.offer.is_paused {
            Err(Refusal::Paused)
        } else if self.offer.price > question.price_max {
            Err(Refusal::Price)
        } else if entries.len() >= QUEUE_LEN_MAX || of_asker >= PARALLEL_MAX.into() {
            Err(Refusal::Full)
        } else {
            Ok(self.queue.join(asker))
        }
    }
}

impl Runner {
    fn identity(&self) -> Identity {
        match self {
            Self::Sandbox(model) => Identity {
                kind: model.description.kind,
                weights: Weights::File(Output {
                    id: model.blob,
                    len: model.len,
                }),
                context: model.description.context,
                dimensions: model.description.dimensions,
            },
            Self::Server(server) => Identity {
                kind: server.kind,
                weights: Weights::Label(server.label),
                context: 0,
                dimensions: 0,
            },
        }
    }
}
