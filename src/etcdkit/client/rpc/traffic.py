"""The method of our own Traffic service. It is apart from `method`, so that other clients do not load its messages."""

from typing import Final

from etcdkit.client.rpc.method import method_of
from etcdkit.pb import traffic_pb2

TRAFFIC_TOP: Final = method_of("Traffic/Top", traffic_pb2.TopResponse)
# What the code UNIMPLEMENTED means for this method.
NO_TOP_TEXT: Final = "it does not count its load by client: upstream etcd, proxies and older etcdkit releases do not"
