"""Recovers the bytes of the process's arguments in a locale that is not UTF-8.

Python decodes `sys.argv` with the C library, but `os.fsencode` uses Python's own tables. In EUC-JP, GBK and others, the
two differ. Big5 also has two codes for some characters, so only the kernel's copy of the arguments is exact.
"""

from __future__ import annotations

import sys
from contextlib import suppress


def read_raw_arguments() -> list[bytes]:
    """Return the bytes of `sys.argv[1:]`."""
    words = sys.argv[1:]
    first = len(sys.orig_argv) - len(words)
    # A program that calls `main` may have replaced the arguments, or the kernel's copy.
    with suppress(OSError), open("/proc/self/cmdline", "rb") as file:
        raw = file.read().split(b"\0")[:-1]
        if len(raw) == len(sys.orig_argv) and sys.orig_argv[first:] == words:
            return raw[first:]
    return [word.encode() if word.isascii() else _encode_by_c_library(word) for word in words]


def _encode_by_c_library(word: str) -> bytes:
    import ctypes

    encode = ctypes.pythonapi.Py_EncodeLocale
    encode.argtypes, encode.restype = (ctypes.c_wchar_p, ctypes.c_void_p), ctypes.c_char_p
    raw: bytes | None = encode(word, None)  # The few bytes are not freed.
    return word.encode("utf-8", "surrogateescape") if raw is None else raw
