//! The daemon's answers to the requests for stored files and snapshots.

pub mod archive;
mod body;
mod extents;
pub mod files;
pub mod snapshots;
pub mod uploads;

use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_storage::{Error, check_path};

pub fn failure(error: Error) -> Failure {
    let code = match error {
        Error::NoLocker | Error::NotFound(_) | Error::Lost(_) => Code::NotFound,
        Error::Invalid(_) | Error::ReadOnly | Error::OtherWriter(_) => Code::Invalid,
        Error::DiskFull => Code::Quota,
        Error::Disk(_) => Code::Internal,
        _ => Code::Unreachable,
    };
    Failure::new(code, error.to_string())
}

/// Without the slash, a query would take the name `007` for a number.
fn path_of(text: &str) -> Answer<&str> {
    let path = text
        .strip_prefix('/')
        .ok_or_else(|| Failure::malformed("path", "it must begin with /"))?;
    check_path(path).map(|()| path).map_err(failure)
}
