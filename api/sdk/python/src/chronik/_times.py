"""Conversion of durations and points in time."""

from __future__ import annotations

import math
import re
import time
from datetime import UTC, datetime, timedelta
from typing import TypeAlias

Duration: TypeAlias = float | timedelta
"""Seconds, or a timedelta."""

Time: TypeAlias = datetime | float | str
"""A datetime, a Unix time, or text such as "2026-12-17T10:00Z" or "-1h".

As on the server, a number of 10 digits is seconds, one of 16 digits is microseconds, and any other is milliseconds.
"""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)
_UNITS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000, "w": 604_800_000}
_TERM = r"(\d+(?:\.\d+)?)(ms|s|m|h|d|w)"


def seconds(name: str, value: Duration, *, positive: bool = False) -> float:
    """Return a duration in seconds. Errors call it `name`."""
    result = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(result, bool) or not isinstance(result, (int, float)):
        raise TypeError(f"{name} must be a number of seconds or a timedelta, not {type(value).__name__}")
    if math.isnan(result) or result < 0 or (positive and result == 0):
        raise ValueError(f"{name} must be {'more than' if positive else 'at least'} 0 seconds, not {result}")
    return result


def millis(name: str, value: Duration | None) -> int | None:
    """Return a duration in whole milliseconds."""
    if value is None:
        return None
    result = seconds(name, value)
    if math.isinf(result):
        raise ValueError(f"{name} must be finite")
    return round(result * 1000)


def unix_millis(name: str, value: Time, *, round_up: bool = False) -> int:
    """Return a time in Unix milliseconds. Without a zone, a datetime is local and text is UTC, as on the server."""
    if isinstance(value, datetime):
        return ((value if value.tzinfo else value.astimezone()) - _EPOCH) // _MILLISECOND
    if isinstance(value, str) and re.fullmatch(r"[0-9]{10,19}(\.[0-9]+)?", value):
        value = float(value) if "." in value else int(value)
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        return _number_millis(name, value, round_up)
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a datetime, a Unix time or a str, not {type(value).__name__}")
    if _is_relative(value):
        return int(time.time() * 1000 - sum(float(count) * _UNITS[unit] for count, unit in re.findall(_TERM, value)))
    try:
        parsed = datetime.fromisoformat(value.replace("Z", "+00:00"))
    except ValueError:
        raise ValueError(f'{name} must be a time such as "2026-12-17T10:00Z" or "-1h", not {value!r}') from None
    return unix_millis(name, parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC))


def time_text(name: str, value: Time, *, round_up: bool = False) -> str:
    """Return a time as the server parses it. A relative time is fixed, so that all pages and retries agree."""
    if isinstance(value, str) and not _is_relative(value):
        return value
    try:
        moment = _EPOCH + unix_millis(name, value, round_up=round_up) * _MILLISECOND
    except OverflowError:
        raise ValueError(f"{name} is out of range: a number must be Unix seconds, milliseconds or microseconds") from None
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _number_millis(name: str, number: float, round_up: bool) -> int:
    """Choose the unit by the rules of server/when."""
    if 1e9 <= number < 1e10:
        micros = round(number * 1_000_000)
    elif isinstance(number, int):
        micros = number if 1e15 <= number < 1e16 else number * 1000
    elif 1e12 <= number < 1e13:
        return math.ceil(number) if round_up else math.floor(number)
    else:
        raise ValueError(f"{name} must be a Unix time in seconds or milliseconds, such as time.time(), not {number}")
    return (micros + (999 if round_up else 0)) // 1000


def _is_relative(text: str) -> bool:
    return re.fullmatch(f"-(?:{_TERM})+", text) is not None
