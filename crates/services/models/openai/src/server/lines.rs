//! Turns the lines of a batch's input file into tasks, and their results into lines again.

use super::{chat::Head, embeddings, job::Item};
use crate::types::batch::{Endpoint, RequestCounts};
use crate::types::embedding::{EmbeddingRequest, Encoding};
use crate::types::{ChatRequest, JobOptions, invalid};
use pocketmesh_api::{Answer, Failure};
use pocketmesh_models_api::sharing::Target;
use serde::{Deserialize, Serialize, de::DeserializeOwned, de::IgnoredAny};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The most conversations or texts of one batch. A report must list all tasks of its job.
const TASKS_MAX: usize = 10_000;

#[derive(Deserialize)]
struct Line<T> {
    custom_id: String,
    url: Endpoint,
    body: T,
}

impl<T: DeserializeOwned> Line<T> {
    fn parse(line: &[u8]) -> Answer<Self> {
        serde_json::from_slice(line).map_err(|error| {
            // An array of requests, or one that is spread over several lines.
            if error.is_eof() || !line.trim_ascii_start().starts_with(b"{") {
                return invalid("write each request as one whole JSON object on a line of its own");
            }
            // The parser has seen only this line, and calls it the first.
            let why = error
                .to_string()
                .replace(" at line 1 column ", " at column ");
            Failure::malformed("request", why)
        })
    }
}

/// The part of a request that its answer needs. The input file may be deleted by then.
#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    custom_id: String,
    tasks: usize,
    /// `None` for a chat.
    encoding: Option<Encoding>,
}

enum Task {
    /// With the number of its line. Its input depends on the model, which is found later.
    Chat(u64, Box<ChatRequest>),
    Text(String),
}

/// The contents of an input file.
#[derive(Default)]
pub(super) struct Requests {
    /// `None` if there are no requests.
    pub model: Option<String>,
    pub entries: Vec<Entry>,
    tasks: Vec<Task>,
    /// The lengths of vectors for which any request asks.
    pub dimensions: BTreeSet<u32>,
    ids: BTreeSet<String>,
}

impl Requests {
    /// Fails at the first line that is wrong, and names it.
    pub fn parse(file: &[u8], endpoint: Endpoint) -> Answer<Self> {
        let text = pocketmesh_text::clean(file)
            .map_err(|fault| invalid(format!("cannot read the input file: {fault}")))?;
        let mut requests = Self::default();
        for (number, line) in (1..).zip(text.lines()) {
            if !line.trim().is_empty() {
                let added = requests.add(number, line.as_bytes(), endpoint);
                added.map_err(|failure| in_line(number, &failure))?;
            }
        }
        Ok(requests)
    }

    /// The input of each task.
    pub fn inputs(&self, model: &Target) -> Answer<Vec<String>> {
        let inputs = self.tasks.iter().map(|task| match task {
            Task::Chat(number, chat) => chat.line(model).map_err(|it| in_line(*number, &it)),
            Task::Text(line) => Ok(line.clone()),
        });
        inputs.collect()
    }

    fn add(&mut self, number: u64, line: &[u8], endpoint: Endpoint) -> Answer<()> {
        let Line {
            custom_id,
            url,
            body: IgnoredAny,
        } = Line::parse(line)?;
        if url != endpoint {
            return Err(invalid("`url` must be the batch's endpoint"));
        }
        if !self.ids.insert(custom_id.clone()) {
            return Err(invalid("an earlier line has the same `custom_id`"));
        }
        let (tasks, encoding) = match endpoint {
            Endpoint::Chat => {
                let body: ChatRequest = Line::parse(line)?.body;
                self.check_same_job(&body.model, body.pocketmesh)?;
                (vec![Task::Chat(number, Box::new(body))], None)
            }
            Endpoint::Embeddings => {
                let body: EmbeddingRequest = Line::parse(line)?.body;
                self.dimensions.extend(body.dimensions);
                self.check_same_job(&body.model, body.pocketmesh)?;
                (
                    body.lines()?.into_iter().map(Task::Text).collect(),
                    Some(body.encoding_format.unwrap_or_default()),
                )
            }
        };
        self.entries.push(Entry {
            custom_id,
            tasks: tasks.len(),
            encoding,
        });
        self.tasks.extend(tasks);
        if self.tasks.len() > TASKS_MAX {
            return Err(invalid(format!(
                "a batch has at most {TASKS_MAX} chats or texts"
            )));
        }
        Ok(())
    }

    fn check_same_job(&mut self, model: &str, options: JobOptions) -> Answer<()> {
        if self.model.get_or_insert_with(|| model.into()) != model {
            return Err(invalid("all requests of a batch must name the same model"));
        }
        // Ignoring these could show strangers a request that was meant for the fleet.
        if options != JobOptions::default() && options != JobOptions::plain() {
            return Err(invalid(
                "give `pocketmesh` when you create the batch, not in a line",
            ));
        }
        Ok(())
    }
}

fn in_line(number: u64, failure: &Failure) -> Failure {
    invalid(format!("line {number}: {failure}"))
}

/// The contents of a batch's two output files.
#[derive(Default)]
pub(super) struct Responses {
    pub output: String,
    pub errors: String,
    pub counts: RequestCounts,
}

impl Responses {
    /// Writes a line for each request. `head` is that of the first one.
    pub fn new(mut head: Head, entries: &[Entry], items: &[Item]) -> Self {
        let mut all = Self::default();
        for entry in entries {
            let id = format!("batch_req_{}_{}", head.job.short(), head.task);
            let mut line =
                json!({ "id": id, "custom_id": entry.custom_id, "response": null, "error": null });
            match body(&head, entry, items) {
                Ok(body) => {
                    line["response"] =
                        json!({ "status_code": 200, "request_id": id, "body": body });
                    all.output += &format!("{line}\n");
                    all.counts.completed += 1;
                }
                Err(failure) => {
                    line["error"] = json!(failure);
                    all.errors += &format!("{line}\n");
                    all.counts.failed += 1;
                }
            }
            all.counts.total += 1;
            head.task += entry.tasks;
        }
        all
    }
}

fn body(head: &Head, entry: &Entry, items: &[Item]) -> Answer<Value> {
    let Some(encoding) = entry.encoding else {
        return Ok(json!(head.completion(items)?));
    };
    let items = items.get(head.task..head.task + entry.tasks);
    let items = items.ok_or_else(|| Failure::internal("a task is missing"))?;
    let vectors = embeddings::collect(head.model.clone(), items, encoding)?;
    embeddings::require_whole(&vectors)?;
    Ok(json!(vectors))
}
