"""OpenAI's own client works unchanged. `CHAT_MODEL` and `EMBED_MODEL` may name real models."""

import base64
import json
import math
import struct
import time
from pathlib import Path

import openai
import pytest
from conftest import add_models, cli, lone_daemon

from pocketmesh import Client

CHAT = {
    "model": "chat",
    "messages": [{"role": "user", "content": "Name a river."}],
    "max_tokens": 8,
}
MESH = {"pocketmesh": {"mesh": True}}
# No peer takes such a job, so it waits however fast this machine is.
TOO_CHEAP = {"pocketmesh": {"mesh": True, "max_price": 1}}


def connect(folder: Path) -> openai.OpenAI:
    return openai.OpenAI(**json.loads(cli(folder, "api", "--json")))


@pytest.fixture(scope="module")
def client(data_dir: Path) -> openai.OpenAI:
    add_models(data_dir)
    return connect(data_dir)


def say(client: openai.OpenAI, **options) -> str:
    return client.chat.completions.create(**CHAT | options).choices[0].message.content


def start_batch(client: openai.OpenAI, url: str, bodies: list[dict], **options):
    lines = [
        json.dumps({"custom_id": f"r{at}", "method": "POST", "url": url, "body": body})
        for at, body in enumerate(bodies)
    ]
    file = client.files.create(file=("in.jsonl", "\r\n".join(lines).encode()), purpose="batch")
    return client.batches.create(
        input_file_id=file.id, endpoint=url, completion_window="24h", **options
    )


def ended(client: openai.OpenAI, batch):
    while (batch := client.batches.retrieve(batch.id)).status == "in_progress":
        time.sleep(0.05)
    return batch


def by_id(client: openai.OpenAI, file: str) -> dict:
    lines = map(json.loads, client.files.content(file).content.splitlines())
    return {line["custom_id"]: line["error"] or line["response"]["body"] for line in lines}


def test_models_are_listed(client: openai.OpenAI) -> None:
    assert [model.id for model in client.models.list()] == ["chat", "vectors"]
    assert client.models.retrieve("vectors").pocketmesh["kind"] == "embed"


def test_a_stranger_streams_the_answer_of_this_device(
    client: openai.OpenAI, data_dir: Path, tmp_path: Path
) -> None:
    here = client.chat.completions.create(**CHAT, extra_body={"pocketmesh": {"fleet_only": True}})
    assert here.choices[0].finish_reason == "length"
    assert here.usage.total_tokens - here.usage.prompt_tokens == here.usage.completion_tokens == 8
    assert here.pocketmesh["checked"]["summary"] == "computed on this device"

    _, *tokens, last = client.chat.completions.create(**CHAT, stream=True, extra_body=MESH)
    assert [token.pocketmesh["provisional"] for token in tokens] == [True] * 8
    assert (
        "".join(token.choices[0].delta.content for token in tokens)
        == here.choices[0].message.content
    )
    assert last.usage == here.usage and not last.pocketmesh["provisional"]
    checked = last.pocketmesh["checked"]
    # One audit in eight runs the program instead of its check.
    ways = ["this device confirmed every token", "this device computed the same bits"]
    assert any(way in checked["summary"] for way in ways)
    (tmp_path / "receipts.cbor").write_bytes(Client(data_dir).download(checked["receipts"]))
    assert checked["cost"] in cli(
        data_dir, "--json", "receipts", "verify", tmp_path / "receipts.cbor"
    )


def test_the_client_joins_a_stream_whose_message_can_be_sent_back(client: openai.OpenAI) -> None:
    text = say(client)
    stop = text[-3:]
    with client.chat.completions.stream(
        **CHAT, stop=stop, stream_options={"include_usage": True}
    ) as stream:
        answer = stream.get_final_completion()
    assert answer.choices[0].message.content == text.split(stop)[0]
    more = {"role": "user", "content": [{"type": "text", "text": "Another."}]}
    messages = [*CHAT["messages"], answer.choices[0].message, more]
    second = client.chat.completions.create(
        model="chat", messages=messages, max_completion_tokens=1, n=1, presence_penalty=0
    )
    assert second.usage.prompt_tokens > answer.usage.prompt_tokens


def test_only_a_seed_repeats_an_answer(client: openai.OpenAI) -> None:
    texts = [
        say(client, temperature=2, max_tokens=24, seed=seed) for seed in [7, 7, -7, None, None]
    ]
    assert texts[0] == texts[1] and len(set(texts)) == 4


def test_a_text_beyond_the_context_gets_no_vector(client: openai.OpenAI) -> None:
    with pytest.raises(openai.BadRequestError, match="input 1 exceeds") as refused:
        client.embeddings.create(model="vectors", input=["a river", "long " * 4000])
    assert refused.value.code == "context_length_exceeded"


def test_vectors_are_equal_in_both_encodings(client: openai.OpenAI) -> None:
    texts = ["a river", "two\nlines", "long " * 20]
    floats = client.embeddings.create(
        model="vectors", input=texts, encoding_format="float", extra_body=MESH
    )
    tokens = 0
    for text, item in zip(texts, floats.data, strict=True):
        alone = client.embeddings.create(model="vectors", input=text, encoding_format="base64")
        packed = struct.pack(f"<{len(item.embedding)}f", *item.embedding)
        assert base64.b64decode(alone.data[0].embedding) == packed
        assert math.hypot(*item.embedding) == pytest.approx(1, abs=1e-5)
        tokens += alone.usage.prompt_tokens
    assert floats.usage.total_tokens == tokens > 0


def test_errors_have_their_class_and_say_what_is_wrong(client: openai.OpenAI) -> None:
    with pytest.raises(openai.AuthenticationError) as caught:
        client.with_options(api_key="sk-wrong").models.list()
    assert (caught.value.type, caught.value.code) == ("invalid_request_error", "unauthorized")
    with pytest.raises(openai.NotFoundError, match="no model `gpt-4o`"):
        say(client, model="gpt-4o")
    for name, value in {"n": 2, "tools": [{}], "temperature": 3, "messages": []}.items():
        with pytest.raises(openai.BadRequestError, match=f"`{name}`"):
            say(client, **{name: value})
    with pytest.raises(openai.BadRequestError, match="check_embedding_ctx_length=False"):
        client.embeddings.create(model="vectors", input=[[1, 2]])
    with pytest.raises(openai.BadRequestError, match="line 2: give `pocketmesh`"):
        start_batch(client, "/v1/chat/completions", [CHAT, CHAT | MESH])
    with pytest.raises(openai.NotFoundError):
        client.files.content("file-/../../identity.key")


def test_spending_limits_hold(client: openai.OpenAI, data_dir: Path) -> None:
    cli(data_dir, "config", "set", "jobs.ask_above", "1")
    try:
        with pytest.raises(openai.PermissionDeniedError, match="ask_above"):
            say(client, extra_body=MESH)
        assert say(client, extra_body={"pocketmesh": {"fleet_only": True}})
        assert say(client, extra_body={"pocketmesh": {"mesh": True, "agreed": True}})
        with pytest.raises(openai.ConflictError, match="budget"):
            say(client, extra_body={"pocketmesh": {"mesh": True, "budget": "1"}})
    finally:
        cli(data_dir, "config", "unset", "jobs.ask_above")


def test_a_client_that_leaves_stops_its_job(client: openai.OpenAI, data_dir: Path) -> None:
    with client.chat.completions.create(**CHAT, stream=True, extra_body=TOO_CHEAP) as stream:
        job = Client(data_dir).job(next(stream).pocketmesh["job"])
    assert list(job.stream())[-1]["state"] == "stopped"


def test_a_batch_has_answers_and_errors(client: openai.OpenAI) -> None:
    too_long = CHAT | {"messages": [{"role": "user", "content": "word " * 9000}]}
    batch = ended(
        client, start_batch(client, "/v1/chat/completions", [too_long, CHAT], extra_body=MESH)
    )
    assert batch.status == "completed"
    assert batch.request_counts.to_dict() == {"total": 2, "completed": 1, "failed": 1}
    assert by_id(client, batch.error_file_id)["r0"]["code"] == "invalid"
    assert by_id(client, batch.output_file_id)["r1"]["choices"][0]["message"]["content"] == say(
        client
    )

    waiting = start_batch(client, "/v1/chat/completions", [CHAT], extra_body=TOO_CHEAP)
    assert ended(client, client.batches.cancel(waiting.id)).status == "cancelled"
    assert [each.id for each in client.batches.list(limit=1)] == [waiting.id, batch.id]


def test_a_batch_survives_a_restart_and_the_loss_of_its_input(tmp_path: Path) -> None:
    folder = tmp_path / "peer"
    bodies = [{"model": "vectors", "input": texts} for texts in [["a", "b"], "c"]]
    with lone_daemon(folder):
        add_models(folder)
        client = connect(folder)
        batch = start_batch(client, "/v1/embeddings", bodies, metadata={"for": "search"})
        client.files.delete(batch.input_file_id)
        client.get("/status", cast_to=object)
    with lone_daemon(folder):
        # Address and key still hold, but only for models.
        for path in ["/status", "/named-models", "/modelsx"]:
            with pytest.raises(openai.PermissionDeniedError):
                client.get(path, cast_to=object)
        batch = ended(client, batch)
        assert batch.metadata == {"for": "search"}
        assert [file.id for file in client.files.list()] == [batch.output_file_id]
        [vector] = by_id(client, batch.output_file_id)["r1"]["data"]
        assert vector["embedding"] == client.embeddings.create(**bodies[1]).data[0].embedding
