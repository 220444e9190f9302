"""Shows keys and names of any bytes as printable text."""

from etcdkit.base.go.text import join_escapes


def key_text(data: bytes) -> str:
    r"""Return `data` as text: `\xNN` for each byte that is not printable UTF-8, and `\\` for a backslash."""
    return safe_text(data.replace(b"\\", b"\\\\").decode("utf-8", "backslashreplace"))


def safe_text(text: str) -> str:
    r"""Return `text` with `\xNN` for the bytes of each character that could steer a terminal or begin a line."""
    if text.isprintable():
        return text
    return "".join([each if each.isprintable() else _show_bytes(each) for each in join_escapes(text)])


def _show_bytes(character: str) -> str:
    errors = "surrogateescape" if 0xDC80 <= ord(character) <= 0xDCFF else "surrogatepass"
    return "\\x" + character.encode("utf-8", errors).hex(" ").replace(" ", "\\x")
