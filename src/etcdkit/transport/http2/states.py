"""The states of a call and of a connection, and their legal changes.

A call has four parts, which change on their own: its stream, its request, its response and its handler. For example,
the handler of a cancelled call still runs while its stream is gone. `ServerStream.check_invariants` has the
combinations that cannot occur. A connection has three parts: its life, its turn and its keepalive.
"""

from typing import Final

# ---- a call

STREAM_OPEN: Final = "stream open"
STREAM_HALF_CLOSED: Final = "stream half closed"  # the client has sent its end
STREAM_GONE: Final = "stream gone"  # h2 accepts no more frames for it

REQUEST_READING: Final = "request reading"
REQUEST_PAUSED: Final = "request paused"  # by the handler, or until a claim is granted
REQUEST_OVER: Final = "request over"  # it is complete, refused or answered; further data is ignored

RESPONSE_NONE: Final = "response none"
RESPONSE_STARTED: Final = "response started"  # its header fields were sent
RESPONSE_ENDED: Final = "response ended"  # its status is decided, and follows the queued messages
RESPONSE_IMPOSED: Final = "response imposed"  # ended by the deadline or a shutdown; the handler's answer is dropped

HANDLER_NONE: Final = "handler none"
HANDLER_RUNNING: Final = "handler running"  # counted in the session's `running`
HANDLER_ENDED: Final = "handler ended"

# ---- a connection

LIFE_NEW: Final = "life new"  # it has no transport yet
LIFE_SERVING: Final = "life serving"
LIFE_ANNOUNCED: Final = "life announced"  # the first GOAWAY of a shutdown was sent; new calls are still accepted
LIFE_DRAINING: Final = "life draining"  # new calls are refused, and it closes after the last open one
LIFE_STOPPED: Final = "life stopped"  # nothing more is read or sent

TURN_IDLE: Final = "turn idle"
TURN_WORKING: Final = "turn working"  # it runs steps, so a new event needs no flush
TURN_OVER: Final = "turn over"  # it reads nothing and runs no step until the loop's next turn

KEEPALIVE_SILENT: Final = "keepalive silent"  # nothing was read since the last sweep
KEEPALIVE_HEARD: Final = "keepalive heard"
KEEPALIVE_PINGED: Final = "keepalive pinged"  # nothing was read since our ping

NEXT_STATES: Final[dict[str, tuple[str, ...]]] = {
    STREAM_OPEN: (STREAM_HALF_CLOSED, STREAM_GONE),
    STREAM_HALF_CLOSED: (STREAM_GONE,),
    STREAM_GONE: (),

    REQUEST_READING: (REQUEST_PAUSED, REQUEST_OVER),
    REQUEST_PAUSED: (REQUEST_READING, REQUEST_OVER),
    REQUEST_OVER: (REQUEST_OVER,),

    RESPONSE_NONE: (RESPONSE_STARTED, RESPONSE_ENDED),
    RESPONSE_STARTED: (RESPONSE_ENDED,),
    RESPONSE_ENDED: (RESPONSE_IMPOSED,),
    RESPONSE_IMPOSED: (),

    HANDLER_NONE: (HANDLER_RUNNING,),
    HANDLER_RUNNING: (HANDLER_ENDED,),
    HANDLER_ENDED: (),

    LIFE_NEW: (LIFE_SERVING,),
    LIFE_SERVING: (LIFE_ANNOUNCED, LIFE_DRAINING, LIFE_STOPPED),
    LIFE_ANNOUNCED: (LIFE_DRAINING, LIFE_STOPPED),
    LIFE_DRAINING: (LIFE_STOPPED,),
    LIFE_STOPPED: (),

    TURN_IDLE: (TURN_WORKING, TURN_OVER),
    TURN_WORKING: (TURN_IDLE, TURN_OVER),
    TURN_OVER: (TURN_IDLE,),

    KEEPALIVE_SILENT: (KEEPALIVE_HEARD, KEEPALIVE_PINGED),
    KEEPALIVE_HEARD: (KEEPALIVE_HEARD, KEEPALIVE_SILENT),
    KEEPALIVE_PINGED: (KEEPALIVE_HEARD,),
}  # fmt: skip


def change(state: str, new_state: str) -> str:
    """Return `new_state`, which must be a legal successor of `state`."""
    assert new_state in NEXT_STATES[state], f"{state} cannot become {new_state}"
    return new_state
