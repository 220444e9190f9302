"""The gRPC health service; like etcd it only knows the service named "". Source: grpc.health.v1.Health."""

from __future__ import annotations

from google.protobuf.message import DecodeError

from etcdkit.api.v3.dispatch import refuse, unary
from etcdkit.base.errors import NOT_FOUND, EtcdError
from etcdkit.pb import health_pb2
from etcdkit.transport.grpc.call import Call, StreamHandler

_Response = health_pb2.HealthCheckResponse


class HealthApi:
    """Handlers of Check, List and Watch. The status is SERVING as long as this member listens."""

    def __init__(self) -> None:
        self.check = unary(health_pb2.HealthCheckRequest.FromString, self._check)
        self.list = unary(health_pb2.HealthListRequest.FromString, self._list)

    def _check(self, call: Call, request: health_pb2.HealthCheckRequest) -> None:
        if request.service:
            raise EtcdError("unknown service", NOT_FOUND)
        call.respond(_Response(status=_Response.SERVING).SerializeToString())

    def _list(self, call: Call, request: health_pb2.HealthListRequest) -> None:
        statuses = {"": _Response(status=_Response.SERVING)}
        call.respond(health_pb2.HealthListResponse(statuses=statuses).SerializeToString())

    def watch(self, call: Call) -> StreamHandler:
        return _HealthWatch(call)


class _HealthWatch:
    """One watcher. It gets the status once, since that does not change while the member listens."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._is_told = False

    def on_message(self, message: bytes, /) -> None:
        if self._is_told:
            return  # such a call has one request: answering more of them could fill the queue without limit
        self._is_told = True
        try:
            request = health_pb2.HealthCheckRequest.FromString(message)
        except DecodeError as error:
            refuse(self._call, error)
            return
        status = _Response.SERVICE_UNKNOWN if request.service else _Response.SERVING
        self._call.write(_Response(status=status).SerializeToString())

    def on_end(self) -> None:
        """The client sends no more; the stream stays open."""

    def on_close(self, error: int, /) -> None:
        """Nothing to release."""

    def on_drain(self) -> None:
        """Nothing to do: only one small message is ever sent."""
