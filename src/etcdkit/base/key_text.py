"""Shows keys and names of any bytes as printable text."""

from __future__ import annotations


def key_text(data: bytes) -> str:
    r"""Return `data` as text: `\xNN` for each byte that is not printable UTF-8, and `\\` for a backslash."""
    text = data.replace(b"\\", b"\\\\").decode("utf-8", "backslashreplace")
    if text.isprintable():
        return text
    return "".join(
        [each if each.isprintable() else "\\x" + each.encode().hex(" ").replace(" ", "\\x") for each in text]
    )
