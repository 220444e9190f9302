"""The fields of the binding's classes, with their invariants. `_nghttp2.pyx` explains the design."""

cimport cython
from cpython.object cimport PyObject
from libc.stdint cimport int32_t, int64_t, uint8_t, uint32_t, uint64_t

from etcdkit.transport.http2.nghttp2 cimport nghttp2_session


cdef class Method:
    cdef public object handler             # handle(call) or open(call); may be replaced between two calls
    cdef bint streaming
    cdef bint is_urgent                    # it is not refused when memory is short
    cdef readonly bint may_stall           # its handler limits the unsent data and its age; the budget does not
    cdef public uint64_t started, messages_received, messages_sent, bytes_received, bytes_sent
    cdef uint64_t codes[18]                # calls ended by gRPC code; 17 = any other number
    cdef readonly dict client_versions     # calls begun, by the API version that the client sent; None: it sent none
    cdef public object observe             # observe(seconds) is called with the duration of each call; None: not measured

    cdef begin(self, Stream call)
    cpdef count_begun(self, version)


cdef class Linger:
    cdef int fd                            # of the connection answered last; -1: there were several, or no wait is needed
    cdef int credit, skipped               # Invariant: 0 <= credit <= LINGER_CREDIT_MAX, 0 <= skipped < LINGER_TRY_EVERY
    cdef readonly uint64_t tries, hits

    cdef bint is_worth_it(self)


@cython.final
cdef class Meter:
    cdef object account                    # of `transport/flow`, or None
    cdef size_t counted, reported          # Invariant: the account has `reported`, and the shared pieces
    cdef long shared_pieces

    cdef void add(self, ssize_t change)
    cdef void hold(self, bytes piece)
    cdef void drop(self, bytes piece)
    cdef bint is_crowded(self)
    cdef bint maybe_shed(self, size_t size)


cdef class Endpoint:
    cdef object loop, hooks, budget
    cdef bint server
    cdef dict methods
    cdef list base_headers
    # Limits, see `limits.py` for what each bounds.
    cdef readonly size_t message_bytes_max, header_list_bytes_max, high_mark_bytes, low_mark_bytes
    cdef readonly int32_t stream_window_bytes, connection_window_bytes
    cdef readonly uint32_t streams_max, streams_announced
    cdef readonly double ping_interval_min
    cdef readonly bint ping_without_stream
    # State.
    cdef readonly long connections
    cdef set live                          # sessions between connection_made and connection_lost
    cdef list dirty                        # sessions with something to send; Invariant: session in it <=> session.dirty
    cdef bint flush_scheduled
    cdef readonly Linger linger
    cdef PyObject *first_deadline          # open calls with a deadline, linked through Stream.next_deadline
    cdef bint tick_armed                   # Invariant: first_deadline != NULL => tick_armed (when there is a loop)

    cdef void arm_tick(self)
    cdef void watch_deadline(self, Stream call)
    cdef void forget_deadline(self, Stream call)
    cpdef expire(self, double now)
    cpdef cork(self)
    cpdef flush(self)


# Keep flags together, without padding: above 512 bytes, Python would allocate each stream with the slower malloc.
cdef class Stream:
    cdef readonly int32_t id
    cdef bint watched                      # linked in Endpoint.first_deadline
    cdef readonly Session session
    cdef PyObject *next_open               # neighbours in Session.first_open
    cdef PyObject *previous_open
    cdef PyObject *next_deadline           # neighbours in Endpoint.first_deadline
    cdef PyObject *previous_deadline
    # The request (server) or response (client) head.
    cdef readonly bytes path, encoding, http_status, grpc_status, grpc_message
    cdef bytes content_type                # None: exactly application/grpc
    cdef list header_list
    cdef size_t header_bytes
    cdef uint8_t is_post, is_grpc, bad_timeout
    cdef uint8_t bad_header                # invalid header fields, or a body of the wrong length; the stream is reset
    cdef int fields_seen                   # of a request: FIELD_... bits
    cdef size_t body_left                  # what remains of content-length, if FIELD_LENGTH was seen
    cdef readonly bint plain               # not gRPC: bytes are passed on unchanged; Invariant: plain => streaming
    cdef double deadline_at                # 0: none
    cdef double begun_at                   # 0: the duration is not measured
    cdef Method method
    # Incoming messages.
    cdef readonly bytes message
    cdef bint compressed                   # of the message being received, later of the unary `message`
    cdef readonly bint streaming
    cdef uint8_t prefix_in[5]
    cdef uint8_t hides_update              # its next WINDOW_UPDATE is not sent: see `tolerate_late_frame`
    cdef int prefix_have
    cdef PyObject *partial                 # a bytes object being filled; NULL if no message is being received
    cdef size_t partial_have, partial_room, partial_need
    cdef size_t held                       # received without a grant, and not yet delivered
    cdef size_t pending                    # of a unary call: its fixed cost, and its request unless `claim` covers it
    cdef object claim                      # for the message being received, and a unary request until its answer
    cdef list inbox                        # whole messages (bytes, compressed) of a streaming call not yet delivered
    cdef bint has_window                   # for the whole message being received
    cdef bint reading_paused               # the inbox is not delivered; in any state, because it may outlive the stream
    # Outgoing messages.
    cdef uint8_t prefix_out[5]
    cdef int prefix_left
    cdef bytes chunk                       # being copied out; off < len(chunk)
    cdef size_t chunk_off
    cdef list chunks                       # the rest of a message made of several chunks, the last one first
    cdef Meter output                      # Invariant: it holds `chunk`, `chunks` and `outbox`
    cdef uint64_t sent_bytes
    cdef object outbox                     # deque of messages behind `chunk`
    cdef readonly size_t queued_bytes      # all message bytes not yet given to nghttp2
    cdef bint deferred, above_mark
    cdef bint head_sent                    # the response's HEADERS have left
    cdef bytes trailer_status, trailer_message
    # Life cycle.
    cdef uint32_t events
    cdef uint8_t stream_state, input_state, output_state, handler_state   # see `states.py`
    cdef readonly bint expired             # of a client's call: its deadline has ended it
    cdef readonly bint unprocessed         # of a client's closed call: the server cannot have processed it
    cdef public bint may_stall             # as `Method.may_stall`, for a request that is not gRPC
    cdef bint is_shed                      # reset to free memory, which is not the peer's fault
    cdef readonly uint32_t error
    cdef readonly int refusal
    cdef readonly uint32_t refused_value
    cdef public object user
    cdef object handler                    # StreamHandler
    cdef public object admit               # see client.Http2Stream

    cpdef metadata(self, bytes name)
    cpdef shed(self)
    cdef impose_end(self, int code, str text)
    cdef void count_end(self, int code)
    cpdef respond(self, object message)
    cpdef fail(self, int code, str text)
    cpdef start(self)
    cpdef bint write(self, object message) except -1
    cpdef finish(self, int code=*, str text=*)


cdef class Session:
    cdef nghttp2_session *h2               # NULL before connection_made and after connection_lost
    cdef readonly Endpoint endpoint
    cdef readonly object transport
    cdef readonly str peer
    cdef int fd                            # of the socket; -1: none, or closed
    cdef public object bridge              # open(call) for requests that are not gRPC; None: they are refused
    cdef object certificate_name           # see peer_common_name; False: not read yet
    cdef PyObject *first_open              # the list of nghttp2's open streams; it holds one reference to each
    cdef readonly long open_streams        # Invariant: length of first_open's list
    cdef readonly long running             # handlers that have not ended, whether their streams are open or not
    cdef readonly long zombies             # of those, the ones whose stream is gone
    cdef PyObject *current                 # cache of the last stream looked up
    cdef int32_t current_id
    cdef list events                       # streams with Stream.events != 0
    cdef uint8_t life, turn, keepalive     # see `states.py`
    cdef bint is_clogged                   # too many frames are unsent; Invariant: reading is paused <=> this, or TURN_OVER
    cdef double last_turn_seconds          # the length of its turns when the connection was lost
    cdef list lost_calls                   # those that were open then, until they are freed
    cdef bytes rest                        # the unparsed part of the last read; Invariant: not None => TURN_OVER
    # Memory.
    cdef readonly size_t held_bytes, queued_bytes   # Invariant: the sums over this session's streams
    cdef readonly object accounts          # None: there is no budget
    cdef Meter calls, responses, lists, streams
    cdef bint is_crowded                   # `calls` was, after the last read
    cdef size_t crowded_bytes              # what `calls` had then; windows widen again at half of it
    cdef uint64_t uploaded_bytes           # received with a grant
    cdef int32_t timed_id                  # the stream whose large message is timed; 0: none
    cdef double timed_at
    # Sending.
    cdef bint dirty, writable
    cdef size_t sent_bytes                 # since the last wait for a turn
    cdef bint flush_is_due                 # waiting for the next turn; Invariant: sent_bytes < SENT_BYTES_MAX, or this
    cdef int32_t last_stream_id            # of a client: later streams were not sent, or a GOAWAY has excluded them
    cdef readonly bint settings_received
    cdef bint in_headers
    cdef readonly str last_error
    # Clocks and counters.
    cdef uint64_t data_frames              # sent
    cdef double made_at, last_read, headers_at, ping_sent_at, closing_at
    cdef readonly object conduct
    cdef bint is_suspect                   # a copy of `conduct.is_suspect`, which each turn needs
    cdef double owed_glitches              # their cost, until `conduct` has them
    cdef uint64_t responses_begun
    cdef bint is_ping_free                 # HEADERS or DATA were sent since the last ping
    cdef double free_ping_at
    cdef int64_t window_updates            # those received, less those that calls and DATA frames allow
    cdef int32_t stream_window_bytes       # as last announced
    cdef bint settings_acknowledged
    cdef bytes last_path                   # a one-entry intern table
    cdef list last_fields                  # `header_list` of the last call; the next one mostly has the same fields
    cdef Method last_method
    cdef object __weakref__

    cdef Stream find(self, int32_t stream_id)
    cdef Stream new_stream(self, int32_t stream_id)
    cdef void link(self, Stream stream)
    cdef void unlink(self, Stream stream)
    cdef void mark_dirty(self)
    cdef maybe_pause_reading(self)
    cdef flush_later(self)
    cdef parse(self, bytes data)
    cdef drop_uploads(self)
    cpdef flush(self)
    cpdef close(self)
    cpdef abort(self, str reason)
