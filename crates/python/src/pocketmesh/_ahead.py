"""Lets a loop over the outputs of an ended job take one request for many tasks."""

import io
import json
import time

BYTES_MAX = 1 << 20
"""Of one answer. Where it holds few outputs, a request for each adds little. Guess."""
_TASKS_MAX = 1024
"""Their request then takes a small part of their time. Guess."""
_RUN_MIN = 8
"""So many outputs in a row show a loop. Guess."""
_KEEP_SECONDS = 1
"""Another process may remove the job, and its outputs should then be gone here too."""


class ReadAhead:
    """The outputs that a client expects to be asked for. Threads can only spoil its guesses."""

    def __init__(self) -> None:
        self._outputs: dict[tuple[str, int], bytes] = {}
        self._expires = 0.0
        self._next = "", 0
        self._first = self._due = 0

    def take(self, job: str, index: int) -> bytes | None:
        if (job, index) != self._next:
            self._first, self._due = index, index + _RUN_MIN
        self._next = job, index + 1
        if time.monotonic() > self._expires:
            self.clear()
        return self._outputs.pop((job, index), None)

    def plan(self, index: int) -> int:
        """Returns how many tasks to read from this one on, if any."""
        if index < self._due:
            return 0
        # Attempts that bring little become ever rarer.
        run = max(index - self._first, _RUN_MIN)
        self._due = index + run
        return min(_RUN_MIN * run, _TASKS_MAX)

    def keep(self, job: str, index: int, logs: bytes) -> bytes | None:
        """Takes the start of an answer to `GET …/logs`, and returns the output of `index`."""
        outputs = {}
        file = io.BytesIO(logs[:BYTES_MAX])
        while (line := file.readline()).endswith(b"\n"):
            head = json.loads(line)
            output = file.read(head["stdout"])
            # A lost output is left to its own request, which raises.
            if len(output) == head["stdout"] and not head.get("error"):
                outputs[job, head["index"]] = output
            file.seek(head["stderr"], io.SEEK_CUR)
        if len(outputs) >= _RUN_MIN:
            self._due = index + len(outputs)
        self._outputs, self._expires = outputs, time.monotonic() + _KEEP_SECONDS
        return outputs.pop((job, index), None)

    def clear(self) -> None:
        self._outputs = {}
