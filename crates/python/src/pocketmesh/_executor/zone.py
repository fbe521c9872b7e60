"""Finds the caller's time zone, as a file that needs no database of zones on the worker."""

import functools
import io
import struct
import zoneinfo
from pathlib import Path

from .display import say


@functools.cache
def zone_file(setting: str | None) -> bytes | None:
    """Reads a value of `TZ` as the C library does. Returns `None` for UTC."""
    name = "/etc/localtime" if setting is None else setting.removeprefix(":")
    paths = [Path(folder, name) for folder in (*zoneinfo.TZPATH, "/")]
    path = next(filter(Path.is_file, paths), None)
    if name in ("", "UTC") or (setting is None and path is None):
        return None
    data = path.read_bytes() if path else _file_of_rule(name)
    try:
        zone = zoneinfo.ZoneInfo.from_file(io.BytesIO(data))
    except (ValueError, struct.error):
        say(f"the time zone `{name}` is unknown, so calls use UTC: correct the variable `TZ`")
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
