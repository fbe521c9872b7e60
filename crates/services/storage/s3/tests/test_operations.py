"""boto3's own calls for each operation in specs/protocol/s3.md."""

import base64
import hashlib
import os
from datetime import timedelta

import pytest
from conftest import MIB, NAMES, refused

KEYS = sorted([*NAMES, "..", "../up", "a/../b", "a//b", "/top", "folder/", "end ", "k" * 1024])


def read(s3, at, **options):
    return s3.get_object(**at, **options)["Body"].read()


def paged(s3, operation, query, **options):
    pages = s3.get_paginator(operation).paginate(PaginationConfig={"PageSize": 2}, **options)
    return list(filter(None, pages.search(query)))


def test_a_bucket_is_a_top_folder_and_goes_only_when_empty(owner, s3, bucket, at):
    owner.boto3(AWS_DEFAULT_REGION="eu-west-3").head_bucket(Bucket=bucket)
    assert bucket in paged(s3, "list_buckets", "Buckets[].Name")
    assert s3.get_bucket_location(Bucket=bucket)["LocationConstraint"] is None
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)
    s3.put_object(**at)
    assert [it["path"] for it in owner.json("storage", "ls", bucket)] == [f"{bucket}/key"]
    with refused("BucketNotEmpty"):
        s3.delete_bucket(Bucket=bucket)
    s3.delete_object(**at)
    with refused("NoSuchKey"):
        read(s3, at)
    s3.delete_bucket(Bucket=bucket)
    with refused("404"):
        s3.head_bucket(Bucket=bucket)
    with refused("NoSuchBucket"):
        s3.put_object(**at)


@pytest.mark.parametrize("body", [b"", b"text"])
def test_odd_keys_are_stored_copied_and_deleted(s3, bucket, at, body):
    for key in KEYS:
        source = at | {"Key": key}
        data = body and body + key.encode()
        assert s3.put_object(**source, Body=data)["ETag"] == f'"{hashlib.md5(data).hexdigest()}"'
        s3.copy_object(**at, CopySource=source)
        assert read(s3, source) == read(s3, at) == data
    gone = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in KEYS]})
    assert [it["Key"] for it in gone["Deleted"]] == KEYS
    assert paged(s3, "list_objects_v2", "Contents[].Key", Bucket=bucket) == ["key"]


@pytest.mark.parametrize("listing", ["list_objects", "list_objects_v2", "list_object_versions"])
def test_pages_name_each_key_and_folder_once(s3, bucket, listing):
    for key in KEYS * 2:
        s3.put_object(Bucket=bucket, Key=key)
    names = "[Contents[].Key, Versions[].Key, CommonPrefixes[].Prefix][]"
    assert getattr(s3, listing)(Bucket=bucket, MaxKeys=2)["IsTruncated"]
    assert paged(s3, listing, names, Bucket=bucket) == KEYS
    assert paged(s3, listing, names, Bucket=bucket, Prefix="a+") == ["a+b"]
    tops = sorted({"".join(key.partition("/")[:2]) for key in KEYS})
    assert sorted(paged(s3, listing, names, Bucket=bucket, Delimiter="/")) == tops


def test_headers_are_stored_and_a_copy_keeps_or_replaces_them(s3, at):
    headers = {
        "Metadata": {"colour": "light blue"},
        "CacheControl": "no-cache",
        "ContentDisposition": "inline",
        "ContentEncoding": "gzip",
        "ContentLanguage": "de",
        "ContentType": "text/csv",
    }
    s3.put_object(**at, **headers, ACL="public-read", StorageClass="GLACIER")
    copy = at | {"Key": "copy"}
    s3.copy_object(**copy, CopySource=at)
    for answer in (s3.get_object(**at), s3.head_object(**copy)):
        assert {name: answer.get(name) for name in headers} == headers
    s3.copy_object(**at, CopySource=at, MetadataDirective="REPLACE", Metadata={"a": "b"})
    assert s3.head_object(**at)["Metadata"] == {"a": "b"}
    assert s3.get_object_tagging(**at)["TagSet"] == []


def test_ranges_cross_groups_and_packs(owner, s3, at):
    data = os.urandom(5 * MIB)
    s3.put_object(**at, Body=data)
    for _source in ("spool", "keepers"):
        for span, part in {
            "16383-16384": data[16383:16385],
            "7-": data[7:],
            "-3": data[-3:],
        }.items():
            assert read(s3, at, Range=f"bytes={span}") == part
        owner.sync()
    with refused("InvalidRange"):
        read(s3, at, Range=f"bytes={len(data)}-")


def test_conditions_hold_for_reads_copies_and_writes(s3, at):
    etag = s3.put_object(**at, Body=b"old", IfNoneMatch="*")["ETag"]
    time = s3.head_object(**at)["LastModified"]
    before = time - timedelta(seconds=1)
    copy = at | {"Key": "copy", "CopySource": at}
    for name, true, false, code in [
        ("IfMatch", etag, '"0"', "PreconditionFailed"),
        ("IfNoneMatch", '"0"', etag, "304"),
        ("IfModifiedSince", before, time, "304"),
        ("IfUnmodifiedSince", time, before, "PreconditionFailed"),
    ]:
        assert read(s3, at, **{name: true}) == b"old"
        with refused(code):
            read(s3, at, **{name: false})
        s3.copy_object(**copy, **{f"CopySource{name}": true})
        with refused("PreconditionFailed"):
            s3.copy_object(**copy, **{f"CopySource{name}": false})
    with refused("304") as caught:
        read(s3, at, IfNoneMatch=etag)
    assert caught.value.response["ResponseMetadata"]["HTTPHeaders"]["etag"] == etag
    with refused("PreconditionFailed"):
        s3.put_object(**at, IfNoneMatch="*")
    s3.put_object(**at, Body=b"new", IfMatch=etag)
    for write in (s3.put_object, s3.delete_object):
        with refused("PreconditionFailed"):
            write(**at, IfMatch=etag)
    assert read(s3, at) == b"new"


@pytest.mark.parametrize(
    ("name", "digest"),
    [
        ("ContentMD5", hashlib.md5(b"123456789").hexdigest()),
        ("ChecksumSHA1", hashlib.sha1(b"123456789").hexdigest()),
        ("ChecksumSHA256", hashlib.sha256(b"123456789").hexdigest()),
        # The check values by which these CRCs are defined.
        ("ChecksumCRC32", "cbf43926"),
        ("ChecksumCRC32C", "e3069283"),
        ("ChecksumCRC64NVME", "ae8b14860a799888"),
    ],
)
def test_checksums_are_verified(s3, at, name, digest):
    checksum = {name: base64.b64encode(bytes.fromhex(digest)).decode()}
    s3.put_object(**at, Body=b"123456789", **checksum)
    with refused("BadDigest"):
        s3.put_object(**at, Body=b"other", **checksum)
    assert read(s3, at) == b"123456789"
    if name != "ContentMD5":
        assert s3.head_object(**at, ChecksumMode="ENABLED")[name] == checksum[name]


def test_sent_and_copied_parts_join_in_the_order_of_their_numbers(s3, at):
    data = os.urandom(5 * MIB)
    s3.put_object(**at, Body=data)
    upload = at | {"UploadId": s3.create_multipart_upload(**at, Metadata={"a": "b"})["UploadId"]}
    s3.upload_part_copy(**upload, PartNumber=10_000, CopySource=at, CopySourceRange="bytes=1-3")
    s3.upload_part_copy(**upload, PartNumber=2, CopySource=at)
    s3.upload_part(**upload, PartNumber=1, Body=b"replaced")
    s3.upload_part(**upload, PartNumber=1, Body=data[::-1])
    with refused("InvalidArgument"):
        s3.upload_part(**upload, PartNumber=10_001)
    parts = paged(s3, "list_parts", "Parts[].{PartNumber: PartNumber, ETag: ETag}", **upload)
    with refused("InvalidPartOrder"):
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts[::-1]})
    with refused("InvalidPart"):
        s3.complete_multipart_upload(
            **upload, MultipartUpload={"Parts": [parts[0] | {"ETag": "0"}]}
        )
    assert read(s3, at) == data
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert read(s3, at) == data[::-1] + data + data[1:4]
    assert s3.head_object(**at)["Metadata"] == {"a": "b"}


def test_an_upload_is_listed_until_it_is_aborted(s3, bucket, at):
    aborted, *others = [s3.create_multipart_upload(**at)["UploadId"] for _ in range(4)]
    s3.abort_multipart_upload(**at, UploadId=aborted)
    listed = paged(s3, "list_multipart_uploads", "Uploads[].UploadId", Bucket=bucket)
    assert sorted(listed) == sorted(others)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    with refused("NoSuchUpload"):
        s3.upload_part(**at, UploadId=aborted, PartNumber=1)


def test_pages_of_uploads_name_each_folder_once(s3, bucket):
    for key in ("a", "b/1", "b/2", "c/1", "d"):
        s3.create_multipart_upload(Bucket=bucket, Key=key)
    names = "[Uploads[].Key, CommonPrefixes[].Prefix][]"
    listed = paged(s3, "list_multipart_uploads", names, Bucket=bucket, Delimiter="/")
    assert sorted(listed) == ["a", "b/", "c/", "d"]


def test_buckets_come_in_pages_and_take_no_tags(s3, bucket):
    names = [f"{bucket}-{number}" for number in range(3)]
    for name in names:
        s3.create_bucket(Bucket=name, CreateBucketConfiguration={"LocationConstraint": "EU"})
    with refused("NotImplemented"):
        tags = {"Tags": [{"Key": "a", "Value": "b"}]}
        s3.create_bucket(Bucket=f"{bucket}-tagged", CreateBucketConfiguration=tags)
    assert len(s3.list_buckets(MaxBuckets=2)["Buckets"]) == 2
    assert paged(s3, "list_buckets", "Buckets[].Name", Prefix=f"{bucket}-") == names


class Noise:
    """Random bytes that need no disk."""

    def __init__(self, size):
        self.left = size
        self.hash = hashlib.sha256()

    def read(self, size):
        data = os.urandom(min(size, self.left))
        self.left -= len(data)
        self.hash.update(data)
        return data


def test_a_large_upload_comes_back_from_the_keepers(owner, s3, at):
    size = int(os.getenv("MULTIPART_MIB", 40)) * MIB
    noise = Noise(size)
    s3.upload_fileobj(noise, **at)
    owner.sync()
    answer = s3.get_object(**at)
    assert answer["ContentLength"] == size
    assert hashlib.file_digest(answer["Body"], "sha256").digest() == noise.hash.digest()


@pytest.mark.parametrize(
    ("operation", "options", "code"),
    [
        ("get_object_tagging", {"Key": "absent"}, "NoSuchKey"),
        ("put_object", {"ServerSideEncryption": "aws:kms"}, "NotImplemented"),
        ("get_object_acl", {}, "NotImplemented"),
        ("get_object", {"PartNumber": 1}, "NotImplemented"),
        ("put_object", {"ObjectLockLegalHoldStatus": "ON"}, "NotImplemented"),
        ("put_object", {"Tagging": "a=b"}, "NotImplemented"),
        ("put_object", {"SSECustomerKey": "k" * 32}, "NotImplemented"),
        ("put_object", {"WriteOffsetBytes": 3}, "NotImplemented"),
        ("put_object", {"Key": "k" * 1025}, "KeyTooLongError"),
        ("put_object", {"Metadata": {"a": "b" * 4096}}, "MetadataTooLarge"),
    ],
)
def test_unsupported_and_oversized_requests_change_nothing(s3, at, operation, options, code):
    s3.put_object(**at, Body=b"old")
    with refused(code):
        getattr(s3, operation)(**at | options)
    assert read(s3, at) == b"old"


def test_a_bucket_may_be_named_like_a_folder(s3):
    s3.create_bucket(Bucket="My_Photos")
    s3.put_object(Bucket="My_Photos", Key="a", Body=b"x")
    assert "My_Photos" in [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]
    assert s3.get_object(Bucket="My_Photos", Key="a")["Body"].read() == b"x"
