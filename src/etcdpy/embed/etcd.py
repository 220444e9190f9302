"""Forwards to `etcdkit.embed.etcd`."""

from etcdkit.embed.etcd import *  # noqa: F403
from etcdpy import _warn_moved

_warn_moved(__name__, "etcdkit.embed.etcd")
