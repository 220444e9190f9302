"""The refusal of a v2 request without permission. It is not in `access`: a compiled error would lose its `text`."""

from etcdkit.api.v2.exchange import UNAUTHORIZED_TEXT
from etcdkit.base.errors import EtcdError


class Unauthorized(EtcdError):
    """The client gets the status 401."""

    text = UNAUTHORIZED_TEXT
