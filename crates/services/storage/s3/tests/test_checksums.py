"""Checksums of copies, of uploads in parts, and of XML bodies."""

import base64
import hashlib
import zlib

import pytest
from conftest import refused


def encoded(digest):
    return base64.b64encode(digest).decode()


def crc32(data):
    return zlib.crc32(data).to_bytes(4)


def sha256(data):
    return hashlib.sha256(data).digest()


def test_a_copy_keeps_its_checksum_or_gets_another(s3, at):
    s3.put_object(**at, Body=b"text")
    copy = s3.copy_object(**at, CopySource=at, MetadataDirective="REPLACE")
    assert copy["CopyObjectResult"]["ChecksumCRC32"] == encoded(crc32(b"text"))
    s3.copy_object(**at, CopySource=at, ChecksumAlgorithm="SHA256")
    assert s3.get_object(**at)["ChecksumSHA256"] == encoded(sha256(b"text"))
    assert "ChecksumSHA256" not in s3.get_object(**at, Range="bytes=1-2")
    assert "ChecksumSHA256" not in s3.head_object(**at)
    with refused("NotImplemented"):
        s3.copy_object(**at, CopySource=at, ChecksumAlgorithm="SHA512")


@pytest.mark.parametrize(
    ("algorithm", "kind", "expected"),
    [
        ("SHA256", "COMPOSITE", encoded(sha256(sha256(b"1234") + sha256(b"56789"))) + "-2"),
        ("CRC32", "COMPOSITE", encoded(crc32(crc32(b"1234") + crc32(b"56789"))) + "-2"),
        ("CRC32", "FULL_OBJECT", encoded(crc32(b"123456789"))),
        ("CRC32C", "FULL_OBJECT", encoded(bytes.fromhex("e3069283"))),
        ("CRC64NVME", "FULL_OBJECT", encoded(bytes.fromhex("ae8b14860a799888"))),
    ],
)
def test_an_upload_completes_only_as_stated_and_may_say_so_twice(s3, at, algorithm, kind, expected):
    name = f"Checksum{algorithm}"
    s3.put_object(**at, Body=b"-56789")
    begun = s3.create_multipart_upload(**at, ChecksumAlgorithm=algorithm, ChecksumType=kind)
    upload = at | {"UploadId": begun["UploadId"]}
    s3.upload_part(**upload, PartNumber=1, Body=b"1234")
    s3.upload_part_copy(**upload, PartNumber=2, CopySource=at, CopySourceRange="bytes=1-5")
    listed = s3.list_parts(**upload)["Parts"]
    parts = [{key: part[key] for key in ("PartNumber", "ETag", name)} for part in listed]
    right = upload | {"MultipartUpload": {"Parts": parts}, name: expected, "MpuObjectSize": 9}
    other = {name: parts[1][name]}
    for code, wrong in [
        ("BadDigest", other),
        ("InvalidRequest", {"MpuObjectSize": 8}),
        ("InvalidPart", {"MultipartUpload": {"Parts": [parts[0] | other]}}),
        ("NotImplemented", {"MultipartUpload": {"Parts": [parts[0] | {"ChecksumMD5": "AA=="}]}}),
    ]:
        with refused(code):
            s3.complete_multipart_upload(**right | wrong)
    for _ in range(2):
        assert s3.complete_multipart_upload(**right)[name] == expected
    answer = s3.get_object(**at)
    assert (answer[name], answer["ChecksumType"]) == (expected, kind)
    assert answer["Body"].read() == b"123456789"


@pytest.mark.parametrize("header", ["Content-MD5", "x-amz-checksum-sha1"])
def test_a_deletion_with_a_wrong_checksum_deletes_nothing(owner, bucket, at, header):
    s3 = owner.boto3()
    s3.put_object(**at)
    s3.meta.events.register(
        "before-sign.s3.DeleteObjects",
        lambda request, **_: request.headers.add_header(header, encoded(bytes(16))),
    )
    with refused("BadDigest"):
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "key"}]})
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 1
