"""What calls cost. The HTTP/2 binding reads these, too, and clients load it without the rest of this package."""

from typing import Final

# The memory of a call besides its messages. A response of up to this size never waits.
CALL_BYTES: Final = 2048
# A request is in memory as it was received, parsed, and encoded for the log.
REQUEST_COPIES: Final = 3
# An upload makes progress in steps of this size, so a few bytes now and then do not keep its grant.
PROGRESS_BYTES: Final = 16 * 1024
# More than any single value has by default.
RESPONSE_BYTES_MAX: Final = 2 << 20
