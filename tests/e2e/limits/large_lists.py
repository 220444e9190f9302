"""A request for a large list, over gRPC and the gateway."""

from etcdkit.pb import rpc_pb2 as pb

MIB = 1 << 20

LIST = pb.RangeRequest(key=b"k", range_end=b"l").SerializeToString()
LIST_JSON = b'{"key":"aw==","range_end":"bA=="}'


def post(path, body, length=0):
    return b"POST %s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%s" % (path, length or len(body), body)
