"""Whole trees through rclone, the AWS CLI, restic and an export, and what survives a loss."""

import io
import json
import os
import shutil
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

import pytest
from boto3.s3.transfer import TransferConfig
from conftest import BINARY, MIB, content, refused, run, survey

ROOT = Path(__file__).parents[5]
BENCHMARKS = ROOT / "crates/checks/bench/peers"
READER = ROOT / "crates/services/storage/engine/read_export.py"


def read_export(export, target, words, *flags, code=0):
    return run(sys.executable, READER, export, target, *flags, input=words, code=code)


def test_rclone_syncs_and_checks(owner, tree, tmp_path):
    rclone = partial(run, "rclone", "--retries=1", "--low-level-retries=1", env=owner.env)
    rclone("sync", tree, "mesh:rclone", "--s3-upload-cutoff=5M")
    (tree / "a b").unlink()
    (tree / "a+b").write_bytes(bytes(1000))
    assert "2 differences found" in rclone("check", tree, "mesh:rclone", code=1)
    # rclone stores a new time by copying the object onto itself.
    os.utime(tree / "100%", (1, 1))
    rclone("sync", tree, "mesh:rclone")
    rclone("check", tree, "mesh:rclone")
    rclone("sync", "mesh:rclone", tmp_path / "back")
    assert survey(tmp_path / "back", content) == survey(tree, content)
    assert (tmp_path / "back/100%").stat().st_mtime == 1


def test_the_aws_cli_syncs_moves_and_removes(owner, tree, tmp_path):
    aws = partial(run, "aws", "s3", env=owner.env)
    aws("mb", "s3://aws")
    aws("sync", tree, "s3://aws/first")
    aws("mv", "--recursive", "s3://aws/first", "s3://aws/second")
    aws("sync", "s3://aws/second", tmp_path / "back")
    assert survey(tmp_path / "back", content) == survey(tree, content)
    aws("rb", "--force", "s3://aws")
    assert "aws" not in aws("ls").split()


def test_an_answered_write_survives_the_loss_of_the_device(mesh):
    owner = mesh.owner(keepers=3)
    s3 = owner.boto3()
    s3.create_bucket(Bucket="kept")
    data = os.urandom(MIB)
    s3.put_object(Bucket="kept", Key="whole", Body=data)
    s3.upload_fileobj(io.BytesIO(data), "kept", "parts", Config=TransferConfig(MIB // 2))
    owner.kill()
    s3 = mesh.heir(owner.words, mesh.keepers[0]).boto3()
    for key in ("whole", "parts"):
        assert s3.get_object(Bucket="kept", Key=key)["Body"].read() == data


def test_no_answer_confirms_what_the_keepers_lack_even_after_a_kill(mesh):
    owner = mesh.owner(keepers=3)
    s3 = owner.boto3()
    s3.create_bucket(Bucket="kept")
    s3.put_object(Bucket="kept", Key="old")
    for keeper in mesh.keepers[:2]:
        keeper.stop()
    with refused("ServiceUnavailable"):
        s3.put_object(Bucket="kept", Key="new", Body=b"data")
    owner.kill()
    owner.start()
    assert s3.list_objects_v2(Bucket="kept", Prefix="old")["KeyCount"] == 1
    # rclone would skip a file that it finds, and exit with 0.
    with ThreadPoolExecutor() as pool:
        head = pool.submit(s3.head_object, Bucket="kept", Key="new")
        for request in (head, pool.submit(s3.list_objects_v2, Bucket="kept")):
            with refused("ServiceUnavailable", "503"):
                request.result()

    for keeper in mesh.keepers[:2]:
        keeper.start()
    owner.sync()
    assert s3.head_object(Bucket="kept", Key="new")["ContentLength"] == 4


def test_restic_restores_after_the_loss_of_the_owner_and_four_of_six_keepers(mesh, tmp_path):
    def restic(peer, *args):
        return run("restic", *args, env=peer.env | {"RESTIC_PASSWORD": "test"}, cwd=tree)

    tree = Path(os.getenv("BACKUP_TREE", ROOT / "specs"))
    original = survey(tree)
    files = sum(bool(content) for content, _, _ in original.values())
    assert files >= (10_000 if "BACKUP_TREE" in os.environ else 1)
    owner = mesh.owner(keepers=9)
    restic(owner, "init")
    print(restic(owner, "backup", "."))
    # Two of six are only enough when all six have their shards, and S3 waits for four.
    owner.cli("storage", "check")
    holders = [it["peer"] for it in owner.json("storage", "status")["own"]["keepers"]]
    assert len(holders) == 6

    owner.kill()
    shutil.rmtree(owner.home)
    for keeper in mesh.keepers:
        if keeper.id in holders[:4]:
            keeper.kill()
    heir = mesh.heir(owner.words, next(it for it in mesh.keepers if it.id not in holders))
    assert "no errors were found" in restic(heir, "check", "--read-data")
    print(restic(heir, "restore", "latest", "--target", tmp_path))
    assert survey(tmp_path) == original


@pytest.mark.parametrize(("keepers", "needed"), [(3, 1), (7, 2)])
def test_the_words_alone_open_an_export(mesh, tree, tmp_path, keepers, needed):
    owner = mesh.owner(keepers)
    owner.cli("storage", "put", tree)
    (tree / "a b").unlink()
    (tree / "hollow").mkdir(0o500)
    (tree / "link").symlink_to("../nowhere")
    (tree / os.fsdecode(b"latin \xe4")).write_text("not UTF-8")
    (tree / "shares chunks").write_bytes(b"x" + (tree / "large").read_bytes())
    (tree / "half compressible").write_bytes(bytes(MIB // 2) + os.urandom(MIB // 2))
    (tree / "a+b").write_text("changed")
    (tree / "a+b").chmod(0o4750)
    owner.cli("storage", "put", "--delete", tree)
    owner.boto3().create_multipart_upload(Bucket="tree", Key="unfinished")
    owner.sync()
    assert owner.json("storage", "status")["own"]["health"]["needed"] == needed
    export = tmp_path / "export"
    owner.cli("storage", "export", export)
    read_export(export, tmp_path / "back", owner.words)
    (tree / "a+b").chmod(0o750)
    assert survey(tmp_path / "back/tree") == survey(tree)

    assert "not empty" in read_export(export, tmp_path / "back", owner.words, code=1)
    assert "did not sign" in read_export(export, tmp_path / "no", "abandon " * 11 + "about", code=1)
    shard = max(export.iterdir(), key=os.path.getsize)
    shard.write_bytes(bytes(16) + shard.read_bytes()[16:])
    assert "is damaged" in read_export(export, tmp_path / "rest", owner.words, code=1)
    assert not (tmp_path / "rest/tree/large").exists()
    assert (tmp_path / "rest/tree/a+b").read_text() == "changed"


@pytest.mark.parametrize(
    ("version", "snapshots"), [(1, []), (2, ["earlier", "files"]), (3, ["earlier", "files"])]
)
def test_the_words_alone_open_an_export_of_each_format(mesh, tmp_path, version, snapshots):
    fixture = ROOT / f"bin/pocketmesh/tests/fixtures/storage-{version}.tar.gz"
    run("tar", "--no-same-owner", "-xpf", fixture, "-C", tmp_path)
    words = (tmp_path / "words").read_text()
    mesh.network = "fixture"
    first = mesh.add(home=tmp_path / "keeper-a")
    mesh.add(first, home=tmp_path / "keeper-b")
    mesh.heir(words, first).cli("storage", "export", tmp_path / "export")
    read_export(tmp_path / "export", tmp_path / "back", words)
    assert survey(tmp_path / "back/files") == survey(tmp_path / "files")

    export = tmp_path / "export"
    listed = run(sys.executable, READER, export, "--snapshots", input=words)
    for line, original in zip(listed.splitlines(), snapshots, strict=True):
        name = line.split()[0]
        read_export(export, tmp_path / name, words, "--snapshot", name)
        assert survey(tmp_path / name / "files") == survey(tmp_path / original)
    assert "no snapshot" in read_export(export, tmp_path / "no", words, "--snapshot=x", code=1)


def test_in_an_export_no_snapshot_hides_a_newer_version(mesh, tmp_path):
    def save(name, text, time):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
        os.utime(tmp_path / name, (time, time))

    def read(peer, name, code):
        peer.cli("storage", "export", tmp_path / f"export-{name}")
        said = read_export(tmp_path / f"export-{name}", tmp_path / name, owner.words, code=code)
        files = (it for it in (tmp_path / name).rglob("*") if it.is_file())
        return {f"{it.parent.name}/{it.name}": it.read_text() for it in files}, said

    owner = mesh.owner(keepers=3)
    for name in ("put/thesis", "moved/thesis", "moved/notes"):
        save(name, "final", 2000)
    owner.cli("storage", "put", tmp_path / "put")
    owner.cli("storage", "backup", tmp_path / "moved")
    finals, _ = read(owner, "first", code=0)

    for name in ("put/thesis", "moved/thesis"):
        save(name, "draft", 1000)
    (tmp_path / "moved/notes").unlink()
    heir = mesh.heir(owner.words, mesh.keepers[0])
    heir.cli("storage", "backup", "--each", tmp_path / "put", tmp_path / "moved")
    files, said = read(heir, "second", code=1)
    assert files == finals == {it: heir.cli("storage", "get", it, "-").stdout for it in finals}
    assert said.count("of another time") == len(finals) == 3

    heir.cli("storage", "snapshots", "accept")
    heir.cli("storage", "rm", "-r", "put")
    assert read(heir, "third", code=0)[0] == {"moved/thesis": "draft"}


def test_a_backup_is_a_bucket(mesh, tree):
    owner = mesh.owner(keepers=3)
    owner.cli("storage", "backup", tree)
    client = owner.boto3()

    def dates():
        objects = client.list_objects_v2(Bucket="tree")["Contents"]
        return {it["Key"]: it["LastModified"] for it in objects}

    before = dates()
    (tree / "a+b").write_text("changed")
    owner.cli("storage", "backup", tree)
    assert {key for key, date in dates().items() if date != before[key]} <= {"a+b"}
    assert client.get_object(Bucket="tree", Key="a+b")["Body"].read() == b"changed"
    client.copy_object(Bucket="tree", Key="copy", CopySource="tree/large")
    client.delete_object(Bucket="tree", Key="large")
    assert set(dates()) == set(before) - {"large"} | {"copy"}
    for snapshot in owner.json("storage", "snapshots"):
        owner.cli("storage", "snapshots", "forget", "--yes", snapshot["id"])
    assert set(dates()) == {"copy"}
    copy = client.get_object(Bucket="tree", Key="copy")["Body"].read()
    assert copy == (tree / "large").read_bytes()


def test_a_file_that_a_backup_could_not_read_is_not_taken_for_deleted(mesh, tmp_path):
    owner = mesh.owner(keepers=3)
    s3 = owner.boto3()
    home = tmp_path / "home"
    (home / "app").mkdir(parents=True)
    (home / "letter").write_text("text")
    # SQLite cannot join this log with its database.
    (home / "app/db").write_bytes(b"SQLite format 3\0" * 64)
    (home / "app/db-wal").write_text("rows")
    owner.cli("storage", "backup", home, code=3)
    for request in (
        partial(s3.get_object, Key="app/db"),
        partial(s3.copy_object, Key="copy", CopySource="home/app/db"),
        partial(s3.list_objects_v2, Prefix="app/", Delimiter="/"),
        s3.list_objects_v2,
    ):
        with refused("InvalidObjectState"):
            request(Bucket="home")
    with refused("NoSuchKey"):
        s3.get_object(Bucket="home", Key="app/other")
    assert s3.list_objects_v2(Bucket="home", Delimiter="/")["KeyCount"] == 2
    assert s3.get_object(Bucket="home", Key="letter")["Body"].read() == b"text"
    owner.cli("storage", "backup", home, "--exclude", "db*")
    assert s3.list_objects_v2(Bucket="home")["KeyCount"] == 2


def send_without_snapshot(owner, top, path, data):
    """Sends a file as a run does that then breaks off."""
    line = json.dumps({"path": f"/{path}", "len": len(data), "backup": top})
    elsewhere = owner.home / "api.path"
    place = elsewhere.read_text().strip() if elsewhere.exists() else str(owner.home / "api.sock")
    with socket.socket(socket.AF_UNIX) as control:
        control.connect(place)
        connection = HTTPConnection("localhost")
        connection.sock = control
        connection.request("POST", "/v1/storage/files", f"{line}\n".encode() + data)
        assert connection.getresponse().status == 200


def test_a_first_backup_is_listed_only_when_it_has_finished(mesh, tmp_path):
    owner = mesh.owner(keepers=3)
    s3 = owner.boto3()
    home = tmp_path / "home"
    home.mkdir()
    (home / "sent").write_text("text")
    (home / "unsent").write_text("text")
    send_without_snapshot(owner, "home/", "home/sent", b"text")
    for request in (s3.list_objects_v2, partial(s3.get_object, Key="unsent")):
        with refused("InvalidObjectState"):
            request(Bucket="home")
    assert s3.get_object(Bucket="home", Key="sent")["Body"].read() == b"text"
    owner.cli("storage", "backup", home)
    assert s3.list_objects_v2(Bucket="home")["KeyCount"] == 2


def test_no_key_leads_the_reader_of_an_export_out_of_its_target(mesh, tree, tmp_path):
    owner = mesh.owner(keepers=3)
    (tree / "link").symlink_to(tmp_path)
    owner.cli("storage", "put", tree)
    for key in ("../../escaped", f"{tmp_path}/escaped", "link/escaped"):
        owner.boto3().put_object(Bucket="tree", Key=key)
    owner.sync()
    owner.cli("storage", "export", tmp_path / "export")
    errors = read_export(tmp_path / "export", tmp_path / "back", owner.words, code=1)
    assert errors.count("failed to restore") == 3
    assert not (tmp_path / "escaped").exists()


def test_the_benchmark_of_listings_runs_at_a_tiny_size(monkeypatch):
    monkeypatch.setenv("PATH", str(Path(BINARY).parent), prepend=os.pathsep)
    line = run(sys.executable, BENCHMARKS / "storage.py", "listing", "--scale=0.0001")
    assert json.loads(line)["files"] == 10


def test_the_benchmark_beside_restic_runs_at_a_tiny_size(monkeypatch):
    monkeypatch.setenv("PATH", str(Path(BINARY).parent), prepend=os.pathsep)
    lines = run(sys.executable, BENCHMARKS / "backups.py", "small", "--scale=0.001")
    ours, _restic, _ratios = map(json.loads, lines.splitlines())
    assert min(ours["sent_bytes"], ours["stored_bytes"], ours["fetched_bytes"]) > 100 * 1024
