"""Reads a folder of archives: its keys after a restore, and its metrics."""

import time

from etcdkit.admin.backup.saver import METRICS_NAME
from etcdkit.cli.etcdutl.main import run
from tests.e2e.archives.run import read_database
from tests.support.monitoring import values_of


def restore(folder, *words):
    data_dir = folder.with_name(f"data-{time.monotonic_ns()}")
    run(["snapshot", "restore", str(folder), f"--data-dir={data_dir}", *words])
    assert [path.name for path in data_dir.iterdir()] == ["member"]
    keys, *_ = read_database(data_dir / "member/snap/db")
    return {name.decode(): key.value.decode() for name, key in keys.items()}


def metrics(folder):
    return values_of((folder / METRICS_NAME).read_text())
