//! Serves the requests of [`TaskControl`](crate::TaskControl).

use super::{answer, body, routes::resolve};
use crate::{Code, Control, Failure, RerunJob, TaskStream};
use axum::{
    Router,
    body::Body,
    extract::{Path, State},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use std::sync::Arc;

type Daemon<C> = State<Arc<C>>;

/// Adds the routes of these requests.
pub(super) fn routes<C: Control>(router: Router<Arc<C>>) -> Router<Arc<C>> {
    router
        .route("/v1/jobs/{id}/tasks/{index}", get(task::<C>))
        .route("/v1/jobs/{id}/tasks/{index}/{stream}", get(stream::<C>))
        .route("/v1/jobs/{id}/rerun", post(rerun::<C>))
        .route("/v1/jobs/{id}/fetched", post(fetched::<C>))
        .route("/v1/jobs/{id}/rm", post(remove::<C>))
}

async fn task<C: Control>(
    State(control): Daemon<C>,
    Path((id, index)): Path<(String, String)>,
) -> Response {
    match (resolve(&*control, &id).await, number(&index)) {
        (Ok(id), Ok(index)) => answer::json(control.job_task(id, index).await),
        (Err(failure), _) | (_, Err(failure)) => failure.into_response(),
    }
}

async fn stream<C: Control>(
    State(control): Daemon<C>,
    Path((id, index, stream)): Path<(String, String, String)>,
) -> Response {
    let Some(stream) = TaskStream::of_name(&stream) else {
        let message = "a task has `input`, `stdout` and `stderr`";
        return Failure::new(Code::NotFound, message).into_response();
    };
    match (resolve(&*control, &id).await, number(&index)) {
        (Ok(id), Ok(index)) => answer::bytes(control.job_task_stream(id, index, stream).await),
        (Err(failure), _) | (_, Err(failure)) => failure.into_response(),
    }
}

fn number(index: &str) -> Result<u64, Failure> {
    let invalid = |_| {
        Failure::new(
            Code::Invalid,
            "a task is named by the number in its `{index}`",
        )
    };
    index.parse().map_err(invalid)
}

async fn rerun<C: Control>(
    State(control): Daemon<C>,
    Path(id): Path<String>,
    body: Body,
) -> Response {
    let request = body::json::<RerunJob>(body).await;
    match (resolve(&*control, &id).await, request) {
        (Ok(id), Ok(request)) => answer::json(control.job_rerun(id, request).await),
        (Err(failure), _) | (_, Err(failure)) => failure.into_response(),
    }
}

async fn fetched<C: Control>(State(control): Daemon<C>, Path(id): Path<String>) -> Response {
    match resolve(&*control, &id).await {
        Ok(id) => answer::json(control.job_fetched(id).await),
        Err(failure) => failure.into_response(),
    }
}

async fn remove<C: Control>(State(control): Daemon<C>, Path(id): Path<String>) -> Response {
    match resolve(&*control, &id).await {
        Ok(id) => answer::json(control.job_remove(id).await),
        Err(failure) => failure.into_response(),
    }
}
