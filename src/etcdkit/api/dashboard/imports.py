"""An import in three steps, each in parts: read the file, let the cluster check its keys, and write them."""

import io
from dataclasses import asdict
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls, check_login
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.base.errors import INVALID_ARGUMENT, EtcdError
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.client.keys.export_file import ExportReader, InvalidLine
from etcdkit.client.keys.imports import (
    IMPORT_KEYS_MAX,
    count_written,
    import_request,
    permission_request,
    trial_request,
)
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import put_request
from etcdkit.pb import rpc_pb2 as rpc

# One request reads at most so many lines, so that it does not hold up a member's other clients.
PART_LINES_MAX: Final = 2000


async def read_export_part(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the keys in the first lines of `part`, and how many bytes those `used`. `is_last`: the file ends there.

    `next` has the fields that go with the rest of the file, or is None. So the server keeps nothing between requests.
    """
    await check_login(calls)
    part, is_last = fields.data("part"), fields.flag("is_last")
    reader = ExportReader(
        lines=fields.number("lines"),
        begin_marks=fields.number("begin_marks"),
        end_marks=fields.number("end_marks"),
        has_content=fields.flag("has_content"),
    )
    used = _measure_lines(part, is_last=is_last)
    is_done = is_last and used == len(part)
    pairs = []
    try:
        for found in reader.read(io.BytesIO(part[:used])):
            pairs.append({**found._asdict(), "key": encode(found.key), "value": encode(found.value)})
            await wait_for_turn("dashboard")
        if is_done:
            reader.check_whole()
    except NotUtf8Error:
        raise EtcdError(str(NotUtf8Error(fields.text("file"))), INVALID_ARGUMENT) from None
    except InvalidLine as error:
        raise EtcdError(str(error), INVALID_ARGUMENT) from None
    return {"pairs": pairs, "used": used, "next": None if is_done else asdict(reader)}


def _measure_lines(part: bytes, *, is_last: bool) -> int:
    """Return the size of the first whole lines. A part's last line may go on in the next one, even after a CR."""
    stream = io.TextIOWrapper(io.BytesIO(part), "latin-1", newline="")  # one character for each byte
    size = 0
    for _ in range(PART_LINES_MAX):
        line = stream.readline()
        if size + len(line) == len(part):
            return len(part) if is_last else size
        size += len(line)
    return size


async def import_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Write up to IMPORT_KEYS_MAX keys in one transaction; without `overwrite`, only those that do not exist."""
    request = import_request(_read_puts(fields), overwrite=fields.flag("overwrite"))
    return {"written": count_written(await calls.call(method.KV_TXN, request))}


async def check_import(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Raise what `import_keys` would raise, and write nothing."""
    puts = _read_puts(fields)
    await calls.call(method.KV_TXN, trial_request(puts, overwrite=fields.flag("overwrite")))
    if not fields.flag("overwrite"):
        await calls.call(method.KV_TXN, permission_request([put.key for put in puts]))
    return {}


def _read_puts(fields: Fields) -> list[rpc.PutRequest]:
    return [put_request(pair.data("key"), pair.data("value")) for pair in fields.items("pairs", most=IMPORT_KEYS_MAX)]
