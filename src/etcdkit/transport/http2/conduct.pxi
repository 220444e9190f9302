# Reports a peer's glitches, resets and pings to `conduct.py`, which has the rules, and ends the connection if it says so.


cdef void glitch(Session session, double cost):
    """A client reports after parsing: Python code may get a KeyboardInterrupt, which a callback would swallow."""
    session.owed_glitches += cost
    if session.endpoint.server:
        report_glitches(session)


cdef void report_glitches(Session session):
    cdef double cost = session.owed_glitches
    session.owed_glitches = 0
    session.conduct.count_glitch(cost)
    apply_conduct(session)


cdef void reset_received(Session session, Stream call):
    """`call` is None if the reset has crossed the end of its stream."""
    session.conduct.count_reset(had_response=call is None or call.head_sent, responses=session.responses_begun)
    apply_conduct(session)


cdef void ping_received(Session session):
    if not session.endpoint.server:
        return
    if session.is_ping_free:
        session.is_ping_free = False
        session.free_ping_at = monotonic()
        return
    session.conduct.count_ping(
        free_ping_at=session.free_ping_at, has_calls=session.open_streams > 0, is_bridged=session.bridge is not None
    )
    apply_conduct(session)


cdef void apply_conduct(Session session):
    session.is_suspect = session.conduct.is_suspect
    if session.conduct.fault:
        session.last_error = session.conduct.fault
        terminate(session, ENHANCE_YOUR_CALM, goaway_debug(session.last_error))


cdef void terminate(Session session, uint32_t error, bytes debug):
    """End the connection because of the peer's behaviour: send GOAWAY, then read nothing more."""
    if not is_alive(session):
        return
    become(&session.life, LIFE_TERMINATING)
    if debug:
        nghttp2_submit_goaway(session.h2, 0, nghttp2_session_get_last_proc_stream_id(session.h2), error,
                              <uint8_t *>PyBytes_AS_STRING(debug), PyBytes_GET_SIZE(debug))
    # This stops parsing. It also queues a GOAWAY, which is not sent if another one leaves before it: see LIFE_TERMINATED.
    nghttp2_session_terminate_session(session.h2, error)
    session.closing_at = monotonic()
    session.mark_dirty()
