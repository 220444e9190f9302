# Header fields of a request: which ones are accepted, and where they are stored.
#
# nghttp2 can check all of a request or nothing, and refuses more than Go does: clientv3 3.4 sends a URL as `:authority`, and
# clients on a unix socket send a path. So a server uses these rules instead, which are Go's:
#   * Names are in lower case, values have no control characters.
#   * Names with a colon must be known ones, come once each, and before all others. There is at most one `host`.
#   * No `connection`. Over TLS, where etcd runs net/http in front of gRPC, also none of the other fields of a connection, and
#     `te` must be "trailers". A body there must have the length that `content-length` gives.
# Most fields are equal to the last request's field in the same place, or to one of a few constants: then one comparison is
# the whole check. nghttp2 checks responses.

cdef enum:
    # Stream.fields_seen
    FIELD_UNKNOWN = 0
    FIELD_METHOD = 1
    FIELD_PATH = 2
    FIELD_SCHEME = 4
    FIELD_AUTHORITY = 8
    FIELD_REGULAR = 16
    FIELD_HOST = 32
    FIELD_LENGTH = 64
    # The fields that every request must have.
    FIELDS_NEEDED = 7


cdef int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name, size_t name_size,
                   const uint8_t *value, size_t value_size, uint8_t flags, void *me) noexcept:
    cdef Session session = <Session>me
    cdef Stream call = session.find(frame.hd.stream_id)
    cdef bint good = True
    if call is None:
        return 0
    call.header_bytes += name_size + value_size + 32
    if call.header_bytes > session.endpoint.header_list_bytes_max:
        # nghttp2 announces this limit but does not enforce it. RST_STREAM keeps the HPACK state valid.
        glitch(session, 50)
        return ERR_TEMPORAL_CALLBACK_FAILURE
    if not session.endpoint.server:
        take_response_field(call, name, name_size, value, value_size)
    elif call.bad_header:
        pass
    elif <int>frame.headers.cat == HCAT_REQUEST:
        good = take_request_field(session, call, name, name_size, value, value_size)
    else:
        # gRPC requests have no trailers; if a client sends some, they are ignored.
        good = name_size and name[0] != c':' and is_text_valid(name, name_size, value, value_size)
    if not good:
        bad_request(session, call)
    return 0


cdef void bad_request(Session session, Stream call) noexcept:
    """Reset a stream whose request breaks the rules above."""
    if call.bad_header:
        return
    call.bad_header = True
    ignore_input(call)
    nghttp2_submit_rst_stream(session.h2, 0, call.id, PROTOCOL_ERROR)


cdef inline bint same(const uint8_t *data, const char *text, size_t size) noexcept:
    return memcmp(data, text, size) == 0


cdef inline bint same_bytes(bytes known, const char *text, size_t size) noexcept:
    return <size_t>PyBytes_GET_SIZE(known) == size and memcmp(PyBytes_AS_STRING(known), text, size) == 0


cdef bint is_text_valid(const uint8_t *name, size_t name_size, const uint8_t *value, size_t value_size) noexcept:
    return nghttp2_check_header_name(name, name_size) and nghttp2_check_header_value(value, value_size)


# ---- requests. The functions that take a field return False if a request must not have it.

cdef bint take_request_field(Session session, Stream call, const uint8_t *name, size_t name_size,
                             const uint8_t *value, size_t value_size) noexcept:
    if name_size and name[0] == c':':
        return take_colon_field(session, call, name, name_size, value, value_size)
    call.fields_seen |= FIELD_REGULAR
    if name_size == 12 and same(name, b"content-type", 12):
        return take_content_type(session, call, value, value_size)
    if name_size == 2 and same(name, b"te", 2):
        return value_size == 8 and same(value, b"trailers", 8) \
            or (session.bridge is None or value_size == 0) and nghttp2_check_header_value(value, value_size)
    if name_size == 12 and same(name, b"grpc-timeout", 12):
        take_timeout(call, value, value_size)
        return True
    if name_size == 13 and same(name, b"grpc-encoding", 13):
        call.encoding = PyBytes_FromStringAndSize(<char *>value, value_size)
        return nghttp2_check_header_value(value, value_size)
    if name_size == 14 and session.bridge is not None and same(name, b"content-length", 14):
        return take_length(call, value, value_size)
    if name_size == 4 and same(name, b"host", 4):
        if call.fields_seen & FIELD_HOST:
            return False
        call.fields_seen |= FIELD_HOST
    return repeat_field(session, call, name, name_size, value, value_size)


cdef bint take_colon_field(Session session, Stream call, const uint8_t *name, size_t name_size,
                           const uint8_t *value, size_t value_size) noexcept:
    cdef int kind = colon_kind(name, name_size)
    if kind == FIELD_UNKNOWN or call.fields_seen & (kind | FIELD_REGULAR):
        return False
    call.fields_seen |= kind
    if kind == FIELD_PATH:
        return take_path(session, call, value, value_size)
    if kind == FIELD_METHOD:
        call.is_post = value_size == 4 and same(value, b"POST", 4)
        if session.bridge is not None:
            return repeat_field(session, call, name, name_size, value, value_size)
        return call.is_post or nghttp2_check_header_value(value, value_size)
    if kind == FIELD_SCHEME:
        return value_size == 4 and same(value, b"http", 4) or value_size == 5 and same(value, b"https", 5) \
            or session.bridge is None and nghttp2_check_header_value(value, value_size)
    return repeat_field(session, call, name, name_size, value, value_size)


cdef int colon_kind(const uint8_t *name, size_t size) noexcept:
    if size == 7 and same(name, b":method", 7):
        return FIELD_METHOD
    if size == 5 and same(name, b":path", 5):
        return FIELD_PATH
    if size == 7 and same(name, b":scheme", 7):
        return FIELD_SCHEME
    if size == 10 and same(name, b":authority", 10):
        return FIELD_AUTHORITY
    return FIELD_UNKNOWN


cdef bint take_path(Session session, Stream call, const uint8_t *value, size_t size) noexcept:
    """Take `:path`. Most requests of a connection call the same method: its path is kept and looked up once."""
    if session.last_path is None or not same_bytes(session.last_path, <char *>value, size):
        if not nghttp2_check_header_value(value, size):
            return False
        session.last_path = PyBytes_FromStringAndSize(<char *>value, size)
        session.last_method = session.endpoint.methods.get(session.last_path)
    call.path = session.last_path
    call.method = session.last_method
    return True


cdef bint repeat_field(Session session, Stream call, const uint8_t *name, size_t name_size,
                       const uint8_t *value, size_t value_size) noexcept:
    """Store a field. If the last call had the same one in this place (user agent, token), reuse its object."""
    cdef tuple field
    cdef Py_ssize_t place = 0 if call.header_list is None else len(call.header_list)
    if session.last_fields is not None and place < len(session.last_fields):
        field = <tuple>session.last_fields[place]
        if same_bytes(<bytes>field[0], <char *>name, name_size) and same_bytes(<bytes>field[1], <char *>value, value_size):
            if call.header_list is None:
                call.header_list = []
            call.header_list.append(field)
            return True
    if not is_text_valid(name, name_size, value, value_size) or is_of_connection(session, name, name_size):
        return False
    add_field(call, PyBytes_FromStringAndSize(<char *>name, name_size),
              PyBytes_FromStringAndSize(<char *>value, value_size))
    return True


cdef bint is_of_connection(Session session, const uint8_t *name, size_t size) noexcept:
    """Return whether the field belongs to an HTTP/1.1 connection; HTTP/2 has frames for that."""
    if size == 10 and same(name, b"connection", 10):
        return True
    return session.bridge is not None and (
        size == 10 and same(name, b"keep-alive", 10) or size == 7 and same(name, b"upgrade", 7)
        or size == 16 and same(name, b"proxy-connection", 16) or size == 17 and same(name, b"transfer-encoding", 17))


cdef void add_field(Stream call, bytes name, bytes value) noexcept:
    if call.header_list is None:
        call.header_list = []
    call.header_list.append((name, value))


cdef bint take_length(Stream call, const uint8_t *value, size_t size) noexcept:
    """Take content-length: only one, and a number."""
    cdef size_t i
    if call.fields_seen & FIELD_LENGTH or size == 0 or size > 18:
        return False
    call.fields_seen |= FIELD_LENGTH
    for i in range(size):
        if value[i] < 48 or value[i] > 57:
            return False
        call.body_left = call.body_left * 10 + (value[i] - 48)
    add_field(call, b"content-length", PyBytes_FromStringAndSize(<char *>value, size))
    return True


cdef bint take_content_type(Session session, Stream call, const uint8_t *value, size_t size) noexcept:
    """Accept application/grpc, application/grpc+codec or application/grpc;parameters, in lower case only (as 3.5.1)."""
    cdef bytes text
    if size == 16 and same(value, b"application/grpc", 16):
        call.is_grpc = True
        return True
    if not nghttp2_check_header_value(value, size):
        return False
    text = PyBytes_FromStringAndSize(<char *>value, size)
    if text.startswith(b"application/grpc") and text[16:17] in (b"+", b";"):
        call.is_grpc = True
        # Returned as grpc-go does: a subtype after either separator follows a plus.
        call.content_type = b"application/grpc+" + text[17:] if size > 17 else None
    elif session.bridge is not None:
        add_field(call, b"content-type", text)
    return True


# The value for a grpc-timeout below a microsecond: the call is refused before a handler sees it.
cdef double ALREADY_EXPIRED = 1e-9


cdef void take_timeout(Stream call, const uint8_t *value, size_t size) noexcept:
    """Parse grpc-timeout: at most eight digits and a unit."""
    cdef double amount = 0
    cdef size_t i
    cdef uint8_t unit
    if size < 2 or size > 9:
        call.bad_timeout = True
        return
    for i in range(size - 1):
        if value[i] < 48 or value[i] > 57:
            call.bad_timeout = True
            return
        amount = amount * 10 + (value[i] - 48)
    unit = value[size - 1]
    if unit == c'S':
        pass
    elif unit == c'm':
        amount *= 1e-3
    elif unit == c'u':
        amount *= 1e-6
    elif unit == c'n':
        amount *= 1e-9
    elif unit == c'M':
        amount *= 60
    elif unit == c'H':
        amount *= 3600
    else:
        call.bad_timeout = True
        return
    call.deadline_at = monotonic() + amount if amount >= 1e-6 else ALREADY_EXPIRED


cdef void take_response_field(Stream call, const uint8_t *name, size_t name_size,
                              const uint8_t *value, size_t value_size) noexcept:
    cdef bytes text = PyBytes_FromStringAndSize(<char *>value, value_size)
    if name_size == 7 and same(name, b":status", 7):
        call.http_status = text
    elif name_size == 11 and same(name, b"grpc-status", 11):
        call.grpc_status = text
    elif name_size == 12 and same(name, b"grpc-message", 12):
        call.grpc_message = text
    elif name_size == 13 and same(name, b"grpc-encoding", 13):
        call.encoding = text
    else:
        add_field(call, PyBytes_FromStringAndSize(<char *>name, name_size), text)
