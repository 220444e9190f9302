"""etcdutl check v2store --data-dir: says whether a member has content of the v2 API, which etcd 3.6 does not accept.

Upstream: etcdutl/etcdutl/check_command.go of 3.5.33.
"""

import os

from etcdkit.admin.errors import file_errors
from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.server.repair.v2_content import V2Content, find_v2_content


def run_v2store(session: OfflineSession) -> None:
    data_dir = session.data_dir()
    with file_errors(data_dir.path, "open"):
        os.listdir(data_dir.wal)
        with data_dir.lock():
            found = find_v2_content(data_dir)
    if text := text_of(found):
        raise Exit(ERROR, text)
    print("No custom content found in both v2store and WAL records.")


def text_of(found: V2Content) -> str:
    """Return etcd's text for the places where content was found; "" if there is none."""
    if found.in_store and found.in_log:
        return "detected custom v2 content in both v2store and WAL records"
    if found.in_store:
        return "detected custom content in v2store"
    return "detected custom v2 content in WAL records" if found.in_log else ""
