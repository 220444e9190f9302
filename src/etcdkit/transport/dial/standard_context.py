"""An SSL context that trusts only the CAs that are loaded into it, also in a program that has patched `ssl`.

truststore replaces `ssl.SSLContext` with a wrapper that adds the system's CAs, so that class is skipped. The classes of
eventlet and gevent are kept: they change only how a socket waits.
"""

import _ssl
import ssl
from typing import TYPE_CHECKING, Any


def is_from_truststore(context_class: type) -> bool:
    return "truststore" in context_class.__module__.split(".")  # pip has a copy in its own package


if TYPE_CHECKING:
    _Base = ssl.SSLContext
else:
    _Base = next(each for each in ssl.SSLContext.__mro__ if not is_from_truststore(each))


def _setting(name: str) -> Any:
    """Python's own setters look up `ssl.SSLContext` by name, and recurse without end once it has been replaced."""
    return property(getattr(_Base, name).fget, getattr(_ssl._SSLContext, name).__set__)


class StandardContext(_Base):
    """See the top of the file."""

    maximum_version = _setting("maximum_version")
    minimum_version = _setting("minimum_version")
    options = _setting("options")
    verify_flags = _setting("verify_flags")
    verify_mode = _setting("verify_mode")
