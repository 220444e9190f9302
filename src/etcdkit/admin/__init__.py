"""The operator's tools as a library: backups, restores, exports, maintenance and diagnosis.

They work with members of etcdkit and of Go's etcd. They return values and raise AdminError; they do not print, exit or
handle signals. Only the names below are public. Those that read archives need the extra `server`.

```python
from etcdkit import Client, admin

with Client("127.0.0.1:2379") as client:
    settings = admin.BackupSettings(incremental=True, keep=7)
    admin.save_archives(client, "archives", settings)  # the first one is full
    revision = client.put("shop/price", "12")
    newest = admin.save_archives(client, "archives", settings)[-1]
    assert admin.verify_archive(newest.path).revision == revision

    admin.export_keys(client, "shop.jsonl", "shop/")  # a path, or a file in binary mode
    assert admin.import_keys(client, "shop.jsonl", dry_run=True).equal == 1

    for finding in admin.diagnose(client, skip=["authentication"]).findings:
        print(finding.check, finding.is_critical, finding.text, finding.command)
    for row in admin.usage(client).rows:
        print(row.name, row.keys, row.size_bytes)
    admin.defragment(client, min_free="20%")

for history in admin.list_histories("archives"):
    print(history.number, [archive.revision for archive in history.archives])
report = admin.restore("archives", "restored.etcd", point=admin.PointInTime(revision=revision))
assert report.is_complete, report.missing + report.uncertain
```

Rules
  * Settings are named after the flags. Durations are in seconds, and `PointInTime.at` has a time zone.
  * An invalid setting raises ValueError; InvalidSetting is also an AdminError.
  * Progress and warnings go to the logger `etcdkit.admin`, or to the AdminLog that is passed as `log`.
  * The functions block. A coroutine calls them with `asyncio.to_thread`.
  * A restore that would lack writes raises AdminError. With `accept_loss`, its report lists them instead.
  * Only `export_keys` and `import_keys` use the client's namespace. The file has the keys without it, so two clients
    can copy one prefix to another.
  * `diagnose` also returns `voters`, `working_voters`, `may_fail` and `standby_lag`; `usage` also `rest` and `total`.
"""

# etcdctl imports this package at each start, also where protobuf is the only library.
__lazy_modules__ = [
    "etcdkit.admin.access",
    "etcdkit.admin.doctor.diagnosis",
    "etcdkit.admin.errors",
    "etcdkit.admin.keys.exporting",
    "etcdkit.admin.keys.importing",
    "etcdkit.admin.rolling_defrag",
    "etcdkit.admin.store_usage",
]

from importlib import import_module
from typing import TYPE_CHECKING

from etcdkit.admin.access import AdminLog as AdminLog
from etcdkit.admin.doctor.diagnosis import diagnose as diagnose
from etcdkit.admin.errors import AdminError as AdminError
from etcdkit.admin.errors import ClusterRefused as ClusterRefused
from etcdkit.admin.errors import DownloadError as DownloadError
from etcdkit.admin.errors import FileError as FileError
from etcdkit.admin.errors import InvalidDatabase as InvalidDatabase
from etcdkit.admin.errors import InvalidSetting as InvalidSetting
from etcdkit.admin.keys.exporting import ExportReport as ExportReport
from etcdkit.admin.keys.exporting import export_keys as export_keys
from etcdkit.admin.keys.importing import ImportReport as ImportReport
from etcdkit.admin.keys.importing import import_keys as import_keys
from etcdkit.admin.rolling_defrag import defragment as defragment
from etcdkit.admin.store_usage import usage as usage

# Not lazy imports, because they need the libraries of a server, and a program can make lazy imports eager.
if TYPE_CHECKING:
    from etcdkit.admin.archive.lineage import list_histories as list_histories
    from etcdkit.admin.archive.verify import verify_archive as verify_archive
    from etcdkit.admin.backup.save import save_archives as save_archives
    from etcdkit.admin.backup.saver import BackupSettings as BackupSettings
    from etcdkit.admin.point_in_time import PointInTime as PointInTime
    from etcdkit.admin.restoration import RestoreReport as RestoreReport
    from etcdkit.admin.restoration import RestoreSettings as RestoreSettings
    from etcdkit.admin.restoration import restore as restore

_SERVER_MODULES = frozendict(
    list_histories="archive.lineage",
    verify_archive="archive.verify",
    save_archives="backup.save",
    BackupSettings="backup.saver",
    PointInTime="point_in_time",
    RestoreReport="restoration",
    RestoreSettings="restoration",
    restore="restoration",
)
__all__ = [
    name for name in (*dir(), *_SERVER_MODULES) if name[0].isalpha() and name not in ("TYPE_CHECKING", "import_module")
]


def __dir__() -> list[str]:
    return sorted({*globals(), *_SERVER_MODULES})


def __getattr__(name: str) -> object:
    if name not in _SERVER_MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.{_SERVER_MODULES[name]}"), name)
