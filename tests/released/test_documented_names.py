"""A program that follows the last release's manual keeps working: none of its names is gone, or accepts less.

For a deliberate break, write its upgrade step in the changelog, and then edit its lines in documented_names.txt.
"""

import ast
from collections.abc import Iterable
from types import SimpleNamespace

import pytest

from tests.released.documented_names import LIST, describe


def find_broken(released: Iterable[str], current: Iterable[str]) -> list[str]:
    """Return the released lines that are gone, or whose signature is narrower now."""
    signatures = dict(map(_split, current))
    return [
        line if name not in signatures else f"{line} is now {signatures[name]}"
        for line in released
        for name, signature in [_split(line)]
        if name not in signatures or not takes_all_calls(signature, signatures[name])
    ]


def _split(line: str) -> tuple[str, str]:
    if not line.startswith("python "):
        return line, ""
    name, _, signature = line.removeprefix("python ").partition(" ")
    return name, signature


def takes_all_calls(old: str, new: str) -> bool:
    """Return whether each call that fits the signature `old` means the same with `new`."""
    if old == new or not old:
        return True
    if old.partition("(")[0] != new.partition("(")[0]:  # def or async
        return False
    was, now = _parse(old), _parse(new)
    return (
        now.positional[: len(was.positional)] == was.positional
        and was.keywords <= now.keywords
        and now.required <= was.required
        and was.stars <= now.stars
    )


def _parse(signature: str) -> SimpleNamespace:
    arguments = ast.parse(f"def f({signature.partition('(')[2]}: pass").body[0].args
    positional = [each.arg for each in arguments.posonlyargs + arguments.args]
    by_name_only = dict(zip([each.arg for each in arguments.kwonlyargs], arguments.kw_defaults, strict=True))
    required = positional[: len(positional) - len(arguments.defaults)]
    return SimpleNamespace(
        positional=positional,
        keywords={*[each.arg for each in arguments.args], *by_name_only},
        required={*required, *[name for name, default in by_name_only.items() if default is None]},
        stars={star for star, given in (("*", arguments.vararg), ("**", arguments.kwarg)) if given},
    )


def test_names_signatures_and_flags_stay() -> None:
    assert find_broken(LIST.read_text().splitlines(), describe()) == []


@pytest.mark.parametrize(
    ("now", "is_broken"),
    [
        ("def(a, b=..., c=..., *, d=..., e=..., **more)", False),
        ("def(a=..., b=..., d=..., **more)", False),
        ("async(a, b=..., *, d=..., **more)", True),
        ("def(b, a=..., *, d=..., **more)", True),
        ("def(a, b, *, d=..., **more)", True),
        ("def(a, *, b=..., d=..., **more)", True),
        ("def(a, /, b=..., *, d=..., **more)", True),
        ("def(a, b=..., **more)", True),
        ("def(a, b=..., *, d=..., e, **more)", True),
        ("def(a, b=..., *, d=...)", True),
        ("", True),
    ],
)
def test_a_narrower_signature_is_noticed(now: str, is_broken: bool) -> None:
    assert bool(find_broken(["python f def(a, b=..., *, d=..., **more)"], [f"python f {now}"])) == is_broken


def test_what_is_gone_is_noticed() -> None:
    assert find_broken(["python f", "flag etcd --a", "flag etcd --b"], ["flag etcd --a=", "flag etcd --b"]) == [
        "python f",
        "flag etcd --a",
    ]
