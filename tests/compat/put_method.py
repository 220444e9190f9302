"""A put as its gRPC method and bytes, for tests that send it without a client."""

from typing import Final

from etcdkit.pb import rpc_pb2 as pb

PUT: Final = ("KV/Put", pb.PutRequest(key=b"a", value=b"v").SerializeToString())
