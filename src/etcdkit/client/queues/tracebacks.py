"""Describes the exception of a failed attempt, within a fixed size. The values of variables are never included."""

from typing import Final

ERROR_CHARACTERS_MAX: Final = 1_000
TRACEBACK_BYTES_MAX: Final = 8_000
# Of a longer traceback, so much of the beginning stays: it has the first cause.
TRACEBACK_HEAD_BYTES: Final = 2_000
GAP: Final = b"\n[...]\n"


def describe_error(error: BaseException) -> str:
    """Return the class and the message; for a group, also those of its members."""
    from traceback import format_exception_only  # late: it is slow to import

    return "".join(format_exception_only(error, show_group=True)).strip()[:ERROR_CHARACTERS_MAX]


def describe_traceback(error: BaseException) -> str:
    from traceback import format_exception

    text = "".join(format_exception(error)).encode(errors="backslashreplace")
    if len(text) > TRACEBACK_BYTES_MAX:
        text = text[:TRACEBACK_HEAD_BYTES] + GAP + text[TRACEBACK_HEAD_BYTES + len(GAP) - TRACEBACK_BYTES_MAX :]
    return text.decode(errors="ignore")  # a cut may split a character
