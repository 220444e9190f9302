"""What a command that etcdctl starts inherits. As in Go, these are the files and variables that etcdctl itself got."""

import sys
from collections.abc import Mapping
from typing import Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.go.text import to_system_text

# For `subprocess`. The files that Python opens are never inherited. On Windows, Go passes only the standard streams.
CLOSE_FDS: Final = sys.platform == "win32"


def inherited_variables(environment: Mapping[str, str], behavior: Behavior = V3_5) -> dict[str, str]:
    """Undo this process's changes: Python sets LC_CTYPE in the C locale (PEP 538), and `main` removes ETCDCTL_API."""
    try:
        with open("/proc/self/environ", "rb") as file:
            at_start = to_system_text(file.read()).split("\0")
    except OSError:
        return dict(environment)  # Only Linux shows the variables that a process started with.
    changed = ("LC_CTYPE", "ETCDCTL_API") if behavior.passes_api_variable else ("LC_CTYPE",)
    variables = {name: value for name, value in environment.items() if name not in changed}
    for entry in at_start:
        name, _, value = entry.partition("=")
        if name in changed:
            variables[name] = value
    return variables
