"""The requests that the page can send: POST /dashboard/api/<name>, with a JSON object, answered by one.

`docs/reference/formats.md` lists them for programs. `CHANGES` are refused where the page is read-only.
"""

from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Any, Final

from etcdkit.api.dashboard import (
    access,
    accounts,
    care,
    folders,
    imports,
    keys,
    leases,
    members,
    queues,
    streams,
    top,
    usage,
)
from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields

type Answering = Callable[[ClusterCalls, Fields], Awaitable[dict[str, Any]]]
type Streaming = Callable[[ClusterCalls, Fields], AsyncGenerator[bytes]]

READS: Final[frozendict[str, Answering]] = frozendict({
    "login": access.log_in,
    "overview": members.overview,
    "pulse": members.feel_pulse,
    "v2": members.find_v2_keys,
    "folder": folders.list_folder,
    "search": folders.search_keys,
    "key": keys.read_key,
    "history": keys.read_history,
    "last-revision": keys.find_last_revision,
    "count": keys.count_keys,
    "leases": leases.list_leases,
    "queues": queues.list_queues,
    "queue": queues.read_queue,
    "jobs": queues.list_jobs,
    "access": access.list_access,
    "may": access.explain_access,
    "rights": access.list_rights,
    "top": top.list_top,
})  # fmt: skip
CHANGES: Final[frozendict[str, Answering]] = frozendict({
    "save": keys.save_key,
    "delete": keys.delete_keys,
    "read-export": imports.read_export_part,  # changes nothing, but is only of use for an import
    "import": imports.import_keys,
    "check-import": imports.check_import,  # changes no key, but goes through the log
    "revoke": leases.revoke_lease,
    "retry-job": queues.retry_job,
    "remove-job": queues.remove_job,
    "pause-queue": queues.pause_queue,
    "resume-queue": queues.resume_queue,
    "compact": care.compact,
    "defragment": care.defragment,
    "move-leader": care.move_leader,
    "clear-alarms": care.clear_alarms,
    "add-member": care.add_member,
    "remove-member": care.remove_member,
    "promote-member": care.promote_member,
    "add-user": accounts.add_user,
    "change-password": accounts.change_password,
    "delete-user": accounts.delete_user,
    "grant-role": accounts.grant_role,
    "revoke-role": accounts.revoke_role,
    "add-role": accounts.add_role,
    "delete-role": accounts.delete_role,
    "grant-permission": accounts.grant_permission,
    "revoke-permission": accounts.revoke_permission,
})  # fmt: skip
STREAMS: Final[frozendict[str, Streaming]] = frozendict({
    "watch": streams.watch_keys,
    "export": streams.export_keys,
    "snapshot": streams.download_snapshot,
    "usage": usage.measure_usage,
})  # fmt: skip
