"""A bump that was begun ends at the next start, also without the flag."""

import pytest

from etcdkit.cli.etcdutl.command.hashkv import hash_file
from etcdkit.server.bootstrap import forced_bump
from etcdkit.server.bootstrap.revision_bump import BUMP_DEFAULT
from tests.support.server.members import SAME_MEMBER, serve, utl
from tests.support.server.running_server import PEER_URL

THREE = f"--initial-cluster=default={PEER_URL},b=http://127.0.0.1:1,c=http://127.0.0.1:2"


class Interrupted(Exception):
    pass


@pytest.mark.parametrize(
    ("step", "bumps"), [("read_id_file", 1), ("_apply_log", 1), ("raise_revision", 1), ("_replace_log", 2)]
)
def test_an_interrupted_start_is_completed(tmp_path, monkeypatch, step, bumps):
    def interrupt(*arguments):
        raise Interrupted

    serve(tmp_path / "source", "a", "b")
    data_dir = tmp_path / "data"
    utl(
        "snapshot",
        "restore",
        tmp_path / "source/data",
        f"--data-dir={data_dir}",
        "--bump-revision=0",
        *SAME_MEMBER,
        THREE,
    )
    with monkeypatch.context() as patch, pytest.raises(Interrupted):
        patch.setattr(forced_bump, step, interrupt)
        serve(tmp_path, force_new_cluster=True)

    assert serve(tmp_path, "c") == ["a", "b", "c"]
    assert serve(tmp_path, "d") == ["a", "b", "c", "d"]

    assert hash_file(str(data_dir), 0).revision == 5 + bumps * BUMP_DEFAULT
    assert len(list(data_dir.glob("member/wal/*.wal"))) == 1
