# The states of `states.py` as numbers, and its table as C data.

cdef list STATE_NAMES = list(states.NEXT_STATES)
# For each state, one bit for each legal successor.
cdef uint32_t NEXT_STATES[32]
assert len(STATE_NAMES) <= 32


cdef uint8_t load_state(str name) except 255:
    """Fill the state's row of the table, and return its number."""
    cdef uint8_t number = STATE_NAMES.index(name)
    for successor in states.NEXT_STATES[name]:
        NEXT_STATES[number] |= <uint32_t>1 << <int>STATE_NAMES.index(successor)
    return number


cdef uint8_t STREAM_OPEN = load_state(states.STREAM_OPEN)
cdef uint8_t STREAM_HALF_CLOSED = load_state(states.STREAM_HALF_CLOSED)
cdef uint8_t STREAM_RESETTING = load_state(states.STREAM_RESETTING)
cdef uint8_t STREAM_GONE = load_state(states.STREAM_GONE)
cdef uint8_t INPUT_READING = load_state(states.INPUT_READING)
cdef uint8_t INPUT_ENDING = load_state(states.INPUT_ENDING)
cdef uint8_t INPUT_OVER = load_state(states.INPUT_OVER)
cdef uint8_t OUTPUT_NONE = load_state(states.OUTPUT_NONE)
cdef uint8_t OUTPUT_STARTED = load_state(states.OUTPUT_STARTED)
cdef uint8_t OUTPUT_ENDED = load_state(states.OUTPUT_ENDED)
cdef uint8_t OUTPUT_IMPOSED = load_state(states.OUTPUT_IMPOSED)
cdef uint8_t HANDLER_NONE = load_state(states.HANDLER_NONE)
cdef uint8_t HANDLER_RUNNING = load_state(states.HANDLER_RUNNING)
cdef uint8_t HANDLER_ENDED = load_state(states.HANDLER_ENDED)
cdef uint8_t LIFE_NEW = load_state(states.LIFE_NEW)
cdef uint8_t LIFE_SERVING = load_state(states.LIFE_SERVING)
cdef uint8_t LIFE_ANNOUNCED = load_state(states.LIFE_ANNOUNCED)
cdef uint8_t LIFE_DRAINING = load_state(states.LIFE_DRAINING)
cdef uint8_t LIFE_CLOSING = load_state(states.LIFE_CLOSING)
cdef uint8_t LIFE_TERMINATING = load_state(states.LIFE_TERMINATING)
cdef uint8_t LIFE_TERMINATED = load_state(states.LIFE_TERMINATED)
cdef uint8_t LIFE_STOPPED = load_state(states.LIFE_STOPPED)
cdef uint8_t TURN_IDLE = load_state(states.TURN_IDLE)
cdef uint8_t TURN_WORKING = load_state(states.TURN_WORKING)
cdef uint8_t TURN_OVER = load_state(states.TURN_OVER)
cdef uint8_t KEEPALIVE_SILENT = load_state(states.KEEPALIVE_SILENT)
cdef uint8_t KEEPALIVE_HEARD = load_state(states.KEEPALIVE_HEARD)
cdef uint8_t KEEPALIVE_PINGED = load_state(states.KEEPALIVE_PINGED)


cdef inline int become(uint8_t *state, uint8_t new_state) except -1:
    if not NEXT_STATES[state[0]] >> new_state & 1:
        raise_illegal_change(state[0], new_state)
    state[0] = new_state
    return 0


cdef int raise_illegal_change(uint8_t state, uint8_t new_state) except -1:
    raise InvariantError(f"{STATE_NAMES[state]} cannot become {STATE_NAMES[new_state]}")


cdef inline bint is_gone(Stream call) noexcept:
    return call.stream_state == STREAM_GONE


cdef inline bint is_closed(Stream call) noexcept:
    """Return whether further output is dropped."""
    return call.stream_state in (STREAM_RESETTING, STREAM_GONE) or call.output_state == OUTPUT_IMPOSED


cdef inline bint has_output_ended(Stream call) noexcept:
    return call.output_state in (OUTPUT_ENDED, OUTPUT_IMPOSED)


cdef inline bint is_answered(Stream call) noexcept:
    """Return whether a server has decided the call's status."""
    return has_output_ended(call) and call.session.endpoint.server


cdef inline bint is_over(Stream call) noexcept:
    return is_closed(call) or is_answered(call)


cdef inline int ignore_input(Stream call) except -1:
    """Ignore further data. What has arrived completely is still delivered, and so is its end."""
    return become(&call.input_state, INPUT_OVER) if call.input_state == INPUT_READING else 0


cdef inline bint accepts_calls(Session session) noexcept:
    return session.life in (LIFE_SERVING, LIFE_ANNOUNCED)


cdef inline bint is_alive(Session session) noexcept:
    return accepts_calls(session) or session.life == LIFE_DRAINING
