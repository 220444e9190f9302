"""Forwards to `etcdkit.base.log_output`."""

from etcdkit.base.log_output import *  # noqa: F403
from etcdpy import _warn_moved

_warn_moved(__name__, "etcdkit.base.log_output")
