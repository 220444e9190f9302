"""A stopped cluster of a release, and a `self-repair.json` of each kind, with its details, for its member m3.

    python -m tests.released.repair_records NAME BIN

writes NAME-repairs.tar.xz. Some kinds last only for a moment of a real repair, so the release's own `RecordFile` writes
them all, with the calls that its repairs make.
"""

import json
import sys
import tempfile
from pathlib import Path

from tests.released.stored_data import auto_joined, connect, fill, pack, read_cluster_state, run

CALLS = {
    "repaired": "count_repair(1)",
    "unchecked": "count_repair(1, is_unchecked=True)",
    "corrupt": "update(corrupt_mtime_ns={mtime}, applied_index={index})",
    "differs": "update(corrupt_mtime_ns={mtime}, applied_index={index}, differs=True)",
    "lost": "update(lost_id={id})",
    "replaced": "count_repair(1, lost_id={id}, is_replaced=True)",
}
# What each release adds to these calls, for `self-repair-details.json`.
DETAILS = {"etcdkit-0.5.0": {}, "etcdkit-0.5.1": {"unchecked": {"origin_id": 7}, "lost": {"lost_index": 10**6}}}
DETAILS["etcdkit-0.6.0"] = DETAILS["etcdkit-0.5.1"] | {
    "repaired": {"is_rebuilding": True, "member_ids": (7, 8), "members_index": 2},
    "corrupt": {"donor_id": 7},
}
DETAILS["etcdkit-1.1.0"] = DETAILS["etcdkit-1.0.0"] = DETAILS["etcdkit-0.7.0"] = DETAILS["etcdkit-0.6.1"] = {
    "repaired": DETAILS["etcdkit-0.6.0"]["repaired"] | {"voter_ids": (7,), "learner_ids": (8,)},
}
DETAILS["etcdkit-2.0.0"] = DETAILS["etcdkit-1.1.0"]
IMPORTS = """
import pathlib, sys
try:
    from etcdkit.server.datadir.record import RecordFile
except ImportError:  # before 0.6.0
    from etcdkit.embed.self_repair.record import RecordFile
file = RecordFile(pathlib.Path(sys.argv[1]))
"""


def write_data(release, programs, logs, out):
    with auto_joined(programs / "etcd", logs, out) as members:
        fill(members[0], programs / "etcdctl")
        state = read_cluster_state(members[2])
        with connect(members[2]) as client:
            status = client.maintenance.status()
    facts = {
        "id": status.header.member_id,
        "index": status.raftAppliedIndex,
        "mtime": (out / "m3.etcd/member/snap/db").stat().st_mtime_ns,
    }
    for kind, call in CALLS.items():
        code = f"{IMPORTS}file.{call.format(**facts)}; file.update(**{DETAILS[release].get(kind, {})})"
        run(programs / "python", "-c", code, out / kind)
    (out / "expected.json").write_text(json.dumps(facts | {"state": state}))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as logs, tempfile.TemporaryDirectory() as out:
        write_data(sys.argv[1], Path(sys.argv[2]).absolute(), Path(logs), Path(out))
        pack(Path(out), f"{sys.argv[1]}-repairs")
