"""Long chats, thoughts, and the other habits of Ollama's users, through OpenAI's own client."""

import openai
import pytest
from conftest import add_models, cli, lone_daemon
from test_openai import CHAT, by_id, connect, ended, say, start_batch
from test_openai_forms import Source

from pocketmesh import Client

THINKER = CHAT | {"model": "thinker:latest", "max_tokens": 150, "temperature": 1, "seed": 1}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("habits") / "peer"
    with lone_daemon(folder):
        add_models(folder)
        cli(folder, "model", "add", folder.parent / "thinker.gguf")
        yield folder


@pytest.fixture(scope="module")
def client(folder):
    return connect(folder)


def test_a_long_chat_is_answered_or_refused_before_its_stream(client):
    def ask(tokens, **options):
        messages = [{"role": "user", "content": " la" * tokens}]
        return client.chat.completions.create(**THINKER | {"messages": messages}, **options)

    template = ask(5000).usage.prompt_tokens - 5000
    words = f"maximum context length is 32768 tokens.* {40000 + template} tokens"
    with pytest.raises(openai.BadRequestError, match=words) as caught:
        ask(40000, stream=True)
    assert caught.value.code == "context_length_exceeded"


def test_thoughts_stay_apart_from_the_answer(client, folder):
    answer = client.chat.completions.create(**THINKER)
    message = answer.choices[0].message
    assert message.content and message.reasoning == message.reasoning_content
    assert 0 < answer.usage.completion_tokens_details.reasoning_tokens < 150
    deltas = [it.choices[0].delta for it in client.chat.completions.create(**THINKER, stream=True)]
    assert "".join(getattr(it, "reasoning", "") for it in deltas) == message.reasoning
    assert "".join(it.content for it in deltas) == message.content
    assert say(client, messages=[message, *CHAT["messages"]])
    flags = "--model=thinker", "--max-tokens=150", "--temperature=1", "--seed=1", "--think"
    assert cli(folder, "chat", *flags, "Name a river.").strip() == message.content.strip()

    [choice] = client.chat.completions.parse(**THINKER, response_format=Source).choices
    assert choice.message.parsed and choice.message.reasoning

    ask = {"model": "thinker", "temperature": 1, "extra_body": {"seed": 1}, "text_format": Source}
    with client.responses.stream(**ask, input="Name a river.") as stream:
        response = stream.get_final_response()
    assert response.output[0].summary[0].text == choice.message.reasoning
    assert client.responses.parse(**ask, input=response.output).output_parsed


def test_each_spelling_of_the_switch_works(client):
    for off in [
        {"think": False},
        {"reasoning_effort": "none"},
        {"reasoning": {"effort": "none"}},
        {"chat_template_kwargs": {"enable_thinking": False}},
    ]:
        [choice] = client.chat.completions.create(**THINKER, extra_body=off).choices
        assert choice.message.content and not hasattr(choice.message, "reasoning")
    for body, words in [
        ({"think": True}, "does not support thinking"),
        ({"think": True, "reasoning_effort": "none"}, "both on and off"),
        ({"chat_template_kwargs": {"date": "today"}}, "`date`"),
        ({"repeat_penalty": 1.1}, "`repeat_penalty`"),
    ]:
        with pytest.raises(openai.BadRequestError, match=words):
            say(client, extra_body=body)


def test_top_k_and_min_p_narrow_the_draw(client):
    for body, is_greedy in ({"top_k": 1}, True), ({"min_p": 1}, True), ({"top_k": -1}, False):
        assert (say(client, temperature=2, seed=1, extra_body=body) == say(client)) == is_greedy


def test_chats_of_a_batch_share_tasks_and_keep_their_answers(client, folder):
    bodies = [CHAT | {"max_tokens": tokens} for tokens in range(13)]
    batch = ended(client, start_batch(client, "/v1/chat/completions", bodies))
    assert list(Client(folder).job(batch.pocketmesh["job"]).stream())[-1]["tasks"] == 5
    assert list(by_id(client, batch.error_file_id)) == ["r0"]
    answers = by_id(client, batch.output_file_id)
    assert [it["usage"]["completion_tokens"] for it in answers.values()] == list(range(1, 13))
    assert answers["r8"]["choices"][0]["message"]["content"] == say(client)
