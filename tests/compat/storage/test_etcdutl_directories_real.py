"""etcdutl on whole data directories: the real 3.5.1 judges the words, and running members judge the results."""

import json
import re
import shutil
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Final

import pytest

from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.both import Client
from tests.support.compat.directories import look, save_snapshot, write
from tests.support.harness import EtcdProcess, clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

V2: Final = "--enable-v2"


def run(program: Path, *words: str, folder: Path) -> tuple[int, str, str]:
    """Return exit code and outputs, without times and without the stack of a fatal error."""
    done = subprocess.run(
        [str(program), *words], capture_output=True, text=True, cwd=folder, env=clean_environment(), check=False
    )
    return done.returncode, done.stdout, re.sub(r"(?m)^\d{4}-\d\d-\d\dT\S+\t", "", done.stderr)


def put_v2(server: EtcdProcess, key: str) -> None:
    request = urllib.request.Request(f"{server.client_url}/v2/keys/{key}", data=b"value=v", method="PUT")
    urllib.request.urlopen(request).close()


def has_v2(server: EtcdProcess, key: str) -> bool:
    with urllib.request.urlopen(f"{server.client_url}/v2/keys/{key}") as answer:
        return b'"value":"v"' in answer.read()


@pytest.mark.parametrize("flags", [[], ["--snapshot-count=10"]], ids=["no snapshot", "snapshots"])
@pytest.mark.parametrize("with_v3", ["true", "false"])
def test_a_backup_is_made_alike_and_a_cluster_begins_with_it(flags: list[str], with_v3: str, tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=reference_binary("etcd"), name="data", flags=(V2, *flags)) as server:
        write(server, seed=1, count=40)
        put_v2(server, "k")
        before = look(server)
    words = ["backup", "--data-dir=data.etcd", f"--with-v3={with_v3}"]
    expected = run(reference_binary("etcdutl"), *words, "--backup-dir=theirs.etcd", folder=tmp_path)
    actual = run(ours_binary("etcdutl"), *words, "--backup-dir=ours.etcd", folder=tmp_path)
    assert actual == expected
    assert actual[0] == 0

    shutil.copytree(tmp_path / "ours.etcd", tmp_path / "real.etcd")
    for name, binary in (("ours", ours_binary("etcd")), ("real", reference_binary("etcd"))):
        with start_etcd(tmp_path, name=name, binary=binary, flags=(V2, "--force-new-cluster")) as server:
            assert has_v2(server, "k")
            after = look(server)
            if with_v3 == "true":
                assert (after.hash_kv, after.kvs, after.leases) == (before.hash_kv, before.kvs, before.leases)
            else:
                assert after.kvs == []


@pytest.mark.parametrize("binary", [ours_binary("etcd"), reference_binary("etcd")], ids=["ours", "real"])
def test_v2_keys_of_a_running_member_are_copied_with_their_indexes(binary: Path, tmp_path: Path) -> None:
    def call(server: EtcdProcess, method: str, path: str) -> dict:
        request = urllib.request.Request(f"{server.client_url}/v2/keys/{path}", method=method)
        with urllib.request.urlopen(request) as answer:
            return json.load(answer)["node"]

    with start_etcd(tmp_path, name="data", binary=binary, flags=(V2,)) as server:
        index = call(server, "PUT", "leader?value=old")["modifiedIndex"]
        call(server, "PUT", f"leader?value=new&prevIndex={index}")
        jobs = [call(server, "POST", "queue?value=job")["key"] for _ in range(2)]
        call(server, "DELETE", jobs[0][1:])
        before = call(server, "GET", "?recursive=true&sorted=true")
        words = ["backup", "--data-dir=data.etcd", "--backup-dir=copy.etcd", "--with-v3=false"]
        assert run(ours_binary("etcdutl"), *words, folder=tmp_path)[0] == 0
    with start_etcd(tmp_path, name="copy", binary=binary, flags=(V2, "--force-new-cluster")) as server:
        assert call(server, "GET", "?recursive=true&sorted=true") == before
        assert call(server, "POST", "queue?value=job")["key"] > jobs[1]


def test_a_backup_logs_every_byte_of_an_ignored_entry_alike(tmp_path):
    """Request IDs contain arbitrary bytes. A failed v2 write to this key is logged like a member's attributes."""
    with start_etcd(tmp_path, binary=reference_binary("etcd"), name="data", flags=(V2,)) as server:
        url = f"{server.client_url}/v2/keys/0/members/1/attributes"
        form = urllib.parse.urlencode({"prevValue": bytes(range(256))}).encode()
        with pytest.raises(urllib.error.HTTPError, match="404") as refused:
            urllib.request.urlopen(urllib.request.Request(url, data=form, method="PUT"))
        refused.value.close()
    words = ["backup", "--data-dir=data.etcd"]

    expected = run(reference_binary("etcdutl"), *words, "--backup-dir=theirs.etcd", folder=tmp_path)
    actual = run(ours_binary("etcdutl"), *words, "--backup-dir=ours.etcd", folder=tmp_path)

    assert "%&'()" in expected[2]
    assert actual == expected


def test_flags_and_missing_folders_are_refused_with_the_same_code(tmp_path: Path) -> None:
    for words in (["backup"], ["backup", "--data-dir=x"], ["backup", "--data-dir=x", "--backup-dir=y"]):
        expected, actual = (run(tool("etcdutl"), *words, folder=tmp_path) for tool in (reference_binary, ours_binary))
        assert actual[0] == expected[0] == 1
    assert "no such file or directory" in expected[2] and "no such file or directory" in actual[2]


def test_the_hash_of_a_file_is_that_of_the_member(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as server, Client(server.endpoint) as client:
        write(server, seed=3, count=150)
        save_snapshot(server, tmp_path / "saved.db")
        newest = look(server)
        hashes = {}
        for revision in range(newest.compact_revision + 1, newest.revision + 1):
            answer = client.call("Maintenance/HashKV", pb.HashKVRequest(revision=revision), pb.HashKVResponse)
            hashes[revision] = answer.hash
    shutil.copytree(server.data_dir, tmp_path / "ours.etcd")
    with start_etcd(tmp_path, name="ours", binary=ours_binary("etcd")):
        pass  # It imports the database.
    for revision, expected in hashes.items():
        for source in ("saved.db", "default.etcd", "ours.etcd"):
            code, out, _ = run(ours_binary("etcdutl"), "hashkv", source, f"--rev={revision}", folder=tmp_path)
            assert (code, out) == (0, f"{expected}, {revision}, {newest.compact_revision}\n")
