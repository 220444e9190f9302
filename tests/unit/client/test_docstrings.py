"""The examples in the docstrings of the client: each method has one, and all of them run as they stand."""

import ast
import asyncio
import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import pytest

import etcdkit
from etcdkit import Client
from etcdkit.testing import EtcdServer

# In the order in which their examples run. The asynchronous ones have `Async` before these names.
CLASSES: Final = (
    *("Client", "Txn", "Watch", "Lease", "Lock", "Leadership", "Election", "Mirror", "Settings"),
    *("Semaphore", "Slot", "Registration", "Job", "JobQueue", "FailedJob", "Worker", "Schedule", "Stm"),
    *("Cluster", "Maintenance", "Auth"),
)
FUNCTIONS: Final = ("mod", "create", "version", "value", "exists", "missing", "put", "get", "delete")


def docstrings(name: str) -> Iterator[tuple[str, str]]:
    """Yield the docstrings of a public name and of its methods."""
    owner = getattr(etcdkit, name)
    yield name, inspect.getdoc(owner) or ""
    for part in reversed(owner.__mro__) if name.endswith("Client") else [owner]:
        for method, function in vars(part).items():
            if inspect.isfunction(function) and not method.startswith("_"):
                yield f"{name}.{method}", inspect.getdoc(function) or ""


async def run_examples(names: tuple[str, ...], client: object) -> None:
    """Run the examples in their order; those of one class share their variables."""
    for name in names:
        variables: dict[str, Any] = {public: getattr(etcdkit, public) for public in etcdkit.__all__}
        variables["client"] = client
        for place, text in docstrings(name):
            for code in re.findall(r"```python\n(.*?)```", text, re.DOTALL):
                if name.startswith("Async"):
                    # An id comes from URL and second, and that of a removed member is refused: both halves add one.
                    code = code.replace("http://10.0.0.4", "http://10.0.0.14")
                running = eval(compile(code, place, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), variables)
                if running is not None:
                    await running


def test_each_method_has_an_example() -> None:
    found = [each for name in (*CLASSES, *FUNCTIONS) for each in docstrings(name)]
    lacking = [place for place, text in found if place not in CLASSES and "```python\n" not in text]
    assert len(found) > 70 and not lacking


def test_each_exception_has_a_docstring() -> None:
    public = [getattr(etcdkit, name) for name in etcdkit.__all__]
    exceptions = [each for each in public if isinstance(each, type) and issubclass(each, Exception)]
    assert len(exceptions) > 70 and [each for each in exceptions if not each.__doc__] == []


@pytest.mark.medium
@pytest.mark.parametrize("half", ["", "Async"])
def test_the_examples_run(
    half: str, etcd_server: EtcdServer, etcd: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # What the examples about users expect.
    etcd.auth.add_user("anna")
    etcd.auth.add_role("reader")
    monkeypatch.chdir(tmp_path)

    async def scenario() -> None:
        client = getattr(etcdkit, f"{half}Client")(etcd_server.endpoint, user="root", password="secret")
        await run_examples(tuple(f"{half}{name}" for name in CLASSES), client)
        if half:
            await client.close()
        else:
            await run_examples(FUNCTIONS, client)
            client.close()

    asyncio.run(scenario())
    assert (tmp_path / "backup.db").stat().st_size > 0
