//! Answers a chat: in one piece, or token by token.

use super::{
    Daemon,
    job::{self, ANSWER_WITHIN, Draft, Item, Results},
    now,
    reply::{Answered, Chunk, Reply},
    shared::{self, Asking},
    work::{self, Work},
};
use crate::types::{
    ChatChunk, ChatCompletion, ChatRequest, Choice, CompletionDetails, Delta, DeltaChoice,
    FinishReason, Logprobs, Message, Provenance, Role, Thoughts, TokenLogprob, Usage,
    form::{CALL_START, ToolCall},
};

use futures::{StreamExt, stream, stream::BoxStream};
use pocketmesh_api::endpoint::{Endpoint, SUBMIT, Unparsed};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_models_api::{
    ModelKind,
    sharing::{AskUpdate, Target},
};
use pocketmesh_types::JobId;
use serde::Deserialize;
use tokio::sync::mpsc;

pub(crate) const COMPLETE_CHAT: Endpoint<Unparsed<ChatRequest>, Served> = Endpoint::post(
    "/v1/chat/completions",
    "Get the next message of a conversation",
)
.within(SUBMIT)
.waiting();

/// The line that `generate.wasm` writes for each token.
#[derive(Deserialize)]
struct Token {
    /// Tells this line from the last one, which has a text too.
    #[serde(rename = "token")]
    _number: u32,
    text: String,
    #[serde(default)]
    thinking: String,
}

/// The last line that `generate.wasm` writes.
#[derive(Deserialize)]
struct Generated {
    text: String,
    #[serde(default)]
    thinking: String,
    finish_reason: FinishReason,
    prompt_tokens: u32,
    completion_tokens: u32,
    thinking_tokens: Option<u64>,
    logprobs: Option<Vec<TokenLogprob>>,
    /// A holder's server has parsed its calls already.
    tool_calls: Option<Vec<ToolCall>>,
}

pub(super) async fn answer(daemon: &Daemon, request: ChatRequest) -> Answer<Completion> {
    let model = work::target(daemon, &request.model, ModelKind::Generate).await?;
    let stream = request.stream.unwrap_or_default();
    let job = start(daemon, &model, &request).await?;
    let head = Head {
        job: job.id(),
        task: 0,
        model: model.name().into(),
        created: now().as_secs(),
    };
    if !stream {
        let Results { items, provenance } = job.finish().await?;
        let mut answer = head.completion(&items).map_err(|it| with_code(it, None))?;
        answer.pocketmesh = Some(provenance);
        return Ok(Completion::Whole(Box::new(answer)));
    }
    let (chunks, mut receiver) = mpsc::channel(1);
    let include_usage = request.stream_options.unwrap_or_default().include_usage;
    let streamer = Streamer {
        head,
        include_usage,
        has_tools: request.tools.is_some_and(|tools| !tools.is_empty()),
        chunks,
    };
    let daemon = daemon.clone();
    tokio::spawn(async move {
        tokio::select! {
            // The caller has gone. This drops the job, and so stops it.
            () = streamer.chunks.closed() => {}
            ended = streamer.run(&daemon, job) => if let Err(failure) = ended {
                streamer.send(Err(failure)).await;
            }
        }
    });
    Ok(Completion::Streamed(
        stream::poll_fn(move |context| receiver.poll_recv(context)).boxed(),
    ))
}

async fn start(daemon: &Daemon, target: &Target, request: &ChatRequest) -> Answer<Work> {
    let stream = request.stream.unwrap_or_default();
    let line = request.line(target)?;
    let model = match target {
        Target::Own(model) => model,
        Target::Shared(model) => {
            let mut request = shared::request(model, vec![line], request.pocketmesh)?;
            request.stream = stream;
            let mut asking = Asking::start(daemon, request).await?;
            asking
                .check_start()
                .await
                .map_err(|it| with_code(it, None))?;
            return Ok(Work::Shared(Box::new(asking)));
        }
    };
    let prompts = job::measure(daemon, model, &line).await;
    if let Some(error) = prompts.refusal() {
        return Err(with_code(job::refusal(error), model.renewal()));
    }
    let draft = Draft {
        plan: prompts.plan(None),
        lines: vec![line],
        options: request.pocketmesh,
        deadline: ANSWER_WITHIN,
        stream,
    };
    draft.submit(daemon).await.map(Work::Job)
}

/// Gives the refusal of a long prompt the code that OpenAI's clients look for, and perhaps advice.
pub(super) fn with_code(mut failure: Failure, advice: Option<&str>) -> Failure {
    // The words of OpenAI and vLLM, of llama.cpp, and of Ollama.
    let signs = [
        "maximum context length",
        "available context size",
        "exceeds the context length",
    ];
    if signs.iter().any(|sign| failure.message.contains(sign)) {
        failure.code = Code::ContextLengthExceeded;
        failure
            .message
            .extend(advice.map(|it| format!(", or {it}")));
    }
    failure
}

/// The facts that an answer and each of its chunks repeat.
pub(super) struct Head {
    pub job: JobId,
    pub task: usize,
    pub model: String,
    pub created: u64,
}

impl Head {
    fn id(&self) -> String {
        format!("chatcmpl-{}-{}", self.job.short(), self.task)
    }

    /// Takes the whole answer from the results of the job.
    pub fn completion(&self, items: &[Item]) -> Answer<ChatCompletion> {
        let item = items
            .get(self.task)
            .ok_or_else(|| Failure::internal("a task is missing"))?;
        let line: Generated = item.decode()?;
        let mut message = Message::new(Role::Assistant, line.text);
        message.thoughts = Thoughts::new(&line.thinking);
        message.tool_calls = line.tool_calls;
        if line.finish_reason == FinishReason::ToolCalls && message.tool_calls.is_none() {
            let id = format!("call_{}_{}", self.job.short(), self.task);
            message.tool_calls = Some(vec![ToolCall::parse(
                id,
                &std::mem::take(&mut message.content),
            )?]);
        }
        Ok(ChatCompletion {
            id: self.id(),
            object: "chat.completion",
            created: self.created,
            model: self.model.clone(),
            choices: [Choice {
                index: 0,
                message,
                logprobs: line.logprobs.map(|content| Logprobs { content }),
                finish_reason: line.finish_reason,
            }],
            usage: Usage {
                completion_tokens_details: line
                    .thinking_tokens
                    .map(|reasoning_tokens| CompletionDetails { reasoning_tokens }),
                ..Usage::new(line.prompt_tokens.into(), line.completion_tokens.into())
            },
            pocketmesh: None,
        })
    }

    fn chunk(&self, role: Option<Role>, text: &str) -> ChatChunk {
        ChatChunk {
            id: self.id(),
            object: "chat.completion.chunk".into(),
            created: self.created,
            model: self.model.clone(),
            choices: vec![DeltaChoice {
                index: 0,
                delta: Delta {
                    role,
                    content: text.into(),
                    thoughts: Thoughts::default(),
                    tool_calls: None,
                },
                finish_reason: None,
                logprobs: None,
            }],
            usage: None,
            pocketmesh: Provenance::provisional(self.job),
        }
    }
}

/// What a caller has got of an answer.
#[derive(Default)]
struct Sent {
    thoughts: String,
    text: String,
}

/// Sends the chunks of one answer.
struct Streamer {
    head: Head,
    include_usage: bool,
    has_tools: bool,
    chunks: mpsc::Sender<Answer<ChatChunk>>,
}

impl Streamer {
    async fn run(&self, daemon: &Daemon, mut job: Work) -> Answer<()> {
        self.send(Ok(self.head.chunk(Some(Role::Assistant), "")))
            .await;
        let sent = self.send_tokens(job.progress(daemon).await).await;
        let Results { items, provenance } = job.finish().await?;
        let ChatCompletion {
            choices: [choice],
            usage,
            ..
        } = self
            .head
            .completion(&items)
            .map_err(|it| with_code(it, None))?;
        let mut last = self.head.chunk(None, "");
        last.usage = Some(usage);
        last.pocketmesh = provenance;
        let rest = choice.message.content.strip_prefix(&sent.text);
        let thoughts = choice.message.thoughts.text().strip_prefix(&sent.thoughts);
        let thoughts = thoughts.filter(|rest| rest.is_empty() || sent.text.is_empty());
        let Some((rest, thoughts)) = rest.zip(thoughts) else {
            // A client that knows nothing of corrections must not take the text for right. So it
            // gets no reason to finish, and an error.
            last.pocketmesh.correction = Some(choice.message.content);
            self.send(Ok(last)).await;
            let message = "the streamed text was wrong: the right one is in \
                           `pocketmesh.correction` of the last chunk";
            return Err(Failure::new(Code::Retracted, message));
        };
        last.choices[0].delta.content = rest.into();
        last.choices[0].delta.thoughts = Thoughts::new(thoughts);
        last.choices[0].delta.tool_calls = choice.message.tool_calls;
        last.choices[0].logprobs = choice.logprobs;
        last.choices[0].finish_reason = Some(choice.finish_reason);
        if self.include_usage {
            self.send(Ok(ChatChunk {
                usage: None,
                ..last.clone()
            }))
            .await;
            last.choices.clear();
        }
        self.send(Ok(last)).await;
        Ok(())
    }

    /// Sends provisional tokens until anything else comes, and returns their text. Nothing here is
    /// a failure, because only the final result counts.
    async fn send_tokens(&self, mut updates: BoxStream<'_, AskUpdate>) -> Sent {
        let mut sent = Sent::default();
        let mut held = String::new();
        while let Some(Token { text, thinking, .. }) = self.next_token(&mut updates).await {
            if !thinking.is_empty() {
                let mut chunk = self.head.chunk(None, "");
                chunk.choices[0].delta.thoughts = Thoughts::new(&thinking);
                self.send(Ok(chunk)).await;
                sent.thoughts += &thinking;
                if text.is_empty() {
                    continue;
                }
            }
            held += &text;
            // Nobody should act on a call before it is checked.
            let may_be_call = held.starts_with(CALL_START) || CALL_START.starts_with(&held);
            if !(self.has_tools && sent.text.is_empty() && may_be_call) {
                self.send(Ok(self.head.chunk(None, &held))).await;
                sent.text += &std::mem::take(&mut held);
            }
        }
        sent
    }

    /// Meanwhile, it sends each new place in a queue.
    async fn next_token(&self, updates: &mut BoxStream<'_, AskUpdate>) -> Option<Token> {
        loop {
            match updates.next().await? {
                AskUpdate::Token { line } => return serde_json::from_str(&line).ok(),
                AskUpdate::Queued { place } => {
                    let mut chunk = self.head.chunk(None, "");
                    chunk.pocketmesh.queue = Some(place);
                    self.send(Ok(chunk)).await;
                }
                AskUpdate::Answered { .. } | AskUpdate::Failed { .. } => return None,
            }
        }
    }

    async fn send(&self, chunk: Answer<ChatChunk>) {
        // If the caller has gone, the task ends at its next pause.
        let _ = self.chunks.send(chunk).await;
    }
}

pub(crate) type Served = Answered<ChatCompletion, ChatChunk>;
type Completion = Reply<ChatCompletion, ChatChunk>;

impl Chunk for ChatChunk {}
