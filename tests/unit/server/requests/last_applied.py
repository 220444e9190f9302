"""A stand-in that tells which kind of request was applied last."""

from __future__ import annotations

from etcdkit.state.request import proposal as kinds


class Last:
    applied_kind = kinds.PUT
    applied_method = ""
