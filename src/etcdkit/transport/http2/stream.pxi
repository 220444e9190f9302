# One call, as its handler sees it. Cython wants all methods of a class in one place, so the work behind this interface is in
# functions: see `input.pxi`, `output.pxi` and `budget.pxi`.


cdef class Stream:
    """One HTTP/2 stream: a `Call` for the server's handlers, the handle of a running call for a client."""

    def __dealloc__(self):
        Py_XDECREF(self.partial)

    def __del__(self):
        """If a handler dropped a cancelled call without answering it, the call ends here.

        Not in `__dealloc__`: by then, the garbage collector may have cleared the claim.
        """
        if self.handler_state == HANDLER_RUNNING:
            stop_running(self)
            settle(self)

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
                raise_event(self, EVENT_MESSAGES)
                wake_dispatch(self.session)
            if self.handler is not None and (is_gone(self) or self.expired):  # `on_close` has waited for the messages
                raise_event(self, EVENT_CLOSE)
                wake_dispatch(self.session)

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

    # ---- called by the memory budget

    def on_granted(self):
        if self.message is None:
            open_window(self)
        else:
            raise_event(self, EVENT_REQUEST)
        self.session.mark_dirty()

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
        drop_upload(self)
        drop_output(self)

    cdef void count_end(self, int code):
        if self.method is not None:
            self.method.codes[code if 0 <= code < 17 else 17] += 1
            if self.begun_at and self.method.observe is not None:
                self.method.observe(perf_counter() - self.begun_at)

    # ---- ends that the handler has not chosen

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
                raise_event(self, EVENT_CLOSE)

    cdef impose_end(self, int code, str text):
        """Answer in the handler's place."""
        self.finish(code, text)
        become(&self.output_state, OUTPUT_IMPOSED)

    # ---- output

    cpdef respond(self, object message):
        """Answer a unary call: headers, one framed message (bytes, or a list of bytes), status OK."""
        cdef size_t size = size_of(message)
        cdef bint has_head = self.output_state != OUTPUT_NONE
        if not (is_over(self) or self.streaming):
            self.output = self.session.responses if size <= RESPONSE_BYTES_MAX else self.session.lists
            if size > CALL_BYTES and self.output.maybe_shed(size):
                self.shed()
        if is_closed(self):
            stop_running(self)
            settle(self)
            return
        if is_answered(self):
            raise InvariantError(f"call {self.path!r} is answered twice")
        if self.encoding is not None:
            message = deflated(self, message)
        become(&self.output_state, OUTPUT_ENDED)
        if self.watched:
            self.session.endpoint.forget_deadline(self)
        begin_timing(self, size)
        queue_message(self, message)
        self.count_end(0)
        if has_head:
            wake(self)
        else:
            submit_head(self)
        stop_running(self)
        settle(self)
        self.session.mark_dirty()

    cpdef fail(self, int code, str text):
        """End the call with a status that is not OK."""
        self.finish(code, text)

    cpdef start(self):
        """Send the response headers of a streaming call now."""
        if self.output_state != OUTPUT_NONE or is_closed(self):
            return
        become(&self.output_state, OUTPUT_STARTED)
        submit_head(self)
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
        queue_message(self, message if self.encoding is None else deflated(self, message))
        wake(self)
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
                wake(self)
                self.session.mark_dirty()
            return
        drop_upload(self)
        if not is_closed(self):
            if is_answered(self):
                raise InvariantError(f"call {self.path!r} is ended twice, now with code {code}")
            become(&self.output_state, OUTPUT_ENDED)
            self.session.endpoint.forget_deadline(self)
            self.trailer_status = b"%d" % code
            self.trailer_message = percent_encode(text) if text else b""
            self.count_end(code)
            if has_head:
                wake(self)
            else:
                trailers_only(self)
            self.session.mark_dirty()
        if not self.streaming:
            stop_running(self)
        settle(self)

