# The outgoing messages of a call: queues them until nghttp2 asks for a frame, and submits the header fields around them.


cdef object deflated(Stream call, object message):
    """Compress an answer if, and as, the request was compressed (like grpc-go)."""
    if call.encoding is None or not call.session.endpoint.server or call.encoding == b"identity":
        return message
    return call.session.endpoint.hooks.deflate(message)


cdef void count_queued(Stream call, ssize_t change) noexcept:
    call.queued_bytes += change
    call.session.queued_bytes += change


cdef int queue_message(Stream call, object message) except -1:
    cdef size_t size = size_of(message) + (0 if call.plain else 5)
    if size > <size_t>0xFFFFFFFF + 5:
        raise InvariantError(f"a message of {size} bytes cannot be framed")
    if call.method is not None:
        call.method.messages_sent += 1
        call.method.bytes_sent += size - 5
    count_queued(call, size)
    if type(message) is bytes:
        call.output.hold(<bytes>message)
    else:
        for part in <list>message:
            call.output.hold(<bytes>part)
    if call.chunk is None and call.prefix_left == 0 and not call.outbox:
        return load_message(call, message)
    if call.outbox is None:
        call.outbox = collections.deque()
    call.outbox.append(message)
    return 0


cdef int load_message(Stream call, object message) except -1:
    """Make `message` the one that is copied to frames."""
    cdef size_t size = size_of(message)
    cdef uint8_t *p = call.prefix_out
    if type(message) is bytes:
        call.chunk = <bytes>message if size else None
    else:
        call.chunks = (<list>message)[::-1]
        next_chunk(call)
    call.chunk_off = 0
    p[0] = 1 if call.encoding is not None and call.session.endpoint.server and call.encoding != b"identity" else 0
    p[1] = (size >> 24) & 255
    p[2] = (size >> 16) & 255
    p[3] = (size >> 8) & 255
    p[4] = size & 255
    call.prefix_left = 0 if call.plain else 5
    return 0


cdef void next_chunk(Stream call):
    """Free `chunk`, and continue with the next non-empty one of the message; `chunk` is None after the last."""
    if call.chunk is not None:
        call.output.drop(call.chunk)
    call.chunk = None
    call.chunk_off = 0
    while call.chunks and call.chunk is None:
        call.chunk = <bytes>call.chunks.pop() or None


cdef void drop_output(Stream call):
    while call.chunk is not None or call.outbox:
        if call.chunk is None:
            load_message(call, call.outbox.popleft())
        next_chunk(call)
    call.prefix_left = 0
    count_queued(call, -<ssize_t>call.queued_bytes)


cdef size_t take_out(Stream call, uint8_t *buffer, size_t room):
    """Copy queued bytes into the frame that nghttp2 is building."""
    cdef size_t done = 0
    cdef size_t part
    while done < room:
        if call.prefix_left:
            part = min(room - done, <size_t>call.prefix_left)
            memcpy(buffer + done, call.prefix_out + 5 - call.prefix_left, part)
            call.prefix_left -= <int>part
            done += part
        elif call.chunk is not None:
            part = min(room - done, PyBytes_GET_SIZE(call.chunk) - call.chunk_off)
            memcpy(buffer + done, PyBytes_AS_STRING(call.chunk) + call.chunk_off, part)
            call.chunk_off += part
            done += part
            if call.chunk_off == <size_t>PyBytes_GET_SIZE(call.chunk):
                next_chunk(call)
        elif call.outbox:
            load_message(call, call.outbox.popleft())
        else:
            break
    count_queued(call, -<ssize_t>done)
    call.sent_bytes += done
    return done


cdef bint has_output(Stream call):
    return call.prefix_left != 0 or call.chunk is not None or bool(call.outbox)


cdef void wake(Stream call):
    """Tell nghttp2 that there is data again, if it had stopped asking."""
    if call.deferred and call.session.h2 != NULL and not is_gone(call):
        call.deferred = False
        nghttp2_session_resume_data(call.session.h2, call.id)


cdef int fill_head(Stream call, nghttp2_nv *fields) except -1:
    fields[0] = FIELD_STATUS_200
    if call.content_type is None:
        fields[1] = FIELD_CONTENT_TYPE
    else:
        set_field(&fields[1], b"content-type", call.content_type)
    return 2


cdef int submit_head(Stream call) except -1:
    cdef nghttp2_nv fields[3]
    cdef nghttp2_data_provider provider
    cdef int count = fill_head(call, fields)
    if call.encoding is not None and call.encoding != b"identity":
        set_field(&fields[count], b"grpc-encoding", call.encoding)
        count += 1
    provider.source.ptr = <void *>call
    provider.read_callback = on_read
    return check_submit(nghttp2_submit_response(call.session.h2, call.id, fields, count, &provider))


cdef int trailers_only(Stream call) except -1:
    cdef nghttp2_nv fields[4]
    cdef int count = fill_head(call, fields)
    set_field(&fields[count], b"grpc-status", call.trailer_status)
    set_field(&fields[count + 1], b"grpc-message", call.trailer_message)
    return check_submit(nghttp2_submit_response(call.session.h2, call.id, fields, count + 2, NULL))


cdef int submit_trailers(Stream call) except -1:
    cdef nghttp2_nv fields[2]
    if call.trailer_status is None:
        return check_submit(nghttp2_submit_trailer(call.session.h2, call.id, FIELDS_OK, 2))
    set_field(&fields[0], b"grpc-status", call.trailer_status)
    set_field(&fields[1], b"grpc-message", call.trailer_message)
    return check_submit(nghttp2_submit_trailer(call.session.h2, call.id, fields, 2))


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
