"""The paths of the JSON gateway and their RPCs, as in etcd's rpc.proto. All are POST."""

from dataclasses import dataclass
from typing import Final

from etcdkit.api.gateway.schema import MessageSchema, schema_of
from etcdkit.api.ops.middleware import BETA_PREFIX, PREFIX
from etcdkit.pb.rpc_table import RPC_BY_PATH, RpcSpec


@dataclass(frozen=True, slots=True, kw_only=True)
class Rpc:
    """One method, with the message types that the gateway needs."""

    path: bytes
    request: MessageSchema
    response: MessageSchema
    takes_stream: bool
    gives_stream: bool


def find_rpc(path: str) -> Rpc | None:
    """Return the method for a request's path, or None."""
    if path.startswith(BETA_PREFIX):
        path = PREFIX + path[len(BETA_PREFIX) :]
    return RPCS.get(path)


def _rpc_of(spec: RpcSpec) -> Rpc:
    method = spec.get_descriptor()
    return Rpc(
        path=spec.path,
        request=schema_of(method.input_type),
        response=schema_of(method.output_type),
        takes_stream=method.client_streaming,
        gives_stream=method.server_streaming,
    )


RPCS: Final = frozendict(
    {PREFIX + path: _rpc_of(spec) for spec in RPC_BY_PATH.values() for path in spec.gateway.split()}
)
