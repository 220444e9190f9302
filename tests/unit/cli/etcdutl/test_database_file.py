"""The file that scripts for Go's etcd copy is refused where our store has the data, and the right command is named."""

from pathlib import Path

import pytest

from etcdkit.admin import AdminError
from etcdkit.cli.etcdutl.database_file import check_exists, check_not_left_behind


def test_any_other_file_is_fine(tmp_path: Path) -> None:
    (tmp_path / "member/snap").mkdir(parents=True)
    db = tmp_path / "member/snap/db"
    check_not_left_behind(str(db))
    with pytest.raises(AdminError, match="stat .*db: no such file or directory"):
        check_exists(str(db))
    db.touch()
    check_exists(str(db))


@pytest.mark.parametrize("state", ["does not exist", "is out of date"])
def test_the_db_beside_the_store_of_an_earlier_release(state: str, tmp_path: Path) -> None:
    for folder in ("snap", "store/00000001"):
        (tmp_path / "member" / folder).mkdir(parents=True)
    (tmp_path / "member/store/00000001/data.mdb").touch()
    db = tmp_path / "member/snap/db"
    if state == "is out of date":
        db.touch()
    with pytest.raises(AdminError, match=f"{state}.*etcdutl snapshot save --data-dir {tmp_path} FILE"):
        check_exists(str(db))
