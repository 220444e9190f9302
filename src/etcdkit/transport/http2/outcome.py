"""Why a call ended without a regular response. The binding has the same numbers."""

from typing import Final

# A stream's `refusal`: why its request or its response was not accepted.
UNKNOWN_METHOD: Final = 1
NO_MESSAGE: Final = 2
TRUNCATED: Final = 3
TOO_LARGE: Final = 4
BAD_FLAG: Final = 5
NO_ENCODING: Final = 6
BAD_ENCODING: Final = 7
EXPIRED: Final = 8
# A stream's `error` if the connection was lost during the call. Its other values are the error codes of RFC 9113.
CONNECTION_LOST: Final = 0xFF
