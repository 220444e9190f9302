"""The listener: a server works without an API."""

from pathlib import Path

from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.server.requests.listener import ApiListener
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.support.server.member_on_disk import open_member


def test_the_defaults_do_nothing() -> None:
    listener = ApiListener(recheck=lambda call_id: None)

    assert listener.is_wanted(1) and not listener.is_cancelled(1)
    listener.deliver([])
    listener.tick(0.0)
    for name in ("cork", "flush", "write_events", "on_leaderless", "on_status_change", "on_failure"):
        getattr(listener, name)()


def test_each_turn_corks_then_delivers_then_flushes(tmp_path: Path) -> None:
    steps: list[str] = []
    listener = ApiListener(
        cork=lambda: steps.append("cork"),
        deliver=lambda answers: steps.append(f"deliver {[call_id for call_id, _ in answers]}"),
        flush=lambda: steps.append("flush"),
        recheck=lambda call_id: None,
    )

    async def scenario() -> None:
        async with open_member(tmp_path, listener=listener) as member:
            await member.elect()
            steps.clear()
            request = PutRequest(key=b"a")
            member.service.submit(5, kinds.PUT, request, request.SerializeToString())
            await member.wait_quiet()

            delivered = steps.index("deliver [5]")
            assert steps[delivered - 1 : delivered + 2] == ["cork", "deliver [5]", "flush"]

    run(scenario())
