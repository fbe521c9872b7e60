//! Buckets, and the three ways to list their objects.

use crate::{
    Result, check_bucket, document,
    objects::{KEYS_MAX, etag},
    path_of, timestamp,
};
use pocketmesh_storage::{Entry, Index, Listed, Locker, Query, Upload, View};
use s3s::{S3Request, dto, s3_error};
use std::sync::Arc;

pub async fn create_bucket(
    locker: Arc<Locker>,
    request: S3Request<dto::CreateBucketInput>,
) -> Result<dto::CreateBucketOutput> {
    document::verify_elements(
        &request,
        &["CreateBucketConfiguration", "LocationConstraint"],
    )?;
    let folder = path_of(&request.input.bucket, "")?;
    let create = move |index: &Index| -> Result<_> {
        let is_new = index.get(&folder, None).is_none();
        Ok(Vec::from_iter(
            is_new.then(|| index.change(folder, Some(Entry::default()))),
        ))
    };
    locker.change(None, create).await?;
    Ok(Default::default())
}

pub async fn delete_bucket(
    locker: Arc<Locker>,
    request: S3Request<dto::DeleteBucketInput>,
) -> Result<dto::DeleteBucketOutput> {
    let folder = path_of(&request.input.bucket, "")?;
    let delete = move |index: &Index| -> Result<_> {
        check_bucket(index, &folder)?;
        if index.under(&folder).any(|file| file.path != folder) {
            return Err(s3_error!(BucketNotEmpty).into());
        }
        let uploads = Upload::all(index, &folder)
            .into_iter()
            .flat_map(|(upload, _)| upload.abort(index));
        Ok(uploads.chain(index.removals([folder.clone()])).collect())
    };
    locker.change(None, delete).await?;
    Ok(Default::default())
}

pub fn buckets(index: &Index, input: dto::ListBucketsInput) -> Result<dto::ListBucketsOutput> {
    let bucket = |listed: Listed| {
        let name = listed
            .name()
            .strip_suffix('/')
            .filter(|name| crate::is_bucket(name))?;
        let first = index.under(listed.name()).next()?;
        Some(dto::Bucket {
            name: Some(name.into()),
            creation_date: Some(timestamp(first.stored)),
            ..Default::default()
        })
    };
    let prefix = input.prefix.as_deref().unwrap_or_default();
    let top = index.list(Query {
        prefix,
        after: input.continuation_token.as_deref().unwrap_or_default(),
        delimiter: Some("/"),
        ..Query::default()
    });
    let most = input
        .max_buckets
        .map_or(Ok(usize::MAX), |most| limit(Some(most)))?;
    let mut rest = top.filter_map(bucket);
    let buckets: Vec<_> = rest.by_ref().take(most).collect();
    let last = rest.next().and(buckets.last());
    Ok(dto::ListBucketsOutput {
        continuation_token: last.and_then(|it| Some(format!("{}/", it.name.as_ref()?))),
        buckets: Some(buckets),
        prefix: input.prefix.clone(),
        ..Default::default()
    })
}

/// The number of rows of a page.
pub fn limit(asked: Option<i32>) -> Result<usize> {
    let asked = asked.map_or(Ok(KEYS_MAX), usize::try_from);
    Ok(asked
        .map_err(|_| s3_error!(InvalidArgument, "a maximum cannot be negative"))?
        .min(KEYS_MAX))
}

/// Escapes a key if the client has asked for that, since XML cannot hold every key.
pub fn encoded(encoding: &Option<dto::EncodingType>, text: &str) -> String {
    match encoding {
        Some(_) => pocketmesh_io::http::escape(text).replace("%2F", "/"),
        None => text.into(),
    }
}

/// One page, from which all three listings are made. If more follow, also its last name, unescaped.
fn page(
    index: &Index,
    input: dto::ListObjectsInput,
) -> Result<(dto::ListObjectsOutput, Option<String>)> {
    let folder = path_of(&input.bucket, "")?;
    check_bucket(index, &folder)?;
    let shown = |text: &str| encoded(&input.encoding_type, text);
    let prefix = input.prefix.as_deref().unwrap_or_default();
    let marker = input.marker.as_deref().unwrap_or_default();
    let delimiter = input.delimiter.as_deref().filter(|it| !it.is_empty());
    let [within, after] = [prefix, marker].map(|name| format!("{folder}{name}"));
    let limit = limit(input.max_keys)?;
    let query = Query {
        prefix: &within,
        after: &after,
        delimiter,
        at: None,
    };
    let mut rows = index.list(query);
    let mut objects = Vec::new();
    let mut prefixes = Vec::new();
    let mut last = None;
    for row in rows.by_ref().take(limit) {
        let name = Some(shown(last.insert(row.name()[folder.len()..].to_owned())));
        match row {
            Listed::Prefix(_) => prefixes.push(dto::CommonPrefix { prefix: name }),
            Listed::File(file) => objects.push(dto::Object {
                key: name,
                size: file.entry.size().try_into().ok(),
                e_tag: etag(&file.entry),
                last_modified: Some(timestamp(file.stored)),
                storage_class: Some(dto::ObjectStorageClass::from_static("STANDARD")),
                ..Default::default()
            }),
        }
    }
    let last = last.filter(|_| rows.next().is_some());
    // A client that syncs would take the missing files for deleted.
    let end = last.as_ref().map(|name| format!("{folder}{name}"));
    if let Some(gap) = View::new(index, &within, None).gap_in(query, end.as_deref()) {
        return Err(gap.into());
    }
    let output = dto::ListObjectsOutput {
        contents: Some(objects),
        common_prefixes: Some(prefixes),
        is_truncated: Some(last.is_some()),
        next_marker: last.as_deref().map(shown),
        marker: Some(shown(marker)),
        prefix: Some(shown(prefix)),
        delimiter: delimiter.map(shown),
        max_keys: Some(limit as i32),
        name: Some(input.bucket),
        encoding_type: input.encoding_type,
        ..Default::default()
    };
    Ok((output, last))
}

/// `ListObjects`, which pages by a marker.
pub fn objects(index: &Index, input: dto::ListObjectsInput) -> Result<dto::ListObjectsOutput> {
    Ok(page(index, input)?.0)
}

/// `ListObjectsV2`, which pages by a continuation token.
pub fn objects_v2(
    index: &Index,
    input: dto::ListObjectsV2Input,
) -> Result<dto::ListObjectsV2Output> {
    let dto::ListObjectsV2Input {
        bucket,
        prefix,
        delimiter,
        max_keys,
        encoding_type,
        continuation_token,
        start_after,
        ..
    } = input;
    let token = hex::decode(continuation_token.as_deref().unwrap_or_default()).ok();
    let token = token.and_then(|bytes| String::from_utf8(bytes).ok());
    let token = token.ok_or(s3_error!(InvalidArgument, "invalid continuation token"))?;
    let marker = start_after.clone().max(Some(token));
    let (page, last) = page(
        index,
        dto::ListObjectsInput {
            bucket,
            prefix,
            delimiter,
            max_keys,
            encoding_type,
            marker,
            ..Default::default()
        },
    )?;
    let count =
        page.contents.iter().flatten().count() + page.common_prefixes.iter().flatten().count();
    Ok(dto::ListObjectsV2Output {
        key_count: Some(count as i32),
        continuation_token,
        next_continuation_token: last.map(hex::encode),
        start_after: start_after.map(|name| encoded(&page.encoding_type, &name)),
        contents: page.contents,
        common_prefixes: page.common_prefixes,
        is_truncated: page.is_truncated,
        prefix: page.prefix,
        delimiter: page.delimiter,
        max_keys: page.max_keys,
        name: page.name,
        encoding_type: page.encoding_type,
        ..Default::default()
    })
}

/// `ListObjectVersions`. Tools empty a bucket with it, even one without versions.
pub fn versions(
    index: &Index,
    input: dto::ListObjectVersionsInput,
) -> Result<dto::ListObjectVersionsOutput> {
    let dto::ListObjectVersionsInput {
        bucket,
        prefix,
        delimiter,
        max_keys,
        encoding_type,
        key_marker: marker,
        ..
    } = input;
    let (page, last) = page(
        index,
        dto::ListObjectsInput {
            bucket,
            prefix,
            delimiter,
            max_keys,
            encoding_type,
            marker,
            ..Default::default()
        },
    )?;
    let version = |dto::Object {
                       key,
                       size,
                       e_tag,
                       last_modified,
                       ..
                   }| dto::ObjectVersion {
        key,
        size,
        e_tag,
        last_modified,
        is_latest: Some(true),
        version_id: Some("null".into()),
        ..Default::default()
    };
    Ok(dto::ListObjectVersionsOutput {
        versions: page
            .contents
            .map(|objects| objects.into_iter().map(version).collect()),
        common_prefixes: page.common_prefixes,
        is_truncated: page.is_truncated,
        next_key_marker: page.next_marker,
        next_version_id_marker: last.map(|_| "null".into()),
        name: page.name,
        encoding_type: page.encoding_type,
        ..Default::default()
    })
}
