"""/debug/vars: the values of Go's expvar that also exist here.

The keys that tools read are present (cmdline, file_descriptor_limit, raft.status). `memstats` would describe Go's
memory; the values of the Python process are in `process`.
"""

import json
import resource
import sys
import threading

from etcdkit.api.ops.source import OpsSource
from etcdkit.base.display.passwords import hide_passwords


def debug_vars_body(source: OpsSource) -> str:
    usage = resource.getrusage(resource.RUSAGE_SELF)
    variables: dict[str, object] = {
        "cmdline": hide_passwords(sys.orig_argv),
        "file_descriptor_limit": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
        "process": {
            "max_resident_kilobytes": usage.ru_maxrss,
            "threads": threading.active_count(),
            "user_cpu_seconds": usage.ru_utime,
            "system_cpu_seconds": usage.ru_stime,
        },
        "raft.status": source.raft_status(),
    }
    lines = ",\n".join(f"{json.dumps(name)}: {json.dumps(value)}" for name, value in variables.items())
    return "{\n" + lines + "\n}\n"
