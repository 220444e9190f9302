"""Output of API 2: text in which words from the command line keep their original bytes."""

import sys


def print_line(text: str = "") -> None:
    """Write a line to standard output."""
    write(text + "\n")


def write(text: str) -> None:
    """Write to standard output."""
    sys.stdout.buffer.write(_to_bytes(text))


def print_error(text: str) -> None:
    """Write a line to standard error, after flushing standard output."""
    write_error(text + "\n")


def write_error(text: str) -> None:
    """Write to standard error, after flushing standard output."""
    sys.stdout.flush()
    sys.stderr.buffer.write(_to_bytes(text))
    sys.stderr.flush()


def _to_bytes(text: str) -> bytes:
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:  # half of a surrogate pair in a server's JSON
        return text.encode(errors="replace")
