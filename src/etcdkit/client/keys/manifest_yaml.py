"""Writes a manifest of Kubernetes as YAML."""

import re
import sys
from typing import Any, Final

import yaml

# kubectl reads more words as numbers and booleans than PyYAML does (1e3, 0o17, y), so all others get quotes.
_PLAIN: Final = re.compile(r"(?!(?i:y|n|yes|no|on|off|true|false|null)\Z)[A-Za-z/][A-Za-z0-9_./+=-]*")


class _ManifestDumper(yaml.SafeDumper):
    """Writes each text so that kubectl reads the same text."""

    def represent_text(self, text: str) -> yaml.ScalarNode:
        is_block = "\n" in text.strip("\n") and not text.endswith("\n\n") and text.replace("\n", "").isprintable()
        style = None if _PLAIN.fullmatch(text) else "|" if is_block else '"'
        return self.represent_scalar("tag:yaml.org,2002:str", text, style)


_ManifestDumper.add_representer(str, _ManifestDumper.represent_text)


def format_manifest(content: dict[str, Any]) -> str:
    text = yaml.dump(content, Dumper=_ManifestDumper, sort_keys=False, allow_unicode=True, width=sys.maxsize)
    return text.removesuffix("\n")
