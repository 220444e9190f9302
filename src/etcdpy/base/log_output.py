"""Forwards to `etcdkit.base.log.output`."""

from etcdkit.base.log.output import *  # noqa: F403
from etcdpy import _warn_moved

_warn_moved(__name__, "etcdkit.base.log.output")
