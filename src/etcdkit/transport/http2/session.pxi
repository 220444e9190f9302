# One connection: an asyncio protocol whose state machine is nghttp2.
# Longer than 500 lines because Cython wants all methods of a class in one place.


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
            self.open_accounts()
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
            self.report_glitches()
        if self.life == LIFE_TERMINATING:
            self.drop_uploads()
        self.is_crowded = self.calls.is_crowded()
        if self.is_crowded or self.stream_window_bytes == NARROW_WINDOW_BYTES:
            self.adjust_stream_windows()
        if self.in_headers and not self.headers_at:
            self.headers_at = monotonic()
        if self.events:
            self.dispatch()
        self.dirty = was_dirty
        self.flush()
        if not self.writable:
            if self.life in (LIFE_TERMINATING, LIFE_STOPPED):
                # The GOAWAY will not reach a client that does not read.
                self.abort(self.last_error or "terminated")
            self.maybe_pause_reading()
        if PyBytes_GET_SIZE(data) >= FULL_READ_BYTES and self.endpoint.server and self.endpoint.loop is not None:
            self.end_turn()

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
                self.end_turn()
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
        self.last_turn_seconds = self.turn_seconds()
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
        self.dispatch()
        if self.endpoint.hooks is not None:
            self.endpoint.hooks.lost(self, exc)

    def free_lost_calls(self):
        """Free the calls of a lost connection over several turns: thousands of them take milliseconds."""
        if len(self.lost_calls) > FREED_AT_ONCE_MAX and self.may_go_on_later():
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

    cdef void wake_dispatch(self):
        """Events were raised outside of nghttp2's callbacks: the flush at the end of the turn delivers them."""
        if self.turn != TURN_WORKING:
            self.mark_dirty()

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
            self.dispatch()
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

    cdef void terminate(self, uint32_t error, bytes debug):
        """End the connection because of the peer's behaviour: send GOAWAY, then read nothing more."""
        if not is_alive(self):
            return
        become(&self.life, LIFE_TERMINATING)
        if debug:
            nghttp2_submit_goaway(self.h2, 0, nghttp2_session_get_last_proc_stream_id(self.h2), error,
                                  <uint8_t *>PyBytes_AS_STRING(debug), PyBytes_GET_SIZE(debug))
        # This stops parsing. It also queues a GOAWAY, which is not sent if another one leaves before it: see LIFE_TERMINATED.
        nghttp2_session_terminate_session(self.h2, error)
        self.closing_at = monotonic()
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
            (<Stream>at).drop_upload()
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

    # ---- misbehaving peers: `conduct.py` has the rules

    cdef void glitch(self, double cost):
        """A client reports after parsing: Python code may get a KeyboardInterrupt, which a callback would swallow."""
        self.owed_glitches += cost
        if self.endpoint.server:
            self.report_glitches()

    cdef void report_glitches(self):
        cdef double cost = self.owed_glitches
        self.owed_glitches = 0
        self.conduct.count_glitch(cost)
        self.apply_conduct()

    cdef void reset_received(self, Stream call):
        """`call` is None if the reset has crossed the end of its stream."""
        self.conduct.count_reset(had_response=call is None or call.head_sent, responses=self.responses_begun)
        self.apply_conduct()

    cdef void ping_received(self):
        if not self.endpoint.server:
            return
        if self.is_ping_free:
            self.is_ping_free = False
            self.free_ping_at = monotonic()
            return
        self.conduct.count_ping(
            free_ping_at=self.free_ping_at, has_calls=self.open_streams > 0, is_bridged=self.bridge is not None
        )
        self.apply_conduct()

    cdef void apply_conduct(self):
        self.is_suspect = self.conduct.is_suspect
        if self.conduct.fault:
            self.last_error = self.conduct.fault
            self.terminate(ENHANCE_YOUR_CALM, goaway_debug(self.last_error))

    # ---- the memory budget

    cdef open_accounts(self):
        self.accounts = self.endpoint.budget.open_accounts(self.peer)
        self.calls = Meter(self.accounts.calls)
        self.responses = Meter(self.accounts.responses)
        self.lists = Meter(self.accounts.lists)
        self.streams = Meter(self.accounts.streams)
        self.endpoint.budget.stalls.connections[self] = None

    def find_holders(self, pool):
        """Implements `flow.stalls.HolderSource`."""
        return [(call, size) for call in self.open_calls() if (size := (<Stream>call).count_held(pool))]

    cdef void adjust_stream_windows(self):
        """Narrow all stream windows while the connection holds too much that came without a grant."""
        cdef nghttp2_settings_entry entry
        cdef int32_t wanted = self.stream_window_bytes
        # One change at a time: nghttp2 keeps each until it is acknowledged.
        if self.h2 == NULL or not self.settings_acknowledged:
            return
        if self.is_crowded:
            self.crowded_bytes = self.calls.counted
            wanted = NARROW_WINDOW_BYTES
        elif 2 * self.calls.counted < self.crowded_bytes:
            wanted = self.endpoint.stream_window_bytes
        if wanted == self.stream_window_bytes:
            return
        self.stream_window_bytes = wanted
        self.settings_acknowledged = False
        entry.settings_id = SETTINGS_INITIAL_WINDOW_SIZE
        entry.value = wanted
        nghttp2_submit_settings(self.h2, 0, &entry, 1)

    cdef void on_settings_acknowledged(self):
        """The peer uses the announced stream window now. If it is narrow, let streams go on that have used more of it."""
        cdef Stream call
        self.settings_acknowledged = True
        if self.stream_window_bytes != NARROW_WINDOW_BYTES:
            return
        for call in self.open_calls():
            if call.input_state != INPUT_READING:
                continue
            # This returns the bytes that are consumed already.
            nghttp2_session_consume_stream(self.h2, call.id, 0)
            call.ask_window()
            call.tolerate_late_frame()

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

    # ---- dispatch: Python handlers run from here on

    cdef dispatch(self):
        cdef Stream call
        cdef uint32_t events
        cdef list batch
        cdef Py_ssize_t done
        cdef double until
        if self.turn != TURN_IDLE:
            return
        until = monotonic() + self.turn_seconds()
        become(&self.turn, TURN_WORKING)
        try:
            while self.events:
                batch = self.events
                self.events = []
                done = 0
                for call in batch:
                    events = call.events
                    call.events = 0
                    if events == EVENT_REQUEST:
                        self.start_unary(call)
                    else:
                        self.deliver(call, events)
                    done += 1
                    if monotonic() > until and self.may_go_on_later():
                        self.events = batch[done:] + self.events
                        if self.events:
                            self.end_turn()
                            yield_to_threads()
                        return
        finally:
            if self.turn == TURN_WORKING:
                become(&self.turn, TURN_IDLE)

    cdef bint may_go_on_later(self):
        """Return whether events may wait for a later turn. Those of a lost connection may, too: there may be thousands."""
        return self.endpoint.loop is not None and (self.h2 != NULL or self.endpoint.server)

    def dispatch_rest(self):
        """Continue the dispatch of a connection that is closed or closing."""
        self.dispatch()

    cdef double turn_seconds(self):
        """Return how long this connection may use the loop per turn: less if its peer misbehaves or does not read."""
        if self.h2 == NULL:
            # The calls of a lost connection must end as fast as they began, or a client that reconnects piles them up.
            return self.last_turn_seconds
        if self.is_suspect:
            return SHORT_TURN_SECONDS_MAX
        if self.streams.is_crowded():
            return SHORT_TURN_SECONDS_MAX
        return TURN_SECONDS_MAX

    cdef end_turn(self):
        """Stop for this turn so that other connections can continue; the rest follows later."""
        if self.life in (LIFE_CLOSING, LIFE_STOPPED):
            self.endpoint.loop.call_soon(self.dispatch_rest)
        elif self.turn != TURN_OVER:
            become(&self.turn, TURN_OVER)
            if not self.is_clogged:
                self.transport.pause_reading()
            self.endpoint.loop.call_soon(self.begin_turn)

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
            self.end_turn()  # or the loop would read from the socket in this same turn

    cdef start_unary(self, Stream call):
        """A complete request: call its handler, unless the call is over."""
        if is_over(call):
            call.settle()
            return
        if call.compressed and not call.maybe_inflate_request():
            return
        call.start_running()
        try:
            call.method.handler(call)
        except EtcdError as error:
            call.fail(error.code, error.text)
        except Exception as error:
            self.endpoint.hooks.failed(call, error)

    cdef deliver(self, Stream call, uint32_t events):
        """Deliver all events except a plain unary request, in their required order."""
        try:
            if events & EVENT_OPEN:
                self.open_call(call)
            if events & EVENT_MESSAGES:
                self.deliver_messages(call)
            if events & EVENT_REQUEST:
                self.start_unary(call)
            if events & EVENT_REFUSED and not is_over(call):
                self.endpoint.hooks.refused(call)
            if events & EVENT_DRAIN and call.handler is not None and not is_closed(call):
                call.handler.on_drain()
        except EtcdError as error:
            if is_over(call):
                self.endpoint.hooks.failed(call, error)
            else:
                call.fail(error.code, error.text)
        except Exception as error:
            self.endpoint.hooks.failed(call, error)
        if events & EVENT_CLOSE and call.handler is not None and not (call.reading_paused and call.inbox):
            # Break the reference cycle here: otherwise both would wait for the garbage collector, which runs rarely.
            handler, call.handler = call.handler, None
            try:
                handler.on_close(call.error)
            except Exception as error:
                self.endpoint.hooks.failed(call, error)
            call.stop_running()

    cdef open_call(self, Stream call):
        if is_closed(call):
            return
        call.start_running()
        try:
            call.handler = self.bridge(call) if call.plain else call.method.handler(call)
        finally:
            if call.handler is None:
                call.stop_running()

    cdef deliver_messages(self, Stream call):
        """Deliver the queued messages, return their window one by one, and stop if the handler pauses."""
        cdef size_t size
        while call.inbox and not call.reading_paused and call.handler is not None:
            message, compressed = call.inbox.pop(0)
            size = PyBytes_GET_SIZE(message) + (0 if call.plain else 5)
            if not is_gone(call):
                call.count_input(-<ssize_t>size)
            if wants_more(call):
                message = call.inflated(message, compressed)
                if message is not None:
                    call.handler.on_message(message)
            if self.h2 != NULL and not is_gone(call):
                nghttp2_session_consume_stream(self.h2, call.id, size)
        if call.input_state == INPUT_ENDING and not call.inbox and not call.reading_paused and call.handler is not None:
            become(&call.input_state, INPUT_OVER)
            if wants_more(call):
                call.handler.on_end()
        self.mark_dirty()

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
            call.queue_message(message)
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


cdef bint wants_more(Stream call):
    """A server's handler gets nothing after its answer; a client's gets all that arrived before the end."""
    if call.session.endpoint.server:
        return not is_over(call)
    return not is_closed(call) or (is_gone(call) and not call.error)


cdef int socket_fd(transport):
    """Return the transport's file descriptor, or -1. It is only polled, never read."""
    connection = transport.get_extra_info("socket")
    return -1 if connection is None else connection.fileno()
