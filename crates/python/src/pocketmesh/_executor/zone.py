"""Finds the caller's time zone, as a file that needs no database of zones on the worker."""

import functools
import io
import struct
import time
import zoneinfo
from pathlib import Path

from .display import say


def is_utc() -> bool:
    return not (time.timezone or time.daylight)


@functools.cache
def zone_file(setting: str | None) -> bytes | None:
    """Reads a value of `TZ` as the C library does. Returns `None` for UTC, or with a warning."""
    name = "/etc/localtime" if setting is None else setting.removeprefix(":")
    paths = [Path(folder, name) for folder in (*zoneinfo.TZPATH, "/")]
    path = next(filter(Path.is_file, paths), None)
    if setting is None and path is None:
        if not is_utc():
            say(
                "this device's time zone has no file, so calls may have another zone: pass a rule, "
                'such as `env={"TZ": "CET-1CEST,M3.5.0,M10.5.0/3"}`'
            )
        return None
    if name in ("", "UTC"):
        return None
    data = path.read_bytes() if path else _file_of_rule(name)
    try:
        zone = zoneinfo.ZoneInfo.from_file(io.BytesIO(data))
    except (ValueError, struct.error):
        say(f"the time zone `{name}` has no file here, so calls may use UTC: check `TZ`")
        return None
    return None if zone.tzname(None) == "UTC" and not zone.utcoffset(None) else data


def _file_of_rule(rule: str) -> bytes:
    """TZif, in which a rule such as `JST-9` holds after one transition in the far past."""

    def block(transition: bytes) -> bytes:
        counts = struct.pack(">6l", 0, 0, 0, 1, 1, 4)
        local_time_type = struct.pack(">lBB", 0, 0, 0) + b"LMT\0"
        return b"TZif2" + bytes(15) + counts + transition + b"\0" + local_time_type

    blocks = block(struct.pack(">l", -(2**31))) + block(struct.pack(">q", -(2**40)))
    return blocks + f"\n{rule}\n".encode()
