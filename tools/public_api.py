"""Reads the table of public Python names in the manual."""

import re
from pathlib import Path
from typing import Final

PAGE: Final = Path(__file__).resolve().parent.parent / "docs" / "develop" / "stability.md"


def read_public() -> dict[str, list[str]]:
    """Return the names of each module. `__all__` stands for its content, and no name for all exceptions."""
    rows = re.findall(r"^\| `(etcdkit[\w.]*)` \|(.*)\|$", PAGE.read_text(), re.MULTILINE)
    return {module: re.findall(r"`(\w+)`", names) for module, names in rows}
