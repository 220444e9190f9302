"""A stand-in that tells which kind of request was applied last."""

from etcdkit.state.request import proposal as kinds


class Last:
    applied_kind = kinds.PUT
    applied_method = ""
