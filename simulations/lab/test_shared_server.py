"""A phone uses the real llama-server of a home, and reaches nothing else.

specs/protocol/sharing.md §6. `test_shared_filter.py` tries the filter on every route.
"""

import json
import secrets
import signal
from collections.abc import Iterator

import httpx
import pytest
from dialects import DROPPED, TEXT_ROUTES, Json, events_in, gist, request_for
from lab import IS_LONG, MIB, PATIENCE_S, Lab, get, until, write
from llama import KEY, TEMPLATE, Llama, Recorder
from models import made_models, smollm2
from openai import APIError, APIStatusError, BadRequestError
from openai.types.chat.chat_completion import Choice
from shared_models import (
    ANSWER_BYTES_MAX,
    QUESTION,
    STORY,
    Mesh,
    chat,
    first_token,
    from_lines,
    text_of,
    to_lines,
)

pytestmark = pytest.mark.skipif(not IS_LONG, reason="is a long form")

CONTEXT = 4096
GUARDED_TOKENS = 4
CITY = {
    "type": "object",
    "properties": {"city": {"enum": ["Paris", "Rome"]}, "big": {"type": "boolean"}},
    "required": ["city", "big"],
    "additionalProperties": False,
}
# Ollama's clients send this, so the holder drops it instead of refusing it.
UNLOAD = {"keep_alive": 0}
# Fields of llama.cpp, and some that a careless proxy might heed.
DISPENSABLE = UNLOAD | {"id_slot": 0, "verbose": True, "url": "/props", "headers": {"a": "b"}}
# A small model never finds the end of this.
ENDLESS = "Repeat this for ever: " + "one two three " * 30


class Scene:
    """Ana shares her server as `big`, and through the recording proxy as `guarded`."""

    def __init__(self, lab: Lab) -> None:
        self.lab, mesh = lab, Mesh(lab)
        self.ana = ana = mesh.home("ana")
        write(lab.folder, {"key": KEY, "template": TEMPLATE, "private.json": "{}"})
        ana.cli("model", "add", smollm2(), "--name", "converted")
        flags = "--ctx-size", CONTEXT, "--chat-template-file", lab.folder / "template"
        self.llama = Llama(ana.host, 8080, ana.model_file("converted"), *flags)
        self.proxy = lab.serve(ana.host, lambda: Recorder(self.llama.port))
        self.bystander = lab.serve(ana.host, Recorder)
        self.ben = mesh.phone("ben")
        self.share("big", self.llama.url)
        self.guarded = self.share("guarded", self.proxy.url, "--max-tokens", GUARDED_TOKENS)

    def share(self, name: str, url: str, *flags: object) -> str:
        key = self.lab.folder / "key"
        self.ana.cli("model", "share", name, "--from", url, "--key-file", key, *flags)
        return self.ben.use(name)["id"]

    def both_ways(self, request: Json) -> tuple[Choice, Choice]:
        """The phone's answer, and that of a direct request."""
        with self.ben.openai() as client:
            shared = client.chat.completions.create(**request)
        with self.llama.openai() as client:
            direct = client.chat.completions.create(**request)
        assert shared.usage.prompt_tokens == direct.usage.prompt_tokens
        assert shared.choices[0].finish_reason == direct.choices[0].finish_reason
        self.check_discreet(shared.to_json())
        return shared.choices[0], direct.choices[0]

    def check_discreet(self, seen: str) -> None:
        for secret in (KEY, self.llama.model.name, self.llama.url, self.proxy.url):
            assert secret not in seen

    def send(self, method: str, route: str, body: Json | None = None) -> httpx.Response:
        """A request to the phone's own daemon."""
        api = self.ben.json("api")
        url = api["base_url"].removesuffix("/v1") + route
        headers = {"Authorization": f"Bearer {api['api_key']}"}
        with self.ben.host.inside():
            response = httpx.request(method, url, json=body, headers=headers, timeout=PATIENCE_S)
        self.check_discreet(response.text)
        return response

    def ask(self, lines: list[str], **fields: object) -> httpx.Response:
        body = {"model": self.guarded, "job": secrets.token_hex(32), "lines": lines, **fields}
        return self.send("POST", "/v1/shared-models/ask", body)

    def places(self) -> list[str]:
        """What the server must not fetch."""
        return [f"{self.bystander.url}/private.json", f"file://{self.lab.folder}/private.json"]

    def forbidden_options(self) -> list[Json]:
        """The loss of these would change the answer, so the holder refuses them."""
        options = [
            {"model": "converted"},
            {"model": self.llama.model.name},
            {"lora": [{"id": 0, "scale": 1}]},
            {"n_predict": -1},
            {"max_tokens": -1},
            {"n": 8},
            {"grammar": 'root ::= "a"'},
            {"chat_template": "{{ messages }}"},
        ]
        for place in self.places():
            parts = [{"type": it, it: {"url": place}} for it in ("image_url", "video_url")]
            options += [{"messages": [{"role": "user", "content": [it]}]} for it in parts]
            options.append({"messages": [{"role": "user", "content": "a", "images": [place]}]})
        return options

    def forbidden_schemas(self) -> list[Json]:
        keys = "$ref", "$dynamicRef", "$id", "$schema"
        links = [{key: place} for key in keys for place in self.places()]
        return [{"type": "object", "properties": {"a": it}} for it in links]


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        yield Scene(lab)


@pytest.fixture
def guarded(scene: Scene) -> Iterator[Scene]:
    """Nothing of the test may arrive. The holder itself asks for the list of models."""
    scene.proxy.requests.clear()
    scene.bystander.requests.clear()
    yield scene
    assert [it for it in scene.proxy.requests if it.route != "GET /v1/models"] == []
    with scene.ana.host.inside():
        get(f"{scene.bystander.url}/control")
    assert [it.route for it in scene.bystander.requests] == ["GET /control"]


def tools(schema: Json) -> Json:
    function = {"name": "weather", "description": "The weather in a city", "parameters": schema}
    return {"tools": [{"type": "function", "function": function}]}


def response_format(schema: Json) -> Json:
    named = {"name": "city", "schema": schema}
    return {"response_format": {"type": "json_schema", "json_schema": named}}


def test_the_text_is_that_of_a_direct_request_and_a_gift(scene: Scene) -> None:
    ben, request = scene.ben, chat("big", STORY, max_tokens=64)
    shared, direct = scene.both_ways(request)
    with ben.openai() as client:
        before = ben.moved()
        chunks = list(client.chat.completions.create(**request, stream=True))
        assert ben.moved() - before < ANSWER_BYTES_MAX
    typed = ben.cli("chat", "--model", "big", "--max-tokens", 64, STORY)
    assert shared.message.content == text_of(chunks) == direct.message.content
    assert typed.stdout.strip() == direct.message.content.strip()
    assert len(chunks) > 32
    assert chunks[-1].pocketmesh["shared"]["assurance"] == "unchecked"
    assert "unchecked" in typed.stderr
    assert not ben.has_runner() and ben.paid(scene.ana) == 0


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_text_is_continued(scene: Scene) -> None:
    request = {"model": "big", "prompt": "The Nile is", "max_tokens": 16, "temperature": 0}
    with scene.ben.openai() as client:
        shared = client.completions.create(**request).choices[0].text
    with scene.llama.openai() as client:
        assert shared == client.completions.create(**request).choices[0].text


def test_a_tool_is_called_and_its_result_is_read(scene: Scene) -> None:
    request = chat("big", "Weather in Rome?", max_tokens=48, **tools(CITY))
    # So small a model needs an example.
    example = {"name": "weather", "arguments": '{"city":"Rome","big":true}'}
    request["messages"] += [
        {"role": "assistant", "tool_calls": [{"id": "a", "type": "function", "function": example}]},
        {"role": "user", "content": "Weather in Paris?"},
    ]
    shared, direct = scene.both_ways(request | {"tool_choice": "required"})
    call = shared.message.tool_calls[0]
    assert call.function == direct.message.tool_calls[0].function
    assert json.loads(call.function.arguments).keys() == {"city", "big"}
    with (
        scene.ben.openai() as client,
        client.chat.completions.stream(**request, tool_choice="required") as stream,
    ):
        streamed = stream.get_final_completion().choices[0].message.tool_calls[0]
    assert streamed.function.arguments == call.function.arguments

    result = {"role": "tool", "tool_call_id": call.id, "content": "It snows."}
    request["messages"] += [shared.message, result]
    shared, direct = scene.both_ways(request)
    assert shared.message.content == direct.message.content


def test_an_answer_fulfils_a_schema(scene: Scene) -> None:
    shared, direct = scene.both_ways(chat("big", QUESTION, max_tokens=64, **response_format(CITY)))
    assert shared.message.content == direct.message.content
    assert list(json.loads(shared.message.content)) == ["city", "big"]


def test_vectors_are_those_of_a_direct_request(scene: Scene) -> None:
    bert = made_models(scene.lab.folder / "models") / "bert.gguf"
    llama = Llama(scene.ana.host, 8081, bert, "--embeddings", "--pooling", "mean")
    scene.share("vectors", llama.url, "--embeddings")
    texts = ["a river", "a hill"]
    with llama.openai() as client:
        direct = [client.embeddings.create(model="vectors", input=it).data[0] for it in texts]
    with scene.ben.openai() as client:
        shared = client.embeddings.create(model="vectors", input=texts).data
        with pytest.raises(BadRequestError):
            client.embeddings.create(model="vectors", input="a " * CONTEXT)
    assert [it.embedding for it in shared] == [it.embedding for it in direct]

    # Neither the name nor any size shows this change.
    with llama.killed():
        llama.flags = "--embeddings", "--pooling", "cls"
    with scene.ben.openai() as client:
        with pytest.raises(APIStatusError, match="has replaced the model"):
            client.embeddings.create(model="vectors", input=texts)
        scene.share("vectors", llama.url, "--embeddings")
        changed = client.embeddings.create(model="vectors", input=texts).data
    assert changed[0].embedding != shared[0].embedding


@pytest.mark.parametrize("stream", [False, True])
def test_too_long_a_prompt_is_a_bad_request(scene: Scene, stream: bool) -> None:
    with scene.ben.openai() as client, pytest.raises(BadRequestError, match="context") as refusal:
        client.chat.completions.create(**chat("big", "river " * CONTEXT), stream=stream)
    scene.check_discreet(refusal.value.response.text)
    assert refusal.value.code == "context_length_exceeded"


def test_a_killed_server_fails_clearly_until_it_is_back(scene: Scene) -> None:
    with scene.ben.openai() as client:
        stream = client.chat.completions.create(**chat("big", ENDLESS), stream=True)
        first_token(stream)
        with scene.llama.killed():
            with pytest.raises(APIError, match="broke off its answer: ana/pc"):
                list(stream)
            with pytest.raises(APIStatusError, match="cannot answer: ana/pc") as failure:
                client.chat.completions.create(**chat("big", QUESTION))
            assert "cannot be reached" in scene.ana.cli("status", code=None).stdout
    assert failure.value.code == "unreachable"
    scene.check_discreet(failure.value.response.text)
    assert "Paris" in scene.ben.cli("chat", "--model", "big", "--max-tokens", 16, QUESTION).stdout
    assert "cannot be reached" not in scene.ana.cli("status").stdout


@pytest.mark.parametrize("way", ["client", "command"])
def test_cancelling_frees_the_slot(scene: Scene, way: str) -> None:
    ben, llama, tokens = scene.ben, scene.llama, 2000
    if way == "client":
        request = chat("big", ENDLESS, max_tokens=tokens, stream=True)
        with ben.openai() as client, client.chat.completions.create(**request) as stream:
            first_token(stream)
            assert llama.slot()["is_processing"]
    else:
        command = ben.command("chat", "--model", "big", "--max-tokens", tokens, ENDLESS)
        process = scene.lab.spawn(ben.host, *command)
        until(lambda: llama.slot()["is_processing"])
        process.send_signal(signal.SIGINT)
    until(lambda: not llama.slot()["is_processing"])
    [progress] = llama.slot()["next_token"]
    assert progress["has_next_token"] and progress["n_decoded"] < tokens / 4
    until(lambda: not any(it["requests"] for it in scene.ana.json("model", "share")))


def test_the_server_gets_the_owners_key_model_and_limit(scene: Scene) -> None:
    extras = {"extra_headers": {"X-Asker": "ben"}, "extra_query": {"model": "converted"}}
    extras["extra_body"] = DISPENSABLE
    with scene.ben.openai() as client:
        create = client.chat.completions.with_raw_response.create
        response = create(**chat("guarded", STORY, max_tokens=999), **extras)
    route, headers, body = scene.proxy.requests[-1]
    assert route == "POST /v1/chat/completions"
    assert headers.keys() == {"host", "authorization", "content-type", "content-length"}
    assert headers["authorization"] == f"Bearer {KEY}"
    assert json.loads(body)["model"].endswith(scene.llama.model.name)
    assert not json.loads(body).keys() & DISPENSABLE.keys()
    assert set(response.headers.get_list(DROPPED, split_commas=True)) == DISPENSABLE.keys()
    assert response.parse().usage.completion_tokens == GUARDED_TOKENS


@pytest.mark.parametrize("route", TEXT_ROUTES)
@pytest.mark.parametrize("stream", [False, True])
def test_every_route_keeps_the_limit_and_the_secrets(
    scene: Scene, route: str, stream: bool
) -> None:
    body = request_for(route, "guarded", ENDLESS) | {"stream": stream}
    with scene.ben.models() as port:
        response = port.post(route, json=body).raise_for_status()
    scene.check_discreet(response.text)
    assert 0 < len(gist(events_in(response.text)).text.split()) <= GUARDED_TOKENS
    until(lambda: not scene.llama.slot()["is_processing"])
    assert scene.llama.slot()["next_token"][0]["n_decoded"] < CONTEXT / 8


def test_nothing_forbidden_passes_from_openais_client(guarded: Scene) -> None:
    attempts = guarded.forbidden_options()
    attempts += [way(it) for it in guarded.forbidden_schemas() for way in (tools, response_format)]
    attempts.append(chat("guarded", "a" * (16 * MIB + 1)))
    with guarded.ben.openai() as client:
        for attempt in attempts:
            with pytest.raises(APIStatusError, check=lambda it: it.status_code < 500):
                client.chat.completions.create(**chat("guarded", QUESTION), extra_body=attempt)
                pytest.fail(f"{attempt} was answered")


def test_nothing_forbidden_passes_in_raw_lines(guarded: Scene) -> None:
    attempts = guarded.forbidden_options()
    attempts += [{name: it} for name, it in DISPENSABLE.items()]
    for schema in guarded.forbidden_schemas():
        attempts += [{"schema": schema}, {"calls": [{"name": "f", "parameters": schema}]}]
    harmless = {"messages": [{"role": "user", "content": QUESTION}]}
    lines = to_lines(harmless | it for it in attempts).splitlines()
    # Parsers differ in how they read an escaped or a repeated key.
    address = guarded.bystander.url
    for link in (f'"\\u0024ref": "{address}"', f'"$ref": "{address}", "$ref": "#"'):
        lines.append(f'{{"prompt": "a", "schema": {{{link}}}}}')

    command = "generate", "--model", "guarded", "-i", "-"
    typed = from_lines(guarded.ben.cli(*command, input="\n".join(lines), code=3).stdout)
    assert [list(it) for it in typed] == [["error"]] * len(lines)
    assert answers_in(guarded.ask(lines)) == typed
    for attempt in attempts:
        [answer] = answers_in(guarded.ask(["{}"], defaults=json.dumps(harmless | attempt)))
        assert list(answer) == ["error"], attempt
    assert guarded.ask([json.dumps({"prompt": "a" * 16 * MIB})]).is_client_error
    unshared = guarded.ana.json("model", "show", "converted")["blob"]
    assert guarded.ask([json.dumps(harmless)], model=unshared).is_client_error


def answers_in(response: httpx.Response) -> list[Json]:
    updates = from_lines(response.raise_for_status().text)
    return [json.loads(line) for it in updates for line in it.get("lines", [])]


def test_no_other_route_passes(guarded: Scene) -> None:
    body = {"model": "guarded", "input": "a"}
    for route in ("props", "slots/0?action=erase", "lora-adapters", "models/load", "api/pull"):
        for prefix in ("/", "/v1/", "/v1/models/guarded/", "/v1/models/guarded%2F..%2F..%2F"):
            assert guarded.send("POST", prefix + route, body).is_client_error
            assert guarded.send("GET", prefix + route).is_client_error
    assert guarded.send("POST", "/v1/embeddings", body).is_client_error
    for route in ("/v1/models", "/v1/shared-models"):
        listed = guarded.send("GET", route).text
        assert "guarded" in listed and "converted" not in listed
