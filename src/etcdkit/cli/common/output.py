"""Standard output and standard error that end the process if they cannot be written to, as in other tools.

The default action of SIGPIPE would be simpler, but the signal does not say which descriptor it is about. A closed
connection to a server, or an event loop's own pipe while it ends, must be an error to handle, not the end of the
process.
"""

# It loads compiled code, which a start does not need.
__lazy_modules__ = ["etcdkit.base.display.key_text"]

import errno
import io
import os
import signal
import sys
from typing import TYPE_CHECKING, Final, TextIO

from etcdkit.base.display.key_text import safe_text
from etcdkit.base.go.text import to_bytes

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

# As much as a pipe holds, so that long output needs few system calls.
BUFFER_BYTES: Final = 64 * 1024


class _Descriptor(io.FileIO):
    """An open descriptor whose reader may disappear."""

    def write(self, data: ReadableBuffer, /) -> int:
        try:
            return super().write(data)
        except OSError as error:
            if sys.platform == "win32":
                if error.errno in (errno.EPIPE, errno.EINVAL):  # Both mean a closed pipe. There is no SIGPIPE.
                    os._exit(1)
            elif isinstance(error, BrokenPipeError):
                try:
                    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
                except ValueError:  # This is not the main thread. A shell shows the same code for the signal.
                    os._exit(128 + signal.SIGPIPE)
                os.kill(os.getpid(), signal.SIGPIPE)
                raise
            # Usually a full disk. The exit code tells scripts that the output is incomplete.
            os.write(2, f"{os.path.basename(sys.argv[0])}: write error: {error.strerror}\n".encode())
            os._exit(1)


def die_of_closed_output() -> None:
    """End the process if it writes to an output that was closed (silently, by SIGPIPE) or whose disk is full."""
    sys.stdout, sys.stderr = _dying(sys.stdout), _dying(sys.stderr)


def print_error(text: str) -> None:
    """Write to standard error, after flushing standard output."""
    sys.stdout.flush()
    sys.stderr.buffer.write(to_bytes(text))
    sys.stderr.flush()


def safe_message(text: str) -> str:
    """Return `safe_text`, but keep the bytes that a legacy locale can print: a path must stay usable."""
    as_shown = to_bytes(text).decode(sys.getfilesystemencoding(), "surrogateescape")
    return text if as_shown.isprintable() else safe_text(text)


def _dying(stream: TextIO | None) -> TextIO:
    if stream is None:  # The shell closed it: `etcdctl ... >&-`.
        return open(os.devnull, "w")  # noqa: SIM115
    if sys.platform == "win32" and stream.isatty():
        return stream  # Only Python's own stream converts UTF-8 for the console.
    buffer = io.BufferedWriter(_Descriptor(stream.fileno(), "w", closefd=False), BUFFER_BYTES)
    return io.TextIOWrapper(
        buffer,
        encoding="utf-8",
        newline="\n",
        errors="surrogateescape",
        line_buffering=getattr(stream, "line_buffering", False),
    )
