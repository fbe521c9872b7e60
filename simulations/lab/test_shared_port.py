"""The models' own port, and what an owner controls. specs/protocol/sharing.md §6."""

from collections.abc import Callable
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest
from dialects import CHAT, TEXT_ROUTES, events_in, gist, request_for
from lab import Lab, get, until, write
from llama import KEY
from playwright.sync_api import Error, Page
from shared_models import StandIns
from stand_in import StandIn, counted
from uses import answer

MODEL = "ollama-chat"
ASK = """async ([url, headers, body]) => {
    const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
    return [await response.text(), response.headers.get("x-pocketmesh-dropped")];
}"""


def test_only_a_page_of_an_allowed_origin_chats(lab: Lab, browser: Callable[..., Page]) -> None:
    friends = StandIns(lab)
    ben, server = friends.ben, friends.server(MODEL)
    folder = write(lab.folder / "page", {"index.html": "<title>Chat</title>"})
    handler = partial(SimpleHTTPRequestHandler, directory=folder)
    lab.serve(ben.host, lambda: ThreadingHTTPServer(("127.0.0.1", 3000), handler))
    page = browser(host=ben.host)

    def chat_from(origin: str) -> None:
        page.goto(origin)
        headers = {"content-type": "application/json"}
        key = {"authorization": f"Bearer {ben.port['api_key']}"}
        ways = [(f"{ben.port['base_url']}/chat/completions", headers | key)]
        ways.append((f"{ben.port['ollama_host']}/api/chat", headers))
        for way in ways:
            body = request_for(CHAT, MODEL) | {"stream": True, "of_next_month": 1}
            text, dropped = page.evaluate(ASK, [*way, body])
            assert gist(events_in(text)).text == counted(3)
            assert dropped == "of_next_month"

    def check_locked_out(origin: str) -> None:
        server.questions()
        with pytest.raises(Error, match="Failed to fetch"):
            chat_from(origin)
        # A browser sends this one without asking first.
        url = f"{ben.port['ollama_host']}/api/chat"
        with pytest.raises(Error, match="Failed to fetch"):
            page.evaluate(ASK, [url, {}, request_for(CHAT, MODEL)])
        assert server.questions() == []

    usual, other = "http://localhost:3000", "http://chat.localhost:3000"
    chat_from(usual)
    check_locked_out(other)
    # The page keeps its address and its key across the restart.
    ben.set("api.models_origins", [other])
    ben.restart()
    chat_from(other)
    check_locked_out(usual)


def test_the_key_opens_only_the_models_on_the_chosen_address(lab: Lab) -> None:
    router = lab.router()
    friends, neighbour = StandIns(lab, router.plug()), router.plug()
    ben = friends.ben
    friends.server(MODEL)
    key, control = ben.port["api_key"], ben.json("api")
    with ben.models() as port:
        for url in (ben.port["base_url"], control["base_url"]):
            for route in ("status", "jobs", "shared-models"):
                assert port.get(f"{url}/{route}").is_client_error
        owner = {"authorization": f"Bearer {control['api_key']}"}
        assert port.get(f"{control['base_url']}/status", headers=owner).is_success
        del port.headers["authorization"]
        assert port.get("/v1/models", headers={"x-api-key": key}).is_success
        for route in ("/v1/models", "/api/tags"):
            assert MODEL in port.get(f"/{key}{route}").text
            assert port.get(route).status_code in (401, 403)
            assert port.get(f"/{key[::-1]}{route}").is_client_error
        for origin in ("app://obsidian.md", "tauri://localhost"):
            response = port.get(f"/{key}/api/tags", headers={"origin": origin})
            assert response.headers["access-control-allow-origin"] == origin
        for origin in ("http://localhost.example.org", "null"):
            response = port.get(f"/{key}/api/tags", headers={"origin": origin})
            assert response.status_code == 403
            assert "access-control-allow-origin" not in response.headers

    url = f"http://{ben.host.ip}:{httpx.URL(ben.port['base_url']).port}/{key}/api/tags"
    with neighbour.inside(), pytest.raises(ConnectionRefusedError):
        get(url)
    ben.set("api.models_address", "0.0.0.0")
    ben.restart()
    with neighbour.inside():
        assert MODEL.encode() in get(url, Host="host.docker.internal").body


def test_the_owner_sees_and_limits_each_friend(lab: Lab) -> None:
    friends = StandIns(lab)
    ana, ben, server = friends.ana, friends.ben, friends.server(MODEL)

    def usage() -> list[tuple[str, int, int]]:
        [share] = ana.json("model", "share")
        return [(it["who"], it["requests"], it["tokens_today"]) for it in share["usage"]]

    with ben.models() as port:
        ask = partial(port.post, CHAT, json=request_for(CHAT, MODEL))
        for route in TEXT_ROUTES:
            port.post(route, json=request_for(route, MODEL)).raise_for_status()
        until(lambda: usage()[0][1] == len(TEXT_ROUTES))
        [(who, _, tokens)] = usage()
        assert who.startswith("ben") and tokens == (1 + server.tokens) * len(TEXT_ROUTES)

        ana.cli("model", "share", MODEL, "--daily-limit", tokens)
        server.questions()
        refusal = ask()
        assert refusal.is_client_error and "limit" in refusal.text, refusal.text
        assert server.questions() == []
        ana.cli("model", "share", MODEL, "--daily-limit", 0)
        ask().raise_for_status()
        assert server.questions()[-1].headers["authorization"] == f"Bearer {KEY}"


def test_an_error_is_told_once_and_a_replaced_model_needs_a_new_choice(lab: Lab) -> None:
    friends = StandIns(lab)
    ana, ben, server = friends.ana, friends.ben, friends.server(MODEL)
    with ben.models() as port:
        server.error = f"out of memory, says {KEY}"
        for route in TEXT_ROUTES:
            failure = port.post(route, json=request_for(route, MODEL))
            assert failure.is_error and "out of memory" in failure.text, failure.text
            assert KEY not in failure.text
            assert len(server.questions()) == 1
        server.error = None

        ask = partial(port.post, CHAT, json=request_for(CHAT, MODEL))
        first = ben.use(MODEL)["id"]
        for model in server.description["/api/tags"].answer[0]["models"]:
            model["digest"] = model["digest"][::-1]
        assert ask().is_error and server.questions() == []
        ana.cli("model", "share", MODEL)
        server.questions()
        assert ask().is_error and server.questions() == []
        assert ben.use(MODEL)["id"] != first
        ask().raise_for_status()


def test_both_sides_are_warned_of_a_chat_model_that_can_change_unnoticed(lab: Lab) -> None:
    holder, asker = lab.peer(), lab.peer()
    url = lab.serve(holder.host, lambda: StandIn("llama-chat")).url
    shared = holder.cli("--quiet", "model", "share", "big", "--from", url, "--mesh")
    assert "new --label" in shared.stderr
    until(lambda: answer(asker, "model", "use", "big"))
    assert "goes unnoticed" in asker.cli("model", "use", "big").stdout
