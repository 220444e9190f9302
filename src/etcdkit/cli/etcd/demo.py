"""`etcd demo`: the cluster of the fixtures, for a person to try things on. Nothing of it outlives the command.

Rules
  * A signal only sets a flag. An exception could interrupt a request to the launcher, which must still end the members.
  * Leaders are read from the members' logs. Requests would show in the dashboard, and fail once a password is set.
"""

import argparse
import os
import re
import signal
import sys
import time
from collections.abc import Sequence
from typing import Final

from etcdkit.throwaway.cluster import EtcdCluster
from etcdkit.throwaway.member import EtcdMember, NotStarted

MEMBERS_DEFAULT: Final = 3
# With a line for each member, the introduction has about 15 lines.
MEMBERS_MAX: Final = 9
RESTART_SECONDS: Final = 5
LOOK_SECONDS: Final = 0.1
BECAME_LEADER: Final = re.compile(r'"msg":"[0-9a-f]+ became leader at term (\d+)"')


class Supervisor:
    """Reports what happens to the members, and starts again those that have ended."""

    def __init__(self, members: Sequence[EtcdMember]) -> None:
        self._members = members
        self._read_bytes = dict.fromkeys(members, 0)
        self._term = 0
        self._restart_at: dict[EtcdMember, float] = {}
        self._removed: set[EtcdMember] = set()

    def look(self) -> None:
        for member in self._members:
            self._keep_running(member)
        self._report_leader()

    def _keep_running(self, member: EtcdMember) -> None:
        if member in self._removed or member.is_running:
            return
        code = member.exit_code
        assert code is not None
        if code == 0:  # a member that is stopped by a signal ends by that signal
            self._removed.add(member)
            _say(f"{member.name} was removed from the cluster, and has exited.")
        elif member not in self._restart_at:
            self._restart_at[member] = time.monotonic() + RESTART_SECONDS
            end = "was killed" if code < 0 else f"has exited with code {code}"
            _say(f"{member.name} {end}. It starts again in {RESTART_SECONDS} seconds.")
        elif time.monotonic() >= self._restart_at[member]:
            del self._restart_at[member]
            member.launch()
            _say(f"{member.name} runs again, with pid {member.pid}.")

    def _report_leader(self) -> None:
        elections = [(term, member.name) for member in self._members for term in self._read_terms_won(member)]
        term, name = max(elections, default=(0, ""))
        if term > self._term:
            self._term = term
            _say(f"{name} is the leader.")

    def _read_terms_won(self, member: EtcdMember) -> list[int]:
        """Return the terms in which it has become the leader since the last look."""
        offset, self._read_bytes[member] = self._read_bytes[member], member.log_bytes
        return [int(term) for term in BECAME_LEADER.findall(member.read_log(offset))]


def run_demo(words: Sequence[str]) -> int:
    """Run `etcd demo` with the words that follow it; return the exit code."""
    size = _read_size(words)
    received = _catch_stop_signals()
    try:
        with EtcdCluster(size) as cluster:
            _say(_introduce(cluster))
            supervisor = Supervisor(cluster.members)
            while not received:
                supervisor.look()
                time.sleep(LOOK_SECONDS)
    except (NotStarted, OSError) as error:
        print(f"etcd demo: {error}", file=sys.stderr)
        return 1
    return 0


def _read_size(words: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="etcd demo", description="Run a throwaway cluster on free ports of 127.0.0.1, until Ctrl-C."
    )
    parser.add_argument(
        "--members",
        type=int,
        choices=range(1, MEMBERS_MAX + 1),
        default=MEMBERS_DEFAULT,
        metavar="N",
        help=f"the number of members, from 1 to {MEMBERS_MAX} (default {MEMBERS_DEFAULT})",
    )
    size: int = parser.parse_args(words).members
    return size


def _catch_stop_signals() -> list[int]:
    """Return a list to which each signal that ends the demo is added."""
    received: list[int] = []
    numbers = [signal.SIGINT, signal.SIGTERM]
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it
        numbers.append(signal.SIGHUP)
    for number in numbers:
        signal.signal(number, lambda caught, _: received.append(caught))
    return received


def _introduce(cluster: EtcdCluster) -> str:
    lines = [
        "A throwaway cluster is running. Ctrl-C stops it, and deletes its data.",
        *(f"  {member.name}  {member.endpoint}  pid {member.pid}" for member in cluster.members),
        f"Dashboard: http://{cluster.endpoints[0]}/dashboard/",
        "In another terminal:",
        # That terminal probably has the variable, too, and a context overrides the endpoints.
        *(["  unset ETCDCTL_CONTEXT"] if os.environ.get("ETCDCTL_CONTEXT") else []),
        f"  export ETCDCTL_ENDPOINTS={','.join(cluster.endpoints)}",
        "  etcdctl put greeting hello",
    ]
    return "\n".join(lines)


def _say(text: str) -> None:
    print(text, flush=True)
