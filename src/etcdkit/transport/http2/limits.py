"""The limits of an HTTP/2 connection, for both implementations. `transport/flow` has those of the memory budget."""

from typing import Final

# ---- defaults of an endpoint

# etcd's --max-request-bytes, and 512 KiB of overhead.
MESSAGE_BYTES_MAX: Final = 1_572_864 + 524_288
# A thousand half-sent uploads hold 32 MiB.
STREAM_WINDOW_BYTES: Final = 32768
# It is never in the way, because it is returned at once.
CONNECTION_WINDOW_BYTES: Final = 1 << 20
# Open streams, about 1 KiB each; and as many handlers of closed ones.
STREAMS_MAX: Final = 16384
# Decoded, with 32 bytes added for each field, as RFC 9113 counts.
HEADER_LIST_BYTES_MAX: Final = 65536
# A writer waits above the high mark of unsent bytes, until they are down to the low mark.
HIGH_MARK_BYTES: Final = 65536
LOW_MARK_BYTES: Final = 16384

# ---- misbehaving peers

# Protocol violations ("glitches"), as a burst and per second.
GLITCH_BURST: Final = 500.0
GLITCH_RATE: Final = 50.0
# Resets of unanswered calls, as a burst and per second. During an outage a client may cancel all 16,384 open calls and
# their successors, and again at each timeout. A flood is a hundred times faster; the work that it starts has its own
# limits.
RESET_BURST: Final = 32768
RESET_RATE: Final = 4096
# grpc-go: pings allowed in excess of the policy before the connection is ended.
PING_STRIKES_MAX: Final = 2
# grpc-go: without open streams, pings must be this far apart.
IDLE_PING_INTERVAL: Final = 2 * 3600.0
# The cost of a message that cannot be decompressed, in glitches: it may have taken milliseconds.
BAD_COMPRESSION_COST: Final = 25.0
# WINDOW_UPDATE frames accepted without any progress, and additional ones per DATA frame sent (Envoy: 10) and per call:
# grpcio opens the window of each call before there is a response.
WINDOW_UPDATES_FREE: Final = 1000
WINDOW_UPDATES_PER_DATA: Final = 10
WINDOW_UPDATES_PER_CALL: Final = 4
# CONTINUATION frames of one header block, and entries of one SETTINGS frame.
CONTINUATIONS_MAX: Final = 16
SETTINGS_MAX: Final = 32
# While the transport is paused: reading stops when this many control frames wait (grpc-go: 100), and the connection is
# closed if that lasts so long.
UNSENT_FRAMES_MAX: Final = 1000
BLOCKED_SECONDS_MAX: Final = 60

# ---- time

# How long the calls of one connection may be dispatched before other connections get their turn.
TURN_SECONDS_MAX: Final = 0.002
SHORT_TURN_SECONDS_MAX: Final = 0.00025
OFFENCES_FORGIVEN: Final = 10
# A read of this size has filled its buffer: the loop would then read this socket up to 32 times before it serves
# others.
FULL_READ_BYTES: Final = 128 * 1024
# After so many bytes for one connection the others get their turn: a fast reader could take tens of megabytes at once.
SENT_BYTES_MAX: Final = 256 * 1024
# The limit of unsent bytes in a socket: a watch event would have to wait behind them. Without this they are megabytes.
SOCKET_UNSENT_BYTES: Final = 65536
# Precision of deadlines: there is one timer per endpoint, and none per call.
TICK_SECONDS: Final = 0.05

# ---- memory

# Enough for a keep-alive or a get.
NARROW_WINDOW_BYTES: Final = 512
# A client is prompt if a message that is larger than the buffers on its way took no longer than this.
TIMED_BYTES_MIN: Final = 512 * 1024
PROMPT_SECONDS_MAX: Final = 1.0
# A piece of this size is counted once, however many streams send it.
SHARED_BYTES_MIN: Final = 32768
# A method counts its calls by the client's version. etcd has had seven.
CLIENT_VERSIONS_MAX: Final = 32
VERSION_BYTES_MAX: Final = 32
