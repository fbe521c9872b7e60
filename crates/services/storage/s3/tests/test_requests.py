"""Signatures and bodies, also those that no client would send."""

import base64
import hashlib
import socket
from contextlib import closing, suppress
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from conftest import MIB, refused
from daemons import PATIENCE_S

PAYLOAD = "x-amz-content-sha256"


def send(method, url, headers=(), body=b"", hang_up=False):
    """Returns the status and the text of the answer."""
    host = urlsplit(url).netloc
    with closing(HTTPConnection(host, timeout=PATIENCE_S)) as connection:
        connection.putrequest(method, url.split(host, 1)[1], skip_host="Host" in dict(headers))
        for name, value in headers:
            connection.putheader(name, value)
        connection.endheaders(body)
        if hang_up:
            connection.sock.shutdown(socket.SHUT_WR)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


@pytest.fixture
def put(owner, bucket):
    """Sends a PUT whose headers have a right signature, whatever they say."""

    def put(headers, body=b"", **options):
        url = f"{owner.env['AWS_ENDPOINT_URL_S3']}/{bucket}/key"
        usual = {PAYLOAD: "UNSIGNED-PAYLOAD", "Content-Length": str(len(body))}
        request = AWSRequest("PUT", url, usual | headers)
        keys = Credentials(owner.env["AWS_ACCESS_KEY_ID"], owner.env["AWS_SECRET_ACCESS_KEY"])
        SigV4Auth(keys, "s3", "us-east-1").add_auth(request)
        return send("PUT", url, request.headers.items(), body, **options)

    return put


def chunked(size):
    return {
        PAYLOAD: "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
        "Content-Encoding": "aws-chunked",
        "x-amz-decoded-content-length": str(size),
        "x-amz-trailer": "x-amz-checksum-sha256",
    }


def chunk(data):
    checksum = base64.b64encode(hashlib.sha256(data).digest())
    return b"%x\r\n%b\r\n0\r\nx-amz-checksum-sha256:%b\r\n\r\n" % (len(data), data, checksum)


def test_wrong_keys_are_refused(owner, at):
    with refused("SignatureDoesNotMatch"):
        owner.boto3(AWS_SECRET_ACCESS_KEY="wrong").put_object(**at)
    with refused("InvalidAccessKeyId"):
        owner.boto3(AWS_ACCESS_KEY_ID="wrong").put_object(**at)


@pytest.mark.parametrize("config", [{}, {"signature_version": "s3v4"}])
def test_a_presigned_link_opens_one_object_until_it_expires(owner, at, config):
    presign = owner.boto3(config).generate_presigned_url
    assert send("PUT", presign("put_object", at), [("Content-Length", 4)], b"text") == (200, "")
    link = presign("get_object", at)
    assert send("GET", link) == (200, "text")
    assert send("GET", link.replace("/key?", "/other?"))[0] == 403
    assert send("GET", link.split("?")[0])[0] == 403
    assert send("GET", presign("get_object", at, ExpiresIn=-10))[0] in (400, 403)


@pytest.mark.parametrize("config", [{}, {"signature_version": "s3v4"}])
def test_a_presigned_link_does_only_what_was_signed(owner, s3, bucket, at, config):
    s3.put_object(**at, Body=b"old")
    s3.put_object(Bucket=bucket, Key="diary", Body=b"secret")
    link = owner.boto3(config).generate_presigned_url("put_object", at)
    for header in [("x-amz-copy-source", f"{bucket}/diary"), ("x-amz-meta-a", "b")]:
        assert send("PUT", link, [header])[0] == 403
    for more in ("&renameObject", "&tagging&tagging"):
        assert send("PUT", link + more)[0] >= 400
    assert s3.get_object(**at)["Body"].read() == b"old"


def test_a_link_lasts_at_most_a_week_and_resumes_only_the_same_object(owner, s3, at):
    etag = s3.put_object(**at, Body=b"text")["ETag"]
    presign = owner.boto3({"signature_version": "s3v4"}).generate_presigned_url
    assert send("GET", presign("get_object", at, ExpiresIn=604_801))[0] == 400
    link = presign("get_object", at, ExpiresIn=604_800)
    assert send("GET", link, [("Range", "bytes=2-"), ("If-Range", etag)]) == (206, "xt")
    assert send("GET", link, [("Range", "bytes=2-"), ("If-Range", '"0"')]) == (200, "text")


def test_no_access_list_shares_an_object_and_an_unknown_one_is_refused(owner, s3, bucket, at):
    for name in s3.meta.service_model.shape_for("ObjectCannedACL").enum:
        s3.put_object(**at, Body=b"text", ACL=name, StorageClass="GLACIER")
        assert send("GET", f"{s3.meta.endpoint_url}/{bucket}/key")[0] == 403
    assert "all objects stay private" in (owner.home / "daemon.log").read_text()
    with refused("NotImplemented"):
        s3.put_object(**at, ACL="write-once")
    [listed] = s3.list_objects_v2(Bucket=bucket)["Contents"]
    assert (listed["Size"], listed["StorageClass"]) == (4, "STANDARD")


def test_only_the_own_host_is_served(s3, put):
    port = urlsplit(s3.meta.endpoint_url).port
    assert put({"Host": f"localhost:{port}"})[0] == 200
    for host in (f"rebound.example:{port}", f"bucket.localhost:{port}", "127.0.0.1"):
        assert "wrong host" in put({"Host": host})[1]


def test_repeated_headers_and_forms_are_refused(s3, bucket):
    url = f"{s3.meta.endpoint_url}/{bucket}"
    assert "is repeated" in send("GET", url, [(PAYLOAD, "UNSIGNED-PAYLOAD")] * 2)[1]
    assert send("POST", url, [("Content-Type", "multipart/form-data; boundary=a")])[0] == 501


def test_an_altered_or_cut_body_changes_nothing(s3, at, put):
    assert put(chunked(3), chunk(b"old"))[0] == 200
    assert "BadDigest" in put(chunked(3), chunk(b"new").replace(b"new", b"bad"))[1]
    assert put({PAYLOAD: hashlib.sha256(b"new").hexdigest()}, b"bad")[0] == 400
    assert put(chunked(4), chunk(b"new"))[0] == 400
    assert put(chunked(3), b"3\r\nnew\r\n")[0] == 400
    with suppress(ConnectionError):
        assert put({"Content-Length": str(2 * MIB)}, bytes(MIB), hang_up=True)[0] == 400
    answer = s3.get_object(**at)
    assert answer["Body"].read() == b"old"
    assert "ContentEncoding" not in answer


def test_a_chunk_with_a_wrong_signature_is_refused(s3, at, put):
    # restic sends chunks with right ones.
    headers = {PAYLOAD: "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "x-amz-decoded-content-length": "3"}
    signature = b";chunk-signature=" + b"0" * 64
    assert put(headers, b"3%b\r\nbad\r\n0%b\r\n\r\n" % (signature, signature))[0] in (400, 403)
    with refused("404"):
        s3.head_object(**at)


def test_a_large_body_or_chunk_is_refused_before_it_is_sent(put):
    assert "EntityTooLarge" in put({"Content-Length": str(5120 * MIB + 1)})[1]
    assert "EntityTooLarge" in put(chunked(5120 * MIB + 1))[1]
    size = 16 * MIB + 1
    headers = {
        PAYLOAD: "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
        "x-amz-decoded-content-length": str(size),
        "Content-Length": str(2 * size),
    }
    assert "TooLarge" in put(headers, b"%x;chunk-signature=%b\r\n" % (size, b"0" * 64))[1]
