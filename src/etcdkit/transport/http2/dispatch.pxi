# Delivers the events of a connection's calls to their handlers, for a limited time per turn. Only this file runs handlers.


cdef void raise_event(Stream call, uint32_t event):
    if not call.events:
        call.session.events.append(call)
    call.events |= event


cdef void wake_dispatch(Session session):
    """Events were raised outside of nghttp2's callbacks: the flush at the end of the turn delivers them."""
    if session.turn != TURN_WORKING:
        session.mark_dirty()


cdef dispatch(Session session):
    cdef Stream call
    cdef uint32_t events
    cdef list batch
    cdef Py_ssize_t done
    cdef double until
    if session.turn != TURN_IDLE:
        return
    until = monotonic() + turn_seconds(session)
    become(&session.turn, TURN_WORKING)
    try:
        while session.events:
            batch = session.events
            session.events = []
            done = 0
            for call in batch:
                events = call.events
                call.events = 0
                if events == EVENT_REQUEST:
                    start_unary(session, call)
                else:
                    deliver(session, call, events)
                done += 1
                if monotonic() > until and may_go_on_later(session):
                    session.events = batch[done:] + session.events
                    if session.events:
                        end_turn(session)
                        yield_to_threads()
                    return
    finally:
        if session.turn == TURN_WORKING:
            become(&session.turn, TURN_IDLE)


cdef bint may_go_on_later(Session session):
    """Return whether events may wait for a later turn. Those of a lost connection may, too: there may be thousands."""
    return session.endpoint.loop is not None and (session.h2 != NULL or session.endpoint.server)


cdef double turn_seconds(Session session):
    """Return how long this connection may use the loop per turn: less if its peer misbehaves or does not read."""
    if session.h2 == NULL:
        # The calls of a lost connection must end as fast as they began, or a client that reconnects piles them up.
        return session.last_turn_seconds
    if session.is_suspect:
        return SHORT_TURN_SECONDS_MAX
    if session.streams.is_crowded():
        return SHORT_TURN_SECONDS_MAX
    return TURN_SECONDS_MAX


cdef end_turn(Session session):
    """Stop for this turn so that other connections can continue; the rest follows later."""
    if session.life in (LIFE_CLOSING, LIFE_STOPPED):
        session.endpoint.loop.call_soon(session.dispatch_rest)
    elif session.turn != TURN_OVER:
        become(&session.turn, TURN_OVER)
        if not session.is_clogged:
            session.transport.pause_reading()
        session.endpoint.loop.call_soon(session.begin_turn)


cdef start_unary(Session session, Stream call):
    """A complete request: call its handler, unless the call is over."""
    if is_over(call):
        settle(call)
        return
    if call.compressed and not maybe_inflate_request(call):
        return
    start_running(call)
    try:
        call.method.handler(call)
    except EtcdError as error:
        call.fail(error.code, error.text)
    except Exception as error:
        session.endpoint.hooks.failed(call, error)


cdef deliver(Session session, Stream call, uint32_t events):
    """Deliver all events except a plain unary request, in their required order."""
    try:
        if events & EVENT_OPEN:
            open_call(session, call)
        if events & EVENT_MESSAGES:
            deliver_messages(session, call)
        if events & EVENT_REQUEST:
            start_unary(session, call)
        if events & EVENT_REFUSED and not is_over(call):
            session.endpoint.hooks.refused(call)
        if events & EVENT_DRAIN and call.handler is not None and not is_closed(call):
            call.handler.on_drain()
    except EtcdError as error:
        if is_over(call):
            session.endpoint.hooks.failed(call, error)
        else:
            call.fail(error.code, error.text)
    except Exception as error:
        session.endpoint.hooks.failed(call, error)
    if events & EVENT_CLOSE and call.handler is not None and not (call.reading_paused and call.inbox):
        # Break the reference cycle here: otherwise both would wait for the garbage collector, which runs rarely.
        handler, call.handler = call.handler, None
        try:
            handler.on_close(call.error)
        except Exception as error:
            session.endpoint.hooks.failed(call, error)
        stop_running(call)


cdef open_call(Session session, Stream call):
    if is_closed(call):
        return
    start_running(call)
    try:
        call.handler = session.bridge(call) if call.plain else call.method.handler(call)
    finally:
        if call.handler is None:
            stop_running(call)


cdef deliver_messages(Session session, Stream call):
    """Deliver the queued messages, return their window one by one, and stop if the handler pauses."""
    cdef size_t size
    while call.inbox and not call.reading_paused and call.handler is not None:
        message, compressed = call.inbox.pop(0)
        size = PyBytes_GET_SIZE(message) + (0 if call.plain else 5)
        if not is_gone(call):
            count_input(call, -<ssize_t>size)
        if wants_more(call):
            message = inflated(call, message, compressed)
            if message is not None:
                call.handler.on_message(message)
        if session.h2 != NULL and not is_gone(call):
            nghttp2_session_consume_stream(session.h2, call.id, size)
    if call.input_state == INPUT_ENDING and not call.inbox and not call.reading_paused and call.handler is not None:
        become(&call.input_state, INPUT_OVER)
        if wants_more(call):
            call.handler.on_end()
    session.mark_dirty()


cdef bint wants_more(Stream call):
    """A server's handler gets nothing after its answer; a client's gets all that arrived before the end."""
    if call.session.endpoint.server:
        return not is_over(call)
    return not is_closed(call) or (is_gone(call) and not call.error)


cdef void start_running(Stream call):
    become(&call.handler_state, HANDLER_RUNNING)
    call.session.running += 1
    if call.method is not None:
        call.method.begin(call)


cdef void stop_running(Stream call):
    """The handler has ended."""
    if call.handler_state == HANDLER_RUNNING:
        become(&call.handler_state, HANDLER_ENDED)
        call.session.running -= 1
        if is_gone(call):
            call.session.zombies -= 1
