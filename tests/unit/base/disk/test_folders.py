"""A failure removes only what its work added, and root leaves files to the folder's owner."""

import os

import pytest

from etcdkit.base.disk.folders import keeping_owner, removing_on_failure
from tests.support.other_user import USER, needs_root


def test_a_failure_keeps_older_files_and_the_work_of_others(tmp_path):
    (tmp_path / "old").mkdir()
    (tmp_path / "old/kept").touch()

    with pytest.raises(KeyError), removing_on_failure(tmp_path / "old"), removing_on_failure(tmp_path / "new/m1/snap"):
        for name in ("old/added/deep", "new/m2"):
            (tmp_path / name).mkdir(parents=True)
        (tmp_path / "new/m1/snap/db").touch()
        raise KeyError

    assert {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*")} == {"old", "old/kept", "new", "new/m2"}


@needs_root
def test_links_do_not_give_away_other_files_of_root(tmp_path):
    data = tmp_path / "data"
    data.mkdir()
    os.chown(data, USER, USER)
    for name in ("hard", "soft"):
        (tmp_path / name).touch()
    (data / "hard").hardlink_to(tmp_path / "hard")
    (data / "soft").symlink_to(tmp_path / "soft")
    (data / "up").symlink_to(tmp_path)

    with pytest.raises(KeyError), keeping_owner(data, data, data / "up"):
        (data / "new").touch()
        raise KeyError

    assert {path.name: path.stat().st_uid for path in data.iterdir()} == {"hard": 0, "soft": 0, "up": 0, "new": USER}
