"""`--require` with a made address file. specs/protocol/factors.md."""

from exits import enable, proxy
from lab import STRICT, until, write
from mmdb_writer import MMDBWriter
from netaddr import IPSet


def atlas(lab, records):
    writer = MMDBWriter()
    for host, record in records.items():
        writer.insert_network(IPSet([f"{host.ip}/32"]), record)
    writer.to_db_file(str(lab.folder / "made.mmdb"))
    return lab.folder / "made.mmdb"


def factors(client):
    return {it["peer"]: it["factors"] for it in client.json("peers", "list")}


def test_requirements_choose_exits_workers_edges_and_keepers(lab):
    client = lab.peer()
    *german, french, unknown = others = [lab.peer(it) for it in [lab.home(), *[None] * 4]]
    ids = {peer.id for peer in german}
    assert {it["place"]["country"] for it in factors(client).values()} == {None}
    records = {peer.host: {"country_code": "DE", "as_type": "hosting"} for peer in german[1:]}
    records[german[0].host.router] = {
        "country": {"iso_code": "DE"},
        "traits": {"user_type": "residential"},
    }
    client.cli("peers", "locate", client.home / "config.toml", code=2)
    client.cli("peers", "locate", atlas(lab, records | {french.host: {"country": "FR"}}))

    folder = write(lab.folder / "site", {"index.html": "hello"})
    publish = ["site", "publish", folder, "--as", "blog", "--yes", "--edges", 5]
    name = client.json(*publish, "--require", "country=FR", code=3)["name"]
    for peer in others:
        enable(peer)
        peer.cli("exit", "allow", "www.example.org")
        peer.cli("keep", "space", "1GiB")
        peer.cli("edge", "enable", "--yes")
        peer.cli("edge", "allow", name)
    assert [it["peer"] for it in client.json(*publish)["edges"]] == [french.id]
    client.cli("storage", "init", "--require", "country=DE")
    assert {
        it["peer"] for it in until(lambda: client.json("storage", "status")["own"]["keepers"])
    } == ids
    for require, peer in {"country=fr": french, "country=AT|DE,network=home": german[0]}.items():
        assert proxy(client, "--port", 0, "--require", require).terms["exit"] == peer.id

    job = ["run", "builtin:primes", "--mesh", "--yes", "--range", "0..40", "--require"]
    client.cli(*job, "country=DE", "--", "{index}", 0, 1000, errors="replace")
    workers = {peer.id for peer in others if peer.json("status")["work"]["executed"]}
    assert set() < {peer for peer, it in factors(client).items() if it["speed"]} <= workers <= ids

    waiting = client.cli(*job, "country=JP", "--id-only", "--", "{index}", 0, 1000).stdout.strip()
    client.cli("stop")
    client.start()
    until(lambda: len(factors(client)) == len(others))
    assert any(it["speed"] for it in factors(client).values())
    explained = " ".join(client.cli("job", "explain", waiting).stdout.split())
    for found in ("DE", "FR", "unknown"):
        assert f"`country=JP` (found: {found})" in explained
    atlas(lab, {peer.host: {"country": "JP"} for peer in (french, unknown)})
    until(lambda: client.json("status")["jobs"]["active"] == 0)
    assert (
        french.json("status")["work"]["executed"] + unknown.json("status")["work"]["executed"] >= 40
    )


def test_a_missing_field_is_named_and_a_phone_is_no_home(lab):
    client, phone = lab.peer(), lab.peer()
    said = client.cli("peers", "locate", atlas(lab, {phone.host: {"country": "DE"}})).stderr
    assert "tells the network" in said and "tells the country" not in said
    record = {"country_code": "DE", "as_type": "isp", "is_mobile": True, "is_vpn": False}
    assert "warning" not in client.cli("peers", "locate", atlas(lab, {phone.host: record})).stderr
    until(lambda: [it["place"]["network"] for it in factors(client).values()] == ["mobile"])


def test_a_peer_behind_a_relay_has_no_place(lab):
    relay = lab.peer()
    client, hidden = [lab.peer(lab.home(STRICT)) for _ in range(2)]
    client.cli(
        "peers",
        "locate",
        atlas(lab, {it: {"country": "DE"} for it in (relay.host, hidden.host.router)}),
    )
    enable(hidden)
    hidden.cli("exit", "allow", client.id)
    refusal = client.cli("proxy", "--via", hidden.id, "--require", "country=DE", code=1).stderr
    assert "`country=DE` (found: unknown)" in refusal
    assert factors(client)[relay.id]["place"]["country"] == "DE"
