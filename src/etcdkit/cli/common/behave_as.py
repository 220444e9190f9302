"""Reads which version's output etcdctl and etcdutl print. Their flags and commands do not depend on it."""

from collections.abc import Mapping
from typing import Final

from etcdkit.base.behavior import BEHAVIORS, V3_5, Behavior
from etcdkit.base.go.text import quote_text
from etcdkit.cli.common.exits import BAD_ARGS, Exit

BEHAVE_AS_VARIABLE: Final = "ETCDCTL_BEHAVE_AS"


def read_behavior(environment: Mapping[str, str]) -> Behavior:
    """Return the version that the variable names, else 3.5. Raise Exit if it names none."""
    name = environment.get(BEHAVE_AS_VARIABLE) or V3_5.name
    if name not in BEHAVIORS:
        choices = ", ".join(BEHAVIORS)
        raise Exit(BAD_ARGS, f"invalid value {quote_text(name)} for {BEHAVE_AS_VARIABLE} (valid values: {choices})")
    return BEHAVIORS[name]
