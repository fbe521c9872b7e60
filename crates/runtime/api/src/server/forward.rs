//! Passes requests of the socket on to the daemon of a custodian. specs/protocol/custody.md.

use super::places;
use crate::{
    Answer, Code, Failure,
    headers::{CUSTODIAN, only_header},
};
use axum::{
    body::Body,
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use futures::future::BoxFuture;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use pocketmesh_types::PeerId;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};

/// A stream between two daemons.
pub trait Tunnel: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Tunnel for T {}

/// Opens a stream that [`serve_tunnel`](super::serve_tunnel) answers at a custodian.
pub type OpenTunnel =
    Arc<dyn Fn(PeerId) -> BoxFuture<'static, Answer<Box<dyn Tunnel>>> + Send + Sync>;

pub(super) async fn redirect(
    State(open): State<Option<OpenTunnel>>,
    mut request: Request,
    next: Next,
) -> Answer<Response> {
    let Some((open, custodian)) = open.zip(only_header(request.headers(), CUSTODIAN)) else {
        return Ok(next.run(request).await);
    };
    // Only the custodian knows how long this takes.
    places::begin_waiting(&request)?;
    let tunnel = open(
        custodian
            .parse()
            .map_err(|error| Failure::malformed("custodian", error))?,
    )
    .await?;
    // A passed file has become the body by now.
    request.headers_mut().remove("content-length");
    let broken = |error| {
        let message = format!(
            "the custodian has not answered ({error}): it serves only its fleet, and the guests \
             that `pocketmesh custody` lists there"
        );
        Failure::new(Code::Unreachable, message)
    };
    let (mut sender, connection) = http1::handshake(TokioIo::new(tunnel))
        .await
        .map_err(broken)?;
    // It ends with the body of the response.
    tokio::spawn(connection);
    Ok(sender
        .send_request(request)
        .await
        .map_err(broken)?
        .map(Body::new))
}
