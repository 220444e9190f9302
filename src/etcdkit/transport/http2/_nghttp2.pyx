# cython: language_level=3, boundscheck=False, wraparound=False, initializedcheck=False
"""HTTP/2 sessions with gRPC's message framing, server and client side, over libnghttp2. Compiled by Cython.

    data_received > nghttp2 > C callbacks collect > dispatch to Python > answers queue in the streams > flush > one write

Rules
  * Python handlers run only from `dispatch`, never from within nghttp2 (its functions must not be re-entered from its
    callbacks). The callbacks note what happened in `Stream.events`; a stream stands in `Session.events` once.
  * All events of one `data_received` are dispatched together; all answers of one loop turn leave in one write per
    connection (`Endpoint.flush`, scheduled by the first answer, or called by the code that has completed the batch).
  * No frames are taken from nghttp2 while the asyncio transport is paused: its queue stays empty and back-pressure reaches
    `write()`: transport paused or window closed > read callback not called > `queued_bytes` above the mark > False.
  * A call and a connection change their states only through `become`, which checks the table in `states.py`.
  * No peer can make this process use unlimited memory: see the memory budget below, and Endpoint's limits.

A server charges its memory to a budget (`transport/flow`). It keeps reading, and returns the connection window at once, so
that no call blocks another.
  calls     A stream window is 32 KiB. What arrives within it is counted, and so is each unary call. While a connection holds
            too much of that, its stream windows are narrow, so the rest of its data waits at the client.
  uploads   A message claims its size once it has filled half a window, and gets a window for the rest with the grant.
  output    Queued messages are counted until they are sent. Handlers claim room before they build a large one.
As a last resort, a call that cannot wait is reset (`Stream.shed`).

Time is limited, too: one read is parsed for PARSE_SECONDS_MAX, and its calls are dispatched for TURN_SECONDS_MAX; the rest
waits for the loop's next turn, and nothing more is read from that connection until then.

Protocol violations ("glitches"), resets and pings are reported to `conduct.py`, which decides when the connection ends.

It holds no etcd logic: texts and codes of refused calls are decided by `hooks` (see `grpc/server.py`).
"""

import collections
from time import perf_counter

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.stdint cimport int32_t, int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp, memcpy, memset

from etcdkit.transport.http2.nghttp2 cimport *

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.transport.flow import sizes
from etcdkit.transport.gil import yield_to_threads
from etcdkit.transport.http2 import limits, states
from etcdkit.transport.http2.conduct import NEVER, Conduct, goaway_debug
from etcdkit.transport.http2.texts import peer_name, percent_encode

cdef extern from "Python.h":
    int _PyBytes_Resize(PyObject **, Py_ssize_t) except -1
    PyObject *PyBytes_New "PyBytes_FromStringAndSize"(const char *, Py_ssize_t) except NULL
    char *bytes_data "PyBytes_AS_STRING"(PyObject *)
    void Py_XDECREF(PyObject *)
    ctypedef struct PyDictObject:
        pass
    PyObject *PyDict_GetItem(object, object)

cdef extern from "time.h" nogil:
    """
    /* The clock of time.monotonic(). On macOS, CLOCK_MONOTONIC is another one, which also counts sleep. */
    #ifdef __APPLE__
    #define PYTHON_CLOCK CLOCK_UPTIME_RAW
    #else
    #define PYTHON_CLOCK CLOCK_MONOTONIC
    #endif
    """
    int PYTHON_CLOCK
    struct timespec:
        long tv_sec
        long tv_nsec
    int clock_gettime(int, timespec *)

cdef extern from "<poll.h>" nogil:
    struct pollfd:
        int fd
        short events
        short revents
    int poll(pollfd *, unsigned long, int)
    short POLLIN

cdef extern from "<sched.h>" nogil:
    int sched_yield()

cdef extern from "<sys/socket.h>" nogil:
    int setsockopt(int, int, int, const void *, unsigned int)

cdef extern from "<netinet/in.h>" nogil:
    int IPPROTO_TCP

cdef extern from "<netinet/tcp.h>" nogil:
    int TCP_NOTSENT_LOWAT

cdef enum:
    # RFC 9113 frame types
    DATA = 0
    HEADERS = 1
    PRIORITY = 2
    RST_STREAM = 3
    SETTINGS = 4
    PING = 6
    GOAWAY = 7
    WINDOW_UPDATE = 8
    CONTINUATION = 9
    PRIORITY_UPDATE = 16
    FLAG_END_STREAM = 1
    FLAG_ACK = 1
    # RFC 9113 error codes
    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    INTERNAL_ERROR = 2
    REFUSED_STREAM = 7
    CANCEL = 8
    ENHANCE_YOUR_CALM = 11
    # nghttp2's own
    HCAT_REQUEST = 0
    HCAT_RESPONSE = 1
    DATA_FLAG_EOF = 1
    DATA_FLAG_NO_END_STREAM = 2
    NV_NO_COPY_NAME = 2
    NV_NO_COPY_VALUE = 4
    NV_NO_COPY = 6
    ERR_DEFERRED = -508
    ERR_CANCEL = -535
    ERR_TEMPORAL_CALLBACK_FAILURE = -521
    ERR_CALLBACK_FAILURE = -902
    SETTINGS_ENABLE_PUSH = 2
    SETTINGS_MAX_CONCURRENT_STREAMS = 3
    SETTINGS_INITIAL_WINDOW_SIZE = 4
    SETTINGS_MAX_HEADER_LIST_SIZE = 6
    # Stream.events
    EVENT_REQUEST = 1
    EVENT_OPEN = 2
    EVENT_MESSAGES = 4
    EVENT_DRAIN = 8
    EVENT_REFUSED = 16
    EVENT_CLOSE = 32
    # RFC 9113: the initial window of a stream, before any SETTINGS
    DEFAULT_WINDOW_BYTES = 65535
    # How much one flush collects before it writes. One more frame may be added; the buffer is on the C stack.
    WRITE_BYTES = 65536
    WRITE_ROOM = 65536 + 32768

# Why a call is refused before its handler sees it (Stream.refusal).
NOT_REFUSED = 0
UNKNOWN_METHOD = 1
NO_MESSAGE = 2
TRUNCATED = 3
TOO_LARGE = 4
BAD_FLAG = 5
NO_ENCODING = 6
BAD_ENCODING = 7
EXPIRED = 8

cdef enum:
    C_UNKNOWN_METHOD = 1
    C_NO_MESSAGE = 2
    C_TRUNCATED = 3
    C_TOO_LARGE = 4
    C_BAD_FLAG = 5
    C_NO_ENCODING = 6
    C_BAD_ENCODING = 7
    C_EXPIRED = 8

# The limits that both implementations share, as C values.
cdef size_t CALL_BYTES = sizes.CALL_BYTES
cdef size_t REQUEST_COPIES = sizes.REQUEST_COPIES
cdef size_t RESPONSE_BYTES_MAX = sizes.RESPONSE_BYTES_MAX
cdef size_t PROGRESS_BYTES = sizes.PROGRESS_BYTES
cdef size_t TIMED_BYTES_MIN = limits.TIMED_BYTES_MIN
cdef double PROMPT_SECONDS_MAX = limits.PROMPT_SECONDS_MAX
cdef int32_t NARROW_WINDOW_BYTES = limits.NARROW_WINDOW_BYTES
cdef double TURN_SECONDS_MAX = limits.TURN_SECONDS_MAX
cdef double SHORT_TURN_SECONDS_MAX = limits.SHORT_TURN_SECONDS_MAX
cdef Py_ssize_t FULL_READ_BYTES = limits.FULL_READ_BYTES
cdef double BAD_COMPRESSION_COST = limits.BAD_COMPRESSION_COST
cdef double TICK_SECONDS = limits.TICK_SECONDS
cdef long WINDOW_UPDATES_FREE = limits.WINDOW_UPDATES_FREE
cdef long WINDOW_UPDATES_PER_DATA = limits.WINDOW_UPDATES_PER_DATA
cdef long WINDOW_UPDATES_PER_CALL = limits.WINDOW_UPDATES_PER_CALL
cdef size_t UNSENT_FRAMES_MAX = limits.UNSENT_FRAMES_MAX
cdef double BLOCKED_SECONDS_MAX = limits.BLOCKED_SECONDS_MAX
cdef size_t SENT_BYTES_MAX = limits.SENT_BYTES_MAX
cdef int SOCKET_UNSENT_BYTES = limits.SOCKET_UNSENT_BYTES
cdef int CLIENT_VERSIONS_MAX = limits.CLIENT_VERSIONS_MAX
cdef int VERSION_BYTES_MAX = limits.VERSION_BYTES_MAX
cdef size_t SHARED_BYTES_MIN = limits.SHARED_BYTES_MIN

# The largest DATA frame that we accept.
cdef int32_t FRAME_BYTES_MAX = 16384
# More than a connection has stream ids.
cdef uint64_t UNLIMITED = 4_000_000_000
# As TURN_SECONDS_MAX, for parsing. It takes about a microsecond per call, so this yields as many calls as a turn can dispatch.
cdef double PARSE_SECONDS_MAX = 0.00025
cdef Py_ssize_t PARSED_PIECE_BYTES = 16384
# Calls of a lost connection that are freed in one turn.
cdef Py_ssize_t FREED_AT_ONCE_MAX = 1024
# Header fields that a connection remembers from one call to the next: the default size of HPACK's table.
cdef size_t KEPT_FIELDS_BYTES_MAX = 4096


cpdef double monotonic() noexcept nogil:
    """Return `time.monotonic()`, also without the GIL."""
    cdef timespec now
    clock_gettime(PYTHON_CLOCK, &now)
    return now.tv_sec + now.tv_nsec * 1e-9


include "states.pxi"
include "linger.pxi"
include "meter.pxi"
include "endpoint.pxi"
include "stream.pxi"
include "input.pxi"
include "output.pxi"
include "budget.pxi"
include "session.pxi"
include "dispatch.pxi"
include "conduct.pxi"
include "fields.pxi"
include "callbacks.pxi"
