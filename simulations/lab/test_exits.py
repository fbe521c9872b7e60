"""Exits and their clients. specs/protocol/exit.md."""

import json
import random
import shutil
import socket
import time
from contextlib import ExitStack

import pytest
from exits import Scene, Web, enable, proxy
from lab import BINARY, MIB, PATIENCE_S, STRICT, run, sized, until
from lab.hosts import Host

HTTPS = "https://www.example.org/"
HTTP = "http://www.example.org/"


@pytest.fixture
def scene(lab):
    return Scene(lab, lab.home(), lab.home())


def tunnel(scene, target):
    with scene.client.host.inside():
        connection = socket.create_connection(("127.0.0.1", 1080), PATIENCE_S)
    connection.sendall(f"CONNECT {target} HTTP/1.1\r\n\r\n".encode())
    return connection


def status_of(scene, host):
    with tunnel(scene, f"{host}:80") as connection:
        return int(connection.recv(99).split()[1])


def test_the_server_sees_the_exit_and_nothing_once_that_is_gone(scene, browser):
    scene.open()
    outer = scene.exit.host.router.ip
    assert scene.curl(HTTP) == scene.curl(HTTPS) == scene.curl(HTTPS, via="127.0.0.1:1080") == outer
    page = browser(
        "--proxy-server=socks5://127.0.0.1:1080",
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        host=scene.client.host,
    )
    page.goto(HTTP)
    assert page.inner_text("body") == outer
    first = scene.exit.json("exit", "log")[0]
    assert [first[it] for it in ("client", "to", "address")] == [
        scene.client.id,
        "www.example.org:80",
        scene.site.ip,
    ]

    download = scene.lab.spawn(scene.client.host, *scene.command(HTTP + "999"))
    download.stdout.read(1)
    scene.exit.kill()
    until(lambda: not scene.site.sh("ss -Ht"))
    scene.site.sh(
        "nft 'table ip seen { chain in { type filter hook input priority 0; counter; }; }'"
    )
    assert scene.curl(HTTP) is scene.curl(f"http://{scene.site.ip}/") is None
    with pytest.raises(Exception, match="ERR_SOCKS"):
        page.goto(HTTP + "again")
    assert "packets 0 " in scene.site.sh("nft list ruleset")
    assert set(scene.web.visitors + scene.secure.visitors) == {outer}
    assert scene.names[1].asked == []
    # Its length is not stated, so only a reset tells curl that it is cut short.
    scene.exit.start()
    download.stdout.read()
    assert download.wait() == 56


def test_nothing_at_the_exits_home_is_reached(scene):
    home = scene.exit.host
    private = [scene.lab.serve(host, lambda: Web(80)) for host in (home, home.router)]
    private.append(scene.lab.serve(scene.site, lambda: Web(25)))
    scene.open()
    home.sh("ip address add 11.9.9.9/32 dev lo")
    targets = ["127.0.0.1", "0.0.0.0", home.ip, home.ip[:-1] + "1", home.router.ip, "11.9.9.9"]
    for ip in targets:
        scene.answers |= {"inner.example.org": [ip], "both.example.org": [f"{scene.site.ip} {ip}"]}
        for host in (
            ip,
            f"[::ffff:{ip}]",
            "inner.example.org",
            "both.example.org",
            "localhost",
            "0x7f.1",
        ):
            with tunnel(scene, f"{host}:80") as connection:
                assert b" 403 " in connection.recv(99), (ip, host)
    scene.answers["changes.example.org"] = [scene.site.ip, "127.0.0.1"]
    assert [scene.curl("http://changes.example.org/") for _ in range(2)] == [home.router.ip, None]
    assert scene.curl("http://www.example.org:25/") is None
    assert [it.visitors for it in private] == [[], [], []]
    # The exit itself could reach each of them.
    for ip in targets:
        home.run("curl", "-sS", f"http://{ip}/")


def test_the_exits_own_link_and_its_owners_ranges_are_refused(scene):
    # A running daemon would take the new routes for another network, and connect anew.
    scene.exit.stop()
    home, campus = scene.exit.host, Host(scene.lab)
    campus.connect(home, "campus")
    home.sh("""ip address add 12.0.0.2/22 dev campus
        ip address add 2a01::2/32 dev campus nodad
        ip route add 13.0.0.0/16 dev campus
        ip route add 2a02::/64 dev campus
        ip route add 14.0.0.0/16 dev campus table 7
        ip rule add table 7
        ip route add 15.0.0.0/8 via 15.0.0.1 dev campus onlink
        ip route add 2a03::/64 via 2a01:0:77::9
        ip route add local 16.0.0.1 dev lo src 12.0.0.2
        ip route add 128.0.0.0/1 dev campus""")
    on_link = ["12.0.3.9", "[2a01:0:77::9]", "13.0.5.5", "[2a02::9]", "14.0.5.5", "15.0.0.1"]
    # Behind a gateway, or behind the wide route of a VPN.
    beyond = ["15.1.1.1", "[2a03::9]", "130.0.0.1"]
    for ip in on_link + beyond:
        campus.sh(f"ip address add {ip.strip('[]')} dev eth0")
    campus.sh("ip route add default dev eth0; ip -6 route add default dev eth0")
    with campus.inside():
        server = socket.create_server(("", 80), family=socket.AF_INET6, dualstack_ipv6=True)
    scene.lab.enter_context(server)
    # The exit itself could reach each of them.
    with home.inside():
        for ip in on_link + beyond:
            socket.create_connection((ip.strip("[]"), 80), PATIENCE_S).close()

    scene.exit.start()
    until(lambda: scene.exit.json("status")["reach"]["relays"])
    scene.open()
    scene.answers["inner.example.org"] = [on_link[0]]
    # No interface has the address of a local route, but it leads to the exit's own ports.
    refused = [*on_link, "inner.example.org", "16.0.0.1"]
    expected = dict.fromkeys(refused, 403) | dict.fromkeys(beyond, 200)
    assert {host: status_of(scene, host) for host in expected} == expected
    with tunnel(scene, "15.1.1.1:80") as connection:
        assert b" 200 " in connection.recv(99)
        scene.exit.set("exit.refuse", ["15.1.0.0/16", "2a03::9"])
        with pytest.raises(ConnectionResetError):
            connection.recv(1)
    assert [status_of(scene, ip) for ip in beyond] == [403, 403, 200]
    scene.exit.cli("config", "set", "exit.refuse", '["15.1.*"]', code=2)


def test_a_client_uses_no_exit_that_it_has_denied(scene):
    running = scene.open()
    with tunnel(scene, "www.example.org:80") as connection:
        assert b" 200 " in connection.recv(99)
        scene.client.cli("deny", "add", scene.exit.id)
        with pytest.raises(ConnectionResetError):
            connection.recv(1)
    assert scene.curl(HTTP) is None
    assert "deny list" in next(line for line in running.stdout if b"refused" in line).decode()
    another = scene.client.cli("proxy", "--via", scene.exit.id, "--port", 1081, code=1)
    assert "deny list" in another.stderr
    scene.client.cli("deny", "rm", scene.exit.id)
    until(lambda: scene.curl(HTTP))


def test_a_stranger_reaches_only_a_listed_name_and_within_limits(scene):
    client = scene.open(allow="www.example.org")
    assert client.terms["only"] == ["www.example.org"]
    for url in (
        HTTP,
        "https://other.example.org/",
        f"https://{scene.site.ip}/",
        "http://www.example.org:443/",
    ):
        assert scene.curl(url) is None
    for url in ("https://other.example.org/", f"https://{scene.site.ip}/"):
        assert scene.curl(url, "--connect-to", "::www.example.org:443") is None
    assert "strangers reach only" in scene.curl(HTTP, via="127.0.0.1:1080")
    assert scene.secure.visitors == scene.web.visitors == []
    refusals = [it["refused"] for it in scene.exit.json("exit", "log")]
    assert refusals == ["not_listed"] * 3 + ["other_name"] * 3 + ["not_listed"]
    assert "listed" in json.loads(client.stdout.readline())["refused"]["reason"]

    with ExitStack() as held:
        answers = [
            held.enter_context(tunnel(scene, "www.example.org:443")).recv(99) for _ in range(33)
        ]
        assert sum(b" 200 " in it for it in answers) == 32
    until(lambda: scene.curl(HTTPS))
    # More than it gets unpaid.
    assert scene.curl(HTTPS + "100", "-o", "/dev/null") == ""
    scene.exit.set("exit.per_stranger", "110MiB")
    assert scene.curl(HTTPS + "20", "-o", "/dev/null") is scene.curl(HTTPS) is None


def test_only_read_bytes_are_paid_and_both_meters_agree(scene):
    scene.open()
    with tunnel(scene, "www.example.org:80") as unread:
        unread.sendall(b"GET /64 HTTP/1.0\r\n\r\n")
        until(lambda: len(unread.recv(MIB, socket.MSG_PEEK)) > 30_000)
        assert scene.exit.json("status")["working"][0]["client"] == scene.client.id
    for size in (30, 1, 1):
        assert scene.curl(f"{HTTP}{size}", "-o", "/dev/null") == ""
    until(lambda: scene.exit.units("exit", "sold") >= 32 * MIB)
    assert (
        scene.exit.units("exit", "sold") == scene.client.units("exit", "bought") < 32 * MIB + 1000
    )
    earnings = scene.exit.json("earnings")
    rows = [it for it in earnings["days"] if it["service"] == "exit"]
    assert (
        sum(int(it["earned"]) for it in rows)
        == int(earnings["total"])
        == scene.client.paid(scene.exit)
    )
    assert sum(it["gave"]["amount"] for it in rows) == pytest.approx(32 / 1024, rel=0.001)
    # Its client sells no exit.
    assert not [it for it in earnings["buys"] if it["service"] == "exit"]
    [seen] = [it for it in scene.client.json("peers", "list") if it["peer"] == scene.exit.id]
    assert seen["factors"]["bandwidth"]["observations"] == 3


def test_the_owner_ends_connections_at_once(scene):
    scene.open()
    client = scene.client.id
    for stop, resume in [
        (["exit", "deny", client], ["exit", "allow", client]),
        (["provide", "never"], ["provide", "auto"]),
        (["deny", "add", client], ["deny", "rm", client]),
        (["exit", "disable"], ["exit", "list"]),
    ]:
        until(lambda: scene.curl(HTTP))
        with tunnel(scene, "www.example.org:80") as connection:
            assert b" 200 " in connection.recv(99)
            scene.exit.cli(*stop)
            with pytest.raises(ConnectionResetError):
                connection.recv(1)
        assert scene.curl(HTTP) is None
        scene.exit.cli(*resume)


def test_a_proxy_takes_many_connections_and_may_ask_for_a_password(scene):
    plain = scene.open()
    with ExitStack() as held:
        connections = [held.enter_context(tunnel(scene, "www.example.org:80")) for _ in range(200)]
        answers = [it.recv(999) for it in connections]
        assert [it for it in answers if b" 200 " not in it] == []
        with tunnel(scene, "www.example.org:80") as further:
            assert b"limit on connections" in further.recv(999)
    plain.kill()
    until(lambda: ":1080" not in scene.client.host.sh("ss -Htln"))
    password = scene.open("--password").terms["password"]
    for scheme in ("socks5h", "http"):
        logins = ["", "me:wrong@", f"me:{password}@"]
        assert [bool(scene.curl(HTTPS, via=f"{scheme}://{it}127.0.0.1:1080")) for it in logins] == [
            False,
            False,
            True,
        ]
    assert "give the password" in scene.curl(HTTP, via="127.0.0.1:1080")


def test_only_a_person_at_the_device_turns_an_exit_on(lab, browser):
    client = lab.peer()
    for profile in ("phone", "laptop", "desktop", "server"):
        home = lab.folder / f"peer{len(lab.peers)}"
        run(BINARY, "--data-dir", home, "init", "--network", "test", "--profile", profile)
        peer = lab.peer(lab.middle, {"rules.network_wifi_only": "false"})
        peer.cli("exit", "allow", client.id)
        assert "not an exit" in client.cli("proxy", "--via", peer.id, code=1).stderr
    peer.cli("exit", "enable", input="y\n", code=2)
    assert "FROM YOUR ADDRESS" in enable(peer, b"\n", code=1)
    assert not peer.json("status")["exit"]["is_on"]

    enable(peer)
    assert "exit       ON" in peer.cli("status").stdout
    page = browser()
    page.goto(peer.json("open")["url"])
    page.get_by_text("The exit is on").wait_for()
    shutil.copytree(peer.home / "exit", client.home / "exit")
    assert not client.json("exit", "list")["is_on"]


def test_a_member_reaches_an_exposed_port_even_through_a_relay(lab):
    scene = Scene(lab, *[lab.home(STRICT) for _ in range(2)])
    nas, laptop = scene.exit, scene.client
    lab.serve(nas.host, lambda: Web(8000))
    nas.cli("exit", "expose", "web", 8000)
    until(lambda: nas.json("status")["reach"]["relays"])
    assert "exposed" in laptop.cli("proxy", "forward", 9000, f"{nas.id}:web", code=1).stderr
    laptop.cli("fleet", "join", nas.json("fleet", "invite")["code"])
    laptop.cli("proxy", "forward", 9000, f"{nas.id}:22", code=1)
    proxy(laptop, "forward", 9000, f"{nas.id}:web")
    assert laptop.host.run("curl", "-sS", "127.0.0.1:9000").stdout == "127.0.0.1"
    laptop.cli("proxy", "--via", nas.id, code=1)
    enable(nas)
    assert proxy(laptop, "--via", nas.id).terms["price"] == 0
    assert scene.curl(HTTPS) == nas.host.router.ip


def test_an_exit_that_the_first_search_misses_is_found(scene):
    scene.exit.kill()
    enable(scene.exit)
    scene.exit.cli("exit", "allow", scene.client.id)
    command = scene.client.command("proxy", "--via", scene.exit.id, "--json")
    waiting = scene.lab.spawn(scene.client.host, *command)
    time.sleep(1)
    scene.exit.start()
    assert b"listening" in waiting.stdout.readline()


def test_plain_links_early_answers_and_paused_downloads(scene):
    scene.open()
    outer = scene.exit.host.router.ip
    with ExitStack() as held:
        for _ in range(12):
            paused = held.enter_context(tunnel(scene, "www.example.org:80"))
            paused.sendall(b"GET /64 HTTP/1.0\r\n\r\n")
            until(lambda it=paused: len(it.recv(MIB, socket.MSG_PEEK)) > 30_000)
        assert scene.curl(HTTP, "http://other.example.org/", via="127.0.0.1:1080") == outer * 2
    assert scene.curl(HTTP, "-XPUT", "-dhello", via="127.0.0.1:1080") == "hello"

    upload = b" HTTP/1.1\r\nContent-Length: %d\r\n\r\n" % (8 * MIB) + bytes(8 * MIB)
    for _ in range(sized(3, 60)):
        with tunnel(scene, "www.example.org:80") as connection:
            assert b" 200 " in connection.recv(99)
            connection.sendall(b"POST /" + upload)
            assert b" 413 " in connection.recv(99)
        with scene.client.host.inside():
            connection = socket.create_connection(("127.0.0.1", 1080), PATIENCE_S)
        with connection:
            connection.sendall(b"POST " + HTTP.encode() + upload)
            assert b" 413 " in connection.recv(99)


def test_a_broken_family_and_dns64_hide_no_site(lab):
    # One host is the gateway for IPv6, and stands for all that is behind a translator.
    home, translator = lab.home(), Host(lab)
    translator.connect(home, "nat64")
    translator.sh("""ip address add 2a01::1/64 dev eth0 nodad
        ip link set lo up
        ip route add local 64:ff9b::/96 dev lo
        ip route add local 2a02:64::/96 dev lo""")
    home.sh("""ip address add 2a01::2/64 dev nat64 nodad
        ip route add 64:ff9b::/96 via 2a01::1
        ip route add 2a02::/16 via 2a01::1
        ip route add unreachable 13.0.0.0/8""")
    with translator.inside():
        lab.enter_context(socket.create_server(("", 80), family=socket.AF_INET6))
    scene = Scene(lab, home, lab.server())
    scene.names[0].ipv6 = {
        "ipv4only.arpa": ["2a02:64::c000:aa"],
        "www.example.org": [f"2a02:dead::{it}" for it in range(1, 9)],
        "known.example.org": ["64:ff9b::d00:1"],
        "own.example.org": ["2a02:64::d00:1"],
        "inner.example.org": ["64:ff9b::a00:1"],
        "hidden.example.org": ["2a02:64::a00:1"],
    }
    scene.open()
    public = ["known.example.org", "own.example.org", "13.0.0.1"]
    expected = dict.fromkeys([*public, "www.example.org"], 200)
    expected |= dict.fromkeys(["inner.example.org", "hidden.example.org"], 403)
    assert {host: status_of(scene, host) for host in expected} == expected
    scene.exit.set("exit.refuse", ["13.0.0.1"])
    assert [status_of(scene, host) for host in public] == [403] * 3


def test_a_connection_outlasts_new_addresses_outages_and_sleep(scene):
    scene.open()
    host = scene.client.host

    def pause(during):
        with during:
            time.sleep(180)

    short = {"another network": lambda: scene.lab.router().plug(host)}
    long = {
        "a new address of the router": lambda: host.router.renumber(),
        "an outage": lambda: pause(host.router.outage()),
        "sleep": lambda: pause(scene.client.asleep()),
    }
    body = random.randbytes(12 * MIB)
    for name, event in sized(short, short | long).items():
        with tunnel(scene, "www.example.org:80") as connection:
            assert b" 200 " in connection.recv(99)
            connection.sendall(b"PUT / HTTP/1.0\r\nContent-Length: %d\r\n\r\n" % len(body) + body)
            connection.recv(1)
            event()
            began = time.monotonic()
            with connection.makefile("rb") as answer:
                is_intact = answer.read().partition(b"\r\n\r\n")[2] == body
            assert is_intact, name
            print(f"{name}: finished {time.monotonic() - began:.1f} s later")


def test_the_daemon_keeps_a_proxy_and_a_forward(scene):
    nas, laptop = scene.exit, scene.client
    scene.lab.serve(nas.host, lambda: Web(8000))
    nas.cli("exit", "expose", "web", 8000)
    enable(nas)
    until(lambda: nas.json("status")["reach"]["relays"])
    laptop.cli("fleet", "join", nas.json("fleet", "invite")["code"])
    url = laptop.cli("proxy", "--via", nas.id, "--port", 0, "--password", "--keep").stdout.strip()
    laptop.cli("proxy", "forward", 9000, f"{nas.id}:web", "--keep")
    assert "proxy stop" in laptop.cli("proxy", "--via", nas.id, "--port", 9000, code=2).stderr

    laptop.kill()
    with laptop.host.inside():
        squatter = socket.create_server(("127.0.0.1", 9000))
    with squatter:
        laptop.start()
        until(lambda: "cannot listen on port 9000" in laptop.cli("status").stdout)
    until(lambda: scene.curl(HTTPS, via=url))
    until(lambda: laptop.host.run("curl", "-s", "127.0.0.1:9000", code=None).stdout)
    assert all(it["transfer"]["bytes_done"] for it in laptop.json("proxy", "list"))

    laptop.cli("proxy", "stop", 9000)
    assert ":9000" not in laptop.host.sh("ss -Htln")
    laptop.stop()
    laptop.start()
    listed = laptop.cli("proxy", "list").stdout
    assert url in listed and ":9000" not in listed
