//! The operations on whole objects.

use crate::{
    Result, access, body, check_bucket,
    checksum::{Algorithm, Checksums, with_checksums},
    conditions::{self, Use},
    document, path_of, timestamp,
};
use futures::{StreamExt, TryStreamExt, stream};
use http_body_util::StreamBody;
use hyper::{HeaderMap, Uri, body::Frame, header::HeaderName};
use pocketmesh_storage::{Change, Entry, File, Index, Locker, View};
use s3s::{
    Body, S3Error, S3Request, S3Response,
    dto::{self, ETag},
    s3_error,
};
use std::{ops::Range, sync::Arc};

/// The most keys in one page or one deletion, as in S3.
pub const KEYS_MAX: usize = 1000;

pub fn etag(entry: &Entry) -> Option<ETag> {
    Some(ETag::Strong(entry.etag.clone()))
}

/// Objects have one version, which S3 calls `null`.
fn check_version(version: Option<&str>) -> Result<()> {
    match version {
        None | Some("null") => Ok(()),
        Some(_) => Err(s3_error!(NoSuchVersion).into()),
    }
}

fn find(index: &Index, path: &str, headers: &HeaderMap, purpose: Use) -> Result<File> {
    check_bucket(index, path)?;
    let view = View::new(index, path, None);
    let Some(file) = view.get(path) else {
        return Err(match view.gap_at(path) {
            Some(gap) => gap.into(),
            None => s3_error!(NoSuchKey).into(),
        });
    };
    conditions::check(headers, purpose, Some(&file))?;
    Ok(file)
}

/// The entry that a copy reads, if it meets the request's conditions.
pub fn source(index: &Index, source: &dto::CopySource, headers: &HeaderMap) -> Result<Entry> {
    let dto::CopySource::Bucket {
        bucket,
        key,
        version_id,
    } = source
    else {
        return Err(s3_error!(NotImplemented, "name the source as BUCKET/KEY").into());
    };
    check_version(version_id.as_deref())?;
    Ok(find(index, &path_of(bucket, key)?, headers, Use::Copy)?.entry)
}

/// Checksums that were computed for a copy, before its change.
pub struct Computed {
    etag: String,
    checksums: Checksums,
}

impl Computed {
    /// `None` if no checksum is wanted.
    pub async fn of(
        locker: &Arc<Locker>,
        source: Entry,
        wanted: Option<Algorithm>,
    ) -> Result<Option<Self>> {
        let Some(algorithm) = wanted else {
            return Ok(None);
        };
        Ok(Some(Self {
            checksums: Checksums::compute(locker, &source, algorithm).await?,
            etag: source.etag,
        }))
    }

    pub fn store(self, copy: &mut Entry) -> Result<()> {
        if copy.etag != self.etag {
            return Err(
                s3_error!(OperationAborted, "the source has changed: copy it again").into(),
            );
        }
        self.checksums.store(copy);
        Ok(())
    }
}

/// Fails unless the request may write to this path.
pub fn check_target(index: &Index, path: &str, headers: &HeaderMap) -> Result<()> {
    check_bucket(index, path)?;
    conditions::check(headers, Use::Write, index.get(path, None).as_ref())
}

/// `PutObject`. It checks the conditions before the body, and again with the change.
pub async fn put(
    locker: Arc<Locker>,
    mut request: S3Request<dto::PutObjectInput>,
) -> Result<dto::PutObjectOutput> {
    let path = path_of(&request.input.bucket, &request.input.key)?;
    let headers = body::kept_headers(&request.headers)?;
    locker.view(|index| check_target(index, &path, &request.headers))??;
    let bytes = request.input.body.take();
    let (draft, mut entry) = body::receive(&locker, &request, bytes, None).await?;
    entry.headers.extend(headers);
    let output = dto::PutObjectOutput {
        e_tag: etag(&entry),
        checksum_type: Checksums::of(&entry).kind(),
        ..with_checksums!(PutObjectOutput, &entry)
    };
    let put = move |index: &Index| {
        check_target(index, &path, &request.headers).map(|()| vec![index.change(path, Some(entry))])
    };
    locker.change(Some(draft), put).await?;
    Ok(output)
}

/// `CopyObject`. The copy shares the extents of its source, so no byte moves.
pub async fn copy(
    locker: Arc<Locker>,
    request: S3Request<dto::CopyObjectInput>,
) -> Result<dto::CopyObjectOutput> {
    let S3Request { input, headers, .. } = request;
    let wanted = Algorithm::all_in(&headers)?.pop();
    let found = locker.view(|index| source(index, &input.copy_source, &headers))??;
    let computed = Computed::of(&locker, found, wanted).await?;
    let copy = move |index: &Index| -> Result<_> {
        let path = path_of(&input.bucket, &input.key)?;
        check_target(index, &path, &headers)?;
        let mut entry = source(index, &input.copy_source, &headers)?;
        if input.metadata_directive.is_some_and(|it| {
            it.as_str()
                .eq_ignore_ascii_case(dto::MetadataDirective::REPLACE)
        }) {
            let checksums = Checksums::of(&entry);
            entry.headers = body::kept_headers(&headers)?;
            checksums.store(&mut entry);
        }
        if let Some(computed) = computed {
            computed.store(&mut entry)?;
        }
        Ok(vec![index.change(path, Some(entry))])
    };
    let copy_object_result =
        locker
            .change(None, copy)
            .await?
            .pop()
            .map(|made| dto::CopyObjectResult {
                e_tag: made.entry.as_ref().and_then(etag),
                last_modified: Some(timestamp(made.at)),
                checksum_type: made.entry.as_ref().and_then(|it| Checksums::of(it).kind()),
                ..with_checksums!(CopyObjectResult, &made.entry.unwrap_or_default())
            });
    Ok(dto::CopyObjectOutput {
        copy_object_result,
        ..Default::default()
    })
}

/// What `GET` and `HEAD` have in common.
struct Found {
    file: File,
    range: Range<u64>,
    content_range: Option<String>,
}

impl Found {
    fn new(
        locker: &Locker,
        path: &str,
        headers: &HeaderMap,
        asked: Option<dto::Range>,
        uri: &Uri,
    ) -> Result<Self> {
        let mut file = locker.view(|index| find(index, path, headers, Use::Read))??;
        let size = file.entry.size();
        let asked = asked
            .filter(|_| conditions::allows_range(headers, &file))
            .map(|range| range.check(size))
            .transpose()
            .map_err(S3Error::from)?;
        let asked = asked.filter(|range| !range.is_empty());
        let content_range = asked
            .as_ref()
            .map(|it| format!("bytes {}-{}/{size}", it.start, it.end - 1));
        let query = access::parameters(uri)?;
        let mode = "x-amz-checksum-mode";
        // A client would compare the checksum of the object with the bytes of its range.
        if (headers.contains_key(mode) || query.contains_key(mode)) && asked.is_none() {
            let checksums = Checksums::of(&file.entry);
            file.entry.headers.extend(checksums.into_headers());
        }
        for (name, value) in query {
            if let Some(name) = name.strip_prefix("response-") {
                file.entry.headers.insert(name.into(), value);
            }
        }
        Ok(Self {
            file,
            range: asked.unwrap_or(0..size),
            content_range,
        })
    }

    fn len(&self) -> Option<i64> {
        (self.range.end - self.range.start).try_into().ok()
    }

    fn headers(&self) -> HeaderMap {
        let defaults = [
            ("accept-ranges", "bytes"),
            ("content-type", body::DEFAULT_TYPE),
        ];
        let stored = self
            .file
            .entry
            .headers
            .iter()
            .map(|(name, value)| (&**name, &**value));
        let mut headers = HeaderMap::new();
        for (name, value) in defaults.into_iter().chain(stored) {
            if let (Ok(name), Ok(value)) = (name.parse::<HeaderName>(), value.parse()) {
                headers.insert(name, value);
            }
        }
        headers
    }
}

pub fn head(
    locker: &Locker,
    request: S3Request<dto::HeadObjectInput>,
) -> Result<S3Response<dto::HeadObjectOutput>> {
    let S3Request {
        input,
        headers,
        uri,
        ..
    } = request;
    check_version(input.version_id.as_deref())?;
    let found = Found::new(
        locker,
        &path_of(&input.bucket, &input.key)?,
        &headers,
        input.range,
        &uri,
    )?;
    let output = dto::HeadObjectOutput {
        content_length: found.len(),
        content_range: found.content_range.clone(),
        e_tag: etag(&found.file.entry),
        last_modified: Some(timestamp(found.file.stored)),
        ..Default::default()
    };
    Ok(S3Response::with_headers(output, found.headers()))
}

/// `GetObject`. It streams the body from the keepers.
pub async fn get(
    locker: Arc<Locker>,
    request: S3Request<dto::GetObjectInput>,
) -> Result<S3Response<dto::GetObjectOutput>> {
    let S3Request {
        input,
        headers,
        uri,
        ..
    } = request;
    check_version(input.version_id.as_deref())?;
    let found = Found::new(
        &locker,
        &path_of(&input.bucket, &input.key)?,
        &headers,
        input.range,
        &uri,
    )?;
    let mut bytes = locker.read(found.file.entry.slice(found.range.clone()));
    // Once the answer has begun, a failure can only cut it.
    let first = bytes.try_next().await?;
    let frames = stream::iter(first.map(Ok)).chain(bytes).map_ok(Frame::data);
    let output = dto::GetObjectOutput {
        body: Some(Body::http_body_unsync(StreamBody::new(frames)).into()),
        content_length: found.len(),
        content_range: found.content_range.clone(),
        e_tag: etag(&found.file.entry),
        last_modified: Some(timestamp(found.file.stored)),
        ..Default::default()
    };
    Ok(S3Response::with_headers(output, found.headers()))
}

/// `GetObjectTagging`. Nothing can set a tag, but clients ask before a copy.
pub fn tags(
    index: &Index,
    input: dto::GetObjectTaggingInput,
) -> Result<dto::GetObjectTaggingOutput> {
    check_version(input.version_id.as_deref())?;
    find(
        index,
        &path_of(&input.bucket, &input.key)?,
        &HeaderMap::new(),
        Use::Read,
    )?;
    Ok(Default::default())
}

/// The changes that delete these paths. They also record a bucket that was only implied by its
/// objects, so that it outlasts the last one.
fn deletions(index: &Index, bucket: &str, paths: Vec<String>) -> Result<Vec<Change>> {
    let folder = path_of(bucket, "")?;
    check_bucket(index, &folder)?;
    let mut changes = index.removals(paths.into_iter().filter(|path| *path != folder));
    if index.get(&folder, None).is_none() {
        changes.push(index.change(folder, Some(Entry::default())));
    }
    Ok(changes)
}

/// `DeleteObject`. A missing key is no error.
pub async fn delete(
    locker: Arc<Locker>,
    request: S3Request<dto::DeleteObjectInput>,
) -> Result<dto::DeleteObjectOutput> {
    let S3Request { input, headers, .. } = request;
    check_version(input.version_id.as_deref())?;
    let path = path_of(&input.bucket, &input.key)?;
    let delete = move |index: &Index| {
        check_target(index, &path, &headers)?;
        deletions(index, &input.bucket, vec![path])
    };
    locker.change(None, delete).await?;
    Ok(Default::default())
}

/// `DeleteObjects`. It deletes all keys or none.
pub async fn delete_many(
    locker: Arc<Locker>,
    request: S3Request<dto::DeleteObjectsInput>,
) -> Result<dto::DeleteObjectsOutput> {
    document::verify(&request)?;
    let dto::DeleteObjectsInput { bucket, delete, .. } = request.input;
    if delete.objects.len() > KEYS_MAX {
        return Err(s3_error!(MalformedXML, "name at most 1000 keys").into());
    }
    let mut paths = Vec::new();
    for object in &delete.objects {
        check_version(object.version_id.as_deref())?;
        if object.e_tag.is_some() || object.size.is_some() || object.last_modified_time.is_some() {
            return Err(s3_error!(NotImplemented, "use DeleteObject for conditions").into());
        }
        paths.push(path_of(&bucket, &object.key)?);
    }
    locker
        .change(None, move |index| deletions(index, &bucket, paths))
        .await?;
    let named = |it: dto::ObjectIdentifier| dto::DeletedObject {
        key: Some(it.key),
        ..Default::default()
    };
    let deleted =
        (delete.quiet != Some(true)).then(|| delete.objects.into_iter().map(named).collect());
    Ok(dto::DeleteObjectsOutput {
        deleted,
        ..Default::default()
    })
}
