//! What a request carries. Each kind of input can describe itself, be read by the server, and be
//! written by the client.

use crate::{
    Answer, Chunks, Code, Failure, Local,
    client::{Outgoing, Reply},
    headers::{BYTES, JSON},
    job::LIST_JOBS,
    server::{Binary, Incoming, Operation},
};
use axum::body::Body;
use pocketmesh_types::{JobId, text::excerpt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::marker::PhantomData;

/// The shortest accepted prefix of a job id. Shorter ones would match several jobs by chance.
const PREFIX_DIGITS_MIN: usize = 6;

/// A part of a request. `()` is no part, and a pair is two parts.
pub trait Input: 'static {
    /// What the handler gets.
    type Read: Send + 'static;

    fn describe(operation: &mut Operation<'_>);

    fn read(request: &mut Incoming) -> impl Future<Output = Answer<Self::Read>> + Send;
}

/// An input that a [`Client`](crate::Client) can send.
pub trait ClientInput {
    /// What the caller gives.
    type Given<'a>;

    fn write(given: Self::Given<'_>, request: &mut Outgoing) -> Reply<()>;
}

impl Input for () {
    type Read = ();

    fn describe(_: &mut Operation<'_>) {}

    async fn read(_: &mut Incoming) -> Answer<()> {
        Ok(())
    }
}

impl ClientInput for () {
    type Given<'a> = ();

    fn write((): (), _: &mut Outgoing) -> Reply<()> {
        Ok(())
    }
}

impl<A: Input, B: Input> Input for (A, B) {
    type Read = (A::Read, B::Read);

    fn describe(operation: &mut Operation<'_>) {
        A::describe(operation);
        B::describe(operation);
    }

    async fn read(request: &mut Incoming) -> Answer<Self::Read> {
        // The body is read even if the path is wrong, so that its sender sees the refusal.
        let first = A::read(request).await;
        let second = B::read(request).await;
        Ok((first?, second?))
    }
}

impl<A: ClientInput, B: ClientInput> ClientInput for (A, B) {
    type Given<'a> = (A::Given<'a>, B::Given<'a>);

    fn write((first, second): Self::Given<'_>, request: &mut Outgoing) -> Reply<()> {
        A::write(first, request)?;
        B::write(second, request)
    }
}

/// A JSON body.
pub struct Json<T>(PhantomData<T>);

impl<T: DeserializeOwned + JsonSchema + Send + 'static> Input for Json<T> {
    type Read = T;

    fn describe(operation: &mut Operation<'_>) {
        operation.body::<T>(JSON);
    }

    async fn read(request: &mut Incoming) -> Answer<T> {
        request.json().await
    }
}

impl<T: Serialize + 'static> ClientInput for Json<T> {
    type Given<'a> = &'a T;

    fn write(value: Self::Given<'_>, request: &mut Outgoing) -> Reply<()> {
        request.json(value)
    }
}

/// The longest [`Unparsed`] body, which has room for a few photos.
pub const UNPARSED_BYTES_MAX: usize = 16 << 20;

/// A JSON body that the handler parses itself, or passes on.
pub struct Unparsed<T>(PhantomData<T>);

impl<T: JsonSchema + 'static> Input for Unparsed<T> {
    type Read = String;

    fn describe(operation: &mut Operation<'_>) {
        operation.body::<T>(JSON);
    }

    async fn read(request: &mut Incoming) -> Answer<String> {
        let advice = "send fewer or smaller pictures";
        let bytes = request.whole(JSON, UNPARSED_BYTES_MAX, advice).await?;
        String::from_utf8(bytes).map_err(|error| Failure::malformed("request", error))
    }
}

impl<T: Serialize + 'static> ClientInput for Unparsed<T> {
    type Given<'a> = &'a T;

    fn write(value: Self::Given<'_>, request: &mut Outgoing) -> Reply<()> {
        request.json(value)
    }
}

/// A body of raw bytes, which the handler reads as they arrive.
pub struct Upload;

impl Input for Upload {
    type Read = Chunks;

    fn describe(operation: &mut Operation<'_>) {
        operation.body::<Binary>(BYTES);
    }

    async fn read(request: &mut Incoming) -> Answer<Chunks> {
        request.upload()
    }
}

impl ClientInput for Upload {
    type Given<'a> = Chunks;

    fn write(bytes: Chunks, request: &mut Outgoing) -> Reply<()> {
        request.body = Body::from_stream(bytes);
        Ok(())
    }
}

/// A struct whose only field names and describes a parameter of a path.
pub trait Parameter: DeserializeOwned + JsonSchema + Send + 'static {
    /// The type of that field.
    type Value: Serialize + Send + 'static;

    fn value(self) -> Self::Value;
}

/// One parameter of the path.
pub struct Path<P>(PhantomData<P>);

impl<P: Parameter> Input for Path<P> {
    type Read = P::Value;

    fn describe(operation: &mut Operation<'_>) {
        operation.parameters::<P>("path");
    }

    async fn read(request: &mut Incoming) -> Answer<P::Value> {
        request.path().await.map(P::value)
    }
}

impl<P: Parameter> ClientInput for Path<P> {
    type Given<'a> = P::Value;

    fn write(value: P::Value, request: &mut Outgoing) -> Reply<()> {
        request.parameter(&value)
    }
}

/// The query, as a struct with a field for each parameter.
pub struct Query<T>(PhantomData<T>);

impl<T: DeserializeOwned + JsonSchema + Send + 'static> Input for Query<T> {
    type Read = T;

    fn describe(operation: &mut Operation<'_>) {
        operation.parameters::<T>("query");
    }

    async fn read(request: &mut Incoming) -> Answer<T> {
        request.query()
    }
}

impl<T: Serialize> ClientInput for Query<T> {
    type Given<'a> = T;

    fn write(fields: T, request: &mut Outgoing) -> Reply<()> {
        request.query(&fields)
    }
}

/// The job that `{id}` in the path names. A caller gives its id, or a unique prefix of at least six
/// digits. The handler gets the whole id.
pub struct Job;

#[derive(Deserialize, JsonSchema)]
struct JobPath {
    /// The id of a job, or a prefix that matches only one job.
    #[schemars(pattern("^[0-9a-fA-F]{6,64}$"))]
    id: String,
}

impl Input for Job {
    type Read = JobId;

    fn describe(operation: &mut Operation<'_>) {
        operation.parameters::<JobPath>("path");
    }

    async fn read(request: &mut Incoming) -> Answer<JobId> {
        let JobPath { id } = request.path().await?;
        resolve(&request.daemon, &id).await
    }
}

impl ClientInput for Job {
    type Given<'a> = &'a str;

    fn write(id: Self::Given<'_>, request: &mut Outgoing) -> Reply<()> {
        // A person has typed this, and needs no daemon to learn that it is wrong.
        if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            let shown = excerpt(id, 80);
            let message = format!("`{shown}` is not a job id: `pocketmesh job list` shows them");
            return Err(Failure::new(Code::Invalid, message).into());
        }
        request.parameter(&id)
    }
}

/// Resolves a job's full id, or a unique prefix of it.
async fn resolve(daemon: &Local, text: &str) -> Answer<JobId> {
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
    let mut matching = daemon
        .call(LIST_JOBS, ())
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
