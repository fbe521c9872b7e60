"""A server that describes itself as a real engine did, and then counts, or replays an answer."""

import json
import time
import zlib
from collections.abc import Iterator
from contextlib import suppress
from copy import deepcopy
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

import numpy as np
from dialects import (
    CHAT,
    COMPLETIONS,
    EMBEDDINGS,
    MESSAGES,
    RESPONSES,
    TEXT_ROUTES,
    VECTOR_ROUTES,
    Json,
    framed,
    gist,
    is_streamed,
)
from recordings import Exchange, recorded

DIMENSIONS = 768
# The holder knows an embedding model by the vector of this text.
SAMPLE = ["On Monday, 12 boats carried salt and old maps down the river."]


class Asked(NamedTuple):
    route: str
    headers: dict[str, str]
    body: Json | None


def counted(tokens: int) -> str:
    return "".join(f" {it}" for it in range(tokens))


def vector_of(text: str) -> list[float]:
    """Its numbers use all their bits, so that compression gains nothing."""
    vector = np.random.default_rng(zlib.crc32(text.encode())).standard_normal(DIMENSIONS)
    return (vector / np.linalg.norm(vector)).astype(np.float32).tolist()


class StandIn(ThreadingHTTPServer):
    """`model` is one of `engines.py`, such as `ollama-chat`. Its streams ignore every limit."""

    def __init__(self, model: str) -> None:
        super().__init__(("127.0.0.1", 0), Answering)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.model = model
        own = [it for it in recorded() if it.model == model and not it.client]
        self.description = {it.route: deepcopy(it) for it in own}
        self.requests: list[Asked] = []
        self.replayed: Exchange | None = None
        self.error: str | None = None
        self.tokens = 3
        self.pause_s = 0.0

    def questions(self) -> list[Asked]:
        """The requests since the last call, without the holder's checks of the model."""
        requests, self.requests = self.requests, []
        checks = "GET /v1/models", "GET /api/tags", "GET /api/ps", "POST /api/show"
        return [it for it in requests if it.route not in checks and not is_sample(it.body)]

    def answer(self, route: str, body: Json | None) -> tuple[int, Json | Iterator[Json]]:
        known = self.description.get(route)
        if known and (not body or route == "/api/show"):
            return known.status, known.answer[0] if known.answer else {}
        is_foreign = route.startswith("/api/") and not self.model.startswith("ollama")
        if not body or is_foreign or route not in TEXT_ROUTES + VECTOR_ROUTES:
            return 404, {"error": "not found"}
        if "_debug_render_only" in body:
            return 200, {}
        if self.error:
            return 500, {"error": {"message": self.error}}
        if is_sample(body):
            return 200, vectors(route, [vector_of(*SAMPLE)], 1)
        if (it := self.replayed) and route in VECTOR_ROUTES:
            # The holder asks in its own way, whichever the client has chosen.
            rows = it.answer[0].get("embeddings") or [r["embedding"] for r in it.answer[0]["data"]]
            tokens = sum(gist(it.answer).tokens.values())
            return 200, vectors(route, rows, tokens)
        if it := self.replayed:
            assert route == it.route
            return 200, iter(it.streamed or it.answer) if is_streamed(route, body) else it.answer[0]
        if route in VECTOR_ROUTES:
            return 200, vectors(route, [vector_of(it) for it in texts_of(body)], 1)
        if route == MESSAGES and not is_streamed(route, body):
            tokens = min(self.tokens, body["max_tokens"])
            return 200, message(counted(tokens), tokens) | {"stop_reason": "end_turn"}
        return 200, self.count(route, body["model"])

    def count(self, route: str, model: str) -> Iterator[Json]:
        yield from opening(route)
        for number in range(self.tokens):
            time.sleep(self.pause_s)
            yield piece(route, f" {number}") | {"model": model}
        yield from (it | {"model": model} for it in closing(route, self.tokens))


def is_sample(request: Json | None) -> bool:
    return request is not None and request.get("input") == SAMPLE


def texts_of(request: Json) -> list[str]:
    texts = request["input"]
    return [texts] if isinstance(texts, str) else texts


def vectors(route: str, rows: list[list[float]], tokens: int) -> Json:
    if route != EMBEDDINGS:
        return {"embeddings": rows, "prompt_eval_count": tokens}
    data = [{"object": "embedding", "index": at, "embedding": it} for at, it in enumerate(rows)]
    usage = {"prompt_tokens": tokens, "total_tokens": tokens}
    return {"object": "list", "data": data, "usage": usage}


def message(text: str, tokens: int) -> Json:
    head = {"id": "m", "type": "message", "role": "assistant"}
    usage = {"input_tokens": 1, "output_tokens": tokens}
    return head | {"content": [{"type": "text", "text": text}] if text else [], "usage": usage}


def opening(route: str) -> list[Json]:
    if route == RESPONSES:
        item = {"id": "m", "type": "message", "role": "assistant", "content": []}
        created = {"type": "response.created", "response": {"id": "r", "object": "response"}}
        return [created, {"type": "response.output_item.added", "item": item}]
    if route == MESSAGES:
        block = {"index": 0, "content_block": {"type": "text", "text": ""}}
        start = {"type": "message_start", "message": message("", 0)}
        return [start, {"type": "content_block_start", **block}]
    return []


def piece(route: str, text: str) -> Json:
    said = {"role": "assistant", "content": text}
    delta = {"index": 0, "delta": {"type": "text_delta", "text": text}}
    return {
        CHAT: {"choices": [{"index": 0, "delta": said}]},
        COMPLETIONS: {"choices": [{"index": 0, "text": text}]},
        RESPONSES: {"type": "response.output_text.delta", "item_id": "m", "delta": text},
        MESSAGES: {"type": "content_block_delta", **delta},
        "/api/chat": {"message": said, "done": False},
        "/api/generate": {"response": text, "done": False},
    }[route]


def closing(route: str, tokens: int) -> list[Json]:
    usage = {"input_tokens": 1, "output_tokens": tokens}
    if route == RESPONSES:
        content = [{"type": "output_text", "text": counted(tokens)}]
        item = {"id": "m", "type": "message", "role": "assistant", "content": content}
        response = {"id": "r", "status": "completed", "output": [item], "usage": usage}
        return [{"type": "response.completed", "response": response}]
    if route == MESSAGES:
        end = {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage}
        return [{"type": "content_block_stop", "index": 0}, end, {"type": "message_stop"}]
    last = piece(route, "")
    if route.startswith("/api/"):
        counts = {"prompt_eval_count": 1, "eval_count": tokens}
        return [last | counts | {"done": True, "done_reason": "stop"}]
    last["choices"][0]["finish_reason"] = "stop"
    usage = {"prompt_tokens": 1, "completion_tokens": tokens, "total_tokens": tokens + 1}
    return [last, {"choices": [], "usage": usage}]


class Answering(BaseHTTPRequestHandler):
    server: StandIn

    def handle(self) -> None:
        """Takes every method."""
        self.raw_requestline = self.rfile.readline()
        if not self.parse_request():
            return
        headers = {name.lower(): value for name, value in self.headers.items()}
        body = json.loads(self.rfile.read(int(headers.get("content-length", 0))) or "null")
        self.server.requests.append(Asked(f"{self.command} {self.path}", headers, body))
        status, answer = self.server.answer(self.path, body)
        self.send_response_only(status)
        with suppress(ConnectionError):
            if isinstance(answer, dict):
                self.send_whole(answer)
            else:
                self.send_stream(answer)

    def send_whole(self, answer: Json) -> None:
        content = json.dumps(answer).encode()
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def send_stream(self, events: Iterator[Json]) -> None:
        kind = "application/x-ndjson" if self.path.startswith("/api/") else "text/event-stream"
        self.send_header("content-type", kind)
        self.end_headers()
        for text in framed(self.path, events):
            self.wfile.write(text.encode())
