"""The protobuf format: the serialized response and nothing else. Lease responses are not messages in Go's client: it
prints only their header, and so does this."""

__lazy_modules__ = ["etcdkit.pb"]

from google.protobuf.message import Message

from etcdkit.cli.common.exits import BAD_FEATURE, Exit
from etcdkit.cli.common.printer.base import Printer
from etcdkit.pb import rpc_pb2 as rpc


class ProtobufPrinter(Printer):
    """Prints the protobuf format."""

    name = "protobuf"

    def _message(self, response: Message) -> None:
        self._out.write(response.SerializeToString())

    def watch(self, response: rpc.WatchResponse) -> None:
        shown = type(response)()
        shown.CopyFrom(response)
        shown.watch_id = 0
        shown.cancel_reason = ""
        self._message(shown)

    def lease_grant(self, response: rpc.LeaseGrantResponse) -> None:
        self._message(response.header)

    def lease_revoke(self, lease_id: int, response: rpc.LeaseRevokeResponse) -> None:
        """Fail with etcdctl's words, which show the answer as Go prints a struct."""
        header = "".join(f"{field.name}:{value} " for field, value in response.header.ListFields())
        raise Exit(BAD_FEATURE, f"marshal unsupported for type clientv3.LeaseRevokeResponse ({{{header} {{}} [] 0}})")

    def lease_keep_alive(self, response: rpc.LeaseKeepAliveResponse) -> None:
        self._message(response.header)

    def lease_time_to_live(self, response: rpc.LeaseTimeToLiveResponse, *, with_keys: bool) -> None:
        self._message(response.header)

    def lease_list(self, response: rpc.LeaseLeasesResponse) -> None:
        self._message(response.header)
