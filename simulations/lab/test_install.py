"""`invite --install` and `testnet --open`: from one line to a member, on bare machines.

`--long` needs the packages of a release in `POCKETMESH_PACKAGES`, and an unpacked Debian without
further packages in `POCKETMESH_BARE`. `just long first-task` makes that, and runs it. The phone
prefers the package for ARM64, which on another processor needs `qemu-aarch64-static`.
"""

import json
import os
import platform
import re
import shlex
import shutil
import tarfile
import time
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest
from exits import Names, Web, enable, proxy
from jail import ENTER, Phone
from jobs import Job, primes
from lab import BINARY, CABLE, DSL, IS_LONG, MIB, MOBILE, REPOSITORY, run, until, write
from lab.links import Link
from models import MADE_LLAMA, start_hub
from sites import Site
from test_testnet import Testnet

# What the line and the installer may expect of any Linux.
ESSENTIAL = "cat cp grep gzip mkdir mktemp mv rm sh sha256sum tar timeout uname"
INSTALLER = f"install-{'0' * 64}.sh"

# One process makes the packages, and runs all these tests.
pytestmark = pytest.mark.xdist_group("install")


@pytest.fixture(scope="module")
def packages(tmp_path_factory):
    if IS_LONG:
        return Path(os.environ["POCKETMESH_PACKAGES"])
    folder = tmp_path_factory.mktemp("release")
    run("strip", "-o", folder / "binary", BINARY)
    binary = f"{platform.machine()}-unknown-linux-gnu={folder / 'binary'}"
    run(REPOSITORY / "bin/pocketmesh/dist/pack", "--only", "tar", folder / "packages", binary)
    return folder / "packages"


@pytest.fixture
def founder(lab):
    peer = lab.peer()
    peer.cli("edge", "enable", "--yes")
    return peer


def publish(founder, packages):
    founder.cli("site", "publish", packages, "--as", "software", "--yes")
    return founder.cli("invite", "--install").stdout.strip()


class Linux:
    """A user whose machine has only these programs beside the essential ones."""

    def __init__(self, lab, *programs, line=CABLE):
        self.host = lab.home(line)
        self.home = lab.folder / "-".join(["user", *programs])
        self.installed = self.home / ".local/bin/pocketmesh"
        (self.home / "tools").mkdir(parents=True)
        for name in [*ESSENTIAL.split(), *programs]:
            (self.home / "tools" / name).symlink_to(shutil.which(name))
        lab.callback(self.types, f"{self.installed} stop", code=None)

    def types(self, line, **options):
        env = {"HOME": self.home, "PATH": self.home / "tools", "TMPDIR": self.home}
        return self.host.run("/bin/sh", "-c", line, env=env, cwd=self.home, **options)

    def files(self):
        return {it.name for it in self.home.iterdir()} - {"tools"}


def forger(lab, packages, pattern):
    """The link to a copy of the packages, in which one file has a changed byte."""
    host = lab.server()
    [real] = packages.glob(pattern)
    changed = bytearray(real.read_bytes())
    changed[len(changed) // 2] ^= 1
    folder = write(lab.folder / host.ip, {real.name: changed})
    for other in set(packages.iterdir()) - {real}:
        (folder / other.name).symlink_to(other)
    handler = partial(SimpleHTTPRequestHandler, directory=folder)
    lab.serve(host, lambda: HTTPServer((host.ip, 80), handler))
    return f"http://{host.ip}/"


def with_links(line, change):
    *start, links, invitation = shlex.split(line)
    return shlex.join([*start, change(links), invitation])


def test_without_packages_invite_says_how_to_publish_them(founder):
    Site(founder, [founder], {"index.html": "hello", INSTALLER: ""})
    assert "site publish" in founder.cli("invite", "--install", code=1).stderr


def test_a_founder_behind_a_router_publishes_first_and_names_its_address_there(lab):
    router = lab.router()
    host = router.plug()
    host.sh("ip link add docker0 up type bridge; ip address add 10.0.0.1/24 dev docker0")
    founder = lab.peer(host)
    files = {INSTALLER: "echo", "pocketmesh-1-x86_64-unknown-linux-musl.tar.gz": ""}
    folder = write(lab.folder / "packages", files)
    unserved = founder.cli("site", "publish", folder, "--as", "software", "--yes", code=3)
    assert "edge enable" in unserved.stdout
    assert "no site" not in founder.cli("edge", "enable", "--yes").stdout

    *_, link, _ = shlex.split(founder.cli("invite", "--install").stdout)
    assert router.plug().run("curl", "-fsS", link + INSTALLER).stdout == "echo"
    assert f"//{host.ip}:" in link
    assert [it["url"] for it in founder.json("site", "status", "software")["edges"]] == [link]
    assert link in founder.cli("edge", "list").stdout


def test_one_line_makes_a_member_of_a_linux_without_curl(lab, founder, packages):
    line = publish(founder, packages)
    assert founder.json("invite", "--install")["invitations"][0]["line"] == line

    user = Linux(lab)
    assert "joined `test`" in user.types(f"{line} --yes").stdout
    assert user.files() <= {".local", ".cache"}
    member = user.types(f"{user.installed} id").stdout.strip()
    until(lambda: member in founder.direct_peers())


def test_one_line_makes_a_member_of_a_phone_that_uses_the_services(lab, founder, packages):
    line = publish(founder, packages)
    processor = "aarch64" if any(packages.glob("*-aarch64-*")) else platform.machine()
    phone = Phone(lab, processor)
    assert "joined `test`" in phone.types(f"{line} --yes --service").stdout
    if processor != platform.machine():
        # The emulator offers no seccomp, so there a new peer starts as private.
        phone.cli("config", "set", "provide.private", "false")
    phone.boot()
    assert Job(founder, primes(4, span=1000)).wait() == 4
    assert phone.status()["work"]["executed"]

    hub = start_hub(lab)
    lab.serve(phone.host, lambda: Names({"hub.example.org": [hub.ip]}))
    add = f"pocketmesh model add --from-hub {MADE_LLAMA} --name chat"
    phone.types(f"HF_ENDPOINT=http://hub.example.org {add}")
    assert "chat" in phone.cli("model", "list").stdout

    founder.cli("keep", "space", "1GiB")
    founder.cli("keep", "allow", phone.id)
    phone.cli("storage", "init", "--with", founder.id)
    photo = os.urandom(MIB)
    write(phone.files, {"photos/first": photo})
    until(lambda: phone.json("storage", "status")["own"]["keepers"])
    phone.types("pocketmesh storage put photos; pocketmesh storage get photos back")
    assert (phone.files / "back/first").read_bytes() == photo

    site = lab.server()
    lab.serve(site, lambda: Web(80))
    enable(founder)
    founder.cli("exit", "allow", phone.id)
    proxy(phone, "--via", founder.id)
    visit = phone.host.run("curl", "-fsS", "-x", "socks5h://127.0.0.1:1080", f"http://{site.ip}/")
    assert visit.stdout == founder.host.ip

    # A phone has too little memory to compile this runtime, so it needs the package's code.
    if IS_LONG:
        script = "import pandas; print((pandas.Series(range(1000)) ** 0.3).std().hex())"
        task = "builtin:python-science", "--", "-c", script
        expected = founder.cli("exec", *task).stdout
        assert phone.cli("run", "--fleet-only", *task).stdout == expected != ""
        assert phone.json("exec", *task)["digest"] == founder.json("exec", *task)["digest"]


def test_a_changed_byte_stops_it_unless_another_edge_is_honest(lab, founder, packages):
    line = publish(founder, packages)
    installer = forger(lab, packages, "install-*.sh")
    package = forger(lab, packages, f"*-{platform.machine()}-*.tar.gz")

    user = Linux(lab, "wget")
    for link, words in [(installer, "no download matches"), (package, "not the file")]:
        refused = user.types(with_links(line, lambda _, link=link: link) + " --yes", code=1)
        assert words in refused.stderr
        assert not user.files()

    absent = f"http://{lab.middle.ip}:1/"
    user.types(with_links(line, lambda real: f"{absent} {installer} {real}") + " --yes")
    assert user.installed.exists()


def test_a_refused_line_says_how_to_join_with_what_it_has_installed(lab, founder, packages):
    line = publish(founder, packages)
    user = Linux(lab, "curl")
    refused = user.types(f"{line[:-1]} --yes", code=2)
    assert "copy the whole word" in refused.stderr

    *_, advice = refused.stderr.strip().rpartition(": ")
    again = advice.replace("INVITATION", shlex.split(line)[-1])
    assert "joined `test`" in user.types(f"{again} --yes").stdout


def test_an_older_release_does_not_replace_a_newer_one(lab, founder, packages):
    user = Linux(lab, "curl")
    newer = "#!/bin/sh\n"
    write(user.home, {".local/bin/pocketmesh": newer})
    user.installed.chmod(0o755)
    user.types(f"{BINARY} init")
    write(user.home, {".local/share/pocketmesh/version": "99\n"})
    assert "stays as it is" in user.types(publish(founder, packages), code=1).stderr
    assert user.installed.read_text() == newer


def add_package_for_phones(packages, wanted):
    """Without a build for ARM64, this machine's binary stands in."""
    if (packages / wanted.name).exists():
        shutil.copy(packages / wanted.name, wanted)
        return
    [own] = packages.glob("*.tar.gz")
    old, new = (it.name.removesuffix(".tar.gz") for it in (own, wanted))
    with tarfile.open(own) as source, tarfile.open(wanted, "w:gz", compresslevel=0) as target:
        for member in source:
            content = source.extractfile(member)
            target.addfile(member.replace(name=member.name.replace(old, new)), content)


def test_a_testnet_takes_a_bare_pc_and_a_bare_phone_to_a_checked_result(lab, packages):
    server = lab.server(Link(200_000, 200_000, rtt_ms=10, has_ipv6=True))
    server.sh("ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0")
    testnet = Testnet(lab, host=server)
    phone = Phone(lab, "aarch64", MOBILE if IS_LONG else CABLE)
    refused = phone.host.run(ENTER, phone.folder, "sh", "-c", testnet.ready["install"], code=1)
    assert "no package for aarch64" in refused.stderr
    assert testnet.ready["qr_code"] == testnet.ready["join"]

    testnet.stop()
    version = run(BINARY, "--version").stdout.split()[1]
    folder = Path(testnet.ready["dir"])
    name = f"pocketmesh-{version}-aarch64-unknown-linux-musl.tar.gz"
    add_package_for_phones(packages, folder / "packages" / name)
    testnet.start()

    pc = Linux(lab, "wget", line=DSL if IS_LONG else CABLE)
    for device, line in [(pc, testnet.ready["install"]), (phone, testnet.ready["qr_code"])]:
        began = time.monotonic()
        ran = device.types(line)
        assert "complete" in ran.stdout and "WHO CHECKED WHOM" in ran.stdout, ran.stdout
        [size] = re.findall(r"\((\d+ MiB)\)", ran.stderr)
        print(f"{type(device).__name__}: {size}, a result after {time.monotonic() - began:.0f} s")

    changed = forger(lab, folder / "peer-0.downloads", "install-*.sh")
    line = re.sub(r"u=\S+", f"u={changed}", testnet.ready["qr_code"])
    refused = phone.host.run(ENTER, phone.folder, "sh", "-c", line, code=1)
    assert "did NOT match" in refused.stderr and "downloading" not in refused.stderr

    testnet.stop()
    closed = lab.spawn(server, BINARY, "--json", "testnet", "--peers", "2", "--dir", folder)
    closed.stdout.readline()
    assert ":21007" not in server.run("ss", "-ltn").stdout


@pytest.mark.skipif(not IS_LONG, reason="is a long form")
def test_a_bare_debian_works_for_another_member_soon(lab, founder, packages):
    line = publish(founder, packages)
    root = Path(os.environ["POCKETMESH_BARE"])
    (lab.folder / "home").mkdir()
    os.chown(lab.folder / "home", 1000, 1000)
    for folder, source in {"proc": "/proc", "dev": "/dev", "home": lab.folder / "home"}.items():
        lab.mount("--rbind", source, root / folder)
    enter = "chroot", "--userspec", "1000:1000", root, "env", "-i", "HOME=/home", "PATH=/usr/bin"
    types = partial(lab.home(CABLE).run, *enter, "sh", "-c")
    lab.callback(types, "~/.local/bin/pocketmesh stop", code=None)
    assert types("command -v curl wget python3 cargo", code=None).stdout == ""

    began = time.monotonic()
    types(f"{line} --yes")
    print(f"a member after {time.monotonic() - began:.0f} s")
    job = Job(founder, primes(8))
    status = "~/.local/bin/pocketmesh --json status"
    until(lambda: json.loads(types(status).stdout)["work"]["executed"])
    print(f"a first task for another member after {time.monotonic() - began:.0f} s")
    assert job.wait() == 8
