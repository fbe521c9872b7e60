//! Why a request fails at the client.

use crate::Failure;
use std::time::Duration;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("no daemon is running for {0}: start it with `pocketmesh daemon --data-dir {0}`")]
    NoDaemon(String),
    #[error("the daemon of {0} belongs to another user: run this command as that user")]
    NotOurs(String),
    /// The request has had no effect.
    #[error(
        "the daemon of {0} is of another release: restart it with `pocketmesh stop --data-dir {0}`, \
         and then `daemon --detach` or `service install`"
    )]
    OtherRelease(String),
    /// The daemon refused the request or failed, and says why.
    #[error(transparent)]
    Failed(#[from] Failure),
    #[error("the daemon did not answer within {} s: see its log", .0.as_secs())]
    Slow(Duration),
    #[error("the daemon closed the connection: {0}; see its log")]
    BrokeOff(String),
    /// The answer does not have the declared form.
    #[error("the daemon's answer cannot be understood: {0}; is it the same build?")]
    Foreign(String),
}

/// The result of a request.
pub type Reply<T> = Result<T, ClientError>;
