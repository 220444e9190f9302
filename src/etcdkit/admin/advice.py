"""Advice that more than one operation gives."""

import os
import shlex
from typing import Final

from etcdkit.admin.errors import AdminError

# Ends the warning that a member has keys of the v2 API.
HOW_TO_SAVE: Final = "no snapshot has them. To save them: ETCDCTL_API=2 etcdctl backup"


def check_not_left_behind(path: str) -> None:
    """Raise AdminError if `path` is the `member/snap/db` of a member whose data is in `member/store`.

    Scripts for Go's etcd copy or read that file. Here it is missing, or was left behind by the import and has old data.
    """
    snap, name = os.path.split(os.path.abspath(path))
    member, folder = os.path.split(snap)
    if name != "db" or folder != "snap" or not os.path.isdir(os.path.join(member, "store")):
        return
    data_dir = shlex.quote(os.path.dirname(member))
    state = "is out of date" if os.path.exists(path) else "does not exist"
    raise AdminError(
        f"{path} {state}: this member keeps its data in member/store. Use `etcdctl snapshot save FILE` while it runs, "
        f"or `etcdutl snapshot save --data-dir {data_dir} FILE` when it is stopped",
    )
