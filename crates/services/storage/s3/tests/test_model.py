"""Every operation, parameter and header in botocore's model is honoured or refused."""

import re
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError

SPEC = (Path(__file__).parents[5] / "specs/protocol/s3.md").read_text()
CLAIMED = set(re.findall(r"`(\w+)`", SPEC.split("| subject |")[1].split("\n\n")[0]))
# The arguments that other tests cover, or that the specification calls inert.
HONOURED = re.compile(
    r"Body|Metadata.*|Content.*|CacheControl|Expires|Range|Response.*|VersionId"
    r"|(CopySource)?If((None)?Match|\w+Since)|CopySourceRange|MultipartUpload|MpuObjectSize"
    r"|Checksum(Algorithm|Mode|Type|CRC.*|SHA1|SHA256)"
    r"|Prefix|Delimiter|EncodingType|Max.*|.*Marker|ContinuationToken|StartAfter|FetchOwner"
    r"|ACL|StorageClass|RequestPayer|.*Directive|ServerSideEncryption|OptionalObjectAttributes"
    r"|BypassGovernanceRetention|CreateBucketConfiguration"
)
SCALARS = {"blob": b"new", "boolean": True, "timestamp": datetime(2030, 1, 1, tzinfo=UTC)}


def sample(shape):
    """The least value that a shape takes."""
    match shape.type_name:
        case "structure":
            return {name: sample(shape.members[name]) for name in shape.required_members}
        case "list":
            return [sample(shape.member)]
        case "string":
            return shape.enum[0] if shape.enum else "sample"
    return SCALARS.get(shape.type_name, 1)


@pytest.fixture
def status_of(owner, s3, at):
    """Calls an operation on an object or its bucket, and in the end asserts that none changed."""
    config = {"inject_host_prefix": False, "parameter_validation": False}
    client = owner.boto3(config)

    def stay_here(request, **_):
        assert urlsplit(request.url).netloc == urlsplit(s3.meta.endpoint_url).netloc

    client.meta.events.register("before-send", stay_here)
    empty = at["Bucket"] + "-empty"
    s3.create_bucket(Bucket=empty)
    s3.put_object(**at, Body=b"old")
    before = owner.json("storage", "ls", "--versions", at["Bucket"])

    def status_of(operation, **more):
        arguments = sample(operation.input_shape)
        known = at | {"CopySource": at} if "Key" in arguments else {"Bucket": empty}
        arguments |= {name: value for name, value in known.items() if name in arguments}
        try:
            answer = getattr(client, xform_name(operation.name))(**arguments | more)
        except ClientError as error:
            answer = error.response
        return answer["ResponseMetadata"]["HTTPStatusCode"]

    yield status_of
    assert owner.json("storage", "ls", "--versions", at["Bucket"]) == before
    assert s3.get_object(**at)["Body"].read() == b"old"
    assert s3.list_objects_v2(Bucket=empty)["KeyCount"] == 0


def test_each_operation_that_we_do_not_claim_is_refused(s3, status_of):
    model = s3.meta.service_model
    others = set(model.operation_names) - CLAIMED
    assert "RenameObject" in others
    found = {name: status_of(model.operation_model(name)) for name in others}
    assert found == dict.fromkeys(others, 501)


def test_each_argument_that_we_do_not_honour_is_refused(s3, status_of):
    found = {}
    for operation in map(s3.meta.service_model.operation_model, CLAIMED):
        shape = operation.input_shape
        for name, member in shape.members.items():
            if name not in shape.required_members and not HONOURED.fullmatch(name):
                found[operation.name, name] = status_of(operation, **{name: sample(member)})
    assert ("PutObject", "ChecksumSHA512") in found
    assert found == dict.fromkeys(found, 501)
