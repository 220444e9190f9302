"""What the audit log says of a v3 call that has failed."""

from typing import Final

from etcdkit.api.traffic.audit import text_field
from etcdkit.api.traffic.visit import DENIED, FAILED, LIMITED, UNCERTAIN
from etcdkit.api.v3.interceptors.auth import UNTRANSLATED
from etcdkit.base import errors

# By text: locks and elections change the codes.
_RESULTS: Final[dict[str, str]] = {
    **dict.fromkeys([*UNTRANSLATED.values()], DENIED),
    errors.PermissionDenied.text: DENIED,
    errors.UserEmpty.text: DENIED,
    errors.InvalidAuthToken.text: DENIED,
    errors.AuthFailed.text: DENIED,
    errors.AuthOldRevision.text: DENIED,
    errors.RequestTooManyRequests.text: LIMITED,
    errors.Stopped.text: UNCERTAIN,
}
_UNCERTAIN_CODES: Final = (errors.CANCELED, errors.DEADLINE_EXCEEDED, errors.INTERNAL)
# Other texts are put together at run time, perhaps from parts of the request.
_FIXED_TEXTS: Final = frozenset([*_RESULTS, *[kind.text for kind in errors.classes_with_text()]])


def find_result(code: int, text: str) -> str:
    if text.startswith("grpc: error unmarshalling"):
        return FAILED
    if code in _UNCERTAIN_CODES or text.startswith(errors.Timeout.text):
        return UNCERTAIN
    return _RESULTS.get(text, FAILED)


def show_error(code: int, text: str) -> str:
    """Return the field `error`: the text if it is one of etcd's fixed ones, else only the name of the code."""
    return text_field("error", (text if text in _FIXED_TEXTS else errors.CODE_NAMES.get(code, str(code))).encode())
