//! Finds shared models, and lets their holders answer. specs/protocol/sharing.md §4.

mod absence;
mod call;
mod catalogue;
mod choices;
mod exchange;
mod live;
mod receipts;
mod round;
mod routing;

pub use choices::Choices;
pub use receipts::Receipt;

use crate::Host;
use crate::message::{DEFAULTS_BYTES_MAX, INPUT_BYTES_MAX, Question, Refusal, input_bytes_max};
use catalogue::Catalogue;
use choices::Choice;
use futures::{FutureExt, StreamExt, future::OptionFuture, stream, stream::BoxStream};
use live::Live;
use pocketmesh_api::{Answer, Code, Failure, Finding};
use pocketmesh_models_api::sharing::{AnswerOf, AskShared, AskUpdate, ChooseShared, SharedModel};
use pocketmesh_types::{Hash, PeerId, answers::Judge};
use receipts::Receipts;
use round::Round;
use routing::Router;
use std::{collections::BTreeSet, path::Path, sync::Arc};
use tokio::sync::mpsc;

/// A batch has this many questions for each holder if it can, so that all end together. *Guess*.
const QUESTIONS_PER_HOLDER: usize = 4;
/// How far a batch runs ahead of its slowest answer, in questions.
const WINDOW: usize = 64;

/// This device as the user of other devices' models.
pub struct Asker {
    host: Arc<dyn Host>,
    judge: &'static dyn Judge,
    choices: Choices,
    catalogue: Catalogue,
    router: Router,
    receipts: Receipts,
}

/// The lines of a request that go to one holder together.
struct Part {
    /// The number of its first line.
    first: u64,
    question: Question,
}

impl Asker {
    /// `folder` is that of the service. It is created when a model is chosen.
    pub fn new(host: Arc<dyn Host>, judge: &'static dyn Judge, folder: &Path) -> Self {
        Self {
            choices: Choices::new(folder),
            catalogue: Catalogue::new(Arc::clone(&host)),
            router: Router::new(Arc::clone(&host), judge),
            receipts: Receipts::new(folder),
            host,
            judge,
        }
    }

    /// The chosen models, and those that were offered at the last search, or at a new one.
    pub async fn list(&self, searches: bool) -> Answer<Vec<SharedModel>> {
        // Damage must not keep the owner's own models from answering. `problems` names it.
        let chosen = async || self.choices.read().await.unwrap_or_default();
        if searches {
            let choices = chosen().await;
            let offering = self.catalogue.search(&choices).await;
            for &peer in choices.iter().flat_map(|it| it.holders.keys()) {
                if offering.contains(&peer) {
                    self.router.on_reached(peer);
                } else {
                    self.router.on_lost(peer);
                }
            }
            self.choices.renew(self.catalogue.renewal()).await;
        }
        self.catalogue.list(&chosen().await).await
    }

    /// Searches in the background, unless the last search is recent.
    pub fn renew_list(self: Arc<Self>) {
        if self.catalogue.take_renewal() {
            pocketmesh_io::spawn(async move { self.list(true).await });
        }
    }

    pub async fn choose(&self, request: ChooseShared) -> Answer<SharedModel> {
        let chosen = self.choices.read().await?;
        let choice = self.catalogue.choice(&request, &chosen).await?;
        self.choices.add(choice).await?;
        let mut models = self.list(false).await?.into_iter();
        let model = models.find(|model| model.id == request.id);
        model.ok_or_else(choices::not_chosen)
    }

    pub async fn forget(&self, model: Hash) -> Answer<()> {
        self.choices.remove(model).await
    }

    /// These devices read no further prompt until the owner chooses them again.
    pub async fn forget_holders(&self, devices: BTreeSet<PeerId>) {
        self.choices.remove_holders(devices).await;
    }

    pub async fn receipt(&self, answer: AnswerOf) -> Answer<Receipt> {
        self.receipts.find(answer).await
    }

    pub async fn problems(&self) -> Vec<Finding> {
        self.choices.problems().await
    }

    /// The holders that are being asked, or were a moment ago.
    pub fn partners(&self) -> Vec<PeerId> {
        self.router.partners()
    }

    pub fn is_searching(&self) -> bool {
        self.catalogue.is_searching()
    }

    /// Answers the lines in their order. Dropping the stream cancels all its questions.
    pub async fn ask(self: Arc<Self>, request: AskShared) -> Answer<BoxStream<'static, AskUpdate>> {
        let choice = self.choices.get(request.model).await?;
        let parts = split(&request, &choice)?;
        let parallel = choice.parallel();
        let (updates, mut received) = mpsc::channel(1);
        let work = async move {
            if let Err(error) = self.answer_all(request, parts, parallel, &updates).await {
                let _ = updates.send(AskUpdate::Failed { error }).await;
            }
        };
        let work = work.boxed().into_stream().flat_map(|()| stream::empty());
        let received = stream::poll_fn(move |context| received.poll_recv(context));
        Ok(stream::select(received, work).boxed())
    }

    async fn answer_all(
        self: Arc<Self>,
        request: AskShared,
        parts: Vec<Part>,
        parallel: usize,
        updates: &mpsc::Sender<AskUpdate>,
    ) -> Answer<()> {
        let request = Arc::new(request);
        let is_single = parts.len() == 1;
        let answer = move |part| {
            let this = Arc::clone(&self);
            let request = Arc::clone(&request);
            let updates = updates.clone();
            let shows_tokens =
                request.stream && request.lines.len() == 1 || request.route.is_some();
            let work = async move {
                let live = Live::new(shows_tokens);
                let answer = this.answer(&request, part, parallel, &live);
                let report = OptionFuture::from(is_single.then(|| live.report(&updates)));
                tokio::join!(answer.inspect(|_| live.end()), report).0
            };
            // In a task, so that a caller that stops reading blocks no queue. The handle cancels it.
            let (work, handle) = work.remote_handle();
            pocketmesh_io::spawn(work);
            handle
        };
        let mut answers = stream::iter(parts).map(answer).buffered(WINDOW).boxed();
        while let Some(answered) = answers.next().await {
            // The receiver is dropped only together with this future.
            let _ = updates.send(answered?).await;
        }
        Ok(())
    }

    async fn answer(
        &self,
        request: &AskShared,
        part: Part,
        parallel: usize,
        live: &Live,
    ) -> Answer<AskUpdate> {
        let ticket = self.router.enqueue(request);
        // One more question waits at each holder.
        ticket
            .turn(parallel, |place| live.set_place(place + 1))
            .await;
        // Meanwhile, the owner may have changed the choice, or a holder may have been refuted.
        let choice = self.choices.get(request.model).await?;
        check_route(request, &choice)?;
        let fleet_only = request.fleet_only == Some(true);
        let route = self.router.route(&choice, &part.question, fleet_only).await;
        for holder in self.catalogue.dearer(&choice) {
            route.note(holder, Refusal::Price.into());
        }
        let round = Round {
            judge: self.judge,
            server_route: request.route,
            route,
            choice: &choice,
            question: &part.question,
            receipts: &self.receipts,
            live,
        };
        let verdict = round.run().await?;
        for vote in verdict.refuted() {
            let proof = self.receipts.keep_disputed(round.receipt(vote)).await;
            self.choices.refute(request.model, vote.peer(), proof).await;
        }
        let receipt = round.receipt(verdict.answer());
        self.receipts.keep(request.job, part.first, receipt).await;
        for delivery in verdict.deliveries() {
            self.host.on_received(delivery).await;
        }
        Ok(verdict.into_update())
    }
}

/// Only a server takes a client's request. The sandbox would take it for a line.
fn check_route(request: &AskShared, choice: &Choice) -> Answer<()> {
    let Some(route) = request.route else {
        return Ok(());
    };
    let mut facts = choice.holders.values().map(|it| it.facts.as_ref());
    let has_route = facts.all(|it| it.is_some_and(|it| it.routes.contains(route.path())));
    if has_route && request.lines.len() == 1 {
        return Ok(());
    }
    let message = "send one line, for one of the `routes` of the shared model";
    Err(Failure::new(Code::Invalid, message))
}

fn split(request: &AskShared, choice: &Choice) -> Answer<Vec<Part>> {
    if request.lines.is_empty() {
        return Err(pocketmesh_api::Refusal::EmptyInput.into());
    }
    if request.defaults.as_ref().map_or(0, String::len) > DEFAULTS_BYTES_MAX {
        let message = "the options for all lines have more than 8 KiB: put them into the lines";
        return Err(Failure::new(Code::TooLarge, message));
    }
    let even = match choice.holders.len() {
        // A server is fastest with many texts at once, and no other host waits for a part.
        0 | 1 if choice.model.file().is_none() => request.lines.len(),
        holders => request.lines.len() / (QUESTIONS_PER_HOLDER * holders.max(1)),
    };
    let lines_max = even.clamp(1, choice.model.lines_max()) as u64;
    let mut parts: Vec<Part> = Vec::new();
    for (index, line) in (0..).zip(&request.lines) {
        let number = request.first.saturating_add(index);
        // In JSON, a line can end only between two tokens.
        let line = line.trim_end().replace(['\n', '\r'], " ") + "\n";
        if line.len() > input_bytes_max(request.route) {
            let message = format!(
                "a prompt or a text for a shared model has at most {} MiB: shorten it",
                input_bytes_max(request.route) >> 20
            );
            return Err(Failure::new(Code::TooLarge, message));
        }
        let has_room = |part: &&mut Part| {
            number - part.first < lines_max
                && part.question.input.len() + line.len() <= INPUT_BYTES_MAX
        };
        match parts.last_mut().filter(has_room) {
            Some(part) => part.question.input += &line,
            None => parts.push(Part {
                first: number,
                question: Question {
                    model: request.model,
                    input: line,
                    defaults: request.defaults.clone(),
                    price_max: 0,
                    wants_output: true,
                },
            }),
        }
    }
    Ok(parts)
}
