"""Local time in the sandbox, whose C library knows only UTC.

It replaces the functions of `time` and the methods of `datetime` that ask that library.
"""

import datetime as dates
import gc
import math
import sys
import time
import zoneinfo
from typing import Any

from .site import ZONE, open_in_site

with open_in_site(ZONE) as _file:
    _ZONE = zoneinfo.ZoneInfo.from_file(_file)

_DAY_SECONDS = 86_400

_asctime = time.asctime
_strftime = time.strftime
_in_c = dict(vars(dates.datetime))


def install() -> None:
    for function in (asctime, ctime, localtime, mktime, strftime):
        # Like a built-in function, it must not become a method, as in `logging.Formatter`.
        setattr(time, function.__name__, staticmethod(function))
    year = time.gmtime().tm_year
    seasons = [localtime(mktime((year, month, 1, 0, 0, 0, 0, 0, -1))) for month in (1, 7)]
    winter, summer = sorted(seasons, key=lambda season: season.tm_gmtoff)
    time.timezone = -winter.tm_gmtoff
    time.altzone = -summer.tm_gmtoff
    time.daylight = int(time.timezone != time.altzone)
    time.tzname = (winter.tm_zone, summer.tm_zone)
    if logging := sys.modules.get("logging"):
        logging.Formatter.converter = time.localtime

    # A subclass would not do: numpy, pandas and unpickled arguments have these very types.
    # `today` calls `fromtimestamp`.
    _attributes_of(dates.date).update(fromtimestamp=classmethod(_date_fromtimestamp))
    _attributes_of(dates.datetime).update(
        now=classmethod(now),
        fromtimestamp=classmethod(fromtimestamp),
        timestamp=timestamp,
        astimezone=astimezone,
    )
    sys._clear_type_cache()


def _attributes_of(kind: type) -> Any:
    """The dict behind the read-only view of a built-in type's attributes."""
    return gc.get_referents(vars(kind))[0]


def now(kind: Any, tz: dates.tzinfo | None = None) -> Any:
    return fromtimestamp(kind, time.time(), tz)


def fromtimestamp(kind: Any, timestamp: float, tz: dates.tzinfo | None = None) -> Any:
    if tz is not None:
        return _in_c["fromtimestamp"](kind, timestamp, tz)
    return _in_c["fromtimestamp"](kind, timestamp, _ZONE).replace(tzinfo=None)


def _date_fromtimestamp(kind: Any, timestamp: float) -> Any:
    return kind(*localtime(timestamp)[:3])


def timestamp(moment: dates.datetime) -> Any:
    return _in_c["timestamp"](_aware(moment))


def astimezone(moment: dates.datetime, tz: dates.tzinfo | None = None) -> Any:
    if tz is None:
        local = localtime(timestamp(moment))
        tz = dates.timezone(dates.timedelta(seconds=local.tm_gmtoff), local.tm_zone)
    return _in_c["astimezone"](_aware(moment), tz)


def _aware(moment: dates.datetime) -> dates.datetime:
    return moment.replace(tzinfo=_ZONE) if moment.utcoffset() is None else moment


def localtime(seconds: float | None = None) -> time.struct_time:
    whole = math.floor(time.time() if seconds is None else seconds)
    moment = fromtimestamp(dates.datetime, whole, _ZONE)
    offset = int(moment.utcoffset().total_seconds())
    return time.struct_time((*moment.timetuple(), moment.tzname(), offset))


def mktime(fields: tuple[int, ...]) -> float:
    year, month, day, hour, minute, second, _, _, is_dst = fields
    # As in C, a field beyond its range carries over.
    wall = dates.datetime(year + (month - 1) // 12, (month - 1) % 12 + 1, 1)
    wall += dates.timedelta(days=day - 1, hours=hour, minutes=minute, seconds=second)
    seconds: float = timestamp(wall)
    # If the caller says whether it is summer time, the offset is that of the nearest such day.
    for days in (0, 1, -1, 90, -90, 180, -180):
        near = localtime(seconds + days * _DAY_SECONDS)
        if near.tm_isdst == min(is_dst, 1):
            return wall.replace(tzinfo=dates.UTC).timestamp() - near.tm_gmtoff
    return seconds


def asctime(fields: Any = None) -> str:
    return _asctime(localtime() if fields is None else fields)


def ctime(seconds: float | None = None) -> str:
    return _asctime(localtime(seconds))


def strftime(pattern: str, fields: Any = None) -> str:
    fields = localtime() if fields is None else fields
    parts = pattern.split("%%")
    if "%s" in pattern:
        parts = [part.replace("%s", str(int(mktime(fields)))) for part in parts]
    if "%Z" in pattern:
        by_flag = time.tzname[fields[8] > 0] if fields[8] >= 0 else ""
        parts = [part.replace("%Z", getattr(fields, "tm_zone", "") or by_flag) for part in parts]
    return _strftime("%%".join(parts), fields)
