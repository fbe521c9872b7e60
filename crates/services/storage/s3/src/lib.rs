//! The S3 API of a locker, on loopback. specs/protocol/s3.md.
//!
//! `s3s` parses requests and checks their signatures. `guard` stands in front of it, and `access`
//! behind it. The other modules turn operations into changes of the locker.
//! Buckets are its top folders.

mod access;
mod body;
mod checksum;
mod conditions;
mod confirmation;
mod document;
mod guard;
mod honoured;
mod listing;
mod multipart;
mod objects;
mod operations;

use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use pocketmesh_io::Listener;
use pocketmesh_storage::{Error, Gap, Index, Storage};
use pocketmesh_types::UnixTime;
use s3s::{
    S3Error, S3ErrorCode, S3Result,
    auth::{S3Auth, SecretKey},
    config::{S3Config, StaticConfigProvider},
    dto::Timestamp,
    s3_error,
    service::S3ServiceBuilder,
    validation::NameValidation,
};
use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::net::TcpListener;

/// Further connections wait in the kernel's queue. Each may hold a few MiB.
const CONNECTIONS_MAX: usize = 128;
/// The time for the head of a request, and so for an idle connection.
const HEAD_TIMEOUT: Duration = Duration::from_secs(120);
const HEAD_BYTES_MAX: usize = 32 << 10;
/// `s3s` holds a signed chunk until it has checked the signature. Clients send 64 KiB to 8 MiB.
const CHUNK_BYTES_MAX: usize = 16 << 20;

/// Answers requests that are signed with these keys, until it is dropped.
pub async fn serve(
    listener: TcpListener,
    storage: Arc<Storage>,
    access_key: String,
    secret_key: String,
) {
    let port = listener.local_addr().map_or(0, |address| address.port());
    let mut builder = S3ServiceBuilder::new(operations::Operations(storage));
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config()))));
    builder.set_auth(KeyPair(access_key, secret_key.into()));
    builder.set_access(access::Access);
    builder.set_validation(Folders);
    let s3 = builder.build();
    let mut listener = Listener::new(listener, CONNECTIONS_MAX);
    loop {
        let (stream, _) = listener.accept().await;
        let s3 = s3.clone();
        let service = service_fn(move |request| guard::call(s3.clone(), port, request));
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_header_size(HEAD_BYTES_MAX);
        listener.spawn(http.serve_connection(TokioIo::new(stream), service));
    }
}

fn config() -> S3Config {
    let mut config = S3Config::default();
    config.aws_chunked_stream_max_chunk_size = CHUNK_BYTES_MAX;
    // boto3 signs its links with version 2 by default.
    config.enable_sig_v2 = true;
    // The method, the parameters and the headers choose the operation, and `x-id` only repeats it.
    config.operation_id_routing = false;
    config
}

/// Takes the names that boto3 sends, which are more than AWS gives to new buckets.
struct Folders;

impl NameValidation for Folders {
    fn validate_bucket_name(&self, name: &str) -> bool {
        is_bucket(name)
    }
}

fn is_bucket(name: &str) -> bool {
    !matches!(name, "" | "." | "..")
        && name.len() <= 255
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

struct KeyPair(String, SecretKey);

#[async_trait::async_trait]
impl S3Auth for KeyPair {
    async fn get_secret_key(&self, access_key: &str) -> S3Result<SecretKey> {
        let unknown = || {
            s3_error!(
                InvalidAccessKeyId,
                "`pocketmesh storage s3` prints the keys"
            )
        };
        (access_key == self.0)
            .then(|| self.1.clone())
            .ok_or_else(unknown)
    }
}

/// An error of S3, which may come from the locker.
struct Failure(S3Error);

type Result<T, E = Failure> = std::result::Result<T, E>;

impl From<S3Error> for Failure {
    fn from(error: S3Error) -> Self {
        Self(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = match error {
            Error::NotFound(_) => S3ErrorCode::NoSuchKey,
            Error::Invalid(_) => S3ErrorCode::InvalidArgument,
            Error::ReadOnly | Error::OtherWriter(_) => S3ErrorCode::AccessDenied,
            Error::Disk(_) => S3ErrorCode::InternalError,
            _ => S3ErrorCode::ServiceUnavailable,
        };
        Self(S3Error::with_message(code, error.to_string()))
    }
}

/// S3 has this code for an object that exists and cannot be read. Clients do not try again.
impl From<Gap> for Failure {
    fn from(gap: Gap) -> Self {
        let code = S3ErrorCode::InvalidObjectState;
        Self(S3Error::with_message(code, gap.to_string()))
    }
}

fn path_of(bucket: &str, key: &str) -> Result<String> {
    let path = format!("{bucket}/{key}");
    pocketmesh_storage::check_path(&path)?;
    Ok(path)
}

/// Fails unless the bucket of this path exists.
fn check_bucket(index: &Index, path: &str) -> Result<()> {
    let folder = path.split_inclusive('/').next().unwrap_or(path);
    index.under(folder).next().ok_or(s3_error!(NoSuchBucket))?;
    Ok(())
}

/// HTTP has whole seconds, and listings must agree with it.
fn timestamp(time: UnixTime) -> Timestamp {
    (SystemTime::UNIX_EPOCH + Duration::from_secs(time.0 / 1000)).into()
}
