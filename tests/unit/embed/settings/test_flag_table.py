"""The table of flags, the settings record and the documentation agree."""

import dataclasses
import re
from pathlib import Path

import pytest

from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.feature_gates import GATES
from etcdkit.embed.settings.flag_table import (
    BY_NAME,
    FILE_ONLY,
    FLAGS,
    REFUSED,
    SECTIONS,
    WORKS,
    ServerFlag,
    setting_flags,
)
from etcdkit.embed.settings.flags import parse_value
from tests.support.generators import load_generator

REPOSITORY = Path(__file__).resolve().parents[4]


def test_names_are_unique_and_each_flag_has_a_section_of_the_help() -> None:
    assert len(BY_NAME) == len(FLAGS)
    assert {flag.section for flag in FLAGS} == {*SECTIONS, ""}


@pytest.mark.parametrize("flag", setting_flags(), ids=lambda flag: flag.name)
def test_the_default_of_a_flag_is_the_default_of_its_setting(flag: ServerFlag) -> None:
    assert parse_value(flag, flag.default) == getattr(Config(), flag.config_field)


def test_every_setting_has_a_flag_or_a_gate() -> None:
    derived = {"is_enable_v2_given", "is_v2_deprecation_given", "memory_limit_bytes"}
    settings = {field.name for field in dataclasses.fields(Config)} - derived
    settings -= {flag.config_field for flag in FILE_ONLY.values()}

    assert settings == {flag.config_field for flag in setting_flags()} | {gate.field for gate in GATES.values()}


def test_flags_of_one_setting_promise_the_same() -> None:
    promises: dict[str, set[tuple[str, str]]] = {}
    for flag in setting_flags():
        promises.setdefault(flag.config_field, set()).add((flag.support, flag.default))

    assert [field for field, found in promises.items() if len(found) > 1] == []


def test_what_is_refused_says_why() -> None:
    assert [flag.name for flag in FLAGS if flag.support == REFUSED and not flag.note] == []


def test_a_flag_that_works_is_read_by_something() -> None:
    """A setting that no code reads would be accepted and have no effect."""
    source = REPOSITORY / "src" / "etcdkit"
    machinery = {
        source / "embed" / name for name in ("startup_log.py", "settings/flag_table.py", "settings/precedence.py")
    }
    texts = [path.read_text() for path in source.rglob("*.py") if path not in machinery]
    read = set(re.findall(r"(?:(?<=config\.)|(?<=settings\.)|(?<=self\.))\w+", "\n".join(texts)))

    assert [flag.name for flag in setting_flags() if flag.support == WORKS and flag.config_field not in read] == []


def test_the_documentation_is_fresh() -> None:
    page = (REPOSITORY / "docs" / "reference" / "flags.md").read_text()

    assert page == load_generator("generate_flags_doc").page_text()
