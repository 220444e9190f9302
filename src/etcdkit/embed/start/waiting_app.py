"""The peer port of a member that has not started Raft. A silent port would make its peers wait for their timeouts."""

from collections.abc import Callable

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route
from starlette.types import ASGIApp

from etcdkit.api.ops.app import ANY_METHOD, application
from etcdkit.api.ops.responses import error_response
from etcdkit.embed.start.peers import encode_notice
from etcdkit.embed.start.states import Notice


def build_waiting_app(describe: Callable[[], Notice], on_raft_call: Callable[[], None] | None = None) -> ASGIApp:
    """Each request gets the notice that `describe` returns then. `on_raft_call`: a member with data has called."""

    async def respond(request: Request) -> Response:
        path, notice = request.scope["path"], describe()
        if path in notice.pages:
            return JSONResponse(notice.pages[path])
        if on_raft_call and path.startswith("/raft"):
            on_raft_call()
        text, headers = encode_notice(notice)
        return error_response(text, 503, headers)

    return application([Route("/{path:path}", respond, methods=ANY_METHOD)])
