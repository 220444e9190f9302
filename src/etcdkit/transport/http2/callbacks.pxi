# nghttp2's callbacks while it reads or writes. They never run a handler, and a hostile peer may trigger any of them.

cdef uint32_t CONNECTION_LOST_ERROR = 0xFF
CONNECTION_LOST = CONNECTION_LOST_ERROR
# GOAWAY(last stream 2^31 - 1, ENHANCE_YOUR_CALM), for when nghttp2 can no longer send one.
cdef bytes GOAWAY_CALM = b"\x00\x00\x08\x07\x00\x00\x00\x00\x00\x7f\xff\xff\xff\x00\x00\x00\x0b"
cdef int ERR_BAD_CLIENT_MAGIC = -903
cdef nghttp2_session_callbacks *CALLBACKS
cdef nghttp2_option *SERVER_OPTION
cdef nghttp2_option *CLIENT_OPTION


cdef int on_begin_frame(nghttp2_session *h2, const nghttp2_frame_hd *header, void *me) noexcept:
    """Frames of unknown types must be ignored, but they count as misbehaviour."""
    if header.type > CONTINUATION:
        glitch(<Session>me, 1)
    return 0


cdef int on_unpack_extension(nghttp2_session *h2, void **payload, const nghttp2_frame_hd *header, void *me) noexcept:
    return ERR_CANCEL


cdef int on_begin_headers(nghttp2_session *h2, const nghttp2_frame *frame, void *me) noexcept:
    cdef Session session = <Session>me
    cdef Stream call
    session.in_headers = True
    session.headers_at = 0
    if not session.endpoint.server or <int>frame.headers.cat != HCAT_REQUEST:
        return 0
    # A client cannot know which handlers of its cancelled calls still run, so these have a limit of their own.
    if session.open_streams >= <long>session.endpoint.streams_announced or session.zombies >= <long>session.endpoint.streams_max:
        nghttp2_submit_rst_stream(h2, 0, frame.hd.stream_id, REFUSED_STREAM)
        return 0
    call = session.new_stream(frame.hd.stream_id)
    session.link(call)
    nghttp2_session_set_stream_user_data(h2, call.id, <void *>call)
    return 0


cdef int on_data(nghttp2_session *h2, uint8_t flags, int32_t stream_id, const uint8_t *data, size_t size, void *me) noexcept:
    cdef Session session = <Session>me
    cdef Stream call
    nghttp2_session_consume_connection(h2, size)
    call = session.find(stream_id)
    if call is None:
        return 0
    try:
        receive(call, data, size)
        if call.held > CALL_BYTES and not is_closed(call) and session.calls.maybe_shed(0):
            call.shed()
    except MemoryError:
        return ERR_CALLBACK_FAILURE
    return 0


cdef int on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *me) noexcept:
    cdef Session session = <Session>me
    cdef uint8_t kind = frame.hd.type
    if kind == DATA or kind == HEADERS:
        message_frame(session, frame)
    elif kind == PING:
        if not frame.hd.flags & FLAG_ACK:
            ping_received(session)
    elif kind == RST_STREAM:
        if session.endpoint.server:
            reset_received(session, session.find(frame.hd.stream_id))
    elif kind == SETTINGS:
        session.settings_received = True
        if frame.hd.flags & FLAG_ACK:
            on_settings_acknowledged(session)
        else:
            glitch(session, 1)
    elif kind == PRIORITY:
        glitch(session, 1)
    elif kind == WINDOW_UPDATE:
        session.window_updates += 1
        if session.window_updates > WINDOW_UPDATES_FREE:
            glitch(session, 1)
    elif kind == GOAWAY:
        if accepts_calls(session):
            become(&session.life, LIFE_DRAINING)
        session.last_stream_id = min(session.last_stream_id, frame.goaway.last_stream_id)
        if session.endpoint.hooks is not None:
            session.last_error = f"GOAWAY {frame.goaway.error_code}"
    return 0


cdef void message_frame(Session session, const nghttp2_frame *frame) noexcept:
    """A HEADERS or DATA frame is complete."""
    cdef Stream call
    cdef bint ended = frame.hd.flags & FLAG_END_STREAM
    if frame.hd.type == HEADERS:
        session.in_headers = False
        session.headers_at = 0
    elif frame.hd.length == 0 and not ended:
        glitch(session, 1)
    call = session.find(frame.hd.stream_id)
    if call is None:
        return
    if frame.hd.type == HEADERS and <int>frame.headers.cat == HCAT_REQUEST and session.endpoint.server:
        request_head(session, call)
    if not ended:
        if frame.hd.type == HEADERS and <int>frame.headers.cat != HCAT_REQUEST and session.endpoint.server:
            bad_request(session, call)  # trailers must end a stream
        return
    if call.stream_state == STREAM_OPEN:
        become(&call.stream_state, STREAM_HALF_CLOSED)
    if call.plain and call.fields_seen & FIELD_LENGTH and call.body_left:
        bad_request(session, call)
    if call.input_state != INPUT_READING:
        return
    if call.partial_need or call.prefix_have:
        refuse(call, C_TRUNCATED, 0)
    elif call.streaming:
        become(&call.input_state, INPUT_ENDING)
        raise_event(call, EVENT_MESSAGES)
    elif session.endpoint.server:
        refuse(call, C_NO_MESSAGE, 0)


cdef void request_head(Session session, Stream call) noexcept:
    """All header fields of a request have arrived: check whether it is gRPC, find its method, start its deadline."""
    if call.bad_header:
        become(&call.stream_state, STREAM_RESETTING)
        return
    if call.header_list is not None and call.header_bytes <= KEPT_FIELDS_BYTES_MAX:
        session.last_fields = call.header_list
    if not call.is_grpc and session.bridge is not None and call.fields_seen & FIELDS_NEEDED == FIELDS_NEEDED \
            and (call.path.startswith(b"/") or call.path == b"*"):
        call.plain = True
        call.streaming = True
        call.output = session.streams
        call.method = None
        call.encoding = None
        call.deadline_at = 0
        raise_event(call, EVENT_OPEN)
        return
    if not call.is_post or not call.is_grpc or call.bad_timeout or call.path is None:
        ignore_input(call)
        become(&call.stream_state, STREAM_RESETTING)
        nghttp2_submit_rst_stream(session.h2, 0, call.id, PROTOCOL_ERROR)
        return
    if call.method is None:
        refuse(call, C_UNKNOWN_METHOD, 0)
        return
    if call.encoding is not None and call.encoding != b"gzip":
        if call.encoding != b"identity":
            refuse(call, C_BAD_ENCODING, 0)
            return
        call.encoding = None
    if call.deadline_at == ALREADY_EXPIRED:
        refuse(call, C_EXPIRED, 0)
        return
    if call.deadline_at:
        session.endpoint.watch_deadline(call)
    if call.method.streaming:
        call.streaming = True
        call.output = UNCOUNTED if call.method.may_stall else session.streams
        raise_event(call, EVENT_OPEN)
    elif session.is_crowded and not call.method.is_urgent and session.calls.maybe_shed(0):
        call.shed()
        reset_received(session, call)  # a client that goes on and on is a flood
    else:
        count_pending(call, CALL_BYTES + call.header_bytes)


cdef int before_frame_send(nghttp2_session *h2, const nghttp2_frame *frame, void *me) noexcept:
    cdef Stream call
    if frame.hd.type != WINDOW_UPDATE or frame.hd.stream_id == 0:
        return 0
    call = (<Session>me).find(frame.hd.stream_id)
    if call is None or not call.hides_update:
        return 0
    call.hides_update = False
    return ERR_CANCEL


cdef int on_frame_send(nghttp2_session *h2, const nghttp2_frame *frame, void *me) noexcept:
    cdef Session session = <Session>me
    cdef Stream call
    if frame.hd.type == DATA:
        session.is_ping_free = True
        session.data_frames += 1
        session.window_updates -= WINDOW_UPDATES_PER_DATA
        if frame.hd.flags & FLAG_END_STREAM and session.endpoint.server:
            # A response without trailers; see below.
            call = session.find(frame.hd.stream_id)
            if call is not None and call.stream_state == STREAM_OPEN:
                nghttp2_submit_rst_stream(h2, 0, frame.hd.stream_id, NO_ERROR)
    elif frame.hd.type == HEADERS:
        session.last_stream_id = max(session.last_stream_id, frame.hd.stream_id)
        session.is_ping_free = True
        call = session.find(frame.hd.stream_id) if session.endpoint.server else None
        if call is not None:
            if not call.head_sent:
                call.head_sent = True
                session.responses_begun += 1
            # The response is complete before the request: tell the client not to send the rest. Any earlier, the reset would
            # overtake the HEADERS.
            if frame.hd.flags & FLAG_END_STREAM and call.stream_state == STREAM_OPEN:
                nghttp2_submit_rst_stream(h2, 0, frame.hd.stream_id, NO_ERROR)
    elif frame.hd.type == GOAWAY and session.life == LIFE_TERMINATING:
        become(&session.life, LIFE_TERMINATED)
    elif frame.hd.type == RST_STREAM and session.endpoint.server and frame.rst_stream.error_code != NO_ERROR:
        # A reset that the peer caused costs it as much as one that it sent.
        call = session.find(frame.hd.stream_id)
        if call is None or not call.is_shed:
            glitch(session, 1)
    return 0


cdef int on_invalid_frame(nghttp2_session *h2, const nghttp2_frame *frame, int code, void *me) noexcept:
    glitch(<Session>me, 1)
    return 0


cdef int on_stream_close(nghttp2_session *h2, int32_t stream_id, uint32_t error, void *me) noexcept:
    cdef Session session = <Session>me
    cdef void *found = nghttp2_session_get_stream_user_data(h2, stream_id)
    if found != NULL:
        nghttp2_session_set_stream_user_data(h2, stream_id, NULL)
        call_closed(session, <Stream>found, error)
    return 0


cdef int on_frame_not_send(nghttp2_session *h2, const nghttp2_frame *frame, int code, void *me) noexcept:
    """nghttp2 drops a queued request of a client (GOAWAY, cancelled). It has no stream, hence no close event: end it here."""
    cdef Session session = <Session>me
    cdef PyObject *at = session.first_open
    if frame.hd.type != HEADERS or session.endpoint.server:
        return 0
    while at != NULL:
        if (<Stream>at).id == frame.hd.stream_id:
            nghttp2_session_set_stream_user_data(h2, frame.hd.stream_id, NULL)
            call_closed(session, <Stream>at, REFUSED_STREAM)
            return 0
        at = (<Stream>at).next_open
    return 0


cdef void call_closed(Session session, Stream call, uint32_t error) noexcept:
    """nghttp2 has closed the stream: update the counters, tell the handler."""
    become(&call.stream_state, STREAM_GONE)
    if call.handler_state == HANDLER_RUNNING:
        session.zombies += 1
    if not is_answered(call) and session.endpoint.server:
        call.count_end(1)
    call.error = error
    if not session.endpoint.server:
        is_incomplete = not call.streaming and has_output(call)
        call.unprocessed = call.id > session.last_stream_id or (error == REFUSED_STREAM and is_incomplete)
    session.endpoint.forget_deadline(call)
    end_timing(call, not error and call.sent_bytes >= TIMED_BYTES_MIN)
    drop_output(call)
    drop_upload(call)
    count_input(call, -<ssize_t>call.held)
    if call.handler_state != HANDLER_RUNNING:
        settle(call)
    if error or session.endpoint.server:
        # A client still gets the messages that arrived before a regular end, however late it resumes reading.
        call.inbox = None
    # A handler that is being opened is not stored yet.
    if call.handler is not None or (call.streaming and call.handler_state == HANDLER_RUNNING):
        raise_event(call, EVENT_CLOSE)
    session.unlink(call)


cdef ssize_t on_read(nghttp2_session *h2, int32_t stream_id, uint8_t *buffer, size_t room, uint32_t *flags,
                     nghttp2_data_source *source, void *me) noexcept:
    """Fill a DATA frame: the window is open and the transport accepts data."""
    cdef Stream call = <Stream>source.ptr
    cdef Session session = <Session>me
    cdef size_t done = take_out(call, buffer, room)
    if call.above_mark and call.queued_bytes <= session.endpoint.low_mark_bytes:
        call.above_mark = False
        raise_event(call, EVENT_DRAIN)
    if has_output(call):
        return done
    if has_output_ended(call) and not call.is_shed:
        flags[0] |= DATA_FLAG_EOF
        if call.plain:
            return done
        if session.endpoint.server:
            flags[0] |= DATA_FLAG_NO_END_STREAM
            submit_trailers(call)
        return done
    if done == 0:
        call.deferred = True
        return ERR_DEFERRED
    return done


cdef int make_callbacks() except -1:
    if nghttp2_session_callbacks_new(&CALLBACKS) != 0:
        raise MemoryError
    nghttp2_session_callbacks_set_on_begin_frame_callback(CALLBACKS, on_begin_frame)
    nghttp2_session_callbacks_set_on_begin_headers_callback(CALLBACKS, on_begin_headers)
    nghttp2_session_callbacks_set_on_header_callback(CALLBACKS, on_header)
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(CALLBACKS, on_data)
    nghttp2_session_callbacks_set_on_frame_recv_callback(CALLBACKS, on_frame)
    nghttp2_session_callbacks_set_before_frame_send_callback(CALLBACKS, before_frame_send)
    nghttp2_session_callbacks_set_on_frame_send_callback(CALLBACKS, on_frame_send)
    nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(CALLBACKS, on_invalid_frame)
    nghttp2_session_callbacks_set_on_stream_close_callback(CALLBACKS, on_stream_close)
    nghttp2_session_callbacks_set_on_frame_not_send_callback(CALLBACKS, on_frame_not_send)
    nghttp2_session_callbacks_set_unpack_extension_callback(CALLBACKS, on_unpack_extension)
    return 0


cdef int make_options() except -1:
    cdef nghttp2_option *option
    cdef int kind
    global SERVER_OPTION, CLIENT_OPTION
    for side in range(2):
        if nghttp2_option_new(&option) != 0:
            raise MemoryError
        nghttp2_option_set_no_auto_window_update(option, 1)
        # nghttp2 keeps closed streams up to the announced number of streams.
        nghttp2_option_set_no_closed_streams(option, 1)
        nghttp2_option_set_max_outbound_ack(option, 1000)
        nghttp2_option_set_max_settings(option, limits.SETTINGS_MAX)
        nghttp2_option_set_max_continuations(option, limits.CONTINUATIONS_MAX)
        # nghttp2's own limit counts every reset, also those of answered streams. `reset_received` takes its place.
        nghttp2_option_set_stream_reset_rate_limit(option, UNLIMITED, UNLIMITED)
        # Newer versions count the data of cancelled calls as misbehaviour, and limit the frames that wait to be sent. Honest
        # connections reach both limits. `glitch` and `Session.maybe_pause_reading` take their place.
        if <void *>nghttp2_option_set_glitch_rate_limit != NULL:
            nghttp2_option_set_glitch_rate_limit(option, UNLIMITED, UNLIMITED)
        if <void *>nghttp2_option_set_max_outbound_queue_size != NULL:
            nghttp2_option_set_max_outbound_queue_size(option, UNLIMITED)
        # Needed so that frames of unknown types reach on_begin_frame.
        for kind in range(CONTINUATION + 1, 256):
            nghttp2_option_set_user_recv_extension_type(option, kind)
        if side == 0:
            nghttp2_option_set_no_http_messaging(option, 1)  # see fields.pxi
            SERVER_OPTION = option
        else:
            # How many streams a client may open before it has the server's SETTINGS.
            nghttp2_option_set_peer_max_concurrent_streams(option, 100)
            CLIENT_OPTION = option
    return 0


make_callbacks()
make_options()
