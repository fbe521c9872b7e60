"""Storage with an old release. It uses only the commands that 2e11c86e has already.

`just mixed BINARY old_storage.py` runs it.
"""

import random
import time
from pathlib import Path

from lab import BINARY, MIB, Lab, run, write
from mixed import RELEASE, TEXT, fetched, owner_and_keepers, public, upgrade


def first_files(folder: Path) -> Path:
    large = random.Random(0).randbytes(2 * MIB)
    write(folder, {"large": large, "deep/text": TEXT, "empty": "", "edited": "first", "gone": "x"})
    (folder / "hollow").mkdir()
    (folder / "link").symlink_to("edited")
    return folder


def edit(folder: Path) -> Path:
    (folder / "gone").unlink()
    return write(folder, {"edited": "second"})


def assert_equal(one: Path, other: Path) -> None:
    run("diff", "--recursive", "--no-dereference", one, other)


def test_files_and_versions_outlive_the_upgrade_of_owner_and_keepers(lab: Lab) -> None:
    owner, keepers, words = owner_and_keepers(lab, RELEASE, RELEASE)
    folder, first = (first_files(lab.folder / it) for it in ("files", "first"))
    owner.cli("storage", "put", folder)
    then = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    time.sleep(1)
    owner.cli("storage", "put", edit(folder), "--delete")

    def assert_whole(stage: str) -> None:
        owner.cli("storage", "check", "--all")
        for expected, flags in [(folder, []), (first, ["--at", then])]:
            back = lab.folder / f"{stage}-{expected.name}"
            owner.cli("storage", "get", "files", back, *flags)
            assert_equal(expected, back)

    upgrade(owner)
    assert_whole("upgraded")
    assert owner.json("storage", "put", write(folder, {"new": TEXT.upper()}))["files"] == 1
    owner.stop()
    for keeper in keepers:
        upgrade(keeper)
    owner = public(lab, BINARY)
    owner.cli("storage", "restore", input=words)
    assert_whole("restored")


def test_old_keepers_hold_the_snapshots_of_a_new_owner(lab: Lab) -> None:
    owner, _, words = owner_and_keepers(lab, BINARY, RELEASE)
    folder, first = (first_files(lab.folder / it) for it in ("files", "first"))
    owner.cli("storage", "put", write(lab.folder, {"plain": TEXT}) / "plain")
    owner.cli("storage", "backup", folder)
    [earlier] = owner.json("storage", "snapshots")
    owner.cli("storage", "backup", edit(folder))
    owner.cli("storage", "check", "--all")
    owner.kill()

    heir = public(lab, BINARY)
    heir.cli("storage", "restore", input=words)
    assert fetched(heir, "plain") == TEXT
    for expected, snapshot in [(first, earlier["id"]), (folder, "latest")]:
        back = lab.folder / f"back-{expected.name}"
        heir.cli("storage", "get", "files", back, f"--snapshot={snapshot}")
        assert_equal(expected, back)
