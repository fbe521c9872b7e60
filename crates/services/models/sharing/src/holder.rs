//! Answers the questions of askers, within the owner's rules. specs/protocol/sharing.md §3.

mod calls;
mod grant;
mod sandbox;
mod usage;

use crate::message::{Call, FRAMING, Facts, OFFERS_MAX, Offer, Question, Refusal, Reply, Request};
use crate::progress::{Form, Progress, Reported};
use crate::queue::{Queue, Ticket};
use crate::{Delivery, Engine, Host, Server, ServerError, Share, lines};
use calls::Calls;
use futures::FutureExt;
use grant::{Grant, Runner};
use parking_lot::Mutex;
use pocketmesh_api::{Finding, earnings::Engagement};
use pocketmesh_io::{BoxStream, Framed};
use pocketmesh_models_api::reasons;
use pocketmesh_models_api::sharing::OwnShare;
use pocketmesh_types::{BlobId, Hash, Output, PeerId};
use pocketmesh_wire::{
    Key, Signed, Signer,
    task_receipt::{Claim, Execution},
};
use std::{collections::BTreeMap, io, path::Path, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};
use usage::Usage;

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
    calls: Calls,
    usage: Usage,
}

#[derive(Default)]
struct State {
    server_queue: Queue,
    tokens: u64,
    last_answer: Option<Instant>,
    /// Why the last question failed.
    failure: Option<String>,
    /// That of its server at the last question. Its owner may have restarted it with another.
    context: u32,
}

/// Why a question has no answer.
enum Trouble {
    Refused(Refusal),
    /// With words for an asker that can take them.
    Explained(Refusal, String),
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

    fn of_server(server: &Server, error: &ServerError) -> Self {
        let (refusal, reason) = server.explain(error);
        Self::Explained(refusal, reason)
    }

    fn refusal(&self) -> Refusal {
        match self {
            Self::Refused(refusal) | Self::Explained(refusal, _) => *refusal,
            Self::Failed { .. } => Refusal::Failed,
        }
    }
}

impl From<Refusal> for Trouble {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Holder {
    /// `folder` is that of the service. This blocks.
    pub fn new(host: Arc<dyn Host>, key: Arc<Key>, folder: &Path) -> Self {
        Self {
            host,
            key,
            policy: watch::Sender::default(),
            sandbox_queue: Queue::default(),
            states: Mutex::default(),
            calls: Calls::default(),
            usage: Usage::load(folder),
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
                state.context = 0;
            }
        }
        for name in before.keys().filter(|it| !policy.shares.contains_key(*it)) {
            self.usage.forget(name);
        }
        before != policy.shares
    }

    /// Serves one stream.
    pub async fn serve(&self, asker: PeerId, stream: BoxStream) -> io::Result<()> {
        let mut stream = Framed::new(stream, FRAMING);
        let mut request = stream.receive().await?;
        if request == Request::Offers {
            let offers = self.grants(asker).await.into_iter().map(|it| it.offer);
            stream.send(&Reply::Offers(offers.collect())).await?;
            request = stream.receive().await?;
        }
        match request {
            Request::Offers => Err(io::ErrorKind::InvalidData.into()),
            Request::Facts => {
                stream.send(&Reply::Facts(self.facts(asker).await)).await?;
                stream.close().await
            }
            Request::Ask(question) => self.on_ask(asker, stream, question).await,
            Request::Call(call) => self.on_call(asker, stream, call).await,
            Request::Resume { call, offset } => {
                self.calls.resume((asker, call), stream, offset).await
            }
        }
    }

    pub fn shares(&self) -> Vec<OwnShare> {
        let shares = self.policy.borrow().shares.clone();
        let view = |(name, share): (String, Share)| OwnShare {
            audience: share.audience.to_string(),
            server: share.server().map(|server| server.url.clone()),
            price: share.price(),
            requests: self.queue(&name, &share).entries().len() as u32,
            tokens: self.with_state(&name, |state| state.tokens),
            daily_limit: share.daily_limit,
            parallel: share.server().map(|server| server.parallel),
            max_tokens: share.server().map(|server| server.max_tokens),
            usage: self.usage.of(&name),
            failure: self.with_state(&name, |state| state.failure.clone()),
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
                let remedy = format!(
                    "`pocketmesh model share {name}` tries it again; `model unshare {name}` ends it"
                );
                Finding::new(reasons::SHARE_FAILING, text, &remedy)
            }));
            if share.server().is_some_and(|it| it.facts.is_none()) {
                let text = format!("nobody would notice if the model of `{name}` were replaced");
                let remedy = format!("repeat `pocketmesh model share {name}` once");
                let reason = reasons::SHARE_UNINSPECTED;
                problems.push(Finding::new(reason, text, &remedy));
            }
        }
        problems
    }

    async fn facts(&self, asker: PeerId) -> Vec<(Hash, Facts)> {
        let of_grant = |Grant { offer, runner, .. }| {
            let Runner::Server(server) = runner else {
                return None;
            };
            let mut facts = server.facts();
            if let context @ 1.. = self.with_state(&offer.name, |state| state.context) {
                facts.context = context;
            }
            Some((offer.model.id(), facts))
        };
        let grants = self.grants(asker).await.into_iter();
        grants.filter_map(of_grant).collect()
    }

    /// If the asker closes the stream, its question is cancelled.
    async fn on_ask(&self, asker: PeerId, mut stream: Framed, asked: Question) -> io::Result<()> {
        let progress = Progress::default();
        let work = self.answer(asker, &asked, None, &progress).map(Ok);
        let form = if asked.wants_output {
            Form::Plain
        } else {
            Form::Omitted
        };
        let reports = progress.report(&mut stream, form).map(|it| match it? {
            Reported::All => Ok(()),
            Reported::Cancelled => Err(io::Error::from(io::ErrorKind::BrokenPipe)),
        });
        match tokio::try_join!(work, reports)?.0 {
            Ok((claim, delivery)) => {
                stream.send(&Reply::Done(claim)).await?;
                self.host.on_served(delivery).await;
            }
            Err(trouble) => stream.send(&Reply::Refused(trouble.refusal())).await?,
        }
        stream.close().await
    }

    async fn on_call(&self, asker: PeerId, mut stream: Framed, call: Call) -> io::Result<()> {
        let runner = self.grant(asker, call.model).await.map(|it| it.runner);
        if !matches!(runner, Ok(Runner::Server(_))) {
            return calls::refuse(&call, stream, Refusal::NotShared).await;
        }
        let Some(mut input) = self.calls.read(&call, &mut stream).await? else {
            return calls::refuse(&call, stream, Refusal::Full).await;
        };
        let question = Question {
            model: call.model,
            input: std::mem::take(&mut input.text),
            defaults: call.defaults.clone(),
            price_max: 0,
            wants_output: true,
        };
        let progress = Progress::default();
        let work = async {
            match self.answer(asker, &question, Some(&call), &progress).await {
                Ok((claim, delivery)) => {
                    self.host.on_served(delivery).await;
                    Reply::Done(claim)
                }
                Err(Trouble::Explained(refusal, reason)) => Reply::Explained(refusal, reason),
                Err(trouble) => Reply::Refused(trouble.refusal()),
            }
        };
        let last = work.boxed().shared();
        // The engine goes on while the asker is away.
        let running = last.clone().then(|_| std::future::pending());
        tokio::select! {
            delivered = self.calls.deliver(asker, stream, &progress, last) => delivered,
            never = running => never,
        }
    }

    async fn answer(
        &self,
        asker: PeerId,
        question: &Question,
        call: Option<&Call>,
        progress: &Progress,
    ) -> Result<(Box<Signed<Claim>>, Delivery), Trouble> {
        let work = async {
            let grant = self.grant(asker, question.model).await?;
            grant.check_limit()?;
            let ticket = grant.enqueue(asker, question, call.and_then(|it| it.route))?;
            tokio::select! {
                refusal = self.forbidden(asker, question.model) => Err(refusal.into()),
                ran = self.run(asker, ticket, question, call, progress) => {
                    self.note(&grant.offer.name, &ran);
                    ran.map(|execution| (execution, grant.offer.price))
                }
            }
        };
        let answered = work.await;
        progress.finish();
        let (execution, price) = answered?;
        let output = progress.output();
        let tokens = lines::tokens(&question.input, &String::from_utf8_lossy(&output));
        let delivery = Delivery {
            peer: asker,
            model: question.model,
            tokens: tokens.unwrap_or(0),
            price,
        };
        let claim = Claim {
            holder: self.key.peer(),
            model: question.model,
            input: BlobId::of(question.input.as_bytes()),
            output: Output::of(&output),
            price,
            execution,
        };
        Ok((Signed::new(claim, &self.key).into(), delivery))
    }

    async fn run(
        &self,
        asker: PeerId,
        ticket: Ticket,
        question: &Question,
        call: Option<&Call>,
        progress: &Progress,
    ) -> Result<Option<Execution>, Trouble> {
        let parallel = self.grant(asker, question.model).await?.offer.parallel;
        let on_place = |place| progress.set_place(place);
        ticket.turn(parallel.into(), on_place).await;
        // Meanwhile, the asker's earlier questions may have used up its tokens.
        let grant = self.grant(asker, question.model).await?;
        grant.check_limit()?;
        let _counted = Counted {
            holder: self,
            grant: &grant,
            question,
            progress,
        };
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
                let name = &grant.offer.name;
                // A label keeps the id of a model that its owner has replaced.
                let agreed = call.and_then(|it| it.fingerprint);
                if agreed.is_some_and(|it| Some(it) != server.facts().fingerprint) {
                    return Err(Trouble::of_server(server, &ServerError::OtherModel));
                }
                let work = async {
                    let loaded = server.loaded().await?;
                    self.with_state(name, |state| state.context = loaded.context);
                    server.answer(&loaded, question, call, progress).await
                };
                work.await.map(|()| None).map_err(|error| {
                    self.note(name, &Err(Trouble::failed(&error)));
                    Trouble::of_server(server, &error)
                })
            }
        }
    }

    /// Keeps the result of an engine for the owner.
    fn note(&self, name: &str, ran: &Result<Option<Execution>, Trouble>) {
        self.with_state(name, |state| match ran {
            Ok(_) => {
                state.last_answer = Some(Instant::now());
                state.failure = None;
            }
            Err(Trouble::Failed { cause }) => {
                tracing::warn!(name, cause, "a shared model failed");
                state.failure = Some(cause.clone());
            }
            Err(Trouble::Refused(_) | Trouble::Explained(..)) => {}
        });
    }

    /// Ends when the owner no longer allows a question.
    async fn forbidden(&self, asker: PeerId, model: Hash) -> Refusal {
        let mut policies = self.policy.subscribe();
        loop {
            policies.changed().await.expect("this has the sender");
            match self.grant(asker, model).await {
                Ok(grant) if grant.permission == Permission::Paused => return Refusal::Paused,
                Ok(_) => {}
                Err(refusal) => return refusal,
            }
        }
    }

    async fn grant(&self, asker: PeerId, model: Hash) -> Result<Grant, Refusal> {
        let mut grants = self.grants(asker).await.into_iter();
        let grant = grants.find(|grant| grant.offer.model.id() == model);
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
            let person = standing.person(asker);
            let used = self.usage.tokens_today(&name, &person);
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
                person,
                reached_limit: share.daily_limit.filter(|&it| used >= it && !is_for_fleet),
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

/// Dropping it counts the tokens of a question, even of one that was cancelled.
struct Counted<'a> {
    holder: &'a Holder,
    grant: &'a Grant,
    question: &'a Question,
    progress: &'a Progress,
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        let tokens = self.progress.tokens(&self.question.input);
        let name = &self.grant.offer.name;
        if tokens > 0 && self.holder.policy.borrow().shares.contains_key(name) {
            self.holder.with_state(name, |state| state.tokens += tokens);
            self.holder.usage.add(name, &self.grant.person, tokens);
        }
    }
}
