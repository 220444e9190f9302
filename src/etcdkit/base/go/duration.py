"""Durations in Go's format: `1h30m0s`, `100ms`, `1.5µs`.

Flags, configuration texts and log lines show durations in this form. Values are seconds as float; parsing uses integer
nanoseconds, so that the written value is kept exactly.

Upstream: Go's time.Duration.String and time.ParseDuration.
"""

from typing import Final

from etcdkit.base.go.text import INT64_MAX, GoError, quote_text

_NANOSECONDS: Final = {
    "ns": 1,
    "us": 1_000,
    "µs": 1_000,  # U+00B5, micro sign
    "μs": 1_000,  # U+03BC, Greek mu
    "ms": 1_000_000,
    "s": 1_000_000_000,
    "m": 60 * 1_000_000_000,
    "h": 3_600 * 1_000_000_000,
}


def parse_nanoseconds(text: str) -> int:
    """Return time.ParseDuration(text) in nanoseconds. Raise GoError."""
    rest = text[1:] if text[:1] in ("+", "-") else text
    sign = -1 if text[:1] == "-" else 1
    if rest == "0":
        return 0
    if not rest:
        raise GoError(f"time: invalid duration {quote_text(text)}")
    total = 0
    while rest:
        whole, rest = _split_digits(rest)
        fraction, rest = _split_digits(rest[1:]) if rest[:1] == "." else ("", rest)
        if not whole and not fraction:
            raise GoError(f"time: invalid duration {quote_text(text)}")
        unit, rest = _split_unit(rest)
        if not unit:
            raise GoError(f"time: missing unit in duration {quote_text(text)}")
        if unit not in _NANOSECONDS:
            raise GoError(f"time: unknown unit {quote_text(unit)} in duration {quote_text(text)}")
        scale = _NANOSECONDS[unit]
        # int() refuses thousands of digits. Twenty are out of range, and digits after thirty add nothing.
        whole, fraction = whole.lstrip("0")[:20], fraction[:30]
        total += int(whole or "0") * scale + (int(fraction) * scale // 10 ** len(fraction) if fraction else 0)
    if total > INT64_MAX:
        raise GoError(f"time: invalid duration {quote_text(text)}")
    return sign * total


def _split_digits(text: str) -> tuple[str, str]:
    rest = text.lstrip("0123456789")
    return text[: len(text) - len(rest)], rest


def _split_unit(text: str) -> tuple[str, str]:
    end = next((at for at, character in enumerate(text) if character in "0123456789."), len(text))
    return text[:end], text[end:]


def format_nanoseconds(nanoseconds: int) -> str:
    """Return the duration as Go prints it."""
    sign = "-" if nanoseconds < 0 else ""
    rest = abs(nanoseconds)
    if rest == 0:
        return "0s"
    for unit, scale in (("ns", 1), ("µs", 1_000), ("ms", 1_000_000)):
        if rest < scale * 1_000:
            return sign + _decimal(rest, scale) + unit
    minutes, rest = divmod(rest, _NANOSECONDS["m"])
    text = _decimal(rest, _NANOSECONDS["s"]) + "s"
    if minutes:
        hours, minutes = divmod(minutes, 60)
        text = f"{hours}h{minutes}m{text}" if hours else f"{minutes}m{text}"
    return sign + text


def format_duration(seconds: float) -> str:
    return format_nanoseconds(round(seconds * 1e9))


def _decimal(value: int, scale: int) -> str:
    """Return value / scale without trailing zeros."""
    whole, rest = divmod(value, scale)
    if not rest:
        return str(whole)
    return f"{whole}." + f"{rest:0{len(str(scale)) - 1}d}".rstrip("0")
