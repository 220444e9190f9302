"""EtcdServer: a real etcd with one member for tests, in a process of its own.

    with EtcdServer() as server, server.client() as client:
        client.put("greeting", "hello")

Ports are free ones, and the data lie in a temporary folder. At the end the process is killed and the folder removed.
"""

from pathlib import Path

from etcdkit.throwaway.member import EtcdMember, describe
from etcdkit.throwaway.program import Program
from etcdkit.throwaway.served import Served


class EtcdServer(Served[EtcdMember]):
    """One member. It runs from `start` to `stop`, or as long as a `with` statement."""

    def _launch(self, program: Program, folder: Path) -> None:
        member = EtcdMember(program, folder, "etcd")
        self.members = [member]
        member.launch(describe(self.members))

    @property
    def member(self) -> EtcdMember:
        """The member, with its process and its log."""
        (member,) = self.members
        return member

    @property
    def endpoint(self) -> str:
        """Where clients reach it: `127.0.0.1:<port>`."""
        return self.member.endpoint

    def kill(self) -> None:
        """End it as a crash would. `start` brings it back with its data."""
        self.member.kill()

    def pause(self) -> None:
        """Stop it as a machine that hangs: connections stay open, and nothing answers."""
        self.member.pause()

    def resume(self) -> None:
        """Let it go on after `pause`."""
        self.member.resume()
