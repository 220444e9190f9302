"""Log lines for standard error in the format of etcd's Go tools (zap's JSON encoder).

`caller` is the source position of the same message in etcd's tools, because scripts and tests compare whole lines.
"""

__lazy_modules__ = ["datetime"]

import datetime
import json
import time
from collections.abc import Mapping


def log_line(
    level: str,
    message: str,
    *,
    caller: str,
    fields: Mapping[str, object],
    logger: str = "",
    iso_time: bool = False,
) -> str:
    """Return one line. Lines of a command's client have ISO time, all others seconds."""
    now = time.time()
    stamp: object = round(now, 7)
    if iso_time:
        whole = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now))
        stamp = f"{whole}.{int(now * 1000) % 1000:03d}Z"
    record: dict[str, object] = {"level": level, "ts": stamp}
    if logger:
        record["logger"] = logger
    record |= {"caller": caller, "msg": message, **fields}
    return json.dumps(record, ensure_ascii=False, separators=(",", ":")) + "\n"


def console_line(level: str, message: str, *, caller: str, fields: Mapping[str, object] | None = None) -> str:
    """Return one line in zap's console format, which the offline commands use: columns separated by tabs."""
    stamp = datetime.datetime.now().astimezone().isoformat(timespec="seconds").replace("+00:00", "Z")
    columns = [stamp, level, caller, message]
    if fields:
        columns.append(json.dumps(fields, ensure_ascii=False))
    return "\t".join(columns) + "\n"
