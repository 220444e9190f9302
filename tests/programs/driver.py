"""Drives a small program around a client library, so that one load serves all languages.

The program has several named clients. It reads lines, and runs all their calls concurrently:

    NUMBER CLIENT connect URL,URL       it also begins to keep a lease alive, if the library's locks need one
    NUMBER CLIENT VERB NAME             put, watch, lock, unlock, campaign, resign or observe

It prints these lines. An ERROR is a code or a class, which is compared, and after a colon any text.

    done NUMBER [ERROR]
    event CLIENT REVISION               from its watch
    leader CLIENT NAME                  from its observer
    error CLIENT SOURCE ERROR           from work in the background, such as keep-alives
"""

import asyncio
import time
from collections import defaultdict
from contextlib import asynccontextmanager

from tests.programs.timing import in_background
from tests.support.harness import clean_environment


class Driver:
    def __init__(self, process, log):
        self._process = process
        self._log = log
        self._answers = []  # by the number of the call
        self.revisions = defaultdict(list)  # by client
        self.leaders = {}  # by client
        self.errors = []  # (client, verb or source, code)

    def call(self, client, verb, argument):
        """Return a future of whether the call succeeds. Cancelling it does not end the call."""
        line = f"{len(self._answers)} {client} {verb} {argument}"
        answer = asyncio.get_running_loop().create_future()
        self._answers.append((client, verb, answer))
        self._note(line)
        self._process.stdin.write(f"{line}\n".encode())
        return asyncio.shield(answer)

    def _note(self, line):
        print(time.strftime("%T"), line, file=self._log, flush=True)

    async def read(self):
        async for data in self._process.stdout:
            line = data.decode().removesuffix("\n")
            self._note(line)
            match line.partition(":")[0].split(" "):
                case "done", number, code:
                    client, verb, answer = self._answers[int(number)]
                    answer.set_result(not code)
                    if code:
                        self.errors.append((client, verb, code))
                case "event", client, revision:
                    self.revisions[client].append(int(revision))
                case "leader", client, name:
                    self.leaders[client] = name
                case "error", client, source, code:
                    self.errors.append((client, source, code))
                case _:
                    raise AssertionError(f"the program printed {line!r}")
        raise AssertionError(f"the program exited with {await self._process.wait()}")


@asynccontextmanager
async def running_driver(command, environment, log_path):
    pipe = asyncio.subprocess.PIPE
    with log_path.open("a") as log:
        process = await asyncio.create_subprocess_exec(
            *command, stdin=pipe, stdout=pipe, stderr=log, env=clean_environment(environment)
        )
        try:
            driver = Driver(process, log)
            async with in_background(driver.read()):
                yield driver
        finally:
            if process.returncode is None:
                process.kill()
            await process.communicate()
