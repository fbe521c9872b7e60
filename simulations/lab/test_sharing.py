"""What several peers need leaves a slow home once, and its owner sees how far it is.

specs/protocol/blobs.md §4. The long form has 256 kbit/s with 5 % loss.
"""

import os
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from jobs import Job, at_home, primes, start_relay
from lab import CABLE, DSL, Link, get, sized, until, write
from sites import Site, edge, open_to_browsers

SLOW = sized(DSL._replace(queue_ms=250), Link(256, 256, rtt_ms=100, queue_ms=500, loss_pct=5))
BYTES = 2_000_000
# With the headers and messages. A busy machine sends more of those; without sharing, it is 3.2.
COPIES_MAX = 1.7
OFFLINE = "this device is offline"
PROGRESS = r": .+ of .+/s, .+ left"


def noise(count):
    return {f"{it}.bin": os.urandom(BYTES // count) for it in range(count)}


def sends_once(home, *command):
    """Returns what the command has said meanwhile."""
    before = home.host.traffic().up
    began = time.monotonic()
    said = home.cli(*command, timeout=600).stderr
    copies = (home.host.traffic().up - before) / BYTES
    print(f"{said}{copies:.2f} copies in {time.monotonic() - began:.0f} s")
    assert copies < COPIES_MAX
    return said


def test_workers_behind_routers_pass_on_the_file_of_a_job(lab):
    start_relay(lab)
    workers = [at_home(lab, CABLE) for _ in range(3)]
    home = at_home(lab, SLOW)
    data = write(lab.folder / "data", noise(1)) / "0.bin"
    job = ["--replicas", 3, "-i", f"{data}:data", "-o", lab.folder / "out", *primes(6, span=10)]
    said = sends_once(home, "run", "--mesh", "--yes", *job)
    assert re.search("sending files" + PROGRESS, said)
    held = [it["held"] for peer in workers for it in peer.json("blob", "ls")["blobs"]]
    assert held.count(BYTES) >= 2


@pytest.mark.parametrize("files", sized([100], [1, 8, 500]))
def test_edges_pass_on_a_site_and_none_is_blamed(lab, files):
    start_relay(lab)
    edges = [open_to_browsers(at_home(lab, CABLE)) for _ in range(3)]
    home = at_home(lab, SLOW._replace(passes_udp=False))
    site = Site(home, edges, {"index.html": "1"})
    content = noise(files)
    write(site.folder, content)
    said = sends_once(home, "site", "publish", site.folder, "--as", site.label)
    assert re.search("sending the site" + PROGRESS, said)
    assert all(get(it["url"] + "0.bin").body == content["0.bin"] for it in site.edges().values())


def test_a_publication_and_a_fetch_wait_through_an_outage(lab):
    server = edge(lab)
    home = lab.peer(lab.home(SLOW))
    site = Site(home, [server], {"index.html": "1"})
    write(site.folder, {"large": os.urandom(BYTES // 2)})
    [blob] = home.json("blob", "add", site.folder / "large")
    fetch = ["blob", "get", blob["id"], "--from", home.id, "-o", lab.folder / "got"]
    publish = ["site", "publish", site.folder, "--as", site.label]
    with ThreadPoolExecutor() as pool:
        commands = [pool.submit(server.cli, *fetch, timeout=600)]
        until(lambda: server.json("blob", "ls")["blobs"])
        commands.append(pool.submit(home.cli, *publish, timeout=600))
        until(lambda: commands[1].done() or "transfer" in home.json("site", "list")["own"][0])
        with home.host.router.outage():
            until(lambda: not server.connection(home))
            time.sleep(sized(0, 180))
        back = time.monotonic()
        print(*(it.result().stderr for it in commands), f"{time.monotonic() - back:.0f} s later")
    assert (lab.folder / "got").read_bytes() == get(site.at(server) + "large").body


def test_commands_that_begin_in_an_outage_name_it_and_a_publication_waits(lab):
    server = edge(lab)
    home = lab.peer(lab.home())
    site = Site(home, [server], {"index.html": "1"})
    write(site.folder, {"index.html": "2"})
    command = home.command("site", "publish", site.folder, "--as", site.label)
    with home.host.router.outage():
        publish = lab.spawn(home.host, *command, stderr=subprocess.PIPE, text=True)
        assert any(OFFLINE in line for line in publish.stderr)
        until(lambda: site.edges()[server.id]["state"] == "failing")
        # The end of its only public peer would look the same.
        assert "offline, or no edge serves" in home.cli("doctor", code=1).stdout
        job = Job(home, primes(1, span=10))
        until(lambda: OFFLINE in job.summary()["message"])
        assert "peers connect" not in job.summary()["message"]
        assert OFFLINE in home.status()["why"][0]["text"]
        assert OFFLINE in home.cli("peers", "ping", server.id, code=2).stderr
        home.cli("job", "stop", job.id)
    assert publish.wait() == 0
    assert get(site.at(server)).body == b"2"
