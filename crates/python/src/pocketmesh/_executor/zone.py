"""Finds the caller's time zone, as a file that needs no database of zones on the worker."""

import functools
import io
import struct
import time
import zoneinfo
from pathlib import Path

from .._errors import CannotTravel
from .pickling import Uses, short_texts

_DATES_OF_NUMPY = ("datetime64", "M8", "busday_", "is_busday")
_RULE_HINT = 'pass a rule, such as `env={"TZ": "CET-1CEST,M3.5.0,M10.5.0/3"}`'


def is_utc() -> bool:
    return not (time.timezone or time.daylight)


@functools.cache
def zone_file(setting: str | None) -> bytes | None:
    """Reads a value of `TZ` as the C library does. Returns `None` for UTC."""
    name = "/etc/localtime" if setting is None else setting.removeprefix(":")
    paths = [Path(folder, name) for folder in (*zoneinfo.TZPATH, "/")]
    path = next(filter(Path.is_file, paths), None)
    if setting is None and path is None:
        if not is_utc():
            raise CannotTravel(f"this device's time zone has no file: {_RULE_HINT}")
        return None
    if name in ("", "UTC"):
        return None
    data = path.read_bytes() if path else _file_of_rule(name)
    try:
        zone = zoneinfo.ZoneInfo.from_file(io.BytesIO(data))
    except (ValueError, struct.error):
        raise CannotTravel(f"the time zone `{name}` has no file here: {_RULE_HINT}") from None
    return None if zone.tzname(None) == "UTC" and not zone.utcoffset(None) else data


def refuse_local_time_in_numpy(uses: Uses) -> None:
    """numpy asks the C library, which no task can intercept. So only the code's words tell."""
    words = uses.words | short_texts(uses.variables.values())
    if "today" in words and any(word.startswith(_DATES_OF_NUMPY) for word in words):
        raise CannotTravel(
            'in the sandbox, numpy takes `"today"` in UTC: give it `datetime.date.today()`'
        )
    if {"local", "datetime_as_string"} <= words:
        raise CannotTravel(
            'in the sandbox, numpy takes `timezone="local"` as UTC: use `datetime.astimezone`'
        )


def _file_of_rule(rule: str) -> bytes:
    """TZif, in which a rule such as `JST-9` holds after one transition in the far past."""

    def block(transition: bytes) -> bytes:
        counts = struct.pack(">6l", 0, 0, 0, 1, 1, 4)
        local_time_type = struct.pack(">lBB", 0, 0, 0) + b"LMT\0"
        return b"TZif2" + bytes(15) + counts + transition + b"\0" + local_time_type

    blocks = block(struct.pack(">l", -(2**31))) + block(struct.pack(">q", -(2**40)))
    return blocks + f"\n{rule}\n".encode()
