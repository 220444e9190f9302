# One call: its header fields, its incoming and outgoing messages, and its share of the memory budget.
# Longer than 500 lines because Cython wants all methods of a class in one place.


cdef class Stream:
    """One HTTP/2 stream: a `Call` for the server's handlers, the handle of a running call for a client."""

    def __dealloc__(self):
        Py_XDECREF(self.partial)

    def __del__(self):
        """If a handler dropped a cancelled call without answering it, the call ends here.

        Not in `__dealloc__`: by then, the garbage collector may have cleared the claim.
        """
        if self.handler_state == HANDLER_RUNNING:
            self.stop_running()
            self.settle()

    # ---- the interface for handlers

    @property
    def peer(self):
        return self.session.peer

    @property
    def connection(self):
        """The session, which all calls of one connection share."""
        return self.session

    @property
    def accounts(self):
        return self.session.accounts

    @property
    def deadline(self):
        return self.deadline_at if self.deadline_at else None

    @property
    def closed(self):
        return is_closed(self)

    @property
    def answered(self):
        return is_answered(self)

    cpdef metadata(self, bytes name):
        """Return the first value of a header field that has no slot of its own, or None."""
        cdef tuple field
        if self.header_list is not None:
            for field in self.header_list:
                if same_bytes(<bytes>field[0], PyBytes_AS_STRING(name), PyBytes_GET_SIZE(name)):
                    return field[1]
        return None

    def peer_common_name(self):
        """Return the common name of the client's verified certificate as bytes, or None."""
        return self.session.peer_common_name()

    def headers(self):
        """All header fields without a slot of their own, in order."""
        return [] if self.header_list is None else list(self.header_list)

    def pause_reading(self):
        """Deliver no more messages; the sender's window then fills and it stops sending."""
        self.reading_paused = True

    def resume_reading(self):
        """Deliver the messages that were held back, at the end of the turn."""
        if self.reading_paused:
            self.reading_paused = False
            if self.inbox or self.input_state == INPUT_ENDING:
                self.raise_event(EVENT_MESSAGES)
                self.session.wake_dispatch()
            if self.handler is not None and (is_gone(self) or self.expired):  # `on_close` has waited for the messages
                self.raise_event(EVENT_CLOSE)
                self.session.wake_dispatch()

    def reset(self, uint32_t error=CANCEL):
        """End the stream with RST_STREAM: how a client cancels."""
        if is_gone(self) or self.session.h2 == NULL:
            return
        become(&self.stream_state, STREAM_RESETTING)
        nghttp2_submit_rst_stream(self.session.h2, 0, self.id, error)
        # A request that waits for a free stream ends now: nghttp2 would drop it only when its turn comes.
        if not self.session.endpoint.server and nghttp2_session_get_stream_user_data(self.session.h2, self.id) == NULL:
            if nghttp2_session_set_stream_user_data(self.session.h2, self.id, NULL) == 0:
                call_closed(self.session, self, REFUSED_STREAM)
        self.session.mark_dirty()

    # ---- bytes coming in (from the DATA callback)

    cdef int receive_plain(self, const uint8_t *data, size_t size) except -1:
        """Take a piece of a body. It is delivered as it arrives; the stream's window limits how much waits."""
        if self.input_state != INPUT_READING:
            return 0
        if self.fields_seen & FIELD_LENGTH:
            if size > self.body_left:
                bad_request(self.session, self)
                return 0
            self.body_left -= size
        if self.inbox is None:
            self.inbox = []
        self.inbox.append((PyBytes_FromStringAndSize(<char *>data, size), False))
        self.count_input(size)
        self.raise_event(EVENT_MESSAGES)
        return 0

    cdef int receive(self, const uint8_t *data, size_t size) except -1:
        cdef size_t part, had
        if self.plain:
            return self.receive_plain(data, size)
        while size:
            if self.input_state != INPUT_READING:
                return 0
            if self.prefix_have < 5:
                had = self.prefix_have
                part = min(size, <size_t>(5 - self.prefix_have))
                memcpy(self.prefix_in + self.prefix_have, data, part)
                self.prefix_have += <int>part
                data += part
                size -= part
                if self.prefix_have < 5:
                    self.count_input(part)
                    return 0
                self.count_input(-<ssize_t>had)
                self.begin_message()
                if self.input_state != INPUT_READING:
                    return 0
                if self.prefix_have == 0:
                    continue  # an empty message: it is complete already
                if size == 0:
                    return 0
            part = min(size, self.partial_need - self.partial_have)
            if part == self.partial_need:
                self.complete_message(PyBytes_FromStringAndSize(<char *>data, part))
            else:
                self.fill_message(data, part)
            data += part
            size -= part
        return 0

    cdef int begin_message(self) except -1:
        """The five bytes before a message have arrived: check whether it is accepted."""
        cdef uint8_t *p = self.prefix_in
        cdef size_t length = (<size_t>p[1] << 24) | (<size_t>p[2] << 16) | (<size_t>p[3] << 8) | p[4]
        self.compressed = p[0] == 1
        self.partial_need = length
        self.partial_have = 0
        # grpc-go checks the size before the flag.
        if length > self.session.endpoint.message_bytes_max or (self.admit is not None and not self.admit(length)):
            return self.refuse(C_TOO_LARGE, <uint32_t>length)
        if p[0] > 1:
            return self.refuse(C_BAD_FLAG, p[0])
        if p[0] == 1 and (self.encoding is None or self.encoding == b"identity"):
            return self.refuse(C_NO_ENCODING, 0)
        if length == 0:
            self.complete_message(b"")
        return 0

    cdef int fill_message(self, const uint8_t *data, size_t size) except -1:
        """Add to a message that arrives in pieces. The buffer grows with the received bytes, at most twice once granted."""
        cdef size_t wanted = self.partial_have + size
        cdef size_t room
        if self.partial == NULL:
            room = min(self.partial_need, max(wanted, <size_t>self.session.stream_window_bytes))
            self.partial = PyBytes_New(NULL, room)
            self.partial_room = room
        if wanted > self.partial_room:
            # A message with a grant gets its whole buffer at once (4 MiB at most, then doubling).
            room = max(wanted, 2 * self.partial_room)
            if self.has_window:
                room = max(room, min(self.partial_need, <size_t>(4 << 20)))
            room = min(room, self.partial_need)
            _PyBytes_Resize(&self.partial, room)
            self.partial_room = room
        memcpy(bytes_data(self.partial) + self.partial_have, data, size)
        self.partial_have = wanted
        if self.has_window:
            self.session.uploaded_bytes += size
        else:
            self.count_input(size)
        if self.partial_have == self.partial_need:
            whole = <bytes>self.partial
            self.free_partial()
            self.end_timing(True)
            return self.complete_message(whole)
        return self.ask_window()

    cdef int complete_message(self, bytes message) except -1:
        cdef size_t size = PyBytes_GET_SIZE(message)
        self.prefix_have = 0
        self.partial_need = 0
        # The window keeps its granted size: nghttp2 cannot shrink it without errors in its accounting. What such a stream sends
        # later without a grant is counted like all such data.
        if self.streaming or not self.has_window:
            self.release_claim()
        self.has_window = False
        if self.method is not None:
            self.method.messages_received += 1
            self.method.bytes_received += size
        if self.streaming:
            if self.inbox is None:
                self.inbox = []
            self.inbox.append((message, self.compressed))
            # Subtracted when the handler has taken it; the stream's window is returned then, too.
            self.count_input(size + 5)
            self.raise_event(EVENT_MESSAGES)
            return 0
        self.message = message
        ignore_input(self)
        if self.session.endpoint.server:
            if self.claim is None:
                self.count_pending(size)
            self.raise_event(EVENT_REQUEST)
        return 0

    cdef int ask_window(self) except -1:
        """Claim room for a message that has filled half of the stream's window. Announcing a size gets no grant."""
        cdef size_t size = self.partial_need if self.session.accounts is None else self.partial_have
        if self.has_window or self.claim is not None or 2 * (size + 5) < <size_t>self.session.stream_window_bytes:
            return 0
        if self.maybe_claim(self.partial_need):
            self.open_window()
        return 0

    cdef bint maybe_claim(self, size_t size) except -1:
        """Return whether there is room for a request now; if not, `on_granted` follows."""
        if self.session.accounts is None:
            return True
        if self.claim is None or self.claim.size < REQUEST_COPIES * size:
            self.release_claim()
            account = self.session.accounts.uploads
            if self.session.endpoint.budget.lacks_token(self.header_list or ()) and self.peer_common_name() is None:
                account = self.session.accounts.anonymous
            self.claim = account.claim(REQUEST_COPIES * size, self.on_granted)
        return self.claim.is_granted

    def on_granted(self):
        if self.message is None:
            self.open_window()
        else:
            self.raise_event(EVENT_REQUEST)
        self.session.mark_dirty()

    cdef void open_window(self):
        cdef nghttp2_session *h2 = self.session.h2
        cdef int64_t missing, window
        self.has_window = True
        self.begin_timing(self.partial_need)
        self.count_input(-<ssize_t>self.partial_have)
        # Until the peer acknowledges our SETTINGS, the stream counts from HTTP/2's initial window, and shrinks by the difference
        # afterwards: the grant must be enough then, too. This also covers a negative window, which nghttp2 reports as 0.
        missing = self.partial_need + <size_t>self.session.endpoint.stream_window_bytes + <size_t>DEFAULT_WINDOW_BYTES
        # What the peer may still send counts, not the window's size: nghttp2 returns consumed bytes only in steps of half a
        # window. So a window grows to at most twice what the largest message needs.
        missing -= nghttp2_session_get_stream_local_window_size(h2, self.id)
        if missing > 0:
            window = nghttp2_session_get_stream_effective_local_window_size(h2, self.id) + missing
            nghttp2_session_set_local_window_size(h2, 0, self.id, <int32_t>min(window, <int64_t>0x7FFFFFFF))

    cdef void tolerate_late_frame(self):
        """Accept one more frame after the windows were narrowed.

        Go's net/http takes a frame's bytes from the window first, and may acknowledge our SETTINGS before it sends them.
        A unary call is not told of this room, or narrowing would save little. Other streams must be: nghttp2 returns
        their window only when half of it is used.
        """
        cdef nghttp2_session *h2 = self.session.h2
        cdef int32_t window
        if self.stream_state != STREAM_OPEN or self.has_window:
            return
        if self.streaming:
            window = nghttp2_session_get_stream_effective_recv_data_length(h2, self.id) + FRAME_BYTES_MAX
        else:
            window = self.session.endpoint.stream_window_bytes
        if window > nghttp2_session_get_stream_effective_local_window_size(h2, self.id):
            self.hides_update = not self.streaming
            nghttp2_session_set_local_window_size(h2, 0, self.id, window)

    cdef void begin_timing(self, size_t size):
        """A message can move now. A connection times one large message at a time."""
        if size >= TIMED_BYTES_MIN and not self.session.timed_id and self.session.accounts is not None:
            self.session.timed_id = self.id
            self.session.timed_at = monotonic()

    cdef void end_timing(self, bint is_complete):
        if self.session.timed_id and self.session.timed_id == self.id:
            self.session.timed_id = 0
            self.session.accounts.set_prompt(is_complete and monotonic() < self.session.timed_at + PROMPT_SECONDS_MAX)

    cdef void release_claim(self):
        if self.claim is not None:
            self.claim.release()
            self.claim = None
            if self.message is not None:  # it stays in memory as long as the call
                self.count_pending(PyBytes_GET_SIZE(self.message))

    cdef void free_partial(self):
        Py_XDECREF(self.partial)
        self.partial = NULL
        if not self.has_window:
            self.count_input(-<ssize_t>self.partial_have)
        self.partial_have = 0

    cdef void drop_upload(self):
        """Drop the message that is being received, and ignore further ones; complete messages stay."""
        ignore_input(self)
        if self.partial_need:
            self.free_partial()
            self.partial_need = 0
            self.has_window = False
            self.release_claim()

    cdef int refuse(self, int reason, uint32_t value) except -1:
        """Ignore the rest of this call; `hooks.refused` sends the reason to the client."""
        self.refusal = reason
        self.refused_value = value
        ignore_input(self)
        self.raise_event(EVENT_REFUSED)
        # No client library sends such requests. Unknown methods and passed deadlines do not count: they are normal errors.
        if reason != C_UNKNOWN_METHOD and reason != C_EXPIRED and self.session.endpoint.server:
            self.session.glitch(1)
        return 0

    # ---- byte counters

    cdef void count_input(self, ssize_t change):
        self.held += change
        self.session.held_bytes += change
        self.session.calls.add(change)

    cdef void count_pending(self, ssize_t change):
        self.pending += change
        self.session.calls.add(change)

    cdef size_t count_held(self, pool):
        """Return the bytes of `pool` that are freed only if the client goes on."""
        if self.may_stall:
            return 0
        if self.has_window and self.claim is not None and self.claim.account.pool is pool:
            return self.claim.size
        return self.queued_bytes if self.output.account is not None and self.output.account.pool is pool else 0

    @property
    def progress(self):
        """See `flow.stalls.Holder`. A stream that only waits for its turn on a slow link has that of its connection."""
        if self.has_window:
            return self.session.uploaded_bytes // PROGRESS_BYTES
        if not is_gone(self) and nghttp2_session_get_stream_remote_window_size(self.session.h2, self.id) > 0:
            return self.sent_bytes + self.session.data_frames
        return self.sent_bytes

    cpdef shed(self):
        """Reset the stream, and free its memory now: a status would wait behind the unread data.

        Go's client repeats a call after REFUSED_STREAM, and resumes a watch after INTERNAL_ERROR.
        """
        cdef bint has_begun = self.handler_state == HANDLER_RUNNING or self.output_state != OUTPUT_NONE
        self.is_shed = True
        self.reset(INTERNAL_ERROR if has_begun else REFUSED_STREAM)
        self.drop_upload()
        self.drop_output()

    cdef void raise_event(self, uint32_t event):
        if not self.events:
            self.session.events.append(self)
        self.events |= event

    cdef void start_running(self):
        become(&self.handler_state, HANDLER_RUNNING)
        self.session.running += 1
        if self.method is not None:
            self.method.begin(self)

    cdef void stop_running(self):
        """The handler has ended."""
        if self.handler_state == HANDLER_RUNNING:
            become(&self.handler_state, HANDLER_ENDED)
            self.session.running -= 1
            if is_gone(self):
                self.session.zombies -= 1

    cdef void settle(self):
        """No handler needs the request any more."""
        self.release_claim()
        if is_gone(self):
            self.count_pending(-<ssize_t>self.pending)

    cdef void count_end(self, int code):
        if self.method is not None:
            self.method.codes[code if 0 <= code < 17 else 17] += 1
            if self.begun_at and self.method.observe is not None:
                self.method.observe(perf_counter() - self.begun_at)

    cdef object inflated(self, bytes message, bint compressed):
        """Return the plain message, or None if the call was ended instead."""
        if not compressed:
            return message
        message = self.session.endpoint.hooks.inflate(self, message)
        if message is None and self.session.endpoint.server:
            self.session.glitch(BAD_COMPRESSION_COST)
        return message

    cdef bint maybe_inflate_request(self) except -1:
        """Return whether the unary request is plain now. If it must wait for room, it stays compressed."""
        plain = self.inflated(self.message, True)
        if plain is None or (<size_t>len(plain) > CALL_BYTES and not self.maybe_claim(len(plain))):
            return False
        self.message = plain
        self.compressed = False
        return True

    cdef object deflated(self, object message):
        """Compress an answer if, and as, the request was compressed (like grpc-go)."""
        if self.encoding is None or not self.session.endpoint.server or self.encoding == b"identity":
            return message
        return self.session.endpoint.hooks.deflate(message)

    def end_late(self):
        """The deadline has passed: end the call, and drop later answers."""
        if is_closed(self):
            return
        self.session.endpoint.forget_deadline(self)
        if self.session.endpoint.server:
            # 3.5.1 translates the deadline error of a unary handler; that of a stream reaches the client as Unknown.
            self.impose_end(2 if self.streaming else 4, "context deadline exceeded")
        else:
            self.expired = True
            self.reset(CANCEL)
            # nghttp2 closes the stream when it has sent the reset, which is never if the server does not read.
            if not is_gone(self) and self.handler is not None:
                self.error = CANCEL
                self.raise_event(EVENT_CLOSE)

    cdef impose_end(self, int code, str text):
        """Answer in the handler's place."""
        self.finish(code, text)
        become(&self.output_state, OUTPUT_IMPOSED)

    # ---- bytes going out

    cpdef respond(self, object message):
        """Answer a unary call: headers, one framed message (bytes, or a list of bytes), status OK."""
        cdef size_t size = size_of(message)
        cdef bint has_head = self.output_state != OUTPUT_NONE
        if not (is_over(self) or self.streaming):
            self.output = self.session.responses if size <= RESPONSE_BYTES_MAX else self.session.lists
            if size > CALL_BYTES and self.output.maybe_shed(size):
                self.shed()
        if is_closed(self):
            self.stop_running()
            self.settle()
            return
        if is_answered(self):
            raise InvariantError(f"call {self.path!r} is answered twice")
        if self.encoding is not None:
            message = self.deflated(message)
        become(&self.output_state, OUTPUT_ENDED)
        if self.watched:
            self.session.endpoint.forget_deadline(self)
        self.begin_timing(size)
        self.queue_message(message)
        self.count_end(0)
        if has_head:
            self.wake()
        else:
            self.submit_head()
        self.stop_running()
        self.settle()
        self.session.mark_dirty()

    cpdef fail(self, int code, str text):
        """End the call with a status that is not OK."""
        self.finish(code, text)

    cpdef start(self):
        """Send the response headers of a streaming call now."""
        if self.output_state != OUTPUT_NONE or is_closed(self):
            return
        become(&self.output_state, OUTPUT_STARTED)
        self.submit_head()
        self.session.mark_dirty()

    def start_plain(self, bytes status, fields):
        """Answer a request that is not gRPC with status and header fields; `write` and `finish` follow."""
        cdef nghttp2_nv sent[64]
        cdef nghttp2_data_provider provider
        cdef int count = 1
        if self.output_state != OUTPUT_NONE or is_closed(self) or not self.plain:
            return
        set_field(&sent[0], b":status", status)
        for name, value in fields:
            if count == 64:
                break
            set_field(&sent[count], <bytes?>name, <bytes?>value)
            count += 1
        become(&self.output_state, OUTPUT_STARTED)
        provider.source.ptr = <void *>self
        provider.read_callback = on_read
        check_submit(nghttp2_submit_response(self.session.h2, self.id, sent, count, &provider))
        self.session.mark_dirty()

    cpdef bint write(self, object message) except -1:
        """Queue one message (bytes, or a list of bytes). False: above the high mark, wait for on_drain (or the call is over)."""
        cdef bint had_unsent = self.queued_bytes > 0
        if is_closed(self) or has_output_ended(self):
            return False
        if self.output_state == OUTPUT_NONE:
            self.start()
        self.queue_message(message if self.encoding is None else self.deflated(message))
        self.wake()
        self.session.mark_dirty()
        if self.queued_bytes > self.session.endpoint.high_mark_bytes or (had_unsent and self.output.is_crowded()):
            self.above_mark = True
            return False
        return True

    cpdef finish(self, int code=0, str text=""):
        """Server: end with a status after the queued messages. Client: no more messages will follow."""
        cdef bint has_head = self.output_state != OUTPUT_NONE
        if not self.session.endpoint.server:
            if not has_output_ended(self) and not is_closed(self):
                become(&self.output_state, OUTPUT_ENDED)
                self.wake()
                self.session.mark_dirty()
            return
        self.drop_upload()
        if not is_closed(self):
            if is_answered(self):
                raise InvariantError(f"call {self.path!r} is ended twice, now with code {code}")
            become(&self.output_state, OUTPUT_ENDED)
            self.session.endpoint.forget_deadline(self)
            self.trailer_status = b"%d" % code
            self.trailer_message = percent_encode(text) if text else b""
            self.count_end(code)
            if has_head:
                self.wake()
            else:
                self.trailers_only()
            self.session.mark_dirty()
        if not self.streaming:
            self.stop_running()
        self.settle()

    cdef void count_queued(self, ssize_t change) noexcept:
        self.queued_bytes += change
        self.session.queued_bytes += change

    cdef int queue_message(self, object message) except -1:
        cdef size_t size = size_of(message) + (0 if self.plain else 5)
        if size > <size_t>0xFFFFFFFF + 5:
            raise InvariantError(f"a message of {size} bytes cannot be framed")
        if self.method is not None:
            self.method.messages_sent += 1
            self.method.bytes_sent += size - 5
        self.count_queued(size)
        if type(message) is bytes:
            self.output.hold(<bytes>message)
        else:
            for part in <list>message:
                self.output.hold(<bytes>part)
        if self.chunk is None and self.prefix_left == 0 and not self.outbox:
            return self.load_message(message)
        if self.outbox is None:
            self.outbox = collections.deque()
        self.outbox.append(message)
        return 0

    cdef int load_message(self, object message) except -1:
        """Make `message` the one that is copied to frames."""
        cdef size_t size = size_of(message)
        cdef uint8_t *p = self.prefix_out
        if type(message) is bytes:
            self.chunk = <bytes>message if size else None
        else:
            self.chunks = (<list>message)[::-1]
            self.next_chunk()
        self.chunk_off = 0
        p[0] = 1 if self.encoding is not None and self.session.endpoint.server and self.encoding != b"identity" else 0
        p[1] = (size >> 24) & 255
        p[2] = (size >> 16) & 255
        p[3] = (size >> 8) & 255
        p[4] = size & 255
        self.prefix_left = 0 if self.plain else 5
        return 0

    cdef void next_chunk(self):
        """Free `chunk`, and continue with the next non-empty one of the message; `chunk` is None after the last."""
        if self.chunk is not None:
            self.output.drop(self.chunk)
        self.chunk = None
        self.chunk_off = 0
        while self.chunks and self.chunk is None:
            self.chunk = <bytes>self.chunks.pop() or None

    cdef void drop_output(self):
        while self.chunk is not None or self.outbox:
            if self.chunk is None:
                self.load_message(self.outbox.popleft())
            self.next_chunk()
        self.prefix_left = 0
        self.count_queued(-<ssize_t>self.queued_bytes)

    cdef size_t take_out(self, uint8_t *buffer, size_t room):
        """Copy queued bytes into the frame that nghttp2 is building."""
        cdef size_t done = 0
        cdef size_t part
        while done < room:
            if self.prefix_left:
                part = min(room - done, <size_t>self.prefix_left)
                memcpy(buffer + done, self.prefix_out + 5 - self.prefix_left, part)
                self.prefix_left -= <int>part
                done += part
            elif self.chunk is not None:
                part = min(room - done, PyBytes_GET_SIZE(self.chunk) - self.chunk_off)
                memcpy(buffer + done, PyBytes_AS_STRING(self.chunk) + self.chunk_off, part)
                self.chunk_off += part
                done += part
                if self.chunk_off == <size_t>PyBytes_GET_SIZE(self.chunk):
                    self.next_chunk()
            elif self.outbox:
                self.load_message(self.outbox.popleft())
            else:
                break
        self.count_queued(-<ssize_t>done)
        self.sent_bytes += done
        return done

    cdef bint has_output(self):
        return self.prefix_left != 0 or self.chunk is not None or bool(self.outbox)

    cdef void wake(self):
        """Tell nghttp2 that there is data again, if it had stopped asking."""
        if self.deferred and self.session.h2 != NULL and not is_gone(self):
            self.deferred = False
            nghttp2_session_resume_data(self.session.h2, self.id)

    cdef int fill_head(self, nghttp2_nv *fields) except -1:
        fields[0] = FIELD_STATUS_200
        if self.content_type is None:
            fields[1] = FIELD_CONTENT_TYPE
        else:
            set_field(&fields[1], b"content-type", self.content_type)
        return 2

    cdef int submit_head(self) except -1:
        cdef nghttp2_nv fields[3]
        cdef nghttp2_data_provider provider
        cdef int count = self.fill_head(fields)
        if self.encoding is not None and self.encoding != b"identity":
            set_field(&fields[count], b"grpc-encoding", self.encoding)
            count += 1
        provider.source.ptr = <void *>self
        provider.read_callback = on_read
        return check_submit(nghttp2_submit_response(self.session.h2, self.id, fields, count, &provider))

    cdef int trailers_only(self) except -1:
        cdef nghttp2_nv fields[4]
        cdef int count = self.fill_head(fields)
        set_field(&fields[count], b"grpc-status", self.trailer_status)
        set_field(&fields[count + 1], b"grpc-message", self.trailer_message)
        return check_submit(nghttp2_submit_response(self.session.h2, self.id, fields, count + 2, NULL))

    cdef int submit_trailers(self) except -1:
        cdef nghttp2_nv fields[2]
        if self.trailer_status is None:
            return check_submit(nghttp2_submit_trailer(self.session.h2, self.id, FIELDS_OK, 2))
        set_field(&fields[0], b"grpc-status", self.trailer_status)
        set_field(&fields[1], b"grpc-message", self.trailer_message)
        return check_submit(nghttp2_submit_trailer(self.session.h2, self.id, fields, 2))


cdef size_t size_of(object message):
    cdef size_t size = 0
    if type(message) is bytes:
        return PyBytes_GET_SIZE(message)
    for part in <list?>message:
        size += PyBytes_GET_SIZE(<bytes?>part)
    return size


# ---- header fields. Those of every answer are constants that live as long as the module: nghttp2 need not copy them.

cdef nghttp2_nv FIELD_STATUS_200
cdef nghttp2_nv FIELD_CONTENT_TYPE
cdef nghttp2_nv FIELDS_OK[2]


cdef void set_field(nghttp2_nv *field, bytes name, bytes value) noexcept:
    """Set a header field; nghttp2 copies name and value before the submitting function returns."""
    field.name = <uint8_t *>PyBytes_AS_STRING(name)
    field.namelen = PyBytes_GET_SIZE(name)
    field.value = <uint8_t *>PyBytes_AS_STRING(value)
    field.valuelen = PyBytes_GET_SIZE(value)
    field.flags = 0


cdef list CONSTANTS = [b":status", b"200", b"content-type", b"application/grpc", b"grpc-status", b"0", b"grpc-message", b""]
set_field(&FIELD_STATUS_200, CONSTANTS[0], CONSTANTS[1])
set_field(&FIELD_CONTENT_TYPE, CONSTANTS[2], CONSTANTS[3])
set_field(&FIELDS_OK[0], CONSTANTS[4], CONSTANTS[5])
set_field(&FIELDS_OK[1], CONSTANTS[6], CONSTANTS[7])
FIELD_STATUS_200.flags = NV_NO_COPY
FIELD_CONTENT_TYPE.flags = NV_NO_COPY
FIELDS_OK[0].flags = NV_NO_COPY
FIELDS_OK[1].flags = NV_NO_COPY


cdef int check_submit(int result) except -1:
    """Raise MemoryError if memory ran out. Other results are no error: the stream has just been closed."""
    if result == -901:
        raise MemoryError
    return 0
