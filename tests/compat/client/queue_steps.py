"""Steps that the tests of queues share. They work with both clients."""

from tests.support.client_halves import block, enter, leave
from tests.support.patience import PATIENCE_SECONDS

TTL = 600


def set_pause(monkeypatch, seconds):
    for half in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{half}.jobs.RETRY_SECONDS_MIN", seconds)


async def take(queue, timeout=PATIENCE_SECONDS):
    async with block(queue.take(timeout=timeout)) as job:
        return job.text


async def fail(queue, text="bad"):
    job = await enter(queue.take(timeout=PATIENCE_SECONDS))
    await leave(job, ValueError(text))
    return job


def record_calls(client, monkeypatch):
    """Return a list that gets the method, the request and the answer of each call."""
    calls, call = [], client.call

    def record(target, request, *endpoint, **options):
        calls.append((target, request, call(target, request, *endpoint, **options)))
        return calls[-1][2]

    monkeypatch.setattr(client, "call", record)
    return calls
