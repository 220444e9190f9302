"""Runs the loads that standard input names, one on each line, and prints their CPU time and their results."""

import asyncio
import inspect
import json
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final

TASKS: Final = 50


def serve(make_loads: Callable[[str], Any]) -> None:
    with asyncio.Runner() as runner:
        loads = make_loads(sys.argv[1])
        for line in sys.stdin:
            name, arguments = json.loads(line)
            if not hasattr(loads, name) or name in getattr(loads, "lacking", ()):
                print("null", flush=True)
                continue
            load = getattr(loads, name)
            before = time.process_time()
            try:
                result = runner.run(load(*arguments)) if inspect.iscoroutinefunction(load) else load(*arguments)
                answer = {"seconds": time.process_time() - before, "result": result}
            except Exception as error:  # the next rows still need this process
                answer = {"error": repr(error)}
            print(json.dumps(answer), flush=True)


async def in_tasks(load: Callable[[list[Any]], Awaitable[None]], items: list[Any]) -> None:
    await asyncio.gather(*(load(items[task::TASKS]) for task in range(TASKS)))
