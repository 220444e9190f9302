"""Runs a command under a seccomp filter, as systemd or a container runtime does. Linux on x86-64 only.

python syscall_filter.py kill|refuse|lack CALL[,CALL...] COMMAND...
"""

import ctypes
import errno
import os
import platform
import socket
import struct
import sys

# The number of a call, and optionally the position and the value of one argument.
CALLS = {
    "sendfile": (40,),
    "madvise": (28,),
    "setitimer": (38,),
    "flock": (73,),
    "getrusage": (98,),
    "setpriority": (141,),
    "sched_setparam": (142,),
    "sched_setscheduler": (144,),
    "prctl": (157,),
    "setrlimit": (160,),
    "reboot": (169,),
    "sched_setaffinity": (203,),
    "sched_getaffinity": (204,),
    "fadvise64": (221,),
    "ioprio_set": (251,),
    "sync_file_range": (277,),
    "fallocate": (285,),
    "prlimit64": (302,),
    "sched_setattr": (314,),
    "memfd_create": (319,),
    "TCP_KEEPIDLE": (54, 2, 4),
    "TCP_KEEPINTVL": (54, 2, 5),
    "TCP_USER_TIMEOUT": (54, 2, 18),
    "TCP_NOTSENT_LOWAT": (54, 2, 25),
    "SO_SNDBUF": (54, 2, socket.SO_SNDBUF),
    "SO_KEEPALIVE": (54, 2, socket.SO_KEEPALIVE),
    "F_SETPIPE_SZ": (72, 1, 1031),
    "shared_mapping": (9, 3, 1),  # mmap with MAP_SHARED
    "writable_code": (9, 2, 7),  # mmap with PROT_READ | PROT_WRITE | PROT_EXEC: systemd's MemoryDenyWriteExecute
}
ACTIONS = {"kill": 0x80000000, "refuse": 0x50000 | errno.EPERM, "lack": 0x50000 | errno.ENODEV}
LOAD, JUMP_IF_EQUAL, RETURN, ALLOW = 0x20, 0x15, 0x06, 0x7FFF0000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2


def filtered(action, calls):
    """Return the words to put before a command. Skip the test on other machines."""
    import pytest

    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        pytest.skip("the filter has the numbers of Linux on x86-64")
    return [sys.executable, "-I", __file__, action, ",".join(calls)]


def make_rule(action, number, position=None, value=None):
    argument = [] if position is None else [(LOAD, 0, 0, 16 + 8 * position), (JUMP_IF_EQUAL, 0, 1, value)]
    return [(LOAD, 0, 0, 0), (JUMP_IF_EQUAL, 0, len(argument) + 1, number), *argument, (RETURN, 0, 0, action)]


def main(action, calls, *command):
    steps = [step for name in calls.split(",") for step in make_rule(ACTIONS[action], *CALLS[name])]
    steps.append((RETURN, 0, 0, ALLOW))
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    prctl = ctypes.CDLL(None).prctl
    assert prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
    assert prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, struct.pack("HP", len(steps), ctypes.addressof(code)), 0, 0) == 0
    os.execv(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
