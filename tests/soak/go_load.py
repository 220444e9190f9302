"""The part of the load that upstream's Go client sends: puts, lists, a lease and a watch on one connection."""

import asyncio
import json
from contextlib import suppress

from etcdkit.base.errors import EtcdError
from tests.soak.cluster import PASSWORD
from tests.support.patience import PATIENCE_SECONDS

CALLS = ("put", "list", "keep-alive", "watch")


class GoLoad:
    """It sets the pace of paced_load.go, so that bursts and idle periods apply to that, too."""

    def __init__(self, load, program, member):
        self._load = load
        self._command = [program, member.client_url, load.board.cluster.tls.authority.cert, PASSWORD]
        self._log_path = load.board.folder / "go.log"
        self._results = {name: asyncio.Queue() for name in CALLS}

    async def run(self):
        pipe = asyncio.subprocess.PIPE
        with self._log_path.open("wb") as log:
            process = await asyncio.create_subprocess_exec(*self._command, stdin=pipe, stdout=pipe, stderr=log)
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._read_results(process))
                await asyncio.wait([tasks.create_task(self._repeat(process, name)) for name in CALLS])
                process.stdin.close()
        finally:
            if process.returncode is None:
                process.kill()
                await process.communicate()

    async def _read_results(self, process):
        async for line in process.stdout:
            name, error, self._load.go_watched = json.loads(line)
            self._results[name].put_nowait(error)
        assert await process.wait() == 0, self._log_path.read_text()[-2000:]

    async def _repeat(self, process, name):
        load = self._load
        while await load.wait_turn(3):
            with suppress(EtcdError), load.availability.counting(f"Go {name}"):
                process.stdin.write(f"{name}\n".encode())
                async with asyncio.timeout(PATIENCE_SECONDS):
                    if error := await self._results[name].get():
                        raise EtcdError(error)
                load.ledger.counts["Go calls"] += 1
