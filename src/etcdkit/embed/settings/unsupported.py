"""Unsupported settings: refuses a start with settings that this release does not support.

Otherwise they would be silently ignored. The error names the flag and the reason. `flag_table` lists the unsupported
flags; this module adds single values of flags that otherwise work.
"""

from typing import Final

from etcdkit.base.go.urls import parse_url
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import NotSupportedYet
from etcdkit.embed.settings.flag_table import REFUSED, ServerFlag, setting_flags

DEFAULTS: Final = Config()


def refuse_unsupported(config: Config) -> None:
    """Raise NotSupportedYet for the first unsupported setting."""
    for flag in setting_flags():
        if flag.support != REFUSED or getattr(config, flag.config_field) == getattr(DEFAULTS, flag.config_field):
            continue
        # The setting may have two names, and either may have been given.
        names = " or ".join(f"--{other.name}" for other in setting_flags() if other.config_field == flag.config_field)
        raise NotSupportedYet(f"{names} is not supported: {_reason(flag)}")
    for text in config.initial_advertise_peer_urls:
        _check_peer_socket(text)


def _reason(flag: ServerFlag) -> str:
    """Return a flag's note in the form of the end of a sentence."""
    note = flag.note.removesuffix(".")
    return note if note.split(" ", 1)[0].isupper() else note[:1].lower() + note[1:]


def _check_peer_socket(text: str) -> None:
    """Refuse a socket URL with a path: peers send HTTP requests, whose path replaces the URL's."""
    if parse_url(text).path:
        raise NotSupportedYet(
            f"--initial-advertise-peer-urls={text} is not supported: "
            "the socket of a peer is a file in the working directory, named as unix://host:port"
        )
