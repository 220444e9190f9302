"""Reads the instructions of contrib/Containerfile."""

from typing import Final

from tests.support.reference import REPOSITORY

CONTAINERFILE: Final = REPOSITORY / "contrib/Containerfile"


def instructions(kind: str) -> list[str]:
    """Return what follows `kind`, with continued lines in one."""
    text = CONTAINERFILE.read_text().replace("\\\n", " ")
    return [line.removeprefix(kind).strip() for line in text.splitlines() if line.startswith(f"{kind} ")]
