"""Forwards to `etcdkit.embed.settings.config`."""

from etcdkit.embed.settings.config import *  # noqa: F403
from etcdpy import _warn_moved

_warn_moved(__name__, "etcdkit.embed.settings.config")
