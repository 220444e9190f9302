"""Claims for coroutines."""

import asyncio

from etcdkit.transport.flow.pool import Account, Claim


async def wait_granted(account: Account, size: int) -> Claim:
    """Return a claim once it is granted. The caller releases it."""
    claim = account.try_claim(size)
    if claim is not None:
        return claim
    granted = asyncio.Event()
    claim = account.claim(size, granted.set)
    try:
        await granted.wait()
    except asyncio.CancelledError:
        claim.release()
        raise
    return claim
