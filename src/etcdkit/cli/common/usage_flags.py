"""The flags that `etcdctl usage` and `etcdutl snapshot usage` share."""

from typing import Final

from etcdkit.cli.common.flags import INT, STRING, CommandFlag

USAGE_FLAGS: Final = (
    CommandFlag("delimiter", STRING, "/", "separator between key segments"),
    CommandFlag("depth", INT, "1", "number of segments after the prefix to group by"),
    CommandFlag("limit", INT, "50", "maximum rows; one more row totals the rest (0: all rows)"),
)
