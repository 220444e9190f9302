"""Forwards to `etcdkit.client.rpc.request`, which builds the arguments of transactions and watches."""

from etcdkit.client.rpc.request import *  # noqa: F403
from etcdpy import _warn_moved

_warn_moved(__name__, "etcdkit.client.rpc.request")
