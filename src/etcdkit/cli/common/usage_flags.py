"""The flags that `etcdctl usage` and `etcdutl snapshot usage` share."""

from __future__ import annotations

from typing import Final

from etcdkit.cli.common.flags import INT, STRING, CommandFlag

USAGE_FLAGS: Final = (
    CommandFlag("delimiter", STRING, "/", "what separates the parts of a key"),
    CommandFlag("depth", INT, "1", "parts after the prefix that make a row"),
    CommandFlag("limit", INT, "50", "most rows; the smaller ones are added up in one (0: all rows)"),
)
