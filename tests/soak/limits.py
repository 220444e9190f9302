"""The limits of the tight form: memory, a quota that the store nearly fills, and the disk that the manual asks for."""

from tests.support.small_disk import MIB

MEMORY_BYTES = 512 * MIB
QUOTA_SHARE = 0.8
# --max-wals, the segment that is being cut, and a preallocated one.
WAL_BYTES = 7 * 64_000_000


def tight_options(peak_bytes):
    """Return arguments for `running_soak_board`."""
    quota_bytes = int(peak_bytes / QUOTA_SHARE)
    return {
        "flags": [f"--quota-backend-bytes={quota_bytes}"],
        "memory_bytes": MEMORY_BYTES,
        "disk_bytes": 2 * quota_bytes + WAL_BYTES + 128 * MIB,
    }


def describe_memory(member):
    memory = member.memory
    how = f"{memory.kills} processes killed" if memory.is_enforced else "not enforced: no cgroup"
    return f"{member.name} needed {memory.peak_bytes // MIB} of {MEMORY_BYTES // MIB} MiB ({how})"


def find_violations(members):
    return [describe_memory(each) for each in members if each.memory.kills or each.memory.peak_bytes > MEMORY_BYTES]
