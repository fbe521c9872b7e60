"""A folder on DSL is backed up with no person at hand. The long forms print their figures."""

import mmap
import random
import shlex
import subprocess
import time

import pytest
from lab import CABLE, DSL, IS_LONG, MIB, Lab, get, run, sized, until, write
from village import Village


def rent(owner, keepers):
    """Returns the words, once all keepers are in use."""
    for keeper in keepers:
        keeper.cli("keep", "space", "1GiB")
        keeper.cli("keep", "allow", owner.id)
    until(lambda: all(it.json("keep", "list")["space"] for it in keepers))
    words = owner.cli("storage", "init", *(f"--with={it.id}" for it in keepers)).stdout
    until(lambda: owner.json("storage", "status")["own"]["health"])
    return words


def noise(seed, size):
    return random.Random(seed).randbytes(size)


def backup(owner):
    return owner.json("storage", "schedule")[0]


def metric(peer, name):
    url, token = ((peer.home / it).read_text().strip() for it in ("api.url", "metrics.token"))
    with peer.host.inside():
        page = get(f"{url.rstrip('/')}/metrics", Authorization=f"Bearer {token}").body.decode()
    return float(page.split(f"\npocketmesh_{name} ")[1].split()[0])


def sent_by(host, *command):
    before = host.traffic().up
    host.run(*command)
    return host.traffic().up - before


def test_a_backup_outlasts_an_outage_and_a_restart_and_comes_back(lab):
    if IS_LONG:
        village = Village(lab)
        owner, keepers = village.homes[0], village.homes[1::2]
    else:
        keepers = [lab.install(lab.server()).start()]
        owner = lab.install(lab.home(DSL)).start()
    words = rent(owner, keepers)
    size = sized(MIB // 8, 2 * MIB)
    folder = write(lab.folder / "photos", {"old": noise(1, size), "gone": "x", "a.tmp": "y"})
    alerts = lab.folder / "alerts"
    options = ["--every", sized("4s", "30s"), "--delete", "--exclude", "*.tmp"]
    command = f"echo $POCKETMESH_ALERT >> {alerts}"
    owner.cli("storage", "schedule", folder, *options, "--on-alert", command)
    until(lambda: backup(owner)["stored"])

    with owner.host.router.outage():
        write(folder, {"new/photo": noise(2, size)})
        (folder / "gone").unlink()
        until(lambda: metric(owner, "backups_overdue"))
        until(lambda: alerts.exists() and "backup_overdue" in alerts.read_text())
        assert "OVERDUE" in owner.cli("status").stdout
        before = backup(owner)["stored"]
        owner.kill()
        owner.launch()
        assert backup(owner)["stored"] == before
    until(lambda: backup(owner)["stored"] != before)
    owner.kill()

    heir = lab.install(lab.home(sized(CABLE, DSL))).start()
    heir.cli("storage", "restore", input=words)
    heir.cli("storage", "get", "photos", lab.folder / "back", "--snapshot=latest")
    (folder / "a.tmp").unlink()
    run("diff", "--recursive", folder, lab.folder / "back")


def test_writes_through_a_memory_map_are_stored(lab: Lab) -> None:
    keeper, owner = (lab.install(lab.server()).start() for _ in range(2))
    rent(owner, [keeper])
    table = write(lab.folder, {"table": "000"}) / "table"
    with table.open("r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
        memory[:] = b"one"
        # The coarsest clock of a file system ticks meanwhile, and the page stays dirty.
        time.sleep(3)
        owner.cli("storage", "put", table)
        memory[:] = b"two"
        owner.cli("storage", "put", table)
    assert owner.cli("storage", "get", "table", "-").stdout == "two"


def test_a_keeper_may_be_off_for_three_days_and_a_failed_alert_is_repeated(lab: Lab) -> None:
    *keepers, owner = (lab.install(lab.server()).start() for _ in range(4))
    rent(owner, keepers)
    folder = write(lab.folder / "letters", {"first": "text"})
    alerts = lab.folder / "missing/alerts"
    command = f"echo $POCKETMESH_ALERT >> {alerts}"
    owner.cli("storage", "schedule", folder, "--every=2s", "--on-alert", command)
    until(lambda: backup(owner)["stored"])

    def findings() -> set[str]:
        views = owner.json("storage", "status")["own"], backup(owner)
        return {it["code"] for view in views for it in view["findings"]}

    keepers[-1].stop()
    until(lambda: "keeper_silent" in findings())
    for hours in sized([73], [71, 73]):
        owner.stop()
        clock = ["env", "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", f"FAKETIME=+{hours}h"]
        owner.start(wrapper=[*clock, "DONT_FAKE_MONOTONIC=1"])
        until(lambda: "keeper_silent" in findings())
        assert ("keeper_away" in findings()) == (hours > 72)

    until(lambda: "alert_failed" in findings())
    alerts.parent.mkdir()
    until(lambda: alerts.exists() and "keeper_away" in alerts.read_text())
    until(lambda: "alert_failed" not in findings())
    assert "keeper_silent" not in alerts.read_text()


def test_one_address_leads_a_new_device_to_all_keepers_of_a_private_fleet(lab):
    private = {"provide.private": True}
    keepers = [lab.install(lab.server(), private).start() for _ in range(3)]
    owner = lab.install(lab.home(CABLE), private).start()
    for keeper in keepers:
        # Private peers relay nothing, and serve no look-ups.
        owner.cli("peers", "connect", keeper.address_with(keeper.host.ip))
        keeper.cli("fleet", "join", owner.json("fleet", "invite")["code"])
    words = rent(owner, keepers)
    folder = write(lab.folder / "letters", {"first": noise(1, 100_000)})
    owner.cli("storage", "put", folder)
    owner.kill()

    address = keepers[-1].address_with(keepers[-1].host.ip)
    heir = lab.install(lab.home(DSL), {"bootstrap": [address]}).launch()
    said = heir.cli("storage", "restore", "--from", address, input=words).stderr
    assert "no quorum" not in said
    keepers[-1].kill()
    command = heir.command("storage", "get", "letters", lab.folder / "back")
    with heir.host.router.outage():
        fetch = lab.spawn(heir.host, *command, stderr=subprocess.PIPE, text=True)
        assert any("this device is offline" in line for line in fetch.stderr)
        # Longer than it would wait for keepers that are off.
        time.sleep(sized(0, 60))
    assert fetch.wait() == 0
    run("diff", "--recursive", folder, lab.folder / "back")


@pytest.mark.parametrize("tool", sized(["put"], ["put", "restic"]))
def test_a_new_name_sends_no_data_and_a_changed_byte_little(lab, tool):
    keeper, owner = (lab.install(lab.server()).start() for _ in range(2))
    rent(owner, [keeper])
    size = sized(6, 100) * MIB
    folder = write(lab.folder / "home", {"before/film": noise(1, size)})
    storage = shlex.join(map(str, owner.command("storage")))
    script = f"{storage} put --delete {folder}"
    if tool == "restic":
        restic = f'eval "$({storage} s3)"; RESTIC_PASSWORD=lab restic --no-cache'
        owner.host.sh(f"{restic} init")
        script = f"{restic} backup {folder}"
    store = owner.host, "sh", "-ec", script
    assert sent_by(*store) > size

    (folder / "before").rename(folder / "after")
    renamed = sent_by(*store)
    with (folder / "after/film").open("r+b") as film:
        film.seek(size // 2)
        film.write(b"!")
    changed = sent_by(*store)
    print(f"{tool}: a new name sends {renamed >> 10} KiB, and a byte {changed >> 10} KiB")
    assert renamed < MIB
    assert changed < 4 * MIB


def test_a_keeper_leaves_free_space_on_its_chosen_disk(lab):
    keeper, owner = lab.peer(), lab.peer()
    disk = lab.folder / "disk"
    disk.mkdir()
    # Peers of the lab keep 64 MiB free.
    lab.mount("-t", "tmpfs", "-o", "size=80M", "disk", disk)
    keeper.cli("keep", "disk", disk)
    rent(owner, [keeper])
    write(lab.folder, {"small": "hello", "large": random.randbytes(20 * MIB)})
    owner.cli("storage", "put", lab.folder / "small")
    assert "room" in owner.cli("storage", "put", lab.folder / "large", code=3).stderr
