"""Forwards to `etcdkit.base.errors`."""

from etcdkit.base.errors import *  # noqa: F403
from etcdpy import _warn_moved

_warn_moved(__name__, "etcdkit.base.errors")
