"""The states of a call and of a connection, and their legal changes: for the binding, and for the server on h2.

A call has four parts, which change on their own: its stream, its input, its output and its handler. For example, the
handler of a cancelled call still runs while its stream is gone. A connection has three parts: its life, its turn and
its keepalive.

Some states occur only in the binding: nghttp2 acts on a frame when it sends it, and h2 when the frame is queued.
"""

from functools import partial
from typing import Final

from etcdkit.base.invariant import change_state

# ---- a call

STREAM_OPEN: Final = "stream open"
STREAM_HALF_CLOSED: Final = "stream half closed"  # the peer has sent its end
STREAM_RESETTING: Final = "stream resetting"  # binding: our RST_STREAM is queued
STREAM_GONE: Final = "stream gone"  # the library accepts no more frames for it

INPUT_READING: Final = "input reading"
INPUT_PAUSED: Final = "input paused"  # h2: by the handler, or until a claim is granted
INPUT_ENDING: Final = "input ending"  # binding: all has arrived, and `on_end` follows the undelivered messages
INPUT_OVER: Final = "input over"  # it is complete, refused or answered; further data is ignored

OUTPUT_NONE: Final = "output none"
OUTPUT_STARTED: Final = "output started"  # its header fields are queued or sent
OUTPUT_ENDED: Final = "output ended"  # its end (a server's status) follows the queued messages
OUTPUT_IMPOSED: Final = "output imposed"  # ended by the deadline or a shutdown; the handler's response is dropped

HANDLER_NONE: Final = "handler none"  # a client's calls stay here
HANDLER_RUNNING: Final = "handler running"  # counted in the session's `running`
HANDLER_ENDED: Final = "handler ended"

# ---- a connection

LIFE_NEW: Final = "life new"  # it has no transport yet
LIFE_SERVING: Final = "life serving"
LIFE_ANNOUNCED: Final = "life announced"  # the first GOAWAY of a shutdown was sent; new calls are still accepted
LIFE_DRAINING: Final = "life draining"  # new calls are refused, and it closes after the last open one
LIFE_CLOSING: Final = "life closing"  # binding: nothing more is read; frames are sent while the transport takes them
LIFE_TERMINATING: Final = "life terminating"  # binding: the peer misbehaved; nothing more is read, a GOAWAY is queued
LIFE_TERMINATED: Final = "life terminated"  # binding: that GOAWAY is the last frame of the current flush
LIFE_STOPPED: Final = "life stopped"  # nothing more is read or sent

TURN_IDLE: Final = "turn idle"
TURN_WORKING: Final = "turn working"  # it dispatches events, so a new event needs no flush
TURN_OVER: Final = "turn over"  # it reads and dispatches nothing until the loop's next turn

KEEPALIVE_SILENT: Final = "keepalive silent"  # nothing was read since the last sweep
KEEPALIVE_HEARD: Final = "keepalive heard"
KEEPALIVE_PINGED: Final = "keepalive pinged"  # nothing was read since our ping

NEXT_STATES: Final[frozendict[str, tuple[str, ...]]] = frozendict({
    STREAM_OPEN: (STREAM_HALF_CLOSED, STREAM_RESETTING, STREAM_GONE),
    STREAM_HALF_CLOSED: (STREAM_RESETTING, STREAM_GONE),
    STREAM_RESETTING: (STREAM_RESETTING, STREAM_GONE),
    STREAM_GONE: (),

    INPUT_READING: (INPUT_PAUSED, INPUT_ENDING, INPUT_OVER),
    INPUT_PAUSED: (INPUT_READING, INPUT_OVER),
    INPUT_ENDING: (INPUT_OVER,),
    INPUT_OVER: (INPUT_OVER,),

    OUTPUT_NONE: (OUTPUT_STARTED, OUTPUT_ENDED),
    OUTPUT_STARTED: (OUTPUT_ENDED,),
    OUTPUT_ENDED: (OUTPUT_IMPOSED,),
    OUTPUT_IMPOSED: (),

    HANDLER_NONE: (HANDLER_RUNNING,),
    HANDLER_RUNNING: (HANDLER_ENDED,),
    HANDLER_ENDED: (),

    LIFE_NEW: (LIFE_SERVING,),
    LIFE_SERVING: (LIFE_ANNOUNCED, LIFE_DRAINING, LIFE_CLOSING, LIFE_TERMINATING, LIFE_STOPPED),
    LIFE_ANNOUNCED: (LIFE_DRAINING, LIFE_CLOSING, LIFE_TERMINATING, LIFE_STOPPED),
    LIFE_DRAINING: (LIFE_CLOSING, LIFE_TERMINATING, LIFE_STOPPED),
    LIFE_CLOSING: (LIFE_STOPPED,),
    LIFE_TERMINATING: (LIFE_TERMINATED, LIFE_STOPPED),
    LIFE_TERMINATED: (LIFE_STOPPED,),
    LIFE_STOPPED: (),

    TURN_IDLE: (TURN_WORKING, TURN_OVER),
    TURN_WORKING: (TURN_IDLE, TURN_OVER),
    TURN_OVER: (TURN_IDLE,),

    KEEPALIVE_SILENT: (KEEPALIVE_HEARD, KEEPALIVE_PINGED),
    KEEPALIVE_HEARD: (KEEPALIVE_HEARD, KEEPALIVE_SILENT),
    KEEPALIVE_PINGED: (KEEPALIVE_HEARD,),
})  # fmt: skip
change: Final = partial(change_state, NEXT_STATES)
