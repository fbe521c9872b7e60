//! Uploads in parts.

use crate::{
    Result, body, check_bucket,
    checksum::{self, Algorithm, Checksums, Scheme, checksums_of, with_checksums},
    document,
    guard::text,
    honoured::unsupported,
    listing::{encoded, limit},
    objects::{self, Computed, check_target, etag},
    path_of, timestamp,
};
use hyper::HeaderMap;
use pocketmesh_storage::{Change, Entry, File, Index, Locker, Upload};
use pocketmesh_types::{Hash, UnixTime};
use s3s::{S3Error, S3Request, dto, s3_error};
use std::sync::Arc;

const PARTS_MAX: i32 = 10_000;
/// Among the headers of an entry, the id of the upload that made it.
const MADE_BY: &str = ":upload";

fn named(bucket: &str, key: &str, id: &str) -> Result<Upload> {
    Ok(Upload {
        path: path_of(bucket, key)?,
        id: id.parse().map_err(|_| s3_error!(NoSuchUpload))?,
    })
}

fn begun(index: &Index, upload: &Upload) -> Result<Entry> {
    Ok(upload.entry(index).ok_or(s3_error!(NoSuchUpload))?)
}

/// The checksum that each part of this upload needs.
fn algorithm(index: &Index, upload: &Upload) -> Result<Option<Algorithm>> {
    Ok(Scheme::take(&mut begun(index, upload)?).map(|scheme| scheme.algorithm))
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
    let mut entry = Entry {
        headers: body::kept_headers(&request.headers)?,
        ..Entry::default()
    };
    let scheme = Scheme::stated(&request.headers)?;
    if let Some(scheme) = scheme {
        scheme.store(&mut entry);
    }
    let begin = move |index: &Index| {
        check_bucket(index, &upload.path).map(|()| vec![upload.begin(index, entry)])
    };
    locker.change(None, begin).await?;
    Ok(dto::CreateMultipartUploadOutput {
        bucket: Some(bucket),
        key: Some(key),
        upload_id: Some(id.to_string()),
        checksum_algorithm: scheme.map(|it| it.algorithm.name().into()),
        checksum_type: scheme.map(Scheme::kind),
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
    let wanted = locker.view(|index| algorithm(index, &upload))??;
    let (draft, part) = body::receive(&locker, &request, bytes, wanted).await?;
    let output = dto::UploadPartOutput {
        e_tag: etag(&part),
        ..with_checksums!(UploadPartOutput, &part)
    };
    locker
        .change(Some(draft), move |index| add(index, &upload, number, part))
        .await?;
    Ok(output)
}

fn copied_part(
    index: &Index,
    input: &dto::UploadPartCopyInput,
    headers: &HeaderMap,
) -> Result<Entry> {
    let source = objects::source(index, &input.copy_source, headers)?;
    let range = match input.copy_source_range.as_deref().map(dto::Range::parse) {
        None => 0..source.size(),
        Some(Ok(dto::Range::Int {
            first,
            last: Some(last),
        })) if last < source.size() => first..last + 1,
        Some(_) => return Err(s3_error!(InvalidRange).into()),
    };
    let etag = hex::encode(&Hash::of(format!("{} {range:?}", source.etag).as_bytes()).0[..16]);
    Ok(Entry {
        extents: source.slice(range),
        etag,
        ..Entry::default()
    })
}

/// `UploadPartCopy`. It reads bytes only for a checksum, so the part's ETag is no MD5.
pub async fn copy(
    locker: Arc<Locker>,
    request: S3Request<dto::UploadPartCopyInput>,
) -> Result<dto::UploadPartCopyOutput> {
    let S3Request { input, headers, .. } = request;
    let upload = named(&input.bucket, &input.key, &input.upload_id)?;
    let wanted = locker.view(|index| algorithm(index, &upload))??;
    let found = locker.view(|index| copied_part(index, &input, &headers))??;
    let computed = Computed::of(&locker, found, wanted).await?;
    let copy = move |index: &Index| {
        let mut part = copied_part(index, &input, &headers)?;
        if let Some(computed) = computed {
            computed.store(&mut part)?;
        }
        add(index, &upload, input.part_number, part)
    };
    let copy_part_result = locker
        .change(None, copy)
        .await?
        .pop()
        .map(|made| dto::CopyPartResult {
            e_tag: made.entry.as_ref().and_then(etag),
            last_modified: Some(timestamp(made.at)),
            ..with_checksums!(CopyPartResult, &made.entry.unwrap_or_default())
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
    // The other checksums of this request are those of the object.
    document::verify_md5(&request)?;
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
    if listed.iter().any(has_other_checksum) {
        return Err(unsupported("this kind of checksum of a part").into());
    }
    let entry = if let Some(entry) = locker.view(|index| completed(index, &upload, &listed))? {
        verify_whole(&entry, &headers)?;
        entry
    } else {
        let complete = move |index: &Index| -> Result<_> {
            let entry = join(index, &upload, listed, &headers)?;
            verify_whole(&entry, &headers)?;
            check_target(index, &upload.path, &headers)?;
            Ok(upload.complete(index, entry))
        };
        let made = locker.change(None, complete).await?.pop();
        made.and_then(|made| made.entry).unwrap_or_default()
    };
    Ok(dto::CompleteMultipartUploadOutput {
        e_tag: etag(&entry),
        bucket: Some(input.bucket),
        key: Some(input.key),
        checksum_type: Checksums::of(&entry).kind(),
        ..with_checksums!(CompleteMultipartUploadOutput, &entry)
    })
}

/// Whether a part states a checksum that `s3s` reads, and that we could not verify.
fn has_other_checksum(part: &dto::CompletedPart) -> bool {
    let others = [
        &part.checksum_md5,
        &part.checksum_sha512,
        &part.checksum_xxhash3,
        &part.checksum_xxhash64,
        &part.checksum_xxhash128,
    ];
    others.iter().any(|it| it.is_some())
}

/// The object that this upload has made of these parts. A client that missed the answer asks again.
fn completed(index: &Index, upload: &Upload, listed: &[dto::CompletedPart]) -> Option<Entry> {
    let entry = index.get(&upload.path, None)?.entry;
    let parts = listed.iter().map(|part| {
        Some(Entry {
            etag: part.e_tag.as_ref()?.value().into(),
            ..Entry::default()
        })
    });
    let is_same = *entry.headers.get(MADE_BY)? == upload.id.to_string()
        && entry.etag == Upload::join(Entry::default(), parts.collect::<Option<_>>()?).etag;
    is_same.then_some(entry)
}

fn join(
    index: &Index,
    upload: &Upload,
    listed: Vec<dto::CompletedPart>,
    headers: &HeaderMap,
) -> Result<Entry> {
    let mut entry = begun(index, upload)?;
    let mut stored = upload.parts(index);
    let take = |part: dto::CompletedPart| {
        let entry = stored.remove(&part.part_number?.try_into().ok()?)?.entry;
        Checksums::of(&entry).verify(&checksums_of!(part)).ok()?;
        (entry.etag == part.e_tag?.value()).then_some(entry)
    };
    let parts: Option<Vec<_>> = listed.into_iter().map(take).collect();
    let parts = parts.ok_or(s3_error!(InvalidPart))?;
    if let Some(scheme) = Scheme::take(&mut entry).or(Scheme::stated(headers)?) {
        let lacking = s3_error!(
            InvalidRequest,
            "a part lacks this checksum: name it when the upload begins"
        );
        scheme.join(&parts).ok_or(lacking)?.store(&mut entry);
    }
    entry.headers.insert(MADE_BY.into(), upload.id.to_string());
    Ok(Upload::join(entry, parts))
}

/// Fails unless a joined object is as the request says.
fn verify_whole(entry: &Entry, headers: &HeaderMap) -> Result<()> {
    if text(headers, "x-amz-mp-object-size").is_some_and(|it| it.parse() != Ok(entry.size())) {
        return Err(s3_error!(InvalidRequest, "the parts have {} bytes", entry.size()).into());
    }
    let checksums = Checksums::of(entry);
    let kinds = checksums.kind().zip(text(headers, checksum::TYPE));
    if kinds.is_some_and(|(own, stated)| own.as_str() != stated) {
        return Err(s3_error!(BadDigest, "the upload began with another type of checksum").into());
    }
    checksums.verify(&Checksums::stated(headers))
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
    let scheme = Scheme::take(&mut begun(index, &upload)?);
    let part = |(number, file): (u32, File)| dto::Part {
        part_number: Some(number as i32),
        size: file.entry.size().try_into().ok(),
        e_tag: etag(&file.entry),
        last_modified: Some(timestamp(file.stored)),
        ..with_checksums!(Part, &file.entry)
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
        checksum_algorithm: scheme.map(|it| it.algorithm.name().into()),
        checksum_type: scheme.map(Scheme::kind),
        bucket: Some(input.bucket),
        key: Some(input.key),
        upload_id: Some(input.upload_id),
        ..Default::default()
    })
}

/// A row of `ListMultipartUploads`: a key with an upload and its start, or a common prefix.
#[derive(PartialEq)]
struct Row {
    name: String,
    upload: Option<(Hash, UnixTime)>,
}

fn rows(index: &Index, input: &dto::ListMultipartUploadsInput) -> Result<Vec<Row>> {
    let prefix = input.prefix.as_deref().unwrap_or_default();
    let within = path_of(&input.bucket, prefix)?;
    check_bucket(index, &within)?;
    let delimiter = input.delimiter.as_deref().filter(|it| !it.is_empty());
    let row = |(upload, began): (Upload, UnixTime)| {
        let rest = &upload.path[within.len()..];
        let end = delimiter.and_then(|it| Some(rest.find(it)? + it.len()));
        Row {
            name: format!("{prefix}{}", &rest[..end.unwrap_or(rest.len())]),
            upload: end.is_none().then_some((upload.id, began)),
        }
    };
    let mut rows: Vec<_> = Upload::all(index, &within).into_iter().map(row).collect();
    rows.dedup();
    let key = input.key_marker.as_deref().unwrap_or_default();
    let id = input
        .upload_id_marker
        .as_ref()
        .and_then(|id| id.parse().ok());
    let marker = (key, id.or(Some(Hash([0xff; 32]))));
    rows.retain(|row| (row.name.as_str(), row.upload.map(|(id, _)| id)) > marker);
    Ok(rows)
}

pub fn uploads(
    index: &Index,
    input: dto::ListMultipartUploadsInput,
) -> Result<dto::ListMultipartUploadsOutput> {
    let rows = rows(index, &input)?;
    let most = limit(input.max_uploads)?;
    let mut page = dto::ListMultipartUploadsOutput {
        is_truncated: Some(rows.len() > most),
        bucket: Some(input.bucket),
        encoding_type: input.encoding_type,
        ..Default::default()
    };
    for Row { name, upload } in rows.into_iter().take(most) {
        let name = Some(encoded(&page.encoding_type, &name));
        page.next_key_marker.clone_from(&name);
        page.next_upload_id_marker = upload.map(|(id, _)| id.to_string());
        match upload {
            None => page
                .common_prefixes
                .get_or_insert_default()
                .push(dto::CommonPrefix { prefix: name }),
            Some((id, began)) => page
                .uploads
                .get_or_insert_default()
                .push(dto::MultipartUpload {
                    key: name,
                    upload_id: Some(id.to_string()),
                    initiated: Some(timestamp(began)),
                    ..Default::default()
                }),
        }
    }
    Ok(page)
}
