"""What cannot be honoured is refused by name; nothing is taken and then silently not done."""

import dataclasses

import pytest

from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import NotSupportedYet
from etcdkit.embed.settings.flag_table import REFUSED, ServerFlag, setting_flags
from etcdkit.embed.settings.unsupported import refuse_unsupported


def other_value(flag: ServerFlag) -> object:
    value = getattr(Config(), flag.config_field)
    if isinstance(value, bool):
        return not value
    if isinstance(value, int | float):
        return value + 1
    return ("x",) if isinstance(value, tuple) else "x"


@pytest.mark.parametrize(
    "flag", [flag for flag in setting_flags() if flag.support == REFUSED], ids=lambda flag: flag.name
)
def test_a_refused_flag_fails_unless_it_is_at_its_default(flag: ServerFlag) -> None:
    config = dataclasses.replace(Config(), **{flag.config_field: other_value(flag)})  # type: ignore[arg-type]

    with pytest.raises(NotSupportedYet, match=f"--{flag.name} .*is not supported: "):
        refuse_unsupported(config)


@pytest.mark.parametrize(
    "flag", [flag for flag in setting_flags() if flag.support != REFUSED], ids=lambda flag: flag.name
)
def test_other_flags_pass(flag: ServerFlag) -> None:
    if flag.kind in ("urls", "select", "gates"):
        return  # their values are looked at one by one, below
    config = dataclasses.replace(Config(), **{flag.config_field: other_value(flag)})  # type: ignore[arg-type]

    refuse_unsupported(config)


def test_the_socket_of_a_peer_has_no_path() -> None:
    refuse_unsupported(Config(initial_advertise_peer_urls=("unix://m:1",)))
    with pytest.raises(NotSupportedYet, match="unix:///run/peer is not supported: the socket of a peer is a file in"):
        refuse_unsupported(Config(initial_advertise_peer_urls=("unix:///run/peer",)))
