"""Schemas, tools, and the requests besides chats, through OpenAI's own client."""

import json
from pathlib import Path
from typing import Literal

import openai
import pydantic
import pytest
from conftest import add_models, cli
from test_openai import CHAT, MESH, connect, say

QUESTION = CHAT["messages"][0]["content"]
LONG = CHAT | {"max_tokens": 150}


class Source(pydantic.BaseModel):
    land: Literal["Österreich", "Peru"]


class River(pydantic.BaseModel):
    name: str = pydantic.Field(max_length=6)
    km: int = pydantic.Field(ge=10, le=7000)
    sources: list[Source] = pydantic.Field(min_length=1, max_length=1)


# A made model takes a token for nearly each character, and has a context of 512.
VISIT = {
    "name": "visit",
    "parameters": {"properties": {"day": {"enum": [1, 2]}}, "required": ["day"]},
}
TOOLS = [{"type": "function", "function": VISIT}]


@pytest.fixture(scope="module")
def client(data_dir):
    add_models(data_dir)
    return connect(data_dir)


def test_what_changes_nothing_passes(client):
    idle = {
        "safety_identifier": "a",
        "prompt_cache_key": "b",
        "service_tier": "auto",
        "modalities": ["text"],
        "top_logprobs": 0,
        "max_tokens": None,
        "max_completion_tokens": 8,
        "tools": None,
        "stream_options": {"include_usage": None},
        "messages": [CHAT["messages"][0] | {"name": "c"}],
        "extra_body": {"pocketmesh": None},
    }
    assert say(client, **idle) == say(client, model="Owner/Chat") == say(client, model="default")
    ask = {"model": "vectors", "input": "a"}
    [vector] = client.embeddings.create(**ask).data
    assert client.embeddings.create(**ask, dimensions=len(vector.embedding)).data == [vector]
    with pytest.raises(openai.BadRequestError, match="`dimensions`"):
        client.embeddings.create(**ask, dimensions=3)


def test_even_a_random_model_keeps_to_a_schema_and_passes_the_check(client):
    for seed in range(9):
        answer = client.chat.completions.parse(
            **LONG, response_format=River, temperature=1, seed=seed, extra_body=MESH
        )
        message = answer.choices[0].message
        assert list(json.loads(message.content)) == ["name", "km", "sources"] and message.parsed
        if "confirmed every token" in answer.pocketmesh["checked"]["summary"]:
            break
    else:
        pytest.fail("the checking program never agreed")
    assert say(client, response_format={"type": "json_object"}).startswith("{")
    assert client.responses.parse(model="chat", input=QUESTION, text_format=River).output_parsed
    schema = {"name": "a", "schema": {"type": "array", "uniqueItems": True}}
    with pytest.raises(openai.BadRequestError, match="uniqueItems"):
        say(client, response_format={"type": "json_schema", "json_schema": schema})


def test_a_call_comes_checked_and_can_be_answered(client):
    [whole] = client.chat.completions.create(**LONG, tools=TOOLS, tool_choice="required").choices
    [call] = whole.message.tool_calls
    assert (whole.finish_reason, call.function.name) == ("tool_calls", "visit")
    assert json.loads(call.function.arguments) in [{"day": 1}, {"day": 2}]
    _, last = client.chat.completions.create(**LONG, tools=TOOLS, tool_choice=TOOLS[0], stream=True)
    assert last.choices[0].delta.tool_calls[0].function.arguments == call.function.arguments

    called = {"role": "assistant", "content": None, "tool_calls": [call]}
    result = {"role": "tool", "tool_call_id": call.id, "content": "done"}
    assert say(client, messages=[*CHAT["messages"], called, result], tools=TOOLS)
    assert say(client, tools=TOOLS, tool_choice="none") == say(client)

    ask = {"model": "chat", "tools": [VISIT | {"type": "function"}]}
    with client.responses.stream(**ask, input=QUESTION, tool_choice="required") as stream:
        [item] = stream.get_final_response().output
    assert item.arguments == call.function.arguments
    result = {"type": "function_call_output", "call_id": item.call_id, "output": "done"}
    assert client.responses.create(**ask, input=[item, result], max_output_tokens=2).output_text


def test_a_response_is_a_chat(client):
    strict = openai.OpenAI(
        base_url=client.base_url, api_key=client.api_key, _strict_response_validation=True
    )
    ask = {"model": "chat", "input": QUESTION, "max_output_tokens": 8}
    whole = strict.responses.create(**ask)
    assert (whole.output_text, whole.status) == (say(client), "incomplete")
    events = list(strict.responses.create(**ask, stream=True))
    deltas = [event.delta for event in events if event.type == "response.output_text.delta"]
    assert "".join(deltas) == events[-1].response.output_text == whole.output_text
    with pytest.raises(openai.BadRequestError, match="whole conversation"):
        client.responses.create(**ask, previous_response_id=whole.id)
    with pytest.raises(openai.APIError, match="too long"):
        list(client.responses.create(model="chat", input="word " * 9000, stream=True))


def test_a_text_is_continued_with_the_probabilities_of_its_tokens(client):
    ask = {"model": "chat", "prompt": "The sea", "max_tokens": 5}
    [choice] = client.completions.create(**ask, logprobs=2).choices
    chunks = client.completions.create(**ask, stream=True)
    assert "".join(chunk.choices[0].text for chunk in chunks) == choice.text
    assert "".join(choice.logprobs.tokens) == choice.text
    [choice] = client.chat.completions.create(**CHAT, logprobs=True, top_logprobs=3).choices
    assert len(choice.logprobs.content) == 8
    for token in choice.logprobs.content:
        assert 0 > token.logprob == token.top_logprobs[0].logprob > token.top_logprobs[2].logprob
    assert say(client, max_tokens=60, frequency_penalty=2) != say(client, max_tokens=60)


def test_texts_are_ranked(client, data_dir: Path):
    cli(data_dir, "model", "add", data_dir.parent / "reranker.gguf")
    texts = ["a river", "a hill", "the sea"]
    body = {"query": "water", "documents": texts, "top_n": 2, "return_documents": True}
    results = client.post("/rerank", body=body, cast_to=object)["results"]
    lines = cli(data_dir, "rerank", "water", *texts).splitlines()
    cli(data_dir, "model", "rm", "reranker")
    scores = [json.loads(line)["score"] for line in lines]
    best = sorted(zip(scores, texts, strict=True), reverse=True)[:2]
    assert [(it["relevance_score"], it["document"]["text"]) for it in results] == best
