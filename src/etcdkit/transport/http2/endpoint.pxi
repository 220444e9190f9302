# Methods with their counters, and the state that all connections of one server or client share.


cdef bytes CLIENT_VERSION_HEADER = b"client-api-version"
cdef bytes OTHER_VERSION = b"other"


cdef class Method:
    """A method's handler, and the counters that all kinds of methods have."""

    @property
    def handled(self):
        """Calls ended, by gRPC code (17 stands for numbers gRPC does not know)."""
        return {code: self.codes[code] for code in range(18) if self.codes[code]}

    def __cinit__(self):
        self.client_versions = {}

    def count_ended(self, int code):
        """Count the end of a call that did not come over a socket."""
        self.codes[code if 0 <= code < 17 else 17] += 1

    cdef begin(self, Stream call):
        """Count the start of a call."""
        cdef object version = None
        if call.header_list is not None:
            version = call.metadata(CLIENT_VERSION_HEADER)
        self.count_begun(version)
        if self.observe is not None:
            call.begun_at = perf_counter()

    cpdef count_begun(self, version):
        """Count a call by its client's version. Clients choose that text, so only a limited number of versions is kept."""
        self.started += 1
        if version in self.client_versions:
            self.client_versions[version] += 1
        elif len(self.client_versions) < CLIENT_VERSIONS_MAX and (version is None or len(version) <= VERSION_BYTES_MAX):
            self.client_versions[version] = 1
        else:
            self.client_versions[OTHER_VERSION] = self.client_versions.get(OTHER_VERSION, 0) + 1


cdef class UnaryMethod(Method):
    """One request message, one answer. `handle(call)` answers now or later with respond() or fail()."""

    def __init__(self, handle, *, bint is_urgent=False):
        self.handler = handle
        self.is_urgent = is_urgent


cdef class StreamMethod(Method):
    """Messages in both directions. `open(call)` returns the StreamHandler."""

    def __init__(self, open, *, bint may_stall=False):
        self.handler = open
        self.may_stall = may_stall
        self.streaming = True


cdef class Endpoint:
    """Limits, methods, deadlines, and the list of connections with something to send.

        `loop` may be None (sans-IO use, blocking sockets): then the owner must call flush() and expire().
    """

    def __init__(self, loop, *, bint server, dict methods=None, hooks=None, budget=None, base_headers=(),
                 size_t message_bytes_max=limits.MESSAGE_BYTES_MAX,
                 int32_t stream_window_bytes=limits.STREAM_WINDOW_BYTES,
                 int32_t connection_window_bytes=limits.CONNECTION_WINDOW_BYTES,
                 uint32_t streams_max=limits.STREAMS_MAX,
                 uint32_t streams_announced=4294967295,       # a lower limit of open streams
                 size_t header_list_bytes_max=limits.HEADER_LIST_BYTES_MAX,
                 double ping_interval_min=5.0, bint ping_without_stream=False,
                 size_t high_mark_bytes=limits.HIGH_MARK_BYTES, size_t low_mark_bytes=limits.LOW_MARK_BYTES):
        assert low_mark_bytes < high_mark_bytes
        assert stream_window_bytes >= 1024 and connection_window_bytes >= 65535
        self.loop = loop
        self.hooks = hooks
        self.budget = budget
        self.server = server
        self.methods = {} if methods is None else methods
        self.base_headers = list(base_headers)
        self.message_bytes_max = message_bytes_max
        self.stream_window_bytes = stream_window_bytes
        self.connection_window_bytes = connection_window_bytes
        self.streams_max = streams_max
        self.streams_announced = min(streams_max, streams_announced)
        self.header_list_bytes_max = header_list_bytes_max
        self.ping_interval_min = ping_interval_min
        self.ping_without_stream = ping_without_stream
        self.high_mark_bytes = high_mark_bytes
        self.low_mark_bytes = low_mark_bytes
        self.linger = Linger()
        self.live = set()
        self.dirty = []

    def sessions(self):
        """The connections that are open now."""
        return list(self.live)

    cpdef cork(self):
        """Suppress the scheduled flush: the caller will certainly call flush() in this turn."""
        self.flush_scheduled = True

    cpdef flush(self):
        """Send the queued data of all connections now instead of at the end of the loop's turn."""
        cdef Session session
        cdef list dirty
        cdef int count = 0
        self.flush_scheduled = False
        while self.dirty:
            dirty = self.dirty
            self.dirty = []
            for session in dirty:
                session.dirty = False
                session.flush()
                count += 1
        if count == 1 and self.server and session.fd >= 0 and self.linger.is_worth_it():
            # Other work of this turn comes first.
            self.linger.fd = session.fd
            self.loop.call_soon(self.linger.wait)

    # ---- deadlines: an unordered list, checked every TICK_SECONDS while it is not empty

    cdef void watch_deadline(self, Stream call):
        if call.watched:
            return
        call.watched = True
        call.previous_deadline = NULL
        call.next_deadline = self.first_deadline
        if self.first_deadline != NULL:
            (<Stream>self.first_deadline).previous_deadline = <PyObject *>call
        self.first_deadline = <PyObject *>call
        if not self.tick_armed:
            self.arm_tick()

    cdef void forget_deadline(self, Stream call):
        if not call.watched:
            return
        call.watched = False
        if call.next_deadline != NULL:
            (<Stream>call.next_deadline).previous_deadline = call.previous_deadline
        if call.previous_deadline != NULL:
            (<Stream>call.previous_deadline).next_deadline = call.next_deadline
        else:
            self.first_deadline = call.next_deadline
        call.next_deadline = NULL
        call.previous_deadline = NULL

    cdef void arm_tick(self):
        if self.loop is not None:
            self.tick_armed = True
            self.loop.call_later(TICK_SECONDS, self.tick)

    def tick(self):
        """Timer callback: end the calls whose deadline has passed."""
        self.tick_armed = False
        self.expire(monotonic())
        if self.first_deadline != NULL:
            self.arm_tick()

    cpdef expire(self, double now):
        """End every call whose deadline is not after `now`; return how many."""
        cdef PyObject *at = self.first_deadline
        cdef Stream call
        cdef list late = []
        while at != NULL:
            call = <Stream>at
            at = call.next_deadline
            if call.deadline_at <= now:
                late.append(call)
        for call in late:
            call.end_late()
        return len(late)

    def sweep(self, double now, *, double preface_seconds, double headers_seconds, double keepalive_seconds,
              double keepalive_timeout_seconds):
        """Drop connections that exceeded a time limit, ping silent ones; return how many were dropped."""
        cdef Session session
        cdef long dropped = 0
        for session in list(self.live):
            if session.keepalive == KEEPALIVE_HEARD:  # the clock is read here, not for each frame
                become(&session.keepalive, KEEPALIVE_SILENT)
                session.last_read = now
            if not session.settings_received and now - session.made_at > preface_seconds:
                session.abort("no preface and SETTINGS in time")
            elif session.in_headers and now - session.headers_at > headers_seconds:
                session.abort("a header block was not ended in time")
            elif session.is_clogged and now - session.last_read > BLOCKED_SECONDS_MAX:
                session.abort("the peer sends, but does not read")
            elif session.closing_at and now - session.closing_at > headers_seconds:
                session.abort("the peer does not let the connection end")
            elif session.keepalive == KEEPALIVE_PINGED and now - session.ping_sent_at > keepalive_timeout_seconds:
                session.abort("no answer to a keepalive ping")
            else:
                if session.keepalive == KEEPALIVE_SILENT and keepalive_seconds and now - session.last_read > keepalive_seconds:
                    become(&session.keepalive, KEEPALIVE_PINGED)
                    session.ping_sent_at = now
                    session.ping()
                continue
            dropped += 1
        return dropped
