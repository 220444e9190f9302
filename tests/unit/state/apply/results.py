"""Makes a put, and reads the error of a result."""

from typing import Any

from etcdkit.base.errors import EtcdError
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.state.apply.applier import Result


def put(key: bytes = b"a", **fields: Any) -> PutRequest:
    return PutRequest(key=key, value=b"v", **fields)


def error_of(result: Result) -> type:
    assert isinstance(result, EtcdError), result
    return type(result)
