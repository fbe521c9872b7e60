//! The requests for batches.
//!
//! A batch is one job. Nothing watches it: the first request that finds the job ended writes the
//! output files. So a restart has nothing to resume but the job itself. Only a batch of a shared
//! model needs a task here.

mod runs;

pub(super) use runs::Runs;

use super::{
    Daemon, Id, List,
    chat::Head,
    files,
    form::FileForm,
    in_background,
    job::{self, Draft, Pending, Results},
    lines::{Entry, Requests, Responses},
    now, seconds, shared,
    stored::{self, Page, Stored},
    work,
};
use crate::types::batch::{
    Batch, BatchErrors, BatchFile, BatchStatus, CreateBatch, Endpoint as Kind, RequestCounts,
};
use crate::types::{JobOptions, Provenance, invalid};
use pocketmesh_api::endpoint::{Endpoint, Json, Path, Query};
use pocketmesh_api::job::{DESCRIBE_JOB, STOP_JOB, StopJob};
use pocketmesh_api::{Answer, Api, Code, Failure, JobState, Refusal};
use pocketmesh_models_api::{Model, ModelKind, Plan, sharing::Target};
use std::{sync::Arc, time::Duration};

const CREATE: Endpoint<Json<CreateBatch>, Batch> = Endpoint::post("/v1/batches", "Start a batch");

const LIST: Endpoint<Query<Page>, List<Batch>> =
    Endpoint::get("/v1/batches", "List the batches, newest first");

const DESCRIBE: Endpoint<Path<Id>, Batch> = Endpoint::get("/v1/batches/{id}", "Describe a batch");

const CANCEL: Endpoint<Path<Id>, Batch> = Endpoint::post(
    "/v1/batches/{id}/cancel",
    "Stop a batch, and drop its answers so far",
);

const COMPLETION_WINDOW: Duration = Duration::from_secs(24 * 3600);
const METADATA_BYTES_MAX: usize = 16 << 10;

impl Stored for Batch {
    const PREFIX: &str = "batch_";
}

pub(super) fn register(api: &mut Api, daemon: &Arc<Daemon>) {
    api.on(CREATE, daemon, create);
    api.on(LIST, daemon, list);
    api.on(DESCRIBE, daemon, current);
    api.on(CANCEL, daemon, cancel);
    let daemon = Arc::clone(daemon);
    tokio::spawn(async move { daemon.runs.resume(&daemon).await });
}

async fn list(daemon: &Daemon, page: Page) -> Answer<List<Batch>> {
    let mut list: List<Batch> = stored::list(daemon, page).await?;
    for batch in &mut list.data {
        // One batch must not hide the others. A request for it alone shows its failure.
        if let Ok(current) = current(daemon, batch.id.clone()).await {
            *batch = current;
        }
    }
    Ok(list)
}

async fn cancel(daemon: &Daemon, id: String) -> Answer<Batch> {
    let batch = current(daemon, id).await?;
    if batch.status == BatchStatus::InProgress && !daemon.runs.cancel(daemon, &batch.id).await? {
        // A cancelled batch has no answers.
        let how = StopJob { now: true };
        daemon
            .api
            .call(STOP_JOB, (batch.pocketmesh.job, how))
            .await?;
    }
    current(daemon, batch.id).await
}

async fn create(daemon: &Daemon, request: CreateBatch) -> Answer<Batch> {
    request.unsupported.check()?;
    if serde_json::json!(request.metadata).to_string().len() > METADATA_BYTES_MAX {
        return Err(invalid(format!(
            "`metadata` has more than {METADATA_BYTES_MAX} bytes"
        )));
    }
    let file = stored::content::<BatchFile>(daemon, &request.input_file_id).await?;
    let requests = in_background(move || Requests::parse(&file, request.endpoint)).await?;
    let kind = match request.endpoint {
        Kind::Chat => ModelKind::Generate,
        Kind::Embeddings => ModelKind::Embed,
    };
    let name = requests.model.as_ref().ok_or(Refusal::EmptyInput)?;
    let model = work::target(daemon, name, kind).await?;
    crate::types::embedding::check_dimensions(&model, requests.dimensions.clone())?;
    let target = model.clone();
    let (lines, entries) =
        in_background(move || Ok((requests.inputs(&target)?, requests.entries))).await?;
    let id = stored::new_id::<Batch>()?;
    let created = now();
    let (job, pending) = match &model {
        Target::Own(model) => {
            let job = submit(daemon, model, lines, request.pocketmesh).await?;
            (job.id(), Some(job))
        }
        Target::Shared(model) => {
            let asked = shared::request(model, lines, request.pocketmesh)?;
            let job = asked.job;
            runs::prepare(daemon, &id, asked).await?;
            (job, None)
        }
    };
    let batch = Batch {
        id,
        object: "batch".into(),
        model: model.name().into(),
        endpoint: request.endpoint,
        input_file_id: request.input_file_id,
        completion_window: request.completion_window,
        status: BatchStatus::InProgress,
        created_at: created.as_secs(),
        expires_at: (created + COMPLETION_WINDOW).as_secs(),
        completed_at: None,
        request_counts: RequestCounts {
            total: entries.len() as u32,
            ..RequestCounts::default()
        },
        output_file_id: None,
        error_file_id: None,
        errors: None,
        metadata: request.metadata,
        pocketmesh: Provenance::provisional(job),
    };
    let entries = serde_json::to_vec(&entries).map_err(Failure::internal)?;
    stored::create(daemon, &batch.id, &batch, entries).await?;
    match pending {
        Some(job) => job.detach(),
        None => drop(daemon.runs.follow(daemon, &batch.id).await?),
    }
    Ok(batch)
}

async fn submit(
    daemon: &Daemon,
    model: &Model,
    lines: Vec<String>,
    options: JobOptions,
) -> Answer<Pending> {
    let plan = match model.description.kind {
        ModelKind::Generate => job::measure(daemon, model, &lines.concat())
            .await
            .plan(None),
        _ => Plan::new(model, 1),
    };
    let draft = Draft {
        plan,
        lines,
        options,
        deadline: COMPLETION_WINDOW,
        stream: false,
    };
    draft.submit(daemon).await
}

async fn current(daemon: &Daemon, id: String) -> Answer<Batch> {
    if let Some(batch) = daemon.runs.follow(daemon, &id).await? {
        return Ok(batch);
    }
    let mut batch = stored::description(daemon, &id).await?;
    refresh(daemon, &mut batch).await?;
    Ok(batch)
}

/// Brings a batch up to date, and stores its end.
async fn refresh(daemon: &Daemon, batch: &mut Batch) -> Answer<()> {
    if batch.status != BatchStatus::InProgress {
        return Ok(());
    }
    match follow_job(daemon, batch).await {
        // The job or its output is gone, so asking again would not help.
        Err(failure) if matches!(failure.code, Code::NotFound | Code::NoResult) => {
            batch.status = BatchStatus::Failed;
            batch.errors = Some(BatchErrors {
                data: vec![failure],
            });
        }
        other => other?,
    }
    if batch.status != BatchStatus::InProgress {
        stored::update(daemon, &batch.id, batch).await?;
    }
    if batch.output_file_id.is_some() {
        job::release(daemon, batch.pocketmesh.job).await;
    }
    Ok(())
}

async fn follow_job(daemon: &Daemon, batch: &mut Batch) -> Answer<()> {
    let job = daemon
        .api
        .call(DESCRIBE_JOB, batch.pocketmesh.job)
        .await?
        .summary;
    if job.state == JobState::Stopped {
        batch.status = BatchStatus::Cancelled;
    } else if job.state.is_final() {
        // Chats may share a task. Texts never do, and a request has at least one.
        let lines = batch.request_counts.total.div_ceil(job.tasks) as usize;
        let results = Results::read(daemon, job.id, lines).await?;
        write_answers(daemon, batch, results).await?;
        batch.completed_at = job.finished.map(seconds);
        let is_late = job.done < job.tasks && batch.completed_at >= Some(batch.expires_at);
        batch.status = if is_late {
            BatchStatus::Expired
        } else {
            BatchStatus::Completed
        };
    } else {
        batch.request_counts.completed = batch.request_counts.total * job.done / job.tasks;
    }
    Ok(())
}

async fn write_answers(daemon: &Daemon, batch: &mut Batch, results: Results) -> Answer<()> {
    let Results { items, provenance } = results;
    let job = provenance.job;
    let entries = stored::content::<Batch>(daemon, &batch.id).await?;
    let head = Head {
        job,
        task: 0,
        model: batch.model.clone(),
        created: batch.created_at,
    };
    let respond = move || {
        let entries: Vec<Entry> = serde_json::from_slice(&entries).map_err(Failure::internal)?;
        Ok(Responses::new(head, &entries, &items))
    };
    let responses = in_background(respond).await?;
    batch.output_file_id = write_file(daemon, batch, "output", responses.output).await?;
    batch.error_file_id = write_file(daemon, batch, "errors", responses.errors).await?;
    batch.request_counts = responses.counts;
    batch.pocketmesh = provenance;
    Ok(())
}

/// Stores a file unless it is empty. Its id follows from the batch's, so a second request, or one
/// after a crash, only writes the same file again.
async fn write_file(
    daemon: &Daemon,
    batch: &Batch,
    name: &str,
    text: String,
) -> Answer<Option<String>> {
    if text.is_empty() {
        return Ok(None);
    }
    let stem = format!("{}-{name}", batch.id);
    let form = FileForm {
        file: text.into(),
        filename: format!("{stem}.jsonl"),
        purpose: "batch_output".into(),
    };
    let id = stem.replace(Batch::PREFIX, BatchFile::PREFIX);
    Ok(Some(files::create(daemon, id, form).await?.id))
}
