"""A phone asks a model at a friend's home, and three holders are one service.

specs/protocol/sharing.md.
"""

import re
from pathlib import Path
from subprocess import PIPE

import numpy as np
import pytest
from lab import CABLE, DSL, IS_LONG, PATIENCE_S, Lab, Link, until, write
from models import made_models
from openai import NotFoundError
from shared_models import (
    ANSWER_BYTES_MAX,
    QUESTION,
    STORY,
    USE,
    Device,
    Json,
    Mesh,
    ana_and_ben,
    chat,
    first_token,
    from_lines,
    text_of,
    to_lines,
)


def prompts(lab: Lab, count: int) -> Path:
    """Their seeds make the answers differ, so that a wrong order shows."""
    prompt = {"max_tokens": 8, "temperature": 1}
    lines = (prompt | {"prompt": f"Name river {it}.", "seed": it} for it in range(count))
    return write(lab.folder, {"prompts": to_lines(lines)}) / "prompts"


def generate(device: Device, file: Path, *flags: str) -> list[Json]:
    folder = device.home.with_suffix(".answers")
    device.cli("generate", "-i", file, "-o", folder, *flags)
    return from_lines((folder / "answers.jsonl").read_text())


def test_a_new_phone_on_mobile_data_uses_the_models_of_a_home(lab: Lab) -> None:
    ana, ben = ana_and_ben(lab)
    with ben.openai() as client, pytest.raises(NotFoundError):
        client.chat.completions.create(**chat("smollm2", QUESTION))

    shown = "\n".join(ben.types(USE))
    expected = ana.json("chat", "--fleet-only", QUESTION)
    assert "ana/pc can read your prompts" in shown
    assert shown.endswith(expected["text"].strip())
    assert "Paris" in shown or not IS_LONG
    until(lambda: ana.units("model", "sold") == expected["usage"]["total_tokens"])
    assert ben.paid(ana) > 0

    moved = check_stream(ana, ben)
    check_files(ana, ben)
    assert ana.has_runner() and not ben.has_runner()
    check_batch(ana, ben)
    assert ben.status()["storage"]["used"] < ana.json("model", "show", "smollm2")["len"]
    assert moved < ANSWER_BYTES_MAX


def check_stream(ana: Device, ben: Device) -> int:
    """Returns the bytes on the phone's line."""
    with ben.openai() as client:
        assert [it.id for it in client.models.list()] == ["smollm2"]
        before = ben.moved()
        chunks = list(client.chat.completions.create(**chat("smollm2", STORY), stream=True))
        moved = ben.moved() - before
    last = chunks[-1]
    assert text_of(chunks) == ana.json("chat", "--fleet-only", STORY)["text"]
    assert last.usage.completion_tokens == 256
    assert last.pocketmesh["shared"]["assurance"] == "signed"
    assert ana.replay(ben, last.pocketmesh["job"], "smollm2") == "same"
    return moved


def check_files(ana: Device, ben: Device) -> None:
    file, folder = prompts(ana.lab, 10), made_models(ana.lab.folder / "models")
    assert generate(ben, file) == generate(ana, file, "--fleet-only")

    ana.cli("model", "add", folder / "bert.gguf")
    ana.cli("model", "share", "bert")
    ben.cli("model", "use", "bert")
    ana.cli("embed", "-i", file, "-o", folder / "own.npy", "--fleet-only")
    ben.cli("embed", "-i", file, "-o", folder / "shared.npy")
    with ben.openai() as client:
        vectors = client.embeddings.create(model="bert", input=file.read_text().splitlines()).data
    own, shared = (np.load(folder / it).tolist() for it in ("own.npy", "shared.npy"))
    assert own == shared == [it.embedding for it in vectors]


def check_batch(ana: Device, ben: Device) -> None:
    """The holder is cut off, so the batch cannot end before the phone restarts."""
    url = "/v1/chat/completions"
    bodies = {str(it): chat("smollm2", f"Count to {it}.", max_tokens=8) for it in range(3)}
    lines = [{"custom_id": it, "method": "POST", "url": url, "body": bodies[it]} for it in bodies]
    with ben.openai() as client:
        expected = {it: client.chat.completions.create(**bodies[it]) for it in bodies}
        file = client.files.create(file=("batch", to_lines(lines).encode()), purpose="batch").id
        with ana.host.router.outage():
            batch = client.batches.create(input_file_id=file, endpoint=url, completion_window="24h")
            ben.cli("stop")
        ben.cli("daemon", "--detach")
        output = until(lambda: client.batches.retrieve(batch.id).output_file_id)
        answers = from_lines(client.files.content(output).text)
    assert [it["custom_id"] for it in answers] == list(bodies)
    for answer in answers:
        text = answer["response"]["body"]["choices"][0]["message"]["content"]
        assert text == expected[answer["custom_id"]].choices[0].message.content


def three_holders(lab: Lab, model: str, link: Link, *flags: str) -> tuple[Device, list[Device]]:
    """Returns an asker that has chosen them. The last one's daemon gets the flags."""
    mesh, folder = Mesh(lab), made_models(lab.folder / "models")
    holders = [mesh.home(it, link) for it in ("ana", "cleo", "dan")]
    for holder in holders:
        holder.cli("stop")
        holder.launch(*(flags if holder is holders[-1] else ()))
        holder.cli("model", "add", folder / f"{model}.gguf")
        holder.cli("model", "share", model)
    ben = mesh.home("ben")
    ben.use(model, holders=3)
    return ben, holders


def test_a_holder_that_edits_answers_is_blamed_only_on_the_word_of_two(lab: Lab) -> None:
    edit = 'edit:{"text":"={"text":"not '
    ben, (ana, cleo, dan) = three_holders(lab, "llama", CABLE, "--sabotage", edit)

    ben.cli("model", "use", "llama", "--only", "ana,dan")
    dispute = ben.cli("generate", QUESTION, code=1)
    assert "gave different answers" in dispute.stderr and not dispute.stdout
    sides = re.findall(r"(\S+) \(job (\w+)\)", dispute.stderr)
    verdicts = {name: cleo.replay(ben, job, "llama") for name, job in sides}
    assert verdicts == {ana.name: "same", dan.name: "different"}
    assert "wrong answer" not in ben.cli("status").stdout + ben.cli("model", "list").stdout
    assert ben.units("model", "bought") == 0

    # A batch reaches every holder.
    ben.use("llama", holders=3)
    file = prompts(lab, 40)
    assert generate(ben, file) == generate(ana, file, "--fleet-only")
    status = " ".join(ben.cli("status", code=None).stdout.split())
    [(blamed, job)] = re.findall(r"(\S+) gave a wrong answer.*?receipts export (\w+)", status)
    assert blamed == dan.name
    assert cleo.replay(ben, job, "llama") == "different"

    basis = ben.json("chat", "--max-tokens", 8, QUESTION)["shared"]
    assert basis["assurance"] == "checked" and not basis["outvoted"]
    assert {*basis["answered_by"], *basis["checked_by"]} == {ana.name, cleo.name}
    until(lambda: ana.units("model", "sold") and cleo.units("model", "sold"))
    assert dan.units("model", "sold") == 0


def test_a_batch_and_a_stream_outlast_a_killed_holder(lab: Lab) -> None:
    ben, holders = three_holders(lab, "thinker", DSL)
    kill_amid_200_prompts(ben, *holders)
    holders[-1].launch()
    kill_amid_a_stream(ben, holders)


def kill_amid_200_prompts(ben: Device, ana: Device, cleo: Device, dan: Device) -> None:
    file = prompts(ben.lab, 200)
    batch = ben.lab.spawn(ben.host, *ben.command("generate", "-i", file), stderr=PIPE, text=True)
    # By then all holders are at work, and the rest takes many round trips.
    answers = "".join(batch.stdout.readline() for _ in range(40))
    assert batch.poll() is None
    dan.kill()
    answers += batch.stdout.read()
    notes = batch.stderr.read()
    assert batch.wait(PATIENCE_S) == 0, notes
    assert from_lines(answers) == generate(ana, file, "--fleet-only")
    assert ana.name in notes and cleo.name in notes and "checked each answer" in notes
    assert "wrong answer" not in ben.cli("status").stdout


def kill_amid_a_stream(ben: Device, holders: list[Device]) -> None:
    request = chat("thinker", STORY, temperature=1, seed=7, reasoning_effort="none")
    with ben.openai() as client:
        # A conversation stays with its holder, so its first turn tells whom to kill.
        turn = client.chat.completions.create(**request, max_tokens=8)
        [victim] = [it for it in holders if [it.name] == turn.pocketmesh["shared"]["answered_by"]]
        request["messages"] += [turn.choices[0].message, {"role": "user", "content": "Go on."}]
        # However fast the holder is, these tokens take a second on its line.
        request["max_tokens"] = 4000
        stream = client.chat.completions.create(**request, stream=True)
        beginning = first_token(stream)
        victim.kill()
        rest = list(stream)
    holders.remove(victim)
    basis = rest[-1].pocketmesh["shared"]
    assert basis["answered_by"] in ([it.name] for it in holders)
    with holders[0].openai() as own:
        here = {"pocketmesh": {"fleet_only": True}}
        expected = own.chat.completions.create(**request, extra_body=here)
    assert beginning + text_of(rest) == expected.choices[0].message.content
