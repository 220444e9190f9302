# One connection: an asyncio protocol whose state machine is nghttp2. `dispatch.pxi` runs the handlers of its calls.


cdef class Session:
    """A connection of a server or a client. Without a loop, any object with write() and close() can be its transport."""

    def __init__(self, Endpoint endpoint):
        self.endpoint = endpoint
        self.life, self.turn, self.keepalive = LIFE_NEW, TURN_IDLE, KEEPALIVE_SILENT
        self.events = []
        self.calls = self.responses = self.lists = self.streams = UNCOUNTED
        self.peer = ""
        self.fd = -1
        self.certificate_name = False
        self.writable = True
        self.stream_window_bytes = endpoint.stream_window_bytes
        self.made_at = monotonic()
        self.last_read = self.made_at
        self.free_ping_at = NEVER
        self.conduct = Conduct(
            ping_interval_min=endpoint.ping_interval_min, ping_without_stream=endpoint.ping_without_stream
        )

    def __dealloc__(self):
        if self.h2 != NULL:
            nghttp2_session_del(self.h2)

    @property
    def alive(self):
        """Connected, and not being closed."""
        return is_alive(self)

    @property
    def draining(self):
        """It accepts no new calls: a GOAWAY was sent or received, or it has ended."""
        return self.life != LIFE_NEW and not accepts_calls(self)

    def peer_common_name(self):
        """Return the common name of the other side's verified certificate as bytes, or None."""
        if self.certificate_name is False:
            found = self.transport.get_extra_info("common_name") if self.transport is not None else None
            self.certificate_name = None if found is None else found.encode()
        return self.certificate_name

    # ---- asyncio protocol

    def connection_made(self, transport):
        cdef Endpoint endpoint = self.endpoint
        self.transport = transport
        self.peer = peer_name(transport)
        self.fd = socket_fd(transport)
        if endpoint.server:
            nghttp2_session_server_new2(&self.h2, CALLBACKS, <void *>self, SERVER_OPTION)
            # Unix sockets do not support it, and do not need it: they buffer little.
            setsockopt(self.fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &SOCKET_UNSENT_BYTES, sizeof(SOCKET_UNSENT_BYTES))
        else:
            nghttp2_session_client_new2(&self.h2, CALLBACKS, <void *>self, CLIENT_OPTION)
        if self.h2 == NULL:
            raise MemoryError
        become(&self.life, LIFE_SERVING)
        if endpoint.budget is not None:
            open_accounts(self)
        self.submit_settings()
        endpoint.live.add(self)
        endpoint.connections += 1
        self.flush()

    def submit_settings(self):
        """Send the connection's first frame; a server then enlarges the connection window."""
        cdef nghttp2_settings_entry entries[3]
        cdef Endpoint endpoint = self.endpoint
        if endpoint.server:
            entries[0].settings_id = SETTINGS_MAX_CONCURRENT_STREAMS
            entries[0].value = endpoint.streams_announced
        else:
            entries[0].settings_id = SETTINGS_ENABLE_PUSH
            entries[0].value = 0
        entries[1].settings_id = SETTINGS_INITIAL_WINDOW_SIZE
        entries[1].value = endpoint.stream_window_bytes
        entries[2].settings_id = SETTINGS_MAX_HEADER_LIST_SIZE
        entries[2].value = endpoint.header_list_bytes_max
        nghttp2_submit_settings(self.h2, 0, entries, 3)
        nghttp2_session_set_local_window_size(self.h2, 0, 0, endpoint.connection_window_bytes)

    def data_received(self, bytes data):
        cdef bint was_dirty
        if not is_alive(self):
            return
        if self.rest is not None:
            self.rest += data  # reading was resumed meanwhile
            return
        become(&self.keepalive, KEEPALIVE_HEARD)
        # Answers made from here on leave with the flush below: no other one needs to be scheduled.
        was_dirty = self.dirty
        self.dirty = True
        self.parse(data)
        if self.owed_glitches:
            report_glitches(self)
        if self.life == LIFE_TERMINATING:
            self.drop_uploads()
        self.is_crowded = self.calls.is_crowded()
        if self.is_crowded or self.stream_window_bytes == NARROW_WINDOW_BYTES:
            adjust_stream_windows(self)
        if self.in_headers and not self.headers_at:
            self.headers_at = monotonic()
        if self.events:
            dispatch(self)
        self.dirty = was_dirty
        self.flush()
        if not self.writable:
            if self.life in (LIFE_TERMINATING, LIFE_STOPPED):
                # The GOAWAY will not reach a client that does not read.
                self.abort(self.last_error or "terminated")
            self.maybe_pause_reading()
        if PyBytes_GET_SIZE(data) >= FULL_READ_BYTES and self.endpoint.server and self.endpoint.loop is not None:
            end_turn(self)

    cdef parse(self, bytes data):
        """Give `data` to nghttp2; on a server only as much as may be parsed in one turn."""
        cdef ssize_t taken
        cdef Py_ssize_t at = 0, piece, size = PyBytes_GET_SIZE(data)
        cdef bint in_pieces = self.endpoint.server and self.endpoint.loop is not None and size > PARSED_PIECE_BYTES
        cdef double until = monotonic() + PARSE_SECONDS_MAX if in_pieces else 0
        while at < size and is_alive(self):
            piece = min(size - at, <Py_ssize_t>PARSED_PIECE_BYTES) if in_pieces else size
            taken = nghttp2_session_mem_recv(self.h2, <uint8_t *>PyBytes_AS_STRING(data) + at, piece)
            if taken < 0:
                self.input_failed(<int>taken)
                return
            at += piece
            if in_pieces and at < size and is_alive(self) and monotonic() > until:
                self.rest = data[at:]
                end_turn(self)
                yield_to_threads()
                return

    def input_failed(self, int code):
        """nghttp2 cannot continue: send our own GOAWAY, since it queued none, and close."""
        self.last_error = nghttp2_strerror(code).decode()
        if code != ERR_BAD_CLIENT_MAGIC and self.writable:
            self.transport.write(GOAWAY_CALM)
        self.close()

    def eof_received(self):
        return False

    def connection_lost(self, exc):
        cdef Stream call
        cdef nghttp2_session *h2 = self.h2
        if h2 == NULL:
            return
        self.last_turn_seconds = turn_seconds(self)
        if self.life != LIFE_STOPPED:
            become(&self.life, LIFE_STOPPED)
        self.h2 = NULL
        self.fd = -1
        # nghttp2 does not report the open streams of a deleted session as closed: that is done here.
        nghttp2_session_del(h2)
        self.endpoint.live.discard(self)
        self.endpoint.connections -= 1
        self.lost_calls = []
        while self.first_open != NULL:
            call = <Stream>self.first_open
            self.lost_calls.append(call)
            call_closed(self, call, CONNECTION_LOST_ERROR)
        if self.accounts is not None:
            del self.endpoint.budget.stalls.connections[self]
        self.free_lost_calls()
        if self.turn == TURN_OVER:
            become(&self.turn, TURN_IDLE)
        self.rest = None
        dispatch(self)
        if self.endpoint.hooks is not None:
            self.endpoint.hooks.lost(self, exc)

    def free_lost_calls(self):
        """Free the calls of a lost connection over several turns: thousands of them take milliseconds."""
        if len(self.lost_calls) > FREED_AT_ONCE_MAX and may_go_on_later(self):
            del self.lost_calls[:FREED_AT_ONCE_MAX]
            self.endpoint.loop.call_soon(self.free_lost_calls)
        else:
            self.lost_calls = None

    def pause_writing(self):
        self.writable = False

    def resume_writing(self):
        self.writable = True
        if self.is_clogged:
            self.is_clogged = False
            if self.h2 != NULL and self.turn != TURN_OVER:
                self.transport.resume_reading()
        self.flush()

    cdef maybe_pause_reading(self):
        """Stop reading from a peer that sends but does not read, until it reads. Each open call may have two frames waiting."""
        if self.h2 == NULL or self.is_clogged:
            return
        if nghttp2_session_get_outbound_queue_size(self.h2) > UNSENT_FRAMES_MAX + 2 * self.open_streams:
            self.is_clogged = True
            if self.turn != TURN_OVER:
                self.transport.pause_reading()

    # ---- sending

    cdef void mark_dirty(self):
        """There may be data to send: make sure that a flush happens before the turn ends."""
        cdef Endpoint endpoint = self.endpoint
        if self.dirty:
            return
        self.dirty = True
        endpoint.dirty.append(self)
        if not endpoint.flush_scheduled and endpoint.loop is not None:
            endpoint.flush_scheduled = True
            endpoint.loop.call_soon(endpoint.flush)

    cpdef flush(self):
        """Write nghttp2's frames to the transport, while the transport accepts them."""
        cdef char room[WRITE_ROOM]
        cdef const uint8_t *frame
        cdef ssize_t size = 1
        cdef size_t have
        while size > 0 and self.h2 != NULL and self.writable and (self.life == LIFE_DRAINING or not self.flush_is_due):
            have = 0
            while have < WRITE_BYTES:
                size = 0 if self.life in (LIFE_TERMINATED, LIFE_STOPPED) else nghttp2_session_mem_send(self.h2, &frame)
                if size <= 0:
                    break
                if have + <size_t>size > WRITE_ROOM:
                    break
                memcpy(room + have, frame, size)
                have += size
            if size < 0:
                self.abort(nghttp2_strerror(<int>size).decode())
                return
            large = PyBytes_FromStringAndSize(<char *>frame, size) if have < WRITE_BYTES and size > 0 else None
            self.sent_bytes += have
            if have:
                self.transport.write(PyBytes_FromStringAndSize(room, have))
            if large is not None:
                self.transport.write(large)
            if self.sent_bytes >= SENT_BYTES_MAX and self.endpoint.loop is not None:
                self.flush_later()
        if self.events:
            dispatch(self)
        if self.h2 == NULL:
            return
        if self.life == LIFE_TERMINATED or not (nghttp2_session_want_read(self.h2) or nghttp2_session_want_write(self.h2)):
            self.close()

    cdef flush_later(self):
        """Send no more before the loop's next turn, however often flush() is called."""
        if not self.flush_is_due:
            self.flush_is_due = True
            self.endpoint.loop.call_soon(self.flush_rest)

    def flush_rest(self):
        self.flush_is_due = False
        self.sent_bytes = 0
        self.flush()

    def ping(self):
        """Send a PING; the answer shows that the peer is alive."""
        if self.h2 != NULL:
            nghttp2_submit_ping(self.h2, 0, NULL)
            self.mark_dirty()

    def announce_shutdown(self):
        """Send a first GOAWAY, once: the client starts no more calls, and those on their way are still accepted."""
        if self.life == LIFE_SERVING:
            become(&self.life, LIFE_ANNOUNCED)
            nghttp2_submit_shutdown_notice(self.h2)
            self.mark_dirty()

    def goaway(self, uint32_t error=0, bytes debug=b""):
        """Accept no new calls; calls in flight may finish."""
        if accepts_calls(self):
            become(&self.life, LIFE_DRAINING)
            nghttp2_submit_goaway(self.h2, 0, nghttp2_session_get_last_proc_stream_id(self.h2), error,
                                  <uint8_t *>PyBytes_AS_STRING(debug), PyBytes_GET_SIZE(debug))
            self.mark_dirty()

    cpdef close(self):
        """Send what is queued, then close the transport."""
        if self.life in (LIFE_NEW, LIFE_CLOSING, LIFE_STOPPED):
            return
        become(&self.life, LIFE_CLOSING if is_alive(self) else LIFE_STOPPED)
        self.closing_at = monotonic()
        self.drop_uploads()
        self.transport.close()

    cdef drop_uploads(self):
        """Free the incomplete messages now, because nothing more is read, and not when the peer closes."""
        cdef PyObject *at = self.first_open
        if not self.endpoint.server:
            return
        while at != NULL:
            drop_upload(<Stream>at)
            at = (<Stream>at).next_open

    cpdef abort(self, str reason):
        """Drop the connection now."""
        self.last_error = reason
        if self.life not in (LIFE_NEW, LIFE_STOPPED):
            become(&self.life, LIFE_STOPPED)
        if self.transport is not None:
            self.transport.abort()

    def open_calls(self):
        """Return the calls whose streams are open."""
        cdef PyObject *at = self.first_open
        cdef Stream call
        cdef list calls = []
        while at != NULL:
            call = <Stream>at
            at = call.next_open
            calls.append(call)
        return calls

    def end_calls(self, int code, str text):
        """End every open call with a status (when the server shuts down)."""
        cdef Stream call
        for call in self.open_calls():
            if call.plain:
                call.reset(CANCEL)
            elif not is_over(call) and call.path is not None:
                call.impose_end(code, text)

    # ---- the memory budget

    def find_holders(self, pool):
        """Implements `flow.stalls.HolderSource`."""
        return [(call, size) for call in self.open_calls() if (size := count_held(<Stream>call, pool))]

    # ---- streams

    cdef Stream new_stream(self, int32_t stream_id):
        cdef Stream stream = Stream.__new__(Stream)
        stream.session = self
        stream.id = stream_id
        stream.output = UNCOUNTED
        stream.stream_state, stream.input_state = STREAM_OPEN, INPUT_READING
        stream.output_state, stream.handler_state = OUTPUT_NONE, HANDLER_NONE
        return stream

    cdef void link(self, Stream stream):
        """Add the stream to the session's list, which holds one reference to each open stream."""
        Py_INCREF(stream)
        stream.previous_open = NULL
        stream.next_open = self.first_open
        if self.first_open != NULL:
            (<Stream>self.first_open).previous_open = <PyObject *>stream
        self.first_open = <PyObject *>stream
        self.open_streams += 1
        self.window_updates -= WINDOW_UPDATES_PER_CALL

    cdef void unlink(self, Stream stream):
        if stream.next_open != NULL:
            (<Stream>stream.next_open).previous_open = stream.previous_open
        if stream.previous_open != NULL:
            (<Stream>stream.previous_open).next_open = stream.next_open
        else:
            self.first_open = stream.next_open
        if self.current == <PyObject *>stream:
            self.current = NULL
        self.open_streams -= 1
        Py_DECREF(stream)

    cdef Stream find(self, int32_t stream_id):
        cdef void *found
        if self.current != NULL and self.current_id == stream_id:
            return <Stream>self.current
        found = nghttp2_session_get_stream_user_data(self.h2, stream_id)
        if found == NULL:
            return None
        self.current = <PyObject *>found
        self.current_id = stream_id
        return <Stream>found

    # ---- later turns

    def dispatch_rest(self):
        """Continue the dispatch of a connection that is closed or closing."""
        dispatch(self)

    def begin_turn(self):
        """Deliver more events; read from the socket again once all are delivered."""
        if self.turn != TURN_OVER:  # the connection was lost meanwhile
            return
        become(&self.turn, TURN_IDLE)
        if not self.is_clogged:
            self.transport.resume_reading()
        self.flush()
        if self.rest is not None and self.turn != TURN_OVER:
            rest, self.rest = self.rest, None
            self.data_received(rest)
            end_turn(self)  # or the loop would read from the socket in this same turn

    # ---- client

    @property
    def peer_streams_max(self):
        return 0 if self.h2 == NULL else nghttp2_session_get_remote_settings(self.h2, SETTINGS_MAX_CONCURRENT_STREAMS)

    def request(self, bytes path, metadata, handler, bytes message=None, double deadline=0.0):
        """Start a call. With `message` it is unary; without, a stream to write to until finish()."""
        cdef nghttp2_nv fields[64]
        cdef nghttp2_data_provider provider
        cdef Stream call
        cdef int count = 1
        cdef int32_t stream_id
        if not accepts_calls(self):
            raise ConnectionError("the connection takes no new calls")
        set_field(&fields[0], b":path", path)
        for part in (self.endpoint.base_headers, metadata):
            for name, value in part:
                if count == 64:
                    raise ValueError("more than 60 header fields")
                set_field(&fields[count], <bytes?>name, <bytes?>value)
                count += 1
        call = self.new_stream(0)
        call.path = path
        call.handler = handler
        become(&call.output_state, OUTPUT_STARTED)
        call.streaming = message is None
        if message is not None:
            become(&call.output_state, OUTPUT_ENDED)
            queue_message(call, message)
        provider.source.ptr = <void *>call
        provider.read_callback = on_read
        stream_id = nghttp2_submit_request(self.h2, NULL, fields, count, &provider, <void *>call)
        if stream_id < 0:
            raise ConnectionError(nghttp2_strerror(stream_id).decode())
        call.id = stream_id
        self.link(call)
        if deadline:
            call.deadline_at = deadline
            self.endpoint.watch_deadline(call)
        self.mark_dirty()
        return call

    # ---- for tests

    def check_invariants(self):
        """Check that the counters agree with the streams."""
        cdef PyObject *at = self.first_open
        cdef Stream call
        cdef size_t held = 0, queued = 0
        cdef long count = 0
        while at != NULL:
            call = <Stream>at
            at = call.next_open
            held += call.held
            queued += call.queued_bytes
            count += 1
        for name, mine, theirs in (("held", self.held_bytes, held), ("queued", self.queued_bytes, queued),
                                   ("open", self.open_streams, count)):
            if mine != theirs:
                raise InvariantError(f"session counts {mine} {name}, its streams {theirs}")


cdef int socket_fd(transport):
    """Return the transport's file descriptor, or -1. It is only polled, never read."""
    connection = transport.get_extra_info("socket")
    return -1 if connection is None else connection.fileno()
