"""The gRPC health service; like etcd it only knows the service named "". Source: grpc.health.v1.Health."""

from google.protobuf.message import DecodeError

from etcdkit.api.v3.dispatch import refuse, unary
from etcdkit.base.errors import NOT_FOUND, EtcdError
from etcdkit.pb import health_pb2
from etcdkit.transport.grpc.call import Call, StreamHandler

_Response = health_pb2.HealthCheckResponse


class HealthApi:
    """Handlers of Check, List and Watch. The status is SERVING until this member begins to stop."""

    def __init__(self) -> None:
        self.status = _Response.SERVING
        self.is_starting = False  # the metrics ports are open, but not yet the client ports
        self.watchers: set[Call] = set()
        self.check = unary(health_pb2.HealthCheckRequest.FromString, self._check)
        self.list = unary(health_pb2.HealthListRequest.FromString, self._list)

    def is_serving(self) -> bool:
        return self.status == _Response.SERVING

    def stop_serving(self) -> None:
        self.status = _Response.NOT_SERVING
        for call in self.watchers:
            if not call.closed:
                call.write(_Response(status=self.status).SerializeToString())

    def _check(self, call: Call, request: health_pb2.HealthCheckRequest) -> None:
        if request.service:
            raise EtcdError("unknown service", NOT_FOUND)
        call.respond(_Response(status=self.status).SerializeToString())

    def _list(self, call: Call, request: health_pb2.HealthListRequest) -> None:
        statuses = {"": _Response(status=self.status)}
        call.respond(health_pb2.HealthListResponse(statuses=statuses).SerializeToString())

    def watch(self, call: Call) -> StreamHandler:
        return _HealthWatch(self, call)


class _HealthWatch:
    """One watcher. It gets the status at once, and again when the member begins to stop."""

    def __init__(self, health: HealthApi, call: Call) -> None:
        self._health = health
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
        status = _Response.SERVICE_UNKNOWN if request.service else self._health.status
        if not request.service:
            self._health.watchers.add(self._call)
        self._call.write(_Response(status=status).SerializeToString())

    def on_end(self) -> None:
        """The client sends no more; the stream stays open."""

    def on_close(self, error: int, /) -> None:
        self._health.watchers.discard(self._call)

    def on_drain(self) -> None:
        """Nothing to do: at most two small messages are sent."""
