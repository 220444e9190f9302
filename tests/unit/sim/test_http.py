"""HTTP between members: the real endpoints' interface, a network that can fail."""

import random
from typing import Any

from etcdkit.transport.http1.fetch import HttpAnswer
from sim.world.clock import ProcessLoop, Schedule
from sim.world.http import HttpNetwork


async def echo(scope: Any, receive: Any, send: Any) -> None:
    """Answer with the method, the path and the body of the request."""
    body = (await receive())["body"]
    await send({"type": "http.response.start", "status": 201, "headers": [(b"x-kind", b"echo")]})
    await send({"type": "http.response.body", "body": f"{scope['method']} {scope['path']} ".encode() + body})


def fetch(*, cut: tuple[int, int] | None = None, is_down: bool = False) -> HttpAnswer | str:
    """Let member 1 send a request to member 2; return the answer, or the name of the error."""
    schedule = Schedule()
    loops = [ProcessLoop(schedule, rate=1.0, on_killed=lambda: None) for _ in range(2)]
    network = HttpNetwork(
        schedule,
        random.Random(1),
        delay_seconds=0.01,
        is_cut=lambda sender, to: (sender, to) == cut,
        find=lambda host: (2, None if is_down else (loops[1], echo)),
    )
    results: list[HttpAnswer | str] = []

    async def ask() -> None:
        try:
            answer = await network.fetch(
                1,
                loops[0],
                "http://member-2:2380/leases",
                method="POST",
                body=b"hello",
                headers={},
                timeout_seconds=2.0,
                body_bytes_max=100,
            )
        except OSError as error:
            results.append(type(error).__name__)
        else:
            results.append(answer)

    loops[0].enter(lambda: loops[0].create_task(ask()))
    schedule.run_until(5.0)
    return results[0]


def test_a_request_is_answered_by_the_application_of_the_other_member() -> None:
    answer = fetch()
    assert isinstance(answer, HttpAnswer)
    assert (answer.status, answer.headers, answer.body) == (201, {"x-kind": "echo"}, b"POST /leases hello")


def test_a_member_that_is_down_refuses_the_connection() -> None:
    assert fetch(is_down=True) == "ConnectionRefusedError"


def test_a_partition_in_either_direction_ends_in_a_timeout() -> None:
    assert fetch(cut=(1, 2)) == fetch(cut=(2, 1)) == "TimeoutError"
