"""`etcdctl usage` and `etcdutl snapshot usage` on members of ours and of Go's, and on their files."""

import json

import pytest

from etcdkit.cli.common import progress_line
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.main import run as etcdctl
from etcdkit.cli.etcdutl.main import run as etcdutl
from tests.support.harness import start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

ODD = b"\x1b[2J \xff\n\\\xc3\xa4"
ODD_TEXT = "\\x1b[2J\\x20\\xff\\n\\\\ä"
PROGRAMS = {
    "ours": lambda: ours_binary("etcd"),
    "3.5.1": lambda: reference_binary("etcd"),
    "3.7.5": lambda: go_etcd("3.7.5") / "etcd",
}


@pytest.mark.slow
@pytest.mark.parametrize("whose", PROGRAMS)
def test_a_member_its_snapshot_and_its_directory_agree(whose, tmp_path, capsys, monkeypatch):
    def output(program, *words):
        assert program([*map(str, words)]) == 0
        return capsys.readouterr().out

    with (
        start_etcd(tmp_path, binary=PROGRAMS[whose]()) as member,
        patient_client([member.endpoint]) as client,
    ):
        at = f"--endpoints={member.endpoint}"
        assert output(etcdctl, at, "usage").splitlines()[1].split() == "0 0 B 0% total at revision 1".split()
        for key, size in [(b"/a/x/1", 94), (b"/a/x/1", 194), (b"/a/y/1", 44), (b"/gone/1", 993), (ODD, 0)]:
            client.kv.put(key, bytes(size))
        client.kv.delete(b"/gone/1")

        assert output(etcdctl, at, "usage").splitlines() == [
            "KEYS   SIZE  SHARE  PREFIX",
            "   2  250 B    96%  /a/",
            f"   1   10 B     4%  {ODD_TEXT}",
            "   3  260 B   100%  total at revision 7",
        ]
        assert json.loads(output(etcdctl, at, "usage", "/a", "--limit=1", "-w=json")) == {
            "revision": 7,
            "rows": [{"name": "/a/x/", "is_key": False, "keys": 1, "bytes": 200}],
            "rest": {"rows": 1, "keys": 1, "bytes": 50},
            "total": {"keys": 2, "bytes": 250},
        }
        assert "\\x2f\\x61\\x2f |" in output(etcdctl, at, "usage", "--hex", "-w=table")
        monkeypatch.setattr(progress_line, "LOG_SECONDS", 0)
        etcdctl([at, "usage"])
        assert capsys.readouterr().err == "read 3 of 3 keys\n"
        output(etcdctl, at, "snapshot", "save", tmp_path / "saved.db")

    for source in (tmp_path / "saved.db", member.data_dir):
        assert output(etcdutl, "snapshot", "usage", source, "--depth=2", "--limit=3").splitlines() == [
            "KEYS   SIZE  SHARE  OLD REVISIONS  OLD SIZE  OLD SHARE  PREFIX",
            "   0    0 B    74%              2    1.0 kB       100%  /gone/1",
            "   1  200 B    22%              1     100 B        33%  /a/x/",
            "   1   50 B     4%              0       0 B         0%  /a/y/",
            "   1   10 B     1%              0       0 B         0%  1 smaller",
            "   3  260 B   100%              3    1.1 kB        81%  total at revision 7",
        ]
        total = json.loads(output(etcdutl, "snapshot", "usage", source, "/a/", "-w=json"))["total"]
        assert total == {"keys": 2, "bytes": 250, "old_revisions": 1, "old_bytes": 100}


@pytest.mark.parametrize(
    ("words", "text"),
    [
        ([], "requires a file"),
        (["nowhere"], "no such file"),
        ([__file__], "bbolt"),
        ([__file__, "--depth=0"], "--depth must be at least 1"),
        ([__file__, "--limit=-1"], "--limit must not be negative"),
        ([__file__, "--delimiter="], "--delimiter must not be empty"),
        ([__file__, "-w=fields"], "fields not supported"),
    ],
)
def test_refusals(words, text):
    with pytest.raises(Exit) as raised:
        etcdutl(["snapshot", "usage", *words])
    assert text in raised.value.text


@pytest.mark.parametrize(("word", "command"), [("us", "user"), ("usa", "usage"), ("t", "txn"), ("do", "downgrade")])
def test_our_own_commands_take_no_abbreviation_away(word, command, capsys):
    etcdctl([word, "--help"])
    assert f"etcdctl {command} " in capsys.readouterr().out


@pytest.mark.parametrize("whose", ["ours", "3.7.5"])
def test_it_says_when_history_fills_the_store(whose, tmp_path, capsys):
    def says_so():
        assert etcdctl([f"--endpoints={member.endpoint}", "usage"]) == 0
        return "old revisions fill it" in capsys.readouterr().err

    with (
        start_etcd(tmp_path, binary=PROGRAMS[whose]()) as member,
        patient_client([member.endpoint]) as client,
    ):
        for number in range(20):
            client.kv.put(b"/a/%d" % number, bytes(100_000))
        client.maintenance.defragment()  # so that the size is that of all puts
        assert not says_so()
        client.kv.delete(b"/a/", prefix=True)
        assert says_so()
