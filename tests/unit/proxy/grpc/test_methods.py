"""The proxy serves what a member serves."""

from typing import Any, Final, cast

from etcdkit.client.rpc import method
from etcdkit.proxy.grpc.methods import build_methods

# Only 3.7 and ours have it.
NOT_SERVED: Final = {method.RANGE_STREAM_PATH}


class Anything:
    def __getattr__(self, name: str) -> Any:
        return lambda *_, **__: None


def test_every_method_of_our_client_is_there() -> None:
    part = cast(Any, Anything())
    served = set(build_methods(part, part, part, part, part, None))
    known = {each.path for each in vars(method).values() if isinstance(each, method.Method)}
    known |= {path for name, path in vars(method).items() if name.endswith("_PATH")}

    assert known - served == NOT_SERVED
