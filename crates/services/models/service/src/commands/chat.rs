//! `chat`: a conversation through the daemon's chat endpoint.

mod waiting;

use super::{infer, model::shared};
use crate::args::{Chat, RunOptions};
use futures::TryStreamExt;
use pocketmesh_api::config::LIST_SETTINGS;
use pocketmesh_api::status::GET_STATUS;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending::if_priced, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_jobs::{
    args::Privacy,
    run::{STAYS_WITHOUT_MESH, row},
    sources::Source,
};
use pocketmesh_models_api::{Model, ModelKind, Prompts, sharing::Target};
use pocketmesh_openai::{
    ChatChunk, ChatRequest, FinishReason, JobOptions, Message, Role, ThinkingSwitch,
};
use pocketmesh_text::Items;
use pocketmesh_types::{Price, text::quoted};
use serde_json::json;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

const HELP: &str = "Each line is a message. /clear forgets them all; /bye or Ctrl-D ends the chat.\n\
    Ctrl-C stops an answer, and the conversation goes on without that message.\n\
    /set think and /set nothink switch the thoughts of a model that has them.";

/// Answers one message, or each line of standard input.
pub async fn run(context: &Context, args: Chat) -> Outcome {
    pocketmesh_cli::background::offer(context).await?;
    let name = args.model.unwrap_or_default();
    let model = shared::target(context, &name, ModelKind::Generate).await?;
    let system = args.system.map(|text| Message::new(Role::System, text));
    // Decided once, so that the note below holds for the whole conversation.
    let fleet_only = match args.privacy.choice() {
        Some(choice) => choice,
        None => is_private(context).await?,
    };
    let is_of_server = matches!(&model, Target::Shared(it) if it.file.is_none());
    let temperature = args.temperature.or((!is_of_server).then_some(0.0));
    if temperature == Some(0.0) && (args.top_k.is_some() || args.top_p.or(args.min_p).is_some()) {
        context.note("note: without --temperature, the likeliest token is always taken");
    }
    let fresh = || (temperature != Some(0.0)).then(|| RandomState::new().hash_one(()) as u32);
    let seed = args.seed.or_else(fresh).unwrap_or(0);
    let request = ChatRequest {
        model: model.name().into(),
        messages: system.into_iter().collect(),
        max_tokens: args.max_tokens,
        top_k: args.top_k,
        top_p: args.top_p,
        min_p: args.min_p,
        thinking: ThinkingSwitch {
            think: args.think,
            ..ThinkingSwitch::default()
        },
        temperature,
        seed: Some(seed.into()),
        pocketmesh: JobOptions {
            mesh: args.mesh,
            fleet_only: Some(fleet_only),
            agreed: args.yes,
            max_price: args.max_price.map(Price),
            ..JobOptions::default()
        },
        ..ChatRequest::default()
    };
    // For a shared model, `model use` has said that.
    if matches!(model, Target::Own(_)) {
        let status = context.client().call(GET_STATUS, ()).await?;
        context.note(row("data", readers(request.pocketmesh, status.lacks_mesh)));
    }
    let mut conversation = Conversation {
        context,
        model,
        request,
        privacy: args.privacy,
    };
    match args.message {
        Some(message) => conversation.answer(message).await?,
        None => conversation.follow_input().await?,
    }
    Ok(Exit::Complete)
}

/// The daemon's setting `jobs.fleet_only`.
async fn is_private(context: &Context) -> Result<bool, Error> {
    let settings = context.client().call(LIST_SETTINGS, ()).await?.settings;
    let setting = settings.iter().find(|one| one.key == "jobs.fleet_only");
    Ok(setting.is_some_and(|setting| setting.value.as_deref() == Some("true")))
}

fn readers(options: JobOptions, lacks_mesh: bool) -> &'static str {
    if options.fleet_only == Some(true) {
        "stays on this device and its fleet"
    } else if options.mesh {
        "workers can read the whole conversation; see --fleet-only"
    } else if lacks_mesh {
        STAYS_WITHOUT_MESH
    } else {
        "if your devices are slow, workers help and read it; see --fleet-only"
    }
}

/// The next line of standard input that is not blank.
async fn next_message(lines: &Arc<Mutex<Items<io::Stdin>>>) -> Result<Option<String>, Error> {
    if io::stdin().is_terminal() {
        output::foreign_note(b"\n> ");
    }
    let mut lines = Arc::clone(lines).lock_owned().await;
    let line = spawn_blocking(move || lines.next().transpose()).await;
    let line = line.map_err(Error::failed)?.map_err(Error::usage)?;
    Ok(line.map(|item| item.text))
}

/// `None` if the person presses Ctrl-C first. Without a terminal, the signal ends the process.
async fn unless_interrupted<T>(work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        Ok(()) = tokio::signal::ctrl_c(), if io::stdin().is_terminal() => None,
        done = work => Some(done),
    }
}

/// An answer as it was streamed, and the chunk that says whether it is right.
struct Received {
    thoughts: String,
    text: String,
    last: ChatChunk,
}

struct Conversation<'a> {
    context: &'a Context,
    model: Target,
    /// It holds all turns so far, and only checked answers.
    request: ChatRequest,
    privacy: Privacy,
}

impl Conversation<'_> {
    /// Takes each line of standard input.
    async fn follow_input(&mut self) -> Result<(), Error> {
        if io::stdin().is_terminal() {
            let name = self.model.name();
            let greeting = format!("{name}; /bye ends the chat, and /help says more");
            self.context.note(row("model", greeting));
        }
        let lines = Arc::new(Mutex::new(infer::lines_of(&Source::Stdin, io::stdin())));
        loop {
            let Some(line) = unless_interrupted(next_message(&lines)).await else {
                output::foreign_note(b"\n");
                return Err(Error::interrupted("the chat has ended"));
            };
            let Some(line) = line?.filter(|it| it.trim() != "/bye") else {
                return Ok(());
            };
            let turns = self.request.messages.len();
            // Dropping the request closes its connection, which makes the daemon stop the work.
            match unless_interrupted(self.take(line)).await {
                Some(taken) => taken?,
                None => {
                    self.request.messages.truncate(turns);
                    output::note("\nstopped: this answer is unchecked, and left out of the chat");
                }
            }
        }
    }

    /// Obeys a line, or answers it.
    async fn take(&mut self, line: String) -> Result<(), Error> {
        let thinks = match &self.model {
            Target::Own(model) => model.description.generation.is_none_or(|it| it.thinks),
            Target::Shared(_) => true,
        };
        match line.trim() {
            "/help" | "/?" => output::note(HELP),
            "/clear" => self.request.messages.retain(|it| it.role == Role::System),
            "/set think" if !thinks => output::note("this model does not support thinking"),
            "/set think" => self.request.thinking.think = Some(true),
            "/set nothink" => self.request.thinking.think = Some(false),
            _ => self.answer(line).await?,
        }
        Ok(())
    }

    async fn answer(&mut self, message: String) -> Result<(), Error> {
        self.request
            .messages
            .push(Message::new(Role::User, message));
        if let Target::Own(model) = &self.model
            && self.context.verbose > 0
        {
            self.show_run(model).await?;
        }
        // A script could not take back a text that turns out to be wrong.
        let is_live = io::stdout().is_terminal() && !self.context.json;
        let began = Instant::now();
        let Received {
            thoughts,
            text,
            last,
        } = self.receive(is_live).await?;
        let is_corrected = last.pocketmesh.correction.is_some();
        let text = last.pocketmesh.correction.clone().unwrap_or(text);
        let thoughts = Some(thoughts).filter(|it| !it.is_empty() && !is_corrected);
        if self.context.json {
            output::json_line(&json!({
                "text": text,
                "thinking": thoughts,
                "finish_reason": finish_reason(&last),
                "usage": last.usage,
                "seed": self.request.seed,
                "job": last.pocketmesh.job,
                "checked": last.pocketmesh.checked,
                "shared": last.pocketmesh.shared,
            }))?;
        } else if is_live && !is_corrected {
            output::text("\n")?;
        } else {
            if is_live {
                output::text("\nWRONG: the text above has failed its check. The right answer is:")?;
            } else if let Some(thoughts) = thoughts {
                self.context.note(row("thought", one_line(thoughts.trim())));
            }
            output::in_memory(format!("{text}\n").as_bytes()).await?;
        }
        waiting::show_upload(self.context, last.pocketmesh.job).await;
        self.show_ending(&last, began.elapsed());
        self.request
            .messages
            .push(Message::new(Role::Assistant, text));
        Ok(())
    }

    async fn receive(&self, is_live: bool) -> Result<Received, Error> {
        let activity = Activity::new(self.context, &[]);
        activity.show_unlogged("waiting for an answer");
        let mut waiting = Some(activity);
        let mut chunks = pocketmesh_openai::chat(&self.context.client(), &self.request).await?;
        let shows_thoughts = is_live && !self.context.quiet;
        let mut thoughts = String::new();
        let mut text = String::new();
        let mut job = None;
        loop {
            let next = match waiting.as_ref().zip(job) {
                Some((activity, job)) => {
                    waiting::explain(self.context, activity, job, chunks.try_next()).await
                }
                None => chunks.try_next().await,
            };
            let chunk = match next {
                Ok(chunk) => chunk.expect("the client ends with a checked chunk or an error"),
                Err(error) => {
                    if waiting.is_none() {
                        output::text("\nUNCHECKED: the text above may be wrong.")?;
                    }
                    return Err(error.into());
                }
            };
            job = matches!(self.model, Target::Own(_)).then_some(chunk.pocketmesh.job);
            if let Some((activity, place)) = waiting.as_ref().zip(chunk.pocketmesh.queue) {
                activity.show(shared::waiting(place));
            }
            thoughts += chunk.thoughts();
            if shows_thoughts && !thoughts.is_empty() && text.is_empty() {
                if waiting.take().is_some() {
                    output::note("Thinking...");
                }
                output::foreign_note(chunk.thoughts().as_bytes());
                if !chunk.text().is_empty() {
                    output::foreign_note(b"\n...done thinking.\n\n");
                }
            }
            text += chunk.text();
            if is_live && !text.is_empty() {
                drop(waiting.take());
                output::in_memory(chunk.text().as_bytes()).await?;
            }
            if !chunk.pocketmesh.provisional {
                return Ok(Received {
                    thoughts,
                    text,
                    last: chunk,
                });
            }
        }
    }

    async fn show_run(&self, model: &Model) -> Result<(), Error> {
        let flags = [
            self.request.pocketmesh.mesh.then_some("--mesh"),
            self.privacy.fleet_only.then_some("--fleet-only"),
            self.privacy.no_fleet_only.then_some("--no-fleet-only"),
        ];
        let options = RunOptions(flags.into_iter().flatten().map(Into::into).collect());
        let line = self.request.line(&self.model).map_err(Error::usage)?;
        let mut prompts = Prompts::new(model, None);
        infer::measure(&self.context.client(), &mut prompts, &line).await;
        let words = infer::run_words(&prompts.plan(None), &["-".into()], &options, &[]);
        // The `echo` of some shells would read the backslashes in JSON.
        let pipe = format!("printf '%s\\n' {} | ", quoted(line.trim_end()));
        infer::show_run(self.context, &pipe, &words);
        Ok(())
    }

    fn show_ending(&self, last: &ChatChunk, took: Duration) {
        let tokens = last.usage.map_or(0, |usage| usage.completion_tokens);
        let mut done = format!(
            "{} in {}, job {}",
            quantity::count(tokens, "token"),
            quantity::span(took),
            last.pocketmesh.job.short()
        );
        if let Some(seed) = self
            .request
            .seed
            .filter(|_| self.request.temperature != Some(0.0))
        {
            done += &format!(", --seed {seed}");
        }
        if finish_reason(last) == Some(FinishReason::Length) {
            done += "; cut by --max-tokens or the context";
        }
        self.context.note(row("done", done));
        if let Some(basis) = &last.pocketmesh.shared {
            shared::show_basis(self.context, basis);
        }
        let Some(checked) = &last.pocketmesh.checked else {
            return;
        };
        self.context.note(row("checks", one_line(&checked.summary)));
        if let Some(receipts) = checked.receipts {
            let cost = quantity::nano_roughly(checked.cost);
            let cost = if_priced(format!("{cost} nano-credits; "));
            self.context
                .note(row("cost", format!("{cost}receipts in blob {receipts}")));
        }
    }
}

fn finish_reason(chunk: &ChatChunk) -> Option<FinishReason> {
    chunk.choices.first()?.finish_reason
}
