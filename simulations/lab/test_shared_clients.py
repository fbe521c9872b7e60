"""Real clients get the same answers from real engines directly and through the mesh.

specs/protocol/sharing.md §6. With LAB_RECORD set, the last test renews `clients/recorded.jsonl`.
"""

import json
import os
import re
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

import httpx
import pytest
from clients import ask
from dialects import CHAT, TEXT_ROUTES, VECTOR_ROUTES, numbers, request_for
from engines import CONTEXT, ROLES, Ollama, start_llama
from lab import IS_LONG, PATIENCE_S, Lab
from lab.hosts import Host
from llama import KEY, Recorder
from recordings import Exchange, describe, record, save, shortened
from shared_models import Device, Mesh

pytestmark = pytest.mark.skipif(not IS_LONG, reason="is a long form")

ENGINES = ("ollama", "llama")
ROLE_OF = {"litellm": "thinker", "no_thoughts": "thinker", "dimensions": "vectors"}
ROLE_OF |= {"openai_embeddings": "vectors", "ollama_embeddings": "vectors"}


def model_of(engine: str, client: str) -> str:
    return f"{engine}-{ROLE_OF.get(client, 'chat')}"


def works_directly(engine: str, client: str) -> bool:
    """llama-server lacks Ollama's routes, and refuses a picture for a model that cannot see."""
    return engine == "ollama" or not client.startswith(("ollama", "picture"))


class Scene:
    """Ana's home runs both engines, and Ben's home uses all their models."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.host = lab, lab.home()
        self.ollama = Ollama(self.host)
        self.ports = {f"ollama-{it}": Ollama.port for it in ROLES}
        for role in ROLES:
            self.ports[f"llama-{role}"] = start_llama(self.host, self.ollama.gguf(), role).port
        self.requests: dict[tuple[str, str], list[tuple[str, Any]]] = {}

    @cached_property
    def ben(self) -> Device:
        mesh = Mesh(self.lab)
        self.ana = mesh.admit("ana", "pc", self.host)
        ben = mesh.home("ben")
        for model, port in self.ports.items():
            self.ana.share(model, f"http://127.0.0.1:{port}", key=KEY)
            ben.use(model)
        return ben

    def run(self, host: Host, *command: object, **env: str) -> CompletedProcess[str]:
        home = self.lab.folder / "home"
        home.mkdir(exist_ok=True)
        env |= {it: os.environ[it] for it in ("PATH", "LAB_CLIENTS")} | {"HOME": str(home)}
        return host.run(*command, env=env, cwd=home, code=None, timeout=300)

    def ask(self, host: Host, engine: str, client: str, env: dict[str, str]) -> Any:
        python = Path(os.environ["LAB_CLIENTS"]) / "python/bin/python"
        models = {it.upper(): f"{engine}-{it}" for it in ROLES}
        ran = self.run(host, python, ask.__file__, client, **env, **models)
        if ran.returncode:
            raise ChildProcessError(ran.stderr[-2000:])
        return json.loads(ran.stdout)

    def directly(self, engine: str, client: str) -> Any:
        proxy = self.lab.serve(self.host, lambda: Recorder(self.ports[model_of(engine, client)]))
        env = dict.fromkeys(("OLLAMA_HOST", "ANTHROPIC_BASE_URL"), proxy.url)
        env |= dict.fromkeys(("OPENAI_API_KEY", "ANTHROPIC_API_KEY"), KEY)
        result = self.ask(self.host, engine, client, env | {"OPENAI_BASE_URL": f"{proxy.url}/v1"})
        posts = [(it.route.removeprefix("POST "), it.body) for it in proxy.requests]
        questions = [it for it in posts if it[0] in TEXT_ROUTES + VECTOR_ROUTES]
        self.requests[engine, client] = [(route, json.loads(body)) for route, body in questions]
        return result

    def through_the_mesh(self, engine: str, client: str) -> Any:
        exports = self.ben.cli("api", "--models").stdout
        env = dict(re.findall(r"""^export (\w+)=['"]?([^'"\s]+)""", exports, re.MULTILINE))
        return self.ask(self.ben.host, engine, client, env)

    def exchanges(self, model: str) -> Iterator[Exchange]:
        # llama-server closes a connection after a stream, without saying so.
        headers = {"authorization": f"Bearer {KEY}", "connection": "close"}
        options = {"base_url": f"http://127.0.0.1:{self.ports[model]}", "timeout": PATIENCE_S}
        seen = []
        with self.host.inside(), httpx.Client(headers=headers, **options) as engine:
            yield from describe(engine, model)
            for (_, client), requests in self.requests.items():
                for route, body in requests:
                    if body["model"] == model and (route, body) not in seen:
                        seen.append((route, body))
                        yield record(engine, model, client, route, shortened(body))


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    assert "LAB_CLIENTS" in os.environ, "run this with `just long shared-clients`"
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        yield Scene(lab)


@pytest.mark.parametrize(
    ("engine", "client"),
    [(engine, it) for engine in ENGINES for it in ask.CASES if works_directly(engine, it)],
)
def test_a_client_gets_the_answer_of_a_direct_request(
    scene: Scene, engine: str, client: str
) -> None:
    direct, shared = scene.directly(engine, client), scene.through_the_mesh(engine, client)
    if ROLE_OF.get(client) == "vectors":
        assert numbers(shared) == numbers(direct)
    elif (engine, client) == ("llama", "no_thoughts"):
        # llama-server ignores OpenAI's switch, so the holder sets its own.
        assert shared[0] and not direct[0]
    else:
        assert shared == direct
    assert direct


def test_ollamas_package_gets_the_answers_of_llama_server(scene: Scene) -> None:
    text, _ = scene.directly("llama", "openai_chat")
    assert scene.through_the_mesh("llama", "ollama_package") == [text] * 3
    vectors = scene.directly("llama", "openai_embeddings")
    assert numbers(scene.through_the_mesh("llama", "ollama_embeddings")) == numbers(vectors)


def test_a_refused_picture_has_a_reason(scene: Scene) -> None:
    for way in (scene.directly, scene.through_the_mesh):
        with pytest.raises(ChildProcessError, match="Error code: .*(image input|picture)"):
            way("llama", "picture")


@pytest.mark.parametrize("engine", ENGINES)
def test_the_ollama_command_needs_only_the_printed_setting(scene: Scene, engine: str) -> None:
    model, ben = f"{engine}-chat", scene.ben
    said = ben.cli("model", "use", model).stderr
    [address] = re.findall(r"OLLAMA_HOST=(http://[\w.:/-]+\w)", said)
    text, _ = scene.directly(engine, "openai_chat")
    commands = {("list",): model, ("show", model): str(CONTEXT), ("run", model, ask.QUESTION): text}
    for command, expected in (commands | {("ps",): "NAME"}).items():
        ran = scene.run(ben.host, "ollama", *command, OLLAMA_HOST=address)
        assert ran.returncode == 0 and expected in ran.stdout, ran
    assert scene.run(ben.host, "ollama", "rm", model, OLLAMA_HOST=address).returncode
    assert model in scene.host.run("ollama", "list", env=scene.ollama.env).stdout


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("route", [*TEXT_ROUTES, *VECTOR_ROUTES])
def test_a_prompt_beyond_the_context_is_noticed(scene: Scene, engine: str, route: str) -> None:
    # The other templates cut each message.
    model = f"{engine}-{'vectors' if route in VECTOR_ROUTES else 'whole'}"
    with scene.ben.models() as port:
        response = port.post(route, json=request_for(route, model, "river " * 2 * CONTEXT))
    assert response.status_code == 400 and "context" in response.text, response.text[:500]
    assert route != CHAT or response.json()["error"]["code"] == "context_length_exceeded"


@pytest.mark.skipif("LAB_RECORD" not in os.environ, reason="is a long form")
def test_record(scene: Scene) -> None:
    for engine in ENGINES:
        for client in ask.CASES:
            if works_directly(engine, client) and (engine, client) not in scene.requests:
                scene.directly(engine, client)
    save([it for model in scene.ports if "whole" not in model for it in scene.exchanges(model)])
