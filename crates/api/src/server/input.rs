//! What a handler takes from a request. Each kind of input can read itself, and describe itself.

use super::{
    BYTES, JSON, body,
    openapi::{Binary, Operation},
};
use crate::{Answer, Code, Control, Failure};
use axum::{
    RequestExt,
    body::Body,
    extract::{self, Request},
    http::header,
};
use pocketmesh_types::JobId;
use schemars::JsonSchema;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

/// The shortest accepted prefix of a job id. Shorter ones would match several jobs by chance.
const PREFIX_DIGITS_MIN: usize = 6;

/// A part of a request. `()` is no part, and a pair is two parts.
pub(super) trait Input: Sized + Send + 'static {
    fn describe(operation: &mut Operation<'_>);

    fn read<C: Control>(
        request: &mut Request,
        daemon: &C,
    ) -> impl Future<Output = Answer<Self>> + Send;
}

impl Input for () {
    fn describe(_: &mut Operation<'_>) {}

    async fn read<C: Control>(_: &mut Request, _: &C) -> Answer<Self> {
        Ok(())
    }
}

impl<A: Input, B: Input> Input for (A, B) {
    fn describe(operation: &mut Operation<'_>) {
        A::describe(operation);
        B::describe(operation);
    }

    async fn read<C: Control>(request: &mut Request, daemon: &C) -> Answer<Self> {
        // The body is read even if the path is wrong, so that its sender sees the refusal.
        let first = A::read(request, daemon).await;
        let second = B::read(request, daemon).await;
        Ok((first?, second?))
    }
}

/// A JSON body.
pub(super) struct Json<T>(pub(super) T);

impl<T: DeserializeOwned + JsonSchema + Send + 'static> Input for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.body::<T>(JSON);
    }

    async fn read<C: Control>(request: &mut Request, _: &C) -> Answer<Self> {
        body::json(take_body(request, JSON)?).await.map(Self)
    }
}

/// A body of raw bytes, which has not been read yet.
pub(super) struct Upload(pub(super) Body);

impl Input for Upload {
    fn describe(operation: &mut Operation<'_>) {
        operation.body::<Binary>(BYTES);
    }

    async fn read<C: Control>(request: &mut Request, _: &C) -> Answer<Self> {
        take_body(request, BYTES).map(Self)
    }
}

/// Takes the body, which must be of this media type if it comes over TCP. A foreign page cannot
/// send JSON or raw bytes without a CORS preflight, and the daemon refuses all of those.
pub(super) fn take_body(request: &mut Request, media_type: &str) -> Answer<Body> {
    let stated = super::only_header(request.headers(), header::CONTENT_TYPE)
        .and_then(|value| value.split(';').next())
        .unwrap_or_default();
    if super::loopback::carried(request) && !stated.trim().eq_ignore_ascii_case(media_type) {
        let message = format!("the body has a wrong type: send `Content-Type: {media_type}`");
        return Err(Failure::new(Code::MediaType, message));
    }
    Ok(std::mem::take(request.body_mut()))
}

/// Parameters of the path, as a struct with a field for each.
pub(super) struct Path<T>(pub(super) T);

impl<T: DeserializeOwned + JsonSchema + Send + 'static> Input for Path<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.parameters::<T>("path");
    }

    async fn read<C: Control>(request: &mut Request, _: &C) -> Answer<Self> {
        match request.extract_parts::<extract::Path<T>>().await {
            Ok(extract::Path(parameters)) => Ok(Self(parameters)),
            Err(error) => Err(Failure::malformed("path", error.body_text())),
        }
    }
}

/// The query, as a struct with a field for each parameter. A value that looks like a whole number
/// is read as one, and any other as text.
pub(super) struct Query<T>(pub(super) T);

impl<T: DeserializeOwned + JsonSchema + Send + 'static> Input for Query<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.parameters::<T>("query");
    }

    async fn read<C: Control>(request: &mut Request, _: &C) -> Answer<Self> {
        let query = request.uri().query().unwrap_or_default();
        let fields = form_urlencoded::parse(query.as_bytes()).map(|(name, text)| {
            let number = text.parse::<u64>().map(Value::from);
            (name, number.unwrap_or_else(|_| text.into()))
        });
        serde_json::from_value(fields.collect())
            .map(Self)
            .map_err(|error| Failure::malformed("query", error))
    }
}

/// The job that `{id}` in the path names.
pub(super) struct Job(pub(super) JobId);

#[derive(Deserialize, JsonSchema)]
struct JobPath {
    /// The id of a job, or a prefix that matches only one job.
    #[schemars(pattern("^[0-9a-fA-F]{6,64}$"))]
    id: String,
}

impl Input for Job {
    fn describe(operation: &mut Operation<'_>) {
        Path::<JobPath>::describe(operation);
    }

    async fn read<C: Control>(request: &mut Request, daemon: &C) -> Answer<Self> {
        let Path(JobPath { id }) = Path::read(request, daemon).await?;
        resolve(daemon, &id).await.map(Self)
    }
}

/// The task that `{id}` and `{index}` in the path name.
pub(super) struct Task(pub(super) JobId, pub(super) u64);

#[derive(Deserialize, JsonSchema)]
struct TaskPath {
    /// The value that the task's program got for `{index}`.
    index: u64,
}

impl Input for Task {
    fn describe(operation: &mut Operation<'_>) {
        <(Job, Path<TaskPath>)>::describe(operation);
    }

    async fn read<C: Control>(request: &mut Request, daemon: &C) -> Answer<Self> {
        let (Job(id), Path(TaskPath { index })) =
            <(Job, Path<TaskPath>)>::read(request, daemon).await?;
        Ok(Self(id, index))
    }
}

/// Resolves a job's full id, or a unique prefix of it.
async fn resolve<C: Control>(control: &C, text: &str) -> Answer<JobId> {
    let text = text.to_ascii_lowercase();
    if let Ok(id) = text.parse() {
        return Ok(id);
    }
    let is_prefix = (PREFIX_DIGITS_MIN..64).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_prefix {
        let message = format!(
            "{text:.80} is not a job id: give the id that `pocketmesh job list` shows, or at least \
             its first {PREFIX_DIGITS_MIN} digits"
        );
        return Err(Failure::new(
            Code::Invalid,
            message.escape_debug().to_string(),
        ));
    }
    let mut matching = control
        .jobs()
        .await?
        .into_iter()
        .map(|job| job.id)
        .filter(|id| id.to_string().starts_with(&text));
    match (matching.next(), matching.next()) {
        (Some(id), None) => Ok(id),
        (None, _) => {
            let message =
                format!("no job {text} here: `pocketmesh job list` shows the jobs of this peer");
            Err(Failure::new(Code::NotFound, message))
        }
        (Some(_), Some(_)) => Err(Failure::new(
            Code::Ambiguous,
            format!("more than one job starts with {text}: give more digits"),
        )),
    }
}
