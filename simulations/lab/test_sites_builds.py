"""What a publication does with the output of a build. specs/protocol/sites.md §1 and §3."""

import gzip
import shlex
import shutil

import pytest
from lab import Lab, get, write
from sites import Site, edge

SCRIPT = "".join(f"export const value{it} = 1;\n" for it in range(500))
REDIRECTS = """\ufeff# As Windows saves it.\r
/old /new.html\r
/blog/:year/* /posts/:splat?year=:year 302
/away https://example.org/größe#top 307  # a comment
/new.html /never 301
/hidden.txt /new.html 200!
/gone /new.html 404!
/docs /docs/ 301!
/app/* /new 200
/go* /:splat
/api/* https://example.org/:splat 200
/ /de 302 Language=de
"""
HEADERS = """/*
  X-Frame-Options: DENY
  Content-Security-Policy: sandbox allow-scripts allow-same-origin
  Access-Control-Allow-Origin: https://example.org
  Cross-Origin-Resource-Policy: cross-origin
  Service-Worker-Allowed: /
  Set-Cookie: a=b
  Clear-Site-Data: "*"
  Origin-Agent-Cluster: ?0
  Content-Length: 1
/*.html
  Cache-Control: max-age=60
  ! X-Frame-Options
docs/*
  X-Lost: 1
"""


@pytest.fixture
def site(lab):
    server = edge(lab, lab.middle)
    return Site(server, [server], {"index.html": "front"})


def update(site, files, *flags):
    """Replaces all files but the front page. Returns what the owner is told."""
    shutil.rmtree(site.folder)
    write(site.folder, {"index.html": "front"} | files)
    publish = ["site", "publish", site.folder, "--as", site.label, "--yes"]
    said = site.owner.cli(*publish, *flags).stderr
    return " ".join(said.split())


def test_text_is_compressed_and_never_stale(site):
    url = site.own(site.owner) + "app.js"
    stale = {"app.js.gz": gzip.compress(SCRIPT.encode()), "app.js.br": "x", "app.js.zst": "x"}
    for files in ({"app.js": SCRIPT}, {"app.js": SCRIPT + "new"} | stale):
        said = update(site, files)
        body = get(url, Accept_Encoding="gzip, br, zstd").body
        assert gzip.decompress(body).decode() == files["app.js"]
        assert len(body) < len(SCRIPT) / 4
        assert site.status()["files"] == 1 + len(files)
    assert all(name in said for name in stale)
    assert get(url + ".gz").body == stale["app.js.gz"]
    assert site.publish({})["published"] == site.publish({})["published"]


def test_hashed_files_are_cached_and_outlive_updates_by_a_week(site):
    top = site.own(site.owner)
    hashed = ["assets/index-BUKvEFiA.js", "js/bundle.79ae519e.min.js", "_nuxt/D-x3_k9Q.css"]
    named = ["assets/Inter-SemiBold.woff2", "assets/a-IMG_1234.jpg", "app-20240131.js"]
    plain = ["my-settings.js", "photos/79ae519e.jpg", "assets/bill-79ae519e.pdf"]
    update(site, {it: it for it in hashed + named + plain})
    for path in hashed + named + plain:
        assert ("immutable" in get(top + path).headers["cache-control"]) == (path in hashed), path

    assert "looks hashed" in update(site, {hashed[0]: "changed"})
    assert {get(top + it).status for it in named} == {404}
    assert get(top + hashed[0]).headers["cache-control"] == "no-cache"
    assert "--fresh" in update(site, {"assets/index-Cq7xT2mZ.js": "newest"})
    site.owner.cli("site", "rollback", site.label)
    site.owner.kill()
    site.owner.start().cli("edge", "list")
    assert get(top + hashed[1]).body.decode() == hashed[1]
    assert get(top + "assets/index-Cq7xT2mZ.js").body == b"newest"
    assert {get(top + it).status for it in plain} == {404}
    update(site, {hashed[2]: "last"}, "--fresh")
    assert get(top + hashed[1]).status == 404

    update(site, {})
    for days, status in [(6, 200), (8, 404)]:
        site.owner.stop()
        clock = ["env", "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", f"FAKETIME=+{days}d"]
        site.owner.start(wrapper=[*clock, "DONT_FAKE_MONOTONIC=1"]).cli("edge", "list")
        assert get(top + hashed[2]).status == status


def test_an_exclusion_holds_in_each_spelling_and_for_each_update(site):
    top = site.own(site.owner)
    draft = "drafts/plan.html"
    source = "assets/index-BUKvEFiA.map"
    files = dict.fromkeys([draft, source, "a", "b"], "x")
    update(site, files, "--exclude=drafts/")
    publish = ["site", "publish", site.folder, "--as", site.label]
    for spelling in ("./drafts", "/drafts", f"{site.folder}/drafts"):
        listed = site.owner.json(*publish, "--dry-run", "--exclude=", "--exclude", spelling)
        assert draft not in listed["files"]
    for slip in (f"--exclude={site.folder.name}/drafts", "--exclude=*.mpa", "--include=.env"):
        assert "matches nothing" in site.owner.cli(*publish, slip, code=2).stderr

    site.owner.kill()
    site.owner.start().cli("edge", "list")
    assert get(top + source).status == 200
    update(site, files, "--exclude=*.map")
    assert {get(top + it).status for it in (draft, source)} == {404}
    # A pattern that has matched once outlasts its files.
    update(site, {}, "--exclude=drafts/")
    update(site, files)
    assert get(top + draft).status == 404
    update(site, files, "--exclude=")
    assert get(top + draft).status == 200


def test_no_link_copy_or_rollback_shows_an_excluded_file(site):
    top = site.own(site.owner)
    update(site, dict.fromkeys(["drafts/plan", "posts/plan", "posts/a", "b", "b.gz", "c.gz"], "x"))
    for link, target in {"new": "drafts", "peek": "drafts/plan", "all": "posts"}.items():
        (site.folder / link).symlink_to(target)
    excluded = [f"--exclude=/{path}" for path in ("drafts/", "posts/plan", "b")]
    site.owner.cli("site", "publish", site.folder, "--as", site.label, "--yes", *excluded)
    site.owner.cli("site", "rollback", site.label, code=2)
    assert {get(top + path).status for path in ("new/plan", "peek", "all/plan", "b.gz")} == {404}
    assert {get(top + path).status for path in ("all/a", "c.gz")} == {200}


def test_redirects_are_followed_or_named(site):
    files = {"new.html": "new", "hidden.txt": "hidden" * 9999, "docs/index.html": "docs"}
    said = update(site, files | {"_redirects": REDIRECTS})
    assert [it for it in range(13) if f"line {it} of _redirects" in said] == [11, 12]
    for top, folder in [
        (site.own(site.owner), ""),
        (site.through(site.owner), ""),
        (site.at(site.owner), f"/{site.name}"),
    ]:
        for path, status, target in [
            ("old/?a=1", 301, f"{folder}/new.html?a=1"),
            ("blog/2024/a%20b/c", 302, f"{folder}/posts/a%20b/c?year=2024"),
            ("away?a", 307, "https://example.org/gr%C3%B6%C3%9Fe?a#top"),
            ("docs", 301, f"{folder}/docs/"),
            ("go//example.org", 301, f"{folder}/example.org"),
            ("docs/", 200, "docs"),
            ("new.html", 200, "new"),
            ("app/users/7", 200, "new"),
            ("hidden.txt", 200, "new"),
            ("gone", 404, "new"),
            ("", 200, "front"),
        ]:
            got = get(top + path)
            assert (got.status, got.headers["location"] or got.body.decode()) == (status, target)
        assert [get(top + it).status for it in ("api/x", "_redirects")] == [404, 404]


def test_headers_are_sent_but_cannot_weaken_the_isolation(site):
    said = update(site, {"_headers": HEADERS, "404.html": "missing", "a.txt": "a"})
    assert [it for it in range(16) if f"line {it} of _headers" in said] == [7, 8, 9, 10, 14, 15]
    top = site.own(site.owner)
    own, page, missing = (get(top + it).headers for it in ("a.txt", "", "gone.html"))
    assert (own["x-frame-options"], own["origin-agent-cluster"]) == ("DENY", "?1")
    assert own["set-cookie"] is own["clear-site-data"] is None
    assert (page["cache-control"], missing["cache-control"]) == ("max-age=60", "no-cache")
    assert page["x-frame-options"] is page["x-lost"] is None

    shared = get(site.at(site.owner)).headers
    policies = shared.get_all("content-security-policy")
    assert any(it.startswith("sandbox") and "same-origin" not in it for it in policies)
    assert shared["service-worker-allowed"] is None
    private = get(site.through(site.owner)).headers
    assert private["access-control-allow-origin"] is None
    assert private.get_all("cross-origin-resource-policy") == ["same-origin"]


def test_headers_neither_break_the_sandbox_nor_fill_the_memory_of_an_edge(site):
    many = "".join(f"  X-{it}: value\n" for it in range(3000))
    rules = f"/*\n  Cross-Origin-Opener-Policy: same-origin\n/many.txt\n{many}"
    update(site, {"_headers": rules, "many.txt": "text"})
    own, shared = site.own(site.owner), site.at(site.owner)
    assert get(own).headers["cross-origin-opener-policy"] == "same-origin"
    assert get(shared).headers["cross-origin-opener-policy"] is None
    assert get(own + "many.txt").status == 500


def test_a_denied_file_is_withheld_in_its_compressed_form_too(site):
    update(site, {"bad.txt": "bad " * 1000})
    top = site.at(site.owner)
    plain = get(top + "bad.txt").headers["etag"].strip('"')
    packed = f"{top}.pocketmesh/gzip/{plain}"
    assert get(packed, Range="bytes=0-").status == 206
    site.owner.cli("edge", "deny", plain)
    assert get(packed, Range="bytes=0-").status == 410


def test_an_update_from_the_wrong_folder_needs_consent(lab, site):
    wrong = write(lab.folder / "office", {"customers.csv": "ana"})
    command = site.owner.command("site", "publish", wrong, "--as", site.label)
    assert "wrong folder" in lab.middle.run(*command, "--dry-run").stderr
    on_terminal = ["script", "-qec", shlex.join(map(str, command)), "/dev/null"]
    assert "wrong folder" in lab.middle.run(*on_terminal, input="n\n", code=1).stdout
    assert "--yes" in lab.middle.run(*command, code=2).stderr
    assert get(site.own(site.owner)).body == b"front"
    lab.middle.run(*on_terminal, input="y\n")
    assert "wrong folder" not in lab.middle.run(*command).stderr
    assert "such as customers.csv" in update(site, {})


def test_a_port_never_passes_to_another_site(lab):
    server = lab.peer(settings={"edge.site_ports": [9000, 9000]})
    server.cli("edge", "enable", "--yes")
    first = Site(server, [server], {"index.html": "1"})
    assert first.own(server).endswith(":9000/")
    # Under a domain, it would get that domain's cookies.
    assert get(f"http://{server.host.ip}:9000/", Host="bank.example:9000").status == 421
    server.cli("edge", "deny", first.name)
    second = Site(server, [server], {"index.html": "2"}, label="second")
    assert second.own(server).endswith(f":8080/{second.name}/")
    assert server.json("edge", "list")["findings"][0]["code"] == "no_site_port"


def test_no_secret_of_a_rule_file_reaches_an_edge(lab: Lab) -> None:
    server = edge(lab)
    names = "_headers", "_redirects", "_redirects.gz", "docs/_redirects", "netlify.toml"
    files = dict.fromkeys(names, "/old /new # sesame")
    Site(lab.peer(), [server], files | {"index.html": "front"})
    held = b"".join(it.read_bytes() for it in server.home.glob("site*/**/*") if it.is_file())
    assert b"/old /new" in held and b"sesame" not in held


def test_a_netlify_file_above_the_folder_is_reviewed(site: Site) -> None:
    rule = '[[headers]]\nfor = "/*"\n'
    write(site.folder.parent, {"netlify.toml": rule, "other/index.html": ""})
    assert "../netlify.toml are ignored" in update(site, {})
    rule += 'values.Basic-Auth = "ana:sesame"\n'
    for folder, code in {site.folder.name: 2, "other": 0}.items():
        write(site.folder.parent, {"netlify.toml": f'{rule}[build]\npublish = "{folder}"'})
        site.owner.cli("site", "publish", site.folder, "--as", site.label, code=code)
