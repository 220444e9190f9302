"""etcdctl's ls, history, export, import and put --ttl."""

import json
import os
import subprocess
import sys
from contextlib import redirect_stderr

import pytest

from etcdkit import Client
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl import bulk
from etcdkit.cli.etcdctl.main import run
from tests.compat.keys.content import content, file_of, fill, leases, numbered
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)


def test_ls(client, run_here):
    assert run_here("ls").out == "" and "ETCDCTL_API=2 etcdctl ls" in run_here("ls").err
    assert json.loads(run_here("ls", "-w=json").out)["entries"] == []
    fill(client, dict.fromkeys([b"/a/b/1", b"/a/b/2", b"/a/c.d", b"/a/\x1b[2J\n\xff"], b""))
    revision = client.put("z", "")
    assert run_here("ls", "/a/") == ("/a/\\x1b[2J\\x0a\\xff\n/a/b/\n/a/c.d\n", "")
    assert run_here("ls", "/a/", "--separator=.").out.split()[1:] == ["/a/b/1", "/a/b/2", "/a/c."]
    assert run_here("ls", "z", "--hex").out == "\\x7a\n"
    entries = [{"key": "L2Ev", "is_folder": True}, {"key": "eg==", "is_folder": False}]
    assert json.loads(run_here("ls", "-w=json").out) == {"entries": entries, "revision": revision}


def test_a_key_that_looks_like_a_folder_keeps_its_name_and_gets_a_note(client, run_here):
    fill(client, dict.fromkeys([b"/a/", b"/a//", b"/a/b/"], b""))
    out, err = run_here("ls", "/a/")
    assert out.split() == ["/a/", "/a//", "/a/b/"]
    assert [line.partition(" is a key")[0] for line in err.splitlines()] == ["Note: /a/", "Note: /a//"]


@pytest.mark.parametrize("command", ["ls", "export"])
def test_the_prefix_flag_is_accepted(client, run_here, command):
    fill(client, {b"/a/1": b"", b"/b/1": b""})
    assert run_here(command, "--prefix", "/a/") == run_here(command, "/a/", "--prefix") == run_here(command, "/a/")


def test_history(client, run_here):
    assert run_here("history", "k").out.startswith("The key does not exist.")
    first, second = client.put("k", "1"), client.put("k", "2\x1b")
    lines = [f"revision {second}, version 2: 2\\x1b\n", f"revision {first}, version 1: 1\n"]
    assert run_here("history", "k").out == "".join(lines) + "The history ends at the key's creation.\n"
    client.rpc.kv.compact(second)
    assert run_here("history", "k") == (lines[0] + "The history ends at a compaction: older versions are gone.\n", "")
    version = {"key": "aw==", "value": "Mhs=", "version": 2, "created": first, "modified": second, "lease": ""}
    assert json.loads(run_here("history", "k", "-w=json").out) == dict(
        versions=[version], revision=second, end="compacted"
    )


def test_put_with_a_ttl(client, run_here):
    assert run_here("put", "k", "v" * 1000, "--ttl=900").out == "OK\n"
    assert 0 < client.lease_time_left(client.get("k").lease) <= 900
    before = leases(client)
    for words, text in [(["none", "--ignore-value"], "key not found"), (["k", "v" * 3_000_000], "larger than max")]:
        with pytest.raises(Exit, match=text):
            run_here("put", "--ttl=900", *words)
    assert leases(client) == before
    with pytest.raises(Exit, match="larger than max"):  # only the response
        run_here("put", "k", "applied", "--ttl=900", "--prev-kv", "--max-recv-bytes=500")
    assert client.get("k").text == "applied"


def test_what_an_import_writes_and_counts(client, run_here, tmp_path):
    fill(client, dict.fromkeys(["new", "changed", "equal", "expiring"], "old"))
    client.put("lock", "", ttl=900)
    file = tmp_path / "export"
    file.write_text(run_here("export").out * 2, encoding="utf-8-sig", newline="\r\n")
    client.delete("new"), client.delete("lock"), client.put("expiring", "old", ttl=900)
    fill(client, {"changed": "later", "other": "later"})
    before = client.read_all()

    counts = json.loads(run_here("import", file, "--dry-run", "--overwrite", "-w=json").out)
    assert counts == {"new": 1, "changed": 2, "equal": 1, "leased": 1, "written": 0}
    assert client.read_all() == before
    assert run_here("import", file).out.splitlines() == [
        "1 new, 2 changed, 1 equal; 1 written",
        "Skipped 2 changed; --overwrite writes them.",
        "Skipped 1 that had a lease; --include-leased writes them without one.",
    ]
    assert client.get("changed").text == "later" and client.get("lock") is None
    assert run_here("import", file, "--overwrite", "--include-leased").out == "1 new, 2 changed, 2 equal; 3 written\n"
    assert list(content(client).values()) == [b"old", b"old", b"old", b"", b"old", b"later"]
    assert client.get("equal").version == 1 and not any(each.lease for each in client.scan())


def test_an_empty_export_and_its_import_say_so(client, run_here, tmp_path):
    exported = run_here("export")
    assert exported.out == '{"export_begin":true,"export_end":true}\n' and "No keys found" in exported.err
    (tmp_path / "export").write_text(exported.out)
    assert "The file has no keys" in run_here("import", tmp_path / "export").err
    with pytest.raises(Exit, match="the input is empty"):
        run_here("import", os.devnull)


def test_a_pipe_brings_back_a_deleted_prefix(client, member):
    def pipe(revision):
        program = f"'{ours_binary('etcdctl')}' --endpoints={member.endpoint} --command-timeout={PATIENCE_SECONDS}s"
        line = f"{program} export /a/ --rev={revision} | {program} import"
        return subprocess.run(line, shell=True, capture_output=True, text=True)

    fill(client, numbered(300))
    deletion = client.remove(prefix="/a/")
    failed = pipe(deletion + 1)
    assert failed.returncode == 1 and "future revision" in failed.stderr and "the export broke off" in failed.stderr
    assert pipe(deletion - 1).stdout == "300 new, 0 changed, 0 equal; 300 written\n"
    assert content(client) == numbered(300)


def test_a_bad_last_line_stops_the_import_before_its_first_write(client, run_here, tmp_path):
    for line, text in [
        (b"{", "expected one whole JSON object"),
        (file_of({b"/a/0001": b"other"}), "another value on line 2"),
        (file_of({b"large": bytes(1_600_000)}), "key large: etcdserver: request is too large"),
    ]:
        (tmp_path / "export").write_bytes(file_of(numbered(150)) + line)
        with pytest.raises(Exit, match=f"line 151.*{text}.*Nothing was written"):
            run_here("import", tmp_path / "export")
    assert content(client) == {}


def test_a_role_for_one_prefix_on_a_member_with_low_limits(start, run_here, tmp_path, monkeypatch):
    pairs, file = numbered(120) | numbered(10, bytes(3000)), tmp_path / "export"
    with start("--max-txn-ops=5", "--max-request-bytes=4000") as member:
        with Client(member.endpoint, timeout=PATIENCE_SECONDS) as root:
            for name in ("root", "app"):
                root.auth.add_user(name, "secret"), root.auth.add_role(name), root.auth.grant_role(name, name)
            root.auth.grant("app", "READWRITE", prefix="/a/")
            root.auth.grant("app", "READ", "readable")
            root.auth.grant("app", "WRITE", "writable")
            root.auth.enable()

        def app(*words):
            return run_here("--user=app:secret", f"--dial-timeout={PATIENCE_SECONDS}s", *words, at=member)

        for key in ("readable", "writable"):
            file.write_bytes(file_of(pairs | {key.encode(): b""}))
            with pytest.raises(Exit, match=f"line 121, key {key}: .*permission denied. Nothing was written"):
                app("import", file)
        file.write_bytes(file_of(pairs))
        assert app("import", file) == ("120 new, 0 changed, 0 equal; 120 written\n", "")
        assert app("ls", "/a/").out.encode().split() == list(pairs)
        app("put", "/a/0000", "v", "--ttl=900")
        assert len(app("history", "/a/0000").out.splitlines()) == 3
        file.write_text("secret\n")
        with file.open() as typed:
            monkeypatch.setattr(sys, "stdin", typed)
            exported = run_here("--user=app", "export", "/a/", at=member)
        assert len(exported.out.splitlines()) == 120 and exported.err == "Password: \n"


def test_only_a_terminal_gets_a_progress_bar(client, run_here, tmp_path, monkeypatch):
    monkeypatch.setattr(bulk, "REFRESH_SECONDS", 0)
    monkeypatch.setattr(bulk, "terminal_columns", lambda: 60)
    (tmp_path / "export").write_bytes(file_of({b"k": b"v"}))
    for step, *words in [("importing", "import", tmp_path / "export"), ("exporting", "export"), ("reading", "ls")]:
        assert run_here(*words).err == ""
        screen, terminal = os.openpty()
        with open(screen, newline="\n") as shown, open(terminal, "w") as stderr, redirect_stderr(stderr):
            run_here(*words)
            print(file=stderr, flush=True)
            *_, bar, erased, _, _ = shown.readline().split("\r")
        assert bar.startswith(f"{step} 1 / 1 Booo") and erased == " " * len(bar)


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("put k v --ttl=5 --lease=1", "cannot be set together"),
        ("put k v --ttl=5 --ignore-lease", "cannot be set together"),
        ("put k v --ttl=0", "at least 1 second"),
        ("ls --separator=", "must not be empty"),
        ("ls --recursive", "ETCDCTL_API=2 etcdctl ls"),
        ("ls -w=table", "table not supported"),
        ("history", "needs one argument"),
        ("export /a/ file", "writes to standard output"),
        ("export --rev=-1", "must not be negative"),
        ("import nowhere", "read nowhere: no such file"),
        ("import --user=app", "set ETCDCTL_PASSWORD"),
    ],
)
def test_refusals(line, text, tmp_path):
    with pytest.raises(Exit, match=text):
        run([f"--endpoints=unix://{tmp_path}/nothing", *line.split()])


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("__complete hi", "history\t"),
        ("__complete import --o", "--overwrite\t"),
        ("__complete put --t", "--ttl\t"),
        ("h export", "--rev"),
    ],
)
def test_help_and_completion(line, text, capsys):
    run(line.split())
    assert text in capsys.readouterr().out
