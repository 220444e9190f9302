# What calls and connections charge to the memory budget, and the windows that follow from it. `_nghttp2.pyx` has the design.


cdef open_accounts(Session session):
    session.accounts = session.endpoint.budget.open_accounts(session.peer)
    session.calls = Meter(session.accounts.calls)
    session.responses = Meter(session.accounts.responses)
    session.lists = Meter(session.accounts.lists)
    session.streams = Meter(session.accounts.streams)
    session.endpoint.budget.stalls.connections[session] = None


cdef void count_input(Stream call, ssize_t change):
    call.held += change
    call.session.held_bytes += change
    call.session.calls.add(change)


cdef void count_pending(Stream call, ssize_t change):
    call.pending += change
    call.session.calls.add(change)


cdef size_t count_held(Stream call, pool):
    """Return the bytes of `pool` that are freed only if the client goes on."""
    if call.may_stall:
        return 0
    if call.has_window and call.claim is not None and call.claim.account.pool is pool:
        return call.claim.size
    return call.queued_bytes if call.output.account is not None and call.output.account.pool is pool else 0


cdef bint maybe_claim(Stream call, size_t size) except -1:
    """Return whether there is room for a request now; if not, `on_granted` follows."""
    if call.session.accounts is None:
        return True
    if call.claim is None or call.claim.size < REQUEST_COPIES * size:
        release_claim(call)
        account = call.session.accounts.uploads
        if call.session.endpoint.budget.lacks_token(call.header_list or ()) and call.peer_common_name() is None:
            account = call.session.accounts.anonymous
        call.claim = account.claim(REQUEST_COPIES * size, call.on_granted)
    return call.claim.is_granted


cdef void release_claim(Stream call):
    if call.claim is not None:
        call.claim.release()
        call.claim = None
        if call.message is not None:  # it stays in memory as long as the call
            count_pending(call, PyBytes_GET_SIZE(call.message))


cdef void settle(Stream call):
    """No handler needs the request any more."""
    release_claim(call)
    if is_gone(call):
        count_pending(call, -<ssize_t>call.pending)


cdef void begin_timing(Stream call, size_t size):
    """A message can move now. A connection times one large message at a time."""
    if size >= TIMED_BYTES_MIN and not call.session.timed_id and call.session.accounts is not None:
        call.session.timed_id = call.id
        call.session.timed_at = monotonic()


cdef void end_timing(Stream call, bint is_complete):
    if call.session.timed_id and call.session.timed_id == call.id:
        call.session.timed_id = 0
        call.session.accounts.set_prompt(is_complete and monotonic() < call.session.timed_at + PROMPT_SECONDS_MAX)


cdef int ask_window(Stream call) except -1:
    """Claim room for a message that has filled half of the stream's window. Announcing a size gets no grant."""
    cdef size_t size = call.partial_need if call.session.accounts is None else call.partial_have
    if call.has_window or call.claim is not None or 2 * (size + 5) < <size_t>call.session.stream_window_bytes:
        return 0
    if maybe_claim(call, call.partial_need):
        open_window(call)
    return 0


cdef void open_window(Stream call):
    cdef nghttp2_session *h2 = call.session.h2
    cdef int64_t missing, window
    call.has_window = True
    begin_timing(call, call.partial_need)
    count_input(call, -<ssize_t>call.partial_have)
    # Until the peer acknowledges our SETTINGS, the stream counts from HTTP/2's initial window, and shrinks by the difference
    # afterwards: the grant must be enough then, too. This also covers a negative window, which nghttp2 reports as 0.
    missing = call.partial_need + <size_t>call.session.endpoint.stream_window_bytes + <size_t>DEFAULT_WINDOW_BYTES
    # What the peer may still send counts, not the window's size: nghttp2 returns consumed bytes only in steps of half a
    # window. So a window grows to at most twice what the largest message needs.
    missing -= nghttp2_session_get_stream_local_window_size(h2, call.id)
    if missing > 0:
        window = nghttp2_session_get_stream_effective_local_window_size(h2, call.id) + missing
        nghttp2_session_set_local_window_size(h2, 0, call.id, <int32_t>min(window, <int64_t>0x7FFFFFFF))


cdef void tolerate_late_frame(Stream call):
    """Accept one more frame after the windows were narrowed.

    Go's net/http takes a frame's bytes from the window first, and may acknowledge our SETTINGS before it sends them.
    A unary call is not told of this room, or narrowing would save little. Other streams must be: nghttp2 returns
    their window only when half of it is used.
    """
    cdef nghttp2_session *h2 = call.session.h2
    cdef int32_t window
    if call.stream_state != STREAM_OPEN or call.has_window:
        return
    if call.streaming:
        window = nghttp2_session_get_stream_effective_recv_data_length(h2, call.id) + FRAME_BYTES_MAX
    else:
        window = call.session.endpoint.stream_window_bytes
    if window > nghttp2_session_get_stream_effective_local_window_size(h2, call.id):
        call.hides_update = not call.streaming
        nghttp2_session_set_local_window_size(h2, 0, call.id, window)


cdef void adjust_stream_windows(Session session):
    """Narrow all stream windows while the connection holds too much that came without a grant."""
    cdef nghttp2_settings_entry entry
    cdef int32_t wanted = session.stream_window_bytes
    # One change at a time: nghttp2 keeps each until it is acknowledged.
    if session.h2 == NULL or not session.settings_acknowledged:
        return
    if session.is_crowded:
        session.crowded_bytes = session.calls.counted
        wanted = NARROW_WINDOW_BYTES
    elif 2 * session.calls.counted < session.crowded_bytes:
        wanted = session.endpoint.stream_window_bytes
    if wanted == session.stream_window_bytes:
        return
    session.stream_window_bytes = wanted
    session.settings_acknowledged = False
    entry.settings_id = SETTINGS_INITIAL_WINDOW_SIZE
    entry.value = wanted
    nghttp2_submit_settings(session.h2, 0, &entry, 1)


cdef void on_settings_acknowledged(Session session):
    """The peer uses the announced stream window now. If it is narrow, let streams go on that have used more of it."""
    cdef Stream call
    session.settings_acknowledged = True
    if session.stream_window_bytes != NARROW_WINDOW_BYTES:
        return
    for call in session.open_calls():
        if call.input_state != INPUT_READING:
            continue
        # This returns the bytes that are consumed already.
        nghttp2_session_consume_stream(session.h2, call.id, 0)
        ask_window(call)
        tolerate_late_frame(call)
