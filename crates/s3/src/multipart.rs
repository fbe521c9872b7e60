//! Uploads in parts.

use crate::{
    Result, body, check_bucket,
    listing::{encoded, limit},
    objects::{self, check_target, etag},
    path_of, timestamp,
};
use pocketmesh_storage::{Change, Entry, File, Index, Locker, Upload};
use pocketmesh_types::Hash;
use s3s::{S3Error, S3Request, dto, s3_error};
use std::sync::Arc;

const PARTS_MAX: i32 = 10_000;

fn named(bucket: &str, key: &str, id: &str) -> Result<Upload> {
    Ok(Upload {
        path: path_of(bucket, key)?,
        id: id.parse().map_err(|_| s3_error!(NoSuchUpload))?,
    })
}

fn begun(index: &Index, upload: &Upload) -> Result<Entry> {
    Ok(upload.entry(index).ok_or(s3_error!(NoSuchUpload))?)
}

fn add(index: &Index, upload: &Upload, number: i32, part: Entry) -> Result<Vec<Change>> {
    begun(index, upload)?;
    match number {
        1..=PARTS_MAX => Ok(vec![upload.add(index, number as u32, part)]),
        _ => Err(s3_error!(InvalidArgument, "parts have the numbers 1 to 10000").into()),
    }
}

/// `CreateMultipartUpload`.
pub async fn begin(
    locker: Arc<Locker>,
    request: S3Request<dto::CreateMultipartUploadInput>,
) -> Result<dto::CreateMultipartUploadOutput> {
    let dto::CreateMultipartUploadInput { bucket, key, .. } = request.input;
    let mut id = Hash::default();
    getrandom::fill(&mut id.0).map_err(S3Error::internal_error)?;
    let upload = Upload {
        path: path_of(&bucket, &key)?,
        id,
    };
    let entry = Entry {
        headers: body::kept_headers(&request.headers)?,
        ..Entry::default()
    };
    let begin = move |index: &Index| {
        check_bucket(index, &upload.path).map(|()| vec![upload.begin(index, entry)])
    };
    locker.change(None, begin).await?;
    Ok(dto::CreateMultipartUploadOutput {
        bucket: Some(bucket),
        key: Some(key),
        upload_id: Some(id.to_string()),
        ..Default::default()
    })
}

/// `UploadPart`.
pub async fn put(
    locker: Arc<Locker>,
    mut request: S3Request<dto::UploadPartInput>,
) -> Result<dto::UploadPartOutput> {
    let bytes = request.input.body.take();
    let input = &request.input;
    let upload = named(&input.bucket, &input.key, &input.upload_id)?;
    let number = input.part_number;
    // Before the bytes, so that a wrong request is refused at once.
    locker.view(|index| add(index, &upload, number, Entry::default()))??;
    let (draft, part) = body::receive(&locker, &request, bytes).await?;
    let e_tag = etag(&part);
    locker
        .change(Some(draft), move |index| add(index, &upload, number, part))
        .await?;
    Ok(dto::UploadPartOutput {
        e_tag,
        ..Default::default()
    })
}

/// `UploadPartCopy`. It reads no byte, so the part's ETag is no MD5.
pub async fn copy(
    locker: Arc<Locker>,
    request: S3Request<dto::UploadPartCopyInput>,
) -> Result<dto::UploadPartCopyOutput> {
    let S3Request { input, headers, .. } = request;
    let upload = named(&input.bucket, &input.key, &input.upload_id)?;
    let copy = move |index: &Index| {
        let source = objects::source(index, &input.copy_source, &headers)?;
        let range = match input.copy_source_range.as_deref().map(dto::Range::parse) {
            None => 0..source.size(),
            Some(Ok(dto::Range::Int {
                first,
                last: Some(last),
            })) if last < source.size() => first..last + 1,
            Some(_) => return Err(s3_error!(InvalidRange).into()),
        };
        let etag = hex::encode(&Hash::of(format!("{} {range:?}", source.etag).as_bytes()).0[..16]);
        add(
            index,
            &upload,
            input.part_number,
            Entry {
                extents: source.slice(range),
                etag,
                ..Entry::default()
            },
        )
    };
    let copy_part_result = locker
        .change(None, copy)
        .await?
        .pop()
        .map(|made| dto::CopyPartResult {
            e_tag: made.entry.as_ref().and_then(etag),
            last_modified: Some(timestamp(made.at)),
            ..Default::default()
        });
    Ok(dto::UploadPartCopyOutput {
        copy_part_result,
        ..Default::default()
    })
}

/// `CompleteMultipartUpload`. It joins the extents of the parts, and moves no byte.
pub async fn complete(
    locker: Arc<Locker>,
    request: S3Request<dto::CompleteMultipartUploadInput>,
) -> Result<dto::CompleteMultipartUploadOutput> {
    let S3Request { input, headers, .. } = request;
    let upload = named(&input.bucket, &input.key, &input.upload_id)?;
    let listed = input
        .multipart_upload
        .and_then(|it| it.parts)
        .filter(|parts| !parts.is_empty());
    let listed = listed.ok_or(s3_error!(MalformedXML, "name at least one part"))?;
    if !listed.is_sorted_by(|one, next| one.part_number < next.part_number) {
        return Err(s3_error!(InvalidPartOrder).into());
    }
    let complete = move |index: &Index| -> Result<_> {
        let entry = begun(index, &upload)?;
        check_target(index, &upload.path, &headers)?;
        let mut stored = upload.parts(index);
        let take = |part: dto::CompletedPart| {
            let entry = stored.remove(&part.part_number?.try_into().ok()?)?.entry;
            (entry.etag == part.e_tag?.value()).then_some(entry)
        };
        let parts = listed
            .into_iter()
            .map(take)
            .collect::<Option<_>>()
            .ok_or(s3_error!(InvalidPart))?;
        Ok(upload.complete(index, Upload::join(entry, parts)))
    };
    let made = locker.change(None, complete).await?.pop();
    Ok(dto::CompleteMultipartUploadOutput {
        e_tag: made.and_then(|made| etag(&made.entry?)),
        bucket: Some(input.bucket),
        key: Some(input.key),
        ..Default::default()
    })
}

pub async fn abort(
    locker: Arc<Locker>,
    request: S3Request<dto::AbortMultipartUploadInput>,
) -> Result<dto::AbortMultipartUploadOutput> {
    let upload = named(
        &request.input.bucket,
        &request.input.key,
        &request.input.upload_id,
    )?;
    locker
        .change(None, move |index| {
            begun(index, &upload).map(|_| upload.abort(index))
        })
        .await?;
    Ok(Default::default())
}

pub fn parts(index: &Index, input: dto::ListPartsInput) -> Result<dto::ListPartsOutput> {
    let upload = named(&input.bucket, &input.key, &input.upload_id)?;
    begun(index, &upload)?;
    let part = |(number, file): (u32, File)| dto::Part {
        part_number: Some(number as i32),
        size: file.entry.size().try_into().ok(),
        e_tag: etag(&file.entry),
        last_modified: Some(timestamp(file.stored)),
        ..Default::default()
    };
    let mut rest = upload
        .parts(index)
        .into_iter()
        .map(part)
        .filter(|it| it.part_number > input.part_number_marker);
    let parts: Vec<_> = rest.by_ref().take(limit(input.max_parts)?).collect();
    Ok(dto::ListPartsOutput {
        is_truncated: Some(rest.next().is_some()),
        next_part_number_marker: parts.last().and_then(|part| part.part_number),
        parts: Some(parts),
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(input.upload_id),
        ..Default::default()
    })
}

pub fn uploads(
    index: &Index,
    input: dto::ListMultipartUploadsInput,
) -> Result<dto::ListMultipartUploadsOutput> {
    let folder = path_of(&input.bucket, "")?;
    check_bucket(index, &folder)?;
    let key = path_of(&input.bucket, &input.key_marker.unwrap_or_default())?;
    let id = input
        .upload_id_marker
        .and_then(|id| id.parse().ok())
        .unwrap_or(Hash([0xff; 32]));
    let all = Upload::all(
        index,
        &path_of(&input.bucket, &input.prefix.unwrap_or_default())?,
    )
    .into_iter();
    let mut rest = all
        .filter(|(it, _)| (&it.path, it.id) > (&key, id))
        .map(|(upload, began)| dto::MultipartUpload {
            key: Some(encoded(&input.encoding_type, &upload.path[folder.len()..])),
            upload_id: Some(upload.id.to_string()),
            initiated: Some(timestamp(began)),
            ..Default::default()
        });
    let uploads: Vec<_> = rest.by_ref().take(limit(input.max_uploads)?).collect();
    Ok(dto::ListMultipartUploadsOutput {
        is_truncated: Some(rest.next().is_some()),
        next_key_marker: uploads.last().and_then(|upload| upload.key.clone()),
        next_upload_id_marker: uploads.last().and_then(|upload| upload.upload_id.clone()),
        uploads: Some(uploads),
        bucket: Some(input.bucket),
        encoding_type: input.encoding_type.clone(),
        ..Default::default()
    })
}
