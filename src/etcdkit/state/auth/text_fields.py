"""Keeps text that is not UTF-8 out of the entries about users and roles.

etcd 3.7 refuses such a request. If it finds one in the log, it exits, and does so again at each start.
"""

from typing import Any, Final

from etcdkit.base.errors import INTERNAL, EtcdError
from etcdkit.state.auth.records import AuthRecords

# Strings for upstream, and bytes here. `password` is one, too, but never enters the log.
_TEXT_FIELDS: Final = ("name", "user", "role", "hashedPassword")


def check_text_fields(request: Any, records: AuthRecords) -> None:
    """Raise EtcdError if a text is not UTF-8. An existing user's or role's name passes: it must keep working."""
    for field in _TEXT_FIELDS:
        text = getattr(request, field, b"")
        try:
            text.decode()
        except UnicodeDecodeError:
            if records.find_user(text) is None and records.find_role(text) is None:
                raise EtcdError(
                    "grpc: error unmarshalling request: string field contains invalid UTF-8", INTERNAL
                ) from None
