//! The list of the operations, parameters and headers that we honour. specs/protocol/s3.md.
//!
//! S3 tells operations apart by their parameters and headers, and `s3s` skips those that it does
//! not know. Without this list, a new operation would run as `PutObject` or `DeleteObject`.

use crate::{checksum::Algorithm, guard::text};
use hyper::HeaderMap;
use s3s::{S3Error, S3Result, s3_error};
use std::{collections::BTreeMap, sync::Once};

/// Names of headers, and of parameters after a `?`. `NAME=VALUE` allows only that value, and a
/// final `-` any ending.
type Names = &'static [&'static str];

/// Other headers concern the transport, or describe the content.
const MEANINGFUL: Names = &["x-amz-", "if-", "range", "content-range"];

const SIGNATURE: Names = &[
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-decoded-content-length",
    "?AWSAccessKeyId",
    "?Expires",
    "?Signature",
    "?X-Amz-Algorithm",
    "?X-Amz-Content-Sha256=UNSIGNED-PAYLOAD",
    "?X-Amz-Credential",
    "?X-Amz-Date",
    "?X-Amz-Expires",
    "?X-Amz-Signature",
    "?X-Amz-SignedHeaders",
];
/// These have no effect where one owner has all objects, encrypted and kept alike. A link may have
/// them as parameters.
const INERT: Names = &[
    "x-amz-acl=",
    "x-amz-acl=bucket-owner-full-control",
    "x-amz-acl=bucket-owner-read",
    "x-amz-acl=private",
    "x-amz-api-version",
    "x-amz-bucket-object-lock-enabled=false",
    "x-amz-bypass-governance-retention",
    "x-amz-object-annotation-directive",
    "x-amz-object-ownership=BucketOwnerEnforced",
    "x-amz-optional-object-attributes=RestoreStatus",
    "x-amz-request-payer",
    "x-amz-security-token",
    "x-amz-server-side-encryption=AES256",
    "x-amz-server-side-encryption-bucket-key-enabled=false",
    "x-amz-storage-class",
    "x-amz-tagging=",
    "x-amz-tagging-directive",
    "x-amz-te",
    "x-amz-user-agent",
];
/// These would share an object, which stays private. Released programs send them, so they get a
/// warning instead of an error.
const SHARING: Names = &[
    "x-amz-acl=authenticated-read",
    "x-amz-acl=aws-exec-read",
    "x-amz-acl=log-delivery-write",
    "x-amz-acl=public-read",
    "x-amz-acl=public-read-write",
];
const CONDITIONS: Names = &[
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-unmodified-since",
];
const READ: Names = &[
    "if-range",
    "range",
    "x-amz-checksum-mode=ENABLED",
    "?x-amz-checksum-mode=ENABLED",
    "?response-cache-control",
    "?response-content-disposition",
    "?response-content-encoding",
    "?response-content-language",
    "?response-content-type",
    "?response-expires",
    "?versionId",
];
/// Some clients repeat these in each request of an upload.
const OBJECT: Names = &[
    "x-amz-checksum-algorithm",
    "x-amz-checksum-mode",
    "x-amz-checksum-type",
    "x-amz-meta-",
];
const BODY: Names = &["x-amz-sdk-checksum-algorithm", "x-amz-trailer"];
const SOURCE: Names = &[
    "x-amz-copy-source",
    "x-amz-copy-source-if-match",
    "x-amz-copy-source-if-modified-since",
    "x-amz-copy-source-if-none-match",
    "x-amz-copy-source-if-unmodified-since",
    "x-amz-metadata-directive=COPY",
    "x-amz-metadata-directive=REPLACE",
];
const CHECKSUMS: Names = &Algorithm::HEADERS;
const PART: Names = &["?partNumber", "?uploadId"];
const LISTING: Names = &["?delimiter", "?encoding-type=url", "?prefix"];

fn names_of(operation: &str) -> Option<&'static [Names]> {
    let names: &[Names] = match operation {
        "CreateBucket" => &[BODY, CHECKSUMS],
        "DeleteBucket" | "HeadBucket" => &[],
        "GetBucketLocation" => &[&["?location"]],
        "GetBucketVersioning" => &[&["?versioning"]],
        "ListBuckets" => &[&["?continuation-token", "?max-buckets", "?prefix"]],

        "PutObject" => &[OBJECT, BODY, CHECKSUMS, CONDITIONS],
        "CopyObject" => &[OBJECT, SOURCE, CONDITIONS],
        "GetObject" | "HeadObject" => &[READ, CONDITIONS],
        "GetObjectTagging" => &[&["?tagging", "?versionId"]],
        "DeleteObject" => &[CONDITIONS, &["?versionId"]],
        "DeleteObjects" => &[BODY, CHECKSUMS, &["?delete"]],

        "ListObjects" => &[LISTING, &["?marker", "?max-keys"]],
        "ListObjectsV2" => &[
            LISTING,
            &[
                "?list-type=2",
                "?continuation-token",
                "?fetch-owner",
                "?max-keys",
                "?start-after",
            ],
        ],
        "ListObjectVersions" => &[
            LISTING,
            &[
                "?versions",
                "?key-marker",
                "?max-keys",
                "?version-id-marker",
            ],
        ],

        "CreateMultipartUpload" => &[OBJECT, &["?uploads"]],
        "UploadPart" => &[PART, OBJECT, BODY, CHECKSUMS],
        "UploadPartCopy" => &[PART, OBJECT, SOURCE, &["x-amz-copy-source-range"]],
        "CompleteMultipartUpload" => &[
            OBJECT,
            CHECKSUMS,
            CONDITIONS,
            &["?uploadId", "x-amz-mp-object-size"],
        ],
        "AbortMultipartUpload" => &[&["?uploadId"]],
        "ListParts" => &[&["?uploadId", "?max-parts", "?part-number-marker"]],
        "ListMultipartUploads" => &[
            LISTING,
            &[
                "?uploads",
                "?key-marker",
                "?max-uploads",
                "?upload-id-marker",
            ],
        ],
        _ => return None,
    };
    Some(names)
}

fn allows(names: Names, name: &str, value: &str) -> bool {
    names.iter().any(|&pattern| match pattern.split_once('=') {
        Some((allowed, only)) => name == allowed && value.eq_ignore_ascii_case(only),
        None => name == pattern || (pattern.ends_with('-') && name.starts_with(pattern)),
    })
}

/// Whether a request may have this header without its effect.
fn ignores(name: &str, value: &str) -> bool {
    static WARNING: Once = Once::new();
    let would_share = allows(SHARING, name, value);
    if would_share {
        WARNING.call_once(|| {
            tracing::warn!(
                "a client of S3 asks for the access list {value}, but all objects stay private: \
                 give other programs a presigned link"
            );
        });
    }
    would_share || allows(INERT, name, value)
}

/// Fails unless we honour all of a request that `s3s` takes for `operation`.
pub fn check(
    operation: &str,
    query: &BTreeMap<String, String>,
    headers: &HeaderMap,
) -> S3Result<()> {
    let own = names_of(operation).ok_or_else(|| unsupported(operation))?;
    let is_listed = |name: &str, value: &str| {
        allows(SIGNATURE, name, value) || own.iter().any(|names| allows(names, name, value))
    };
    for (name, value) in query {
        let header = name.to_ascii_lowercase();
        // SDKs name the operation, and links repeat the headers that they have signed.
        let is_repetition = match name.as_str() {
            "x-id" => value == operation,
            _ => {
                allows(&["content-", "x-amz-"], &header, value)
                    && text(headers, &header) == Some(value.as_str())
            }
        };
        if !(is_repetition || ignores(&header, value) || is_listed(&format!("?{name}"), value)) {
            return Err(unsupported(&format!("the parameter {name:?}")));
        }
    }
    for name in headers.keys().map(|name| name.as_str()) {
        if !allows(MEANINGFUL, name, "") {
            continue;
        }
        // We read one value of each header, and only as text.
        let value = text(headers, name).filter(|_| headers.get_all(name).iter().count() == 1);
        if !value.is_some_and(|value| ignores(name, value) || is_listed(name, value)) {
            return Err(unsupported(&format!("the header {name}")));
        }
    }
    Ok(())
}

/// The error for anything that S3 has and we lack.
pub fn unsupported(what: &str) -> S3Error {
    s3_error!(
        NotImplemented,
        "{} is not supported, so nothing was done",
        what
    )
}
