"""The first page of etcdctl's help. Its layout is compared with upstream in tests/compat/etcdctl."""

import re
import shlex

from etcdkit.base.version import RELEASE, VERSION
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.common.tree import find
from etcdkit.cli.etcdctl.help import usage_text
from etcdkit.cli.etcdctl.table import ROOT, ROOT_FLAGS, flags_of
from tests.unit.cli.command_tree import walk

PAGE = usage_text([ROOT])


def test_each_command_is_listed_once_in_the_form_that_scripts_read():
    listing = PAGE.partition("\nCOMMANDS:\n")[2].partition("\nOPTIONS:\n")[0]

    assert sorted(re.findall(r"^\t([^\t]+)\t", listing, re.MULTILINE)) == sorted(walk(ROOT))
    assert listing.startswith("  Keys:\n\tput\t")
    assert "\n\n  Backups:\n\tsnapshot restore\t" in listing


def test_the_release_is_named_beside_the_version_of_etcd():
    assert f"etcdkit {RELEASE}" in PAGE
    assert f"\nVERSION:\n\t{VERSION}\n" in PAGE


def test_the_examples_are_commands():
    examples = re.findall(r"^\t  etcdctl (.*)", PAGE, re.MULTILINE)

    assert examples
    for example in examples:
        found = find(ROOT, ROOT_FLAGS, shlex.split(example))
        FlagSet(flags_of(found.path)).parse(found.words)
        assert found.command.module
