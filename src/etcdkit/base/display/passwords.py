"""Hides the passwords in settings, wherever these are shown: in the log, below /debug, and by etcdctl --debug."""

import re
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

HIDDEN: Final = "(hidden)"
# Up to the last @: the URL may be invalid, with no scheme, or with a slash or an @ in the password.
_URL_PASSWORD: Final = re.compile(r"((?:\w+://)?+[^:/]*:).+(?=@)", re.DOTALL)


def hide_passwords(arguments: Sequence[str]) -> list[str]:
    """Return a command line to show. A flag's value follows its `=`, or is the next argument."""
    shown = []
    for previous, argument in pairwise(["", *arguments]):
        flag, equals, value = argument.partition("=")
        if flag.startswith("-") and equals:
            argument = f"{flag}={hide_password(flag, value)}"
        is_value = previous.startswith("-") and "=" not in previous
        shown.append(hide_password(previous, argument) if is_value else argument)
    return shown


def hide_password(name: str, value: str) -> str:
    """Return the value of a flag or variable. ETCD_AUTO_JOIN_PASSWORD does not exist, but is easy to guess."""
    if name.endswith(("_PASSWORD", "-password")) and value:
        return HIDDEN
    if name.endswith(("_USER", "-user")) and ":" in value:
        return f"{value.partition(':')[0]}:{HIDDEN}"
    if name.endswith(("_DISCOVERY", "-discovery", "_PROXY", "-proxy")):
        return hide_url_password(value)
    return value


def hide_url_password(url: str) -> str:
    """Return one URL with its user, but without the password."""
    found = _URL_PASSWORD.match(url)
    return url if found is None else found[1] + HIDDEN + url[found.end() :]
