"""docs/reference/cli.md names every command, and each is compared with the real one, or a list here tells why not."""

import re
import shlex

import pytest

from etcdkit.cli.common.flags import FlagError, FlagSet
from etcdkit.cli.common.tree import UnknownCommand, find
from etcdkit.cli.etcdctl import table as ctl
from etcdkit.cli.etcdutl import table as utl
from tests.support.command_lines import auth, cluster, etcdutl, keys, locks
from tests.support.reference import REPOSITORY
from tests.unit.cli.command_tree import walk

CTL_LINES = (keys, auth, cluster, locks)

# Commands without a table of lines.
ELSEWHERE = {
    "etcdctl check perf": "test_check_real.py",
    "etcdctl check datascale": "test_check_real.py",
    "etcdctl completion": "new in etcd 3.6, compared by `make newer`",
    "etcdctl downgrade validate": "new in etcd 3.6, compared by `make newer`",
    "etcdctl downgrade enable": "new in etcd 3.6, compared by `make newer`",
    "etcdctl downgrade cancel": "new in etcd 3.6, compared by `make newer`",
    "etcdctl context list": "etcd has none",
    "etcdctl dashboard": "etcd has none",
    "etcdctl doctor": "etcd has none",
    "etcdctl export": "etcd has none",
    "etcdctl history": "etcd has none",
    "etcdctl import": "etcd has none",
    "etcdctl ls": "etcd has none",
    "etcdctl make-mirror": "test_mirror_real.py",
    "etcdctl options": "new in etcd 3.7: test_outputs_of_versions_real.py",
    **{f"etcdctl queue {name}": "etcd has none" for name in ("status", "ls", "retry", "rm", "pause", "resume")},
    "etcdctl snapshot restore": "compared together with `etcdutl`",
    "etcdctl top": "etcd has none",
    "etcdctl usage": "etcd has none",
    "etcdutl backup": "test_etcdutl_directories_real.py",
    "etcdutl check v2store": "newer than 3.5.1",
    "etcdutl completion": "new in etcd 3.6",
    "etcdutl export-data-dir": "ours alone",
    "etcdutl inspect": "ours alone",
    "etcdutl hashkv": "new in etcd 3.6, compared by `make newer`",
    "etcdutl migrate": "new in etcd 3.6, compared by `make newer`",
    "etcdutl snapshot diff": "ours alone",
    "etcdutl snapshot get": "ours alone",
    "etcdutl snapshot ls": "ours alone",
    "etcdutl snapshot save": "ours alone",
    "etcdutl snapshot usage": "ours alone",
    "etcdutl snapshot verify": "ours alone",
}


def test_the_page_names_every_command() -> None:
    named = set(re.findall(r"`([\w-]+)", (REPOSITORY / "docs/reference/cli.md").read_text()))
    assert {command.name for table in (ctl, utl) for command in table.ROOT.children} <= named


@pytest.mark.parametrize(("table", "modules"), [(ctl, CTL_LINES), (utl, [etcdutl])], ids=["etcdctl", "etcdutl"])
def test_every_command_is_compared_or_explained(table, modules) -> None:
    compared = {command_of(table, line) for module in modules for line in find_lines(module)}
    missing = {f"{table.ROOT.name} {name}" for name in walk(table.ROOT) if name not in compared}
    assert missing <= set(ELSEWHERE)


def command_of(table, line):
    """Return the full name of the line's command; None if the line is refused."""
    try:
        found = find(table.ROOT, table.ROOT_FLAGS, shlex.split(line))
        FlagSet(table.flags_of(found.path)).parse(found.words)
    except UnknownCommand, FlagError, ValueError:
        return None
    return " ".join(command.name for command in found.path[1:])


def find_lines(module):
    """Yield the command lines of a module's tables: texts, or named tuples with a `text`, alone or first in a tuple."""
    for name, value in vars(module).items():
        if name.isupper() and isinstance(value, list):
            yield from map(text_of, value)


def text_of(item):
    if isinstance(item, str):
        return item
    return item.text if hasattr(item, "text") else text_of(item[0])
