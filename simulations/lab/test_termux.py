"""`service` on an imitated phone, under the real runit. Each entry into the jail is one boot."""

import json
import shutil

import pytest
from jail import BOOT, ENTER
from lab import REPOSITORY
from lab.peers import BINARY

TERMUX = REPOSITORY / "bin/pocketmesh/termux"
CONNECTED = "until pocketmesh --json peers list | grep -q address; do sleep 0.2; done"
STATE = "pocketmesh --json service status"


@pytest.fixture
def phone(lab):
    host, folder = lab.home(), lab.folder / "phone"
    shutil.copytree(TERMUX, folder / "home/termux")
    shutil.copy(BINARY, folder / "home/pocketmesh")

    def boots_and_types(*lines, **options):
        return host.run(ENTER, folder, "sh", "-ec", "\n".join(lines), **options)

    boots_and_types("sh termux/install", "rm pocketmesh")
    return boots_and_types


def test_a_phone_stays_in_its_mesh_through_a_reboot_and_a_crash_until_it_is_stopped(lab, phone):
    invitation = lab.peer().json("invite")["invitations"][0]["code"]
    assert "Termux:Boot" in phone(f"pocketmesh join --yes --service {invitation}").stderr

    crash = 'kill -KILL "$(cat ~/.local/share/pocketmesh/lock)"'
    state = json.loads(phone(BOOT, CONNECTED, crash, CONNECTED, STATE).stdout)
    assert state["is_running"] and state["is_enabled"]

    # runit says "want up" of a service that it is about to start again.
    is_down = "sv status $PREFIX/var/service/pocketmesh | grep '^down:'"
    stopped = phone(BOOT, CONNECTED, "pocketmesh stop", f"until {is_down}; do sleep 0.2; done")
    assert "want up" not in stopped.stdout

    leftovers = "find ~/.termux/boot $PREFIX/var/service -mindepth 1; find $TMPDIR -name wake-lock"
    removed = phone(BOOT, CONNECTED, "pocketmesh service remove", leftovers, "! pocketmesh status")
    assert removed.stdout == ""


def test_a_service_that_cannot_start_is_not_left_behind(phone):
    unusable = """pocketmesh config set listen '["/ip4/192.0.2.1/tcp/4001"]'"""
    assert "ended at once" in phone(unusable, "pocketmesh service install", code=1).stderr
    assert not json.loads(phone(STATE).stdout)["is_installed"]
