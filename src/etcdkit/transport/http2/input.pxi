# The incoming messages of a call: cuts the bytes of DATA frames into gRPC's messages, and refuses bad ones.


cdef int receive_plain(Stream call, const uint8_t *data, size_t size) except -1:
    """Take a piece of a body. It is delivered as it arrives; the stream's window limits how much waits."""
    if call.input_state != INPUT_READING:
        return 0
    if call.fields_seen & FIELD_LENGTH:
        if size > call.body_left:
            bad_request(call.session, call)
            return 0
        call.body_left -= size
    if call.inbox is None:
        call.inbox = []
    call.inbox.append((PyBytes_FromStringAndSize(<char *>data, size), False))
    count_input(call, size)
    raise_event(call, EVENT_MESSAGES)
    return 0


cdef int receive(Stream call, const uint8_t *data, size_t size) except -1:
    cdef size_t part, had
    if call.plain:
        return receive_plain(call, data, size)
    while size:
        if call.input_state != INPUT_READING:
            return 0
        if call.prefix_have < 5:
            had = call.prefix_have
            part = min(size, <size_t>(5 - call.prefix_have))
            memcpy(call.prefix_in + call.prefix_have, data, part)
            call.prefix_have += <int>part
            data += part
            size -= part
            if call.prefix_have < 5:
                count_input(call, part)
                return 0
            count_input(call, -<ssize_t>had)
            begin_message(call)
            if call.input_state != INPUT_READING:
                return 0
            if call.prefix_have == 0:
                continue  # an empty message: it is complete already
            if size == 0:
                return 0
        part = min(size, call.partial_need - call.partial_have)
        if part == call.partial_need:
            complete_message(call, PyBytes_FromStringAndSize(<char *>data, part))
        else:
            fill_message(call, data, part)
        data += part
        size -= part
    return 0


cdef int begin_message(Stream call) except -1:
    """The five bytes before a message have arrived: check whether it is accepted."""
    cdef uint8_t *p = call.prefix_in
    cdef size_t length = (<size_t>p[1] << 24) | (<size_t>p[2] << 16) | (<size_t>p[3] << 8) | p[4]
    call.compressed = p[0] == 1
    call.partial_need = length
    call.partial_have = 0
    # grpc-go checks the size before the flag.
    if length > call.session.endpoint.message_bytes_max or (call.admit is not None and not call.admit(length)):
        return refuse(call, C_TOO_LARGE, <uint32_t>length)
    if p[0] > 1:
        return refuse(call, C_BAD_FLAG, p[0])
    if p[0] == 1 and (call.encoding is None or call.encoding == b"identity"):
        return refuse(call, C_NO_ENCODING, 0)
    if length == 0:
        complete_message(call, b"")
    return 0


cdef int fill_message(Stream call, const uint8_t *data, size_t size) except -1:
    """Add to a message that arrives in pieces. The buffer grows with the received bytes, at most twice once granted."""
    cdef size_t wanted = call.partial_have + size
    cdef size_t room
    if call.partial == NULL:
        room = min(call.partial_need, max(wanted, <size_t>call.session.stream_window_bytes))
        call.partial = PyBytes_New(NULL, room)
        call.partial_room = room
    if wanted > call.partial_room:
        # A message with a grant gets its whole buffer at once (4 MiB at most, then doubling).
        room = max(wanted, 2 * call.partial_room)
        if call.has_window:
            room = max(room, min(call.partial_need, <size_t>(4 << 20)))
        room = min(room, call.partial_need)
        _PyBytes_Resize(&call.partial, room)
        call.partial_room = room
    memcpy(bytes_data(call.partial) + call.partial_have, data, size)
    call.partial_have = wanted
    if call.has_window:
        call.session.uploaded_bytes += size
    else:
        count_input(call, size)
    if call.partial_have == call.partial_need:
        whole = <bytes>call.partial
        free_partial(call)
        end_timing(call, True)
        return complete_message(call, whole)
    return ask_window(call)


cdef int complete_message(Stream call, bytes message) except -1:
    cdef size_t size = PyBytes_GET_SIZE(message)
    call.prefix_have = 0
    call.partial_need = 0
    # The window keeps its granted size: nghttp2 cannot shrink it without errors in its accounting. What such a stream sends
    # later without a grant is counted like all such data.
    if call.streaming or not call.has_window:
        release_claim(call)
    call.has_window = False
    if call.method is not None:
        call.method.messages_received += 1
        call.method.bytes_received += size
    if call.streaming:
        if call.inbox is None:
            call.inbox = []
        call.inbox.append((message, call.compressed))
        # Subtracted when the handler has taken it; the stream's window is returned then, too.
        count_input(call, size + 5)
        raise_event(call, EVENT_MESSAGES)
        return 0
    call.message = message
    ignore_input(call)
    if call.session.endpoint.server:
        if call.claim is None:
            count_pending(call, size)
        raise_event(call, EVENT_REQUEST)
    return 0


cdef void free_partial(Stream call):
    Py_XDECREF(call.partial)
    call.partial = NULL
    if not call.has_window:
        count_input(call, -<ssize_t>call.partial_have)
    call.partial_have = 0


cdef void drop_upload(Stream call):
    """Drop the message that is being received, and ignore further ones; complete messages stay."""
    ignore_input(call)
    if call.partial_need:
        free_partial(call)
        call.partial_need = 0
        call.has_window = False
        release_claim(call)


cdef int refuse(Stream call, int reason, uint32_t value) except -1:
    """Ignore the rest of this call; `hooks.refused` sends the reason to the client."""
    call.refusal = reason
    call.refused_value = value
    ignore_input(call)
    raise_event(call, EVENT_REFUSED)
    # No client library sends such requests. Unknown methods and passed deadlines do not count: they are normal errors.
    if reason != C_UNKNOWN_METHOD and reason != C_EXPIRED and call.session.endpoint.server:
        glitch(call.session, 1)
    return 0


cdef object inflated(Stream call, bytes message, bint compressed):
    """Return the plain message, or None if the call was ended instead."""
    if not compressed:
        return message
    message = call.session.endpoint.hooks.inflate(call, message)
    if message is None and call.session.endpoint.server:
        glitch(call.session, BAD_COMPRESSION_COST)
    return message


cdef bint maybe_inflate_request(Stream call) except -1:
    """Return whether the unary request is plain now. If it must wait for room, it stays compressed."""
    plain = inflated(call, call.message, True)
    if plain is None or (<size_t>len(plain) > CALL_BYTES and not maybe_claim(call, len(plain))):
        return False
    call.message = plain
    call.compressed = False
    return True
