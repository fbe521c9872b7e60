"""SmolLM2 in a phone's browser, and what an answer costs a phone. specs/protocol/sharing.md §7."""

import time
from collections.abc import Callable, Iterator
from statistics import median
from typing import NamedTuple

import pytest
from lab import CABLE, IS_LONG, MOBILE, Lab
from playwright.sync_api import Page
from shared_models import ANSWER_BYTES_MAX, QUESTION, STORY, Device, ana_and_ben, chat, first_token

pytestmark = pytest.mark.skipif(not IS_LONG, reason="is a long form")

ROUND_TRIP_MS = MOBILE.rtt_ms + CABLE.rtt_ms
# The bill and its payment follow an answer, and count for it.
PAYMENT_S = 2
Pair = tuple[Device, Device]


class Cost(NamedTuple):
    first_token_ms: float
    tokens: int
    moved: int


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        yield ana_and_ben(lab)


def test_the_phone_chooses_the_model_and_chats_in_its_browser(
    pair: Pair, browser: Callable[..., Page]
) -> None:
    ana, ben = pair
    page = browser(host=ben.host)
    page.set_viewport_size({"width": 390, "height": 844})
    page.goto(ben.json("open", "--no-browser")["url"])
    page.get_by_role("link", name="More").click()
    page.get_by_role("link", name="Chat").click()
    page.get_by_role("button", name="Use…").click()
    page.get_by_role("button", name="Agree").click()
    page.get_by_label("Message").fill(QUESTION)
    before = ben.moved()
    page.get_by_role("button", name="Send").click()
    page.get_by_text("signed by ana/pc").wait_for()
    moved = ben.moved() - before
    expected = ana.json("chat", "--fleet-only", QUESTION)["text"]
    assert page.locator(".answer").inner_text() == expected
    assert not ben.has_runner()
    assert moved < ANSWER_BYTES_MAX


def ask(device: Device, text: str, tokens: int) -> Cost:
    with device.openai() as client:
        create, before, began = client.chat.completions.create, device.moved(), time.monotonic()
        stream = create(**chat("smollm2", text, max_tokens=tokens), stream=True)
        first_token(stream)
        waited_ms = 1000 * (time.monotonic() - began)
        *_, last = stream
    time.sleep(PAYMENT_S)
    return Cost(waited_ms, last.usage.completion_tokens, device.moved() - before)


@pytest.mark.parametrize(
    ("state", "tokens", "runs"),
    [("online", 8, 15), ("online", 256, 3), ("offline", 8, 1), ("offline", 256, 1)],
)
def test_an_answer_takes_few_bytes(
    pair: Pair, record_property: Callable[[str, object], None], state: str, tokens: int, runs: int
) -> None:
    ana, ben = pair
    ben.use("smollm2")
    # All requests are the same, so the holder's cache helps both sides alike.
    own = [ask(ana, STORY, 8) for _ in range(6)][1:]
    if state == "online":
        ask(ben, STORY, 8)
    costs = []
    for _ in range(runs):
        if state == "offline":
            ben.wait_until_offline()
        costs.append(ask(ben, STORY, tokens))
    row = f"{state}, {tokens} tokens"
    if state == "offline":
        before = ben.moved()
        ben.wait_until_offline()
        record_property("cell", (row, "kB afterwards", f"{(ben.moved() - before) / 1000:.0f}"))
    own_ms, phone_ms = (median(it.first_token_ms for it in side) for side in (own, costs))
    round_trips = (phone_ms - own_ms) / ROUND_TRIP_MS
    moved = [it.moved for it in costs]
    cells = {
        "kB": f"{median(moved) / 1000:.0f}",
        "at most": f"{max(moved) / 1000:.0f}",
        "first token": f"{phone_ms:.0f} ms",
        "at the holder": f"{own_ms:.0f} ms",
        "round trips more": f"{round_trips:.1f}",
    }
    for column, text in cells.items():
        record_property("cell", (row, column, text))
    assert {it.tokens for it in costs} == {tokens}
    assert max(moved) < ANSWER_BYTES_MAX, costs
