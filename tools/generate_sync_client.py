"""Generates the synchronous client from the asynchronous one, so that they cannot differ.

python tools/generate_sync_client.py            writes src/etcdkit/client/sync, and its part of client/rpc
python tools/generate_sync_client.py --check    exit status 1 if it is out of date

A line that only the synchronous form has is a comment in the source: `# sync: ...`. It lacks the lines from
`# async only` to `# end`.
"""

import re
import subprocess
import sys
from pathlib import Path
from typing import Final

CLIENT: Final = Path(__file__).resolve().parent.parent / "src" / "etcdkit" / "client"
# Written by hand in both halves.
BY_HAND: Final = ("__init__.py", "runtime.py")
# Of the thin client: the result and its source. Its pools and watchers are written by hand.
OF_RPC: Final = {
    "rpc/client.py": "rpc/aio.py",
    "rpc/caller.py": "rpc/aio_caller.py",
    "rpc/hedging.py": "rpc/aio_hedging.py",
    "rpc/renewal.py": "rpc/aio_renewal.py",
    "rpc/services.py": "rpc/aio_services.py",
    "rpc/watch_stream.py": "rpc/aio_watch_stream.py",
}
WORDS: Final = (
    (r"(?s)^ *# async only\n.*?# end\n", ""),
    (r"^from typing import overload  # async only\n", ""),
    (r"^(from collections.abc import .*)Awaitable, ", r"\1"),
    (r"\bAwaitable\[(\w+)\]", r"\1"),
    (r"\bawait ", ""),
    (r"\basync (def|with|for)\b", r"\1"),
    (r"^( +)for (\w+) in (.+):\n\1    yield \2\n(?!\1 )", r"\1yield from \3\n"),
    (r"\b__a(enter|exit|iter)__", r"__\1__"),
    (r"\baclosing\b", "closing"),
    (r"\bAsyncGenerator\b", "Generator"),
    (r"\bAbstractAsyncContextManager\b", "AbstractContextManager"),
    # Modules of the thin client.
    (r"\brpc\.aio_(\w+)", r"rpc.\1"),
    (r"\brpc\.aio\b", "rpc.client"),
    (r"\bclient\.aio\b", "client.sync"),
    (r"\bgrpc\.channel import\b", "grpc.blocking import"),
    (r"\bClient(Stream|Call)\b", r"Blocking\1"),
    (r"# sync: ", ""),
    (r"\bAsync([A-Z])", r"\1"),
    (r"\ban asynchronous\b", "a synchronous"),
)


def sources() -> dict[str, str]:
    """Return the files to convert, by their results; both are paths below the client's folder."""
    names = [path.name for path in sorted((CLIENT / "aio").glob("*.py")) if path.name not in BY_HAND]
    return {**{f"sync/{name}": f"aio/{name}" for name in names}, **OF_RPC}


def convert(text: str) -> str:
    """Return the synchronous form of a module, laid out by ruff."""
    for pattern, replacement in WORDS:
        text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
    ruff = [str(Path(sys.executable).parent / "ruff")]
    for arguments in (["check", "--select=I", "--fix-only", "--quiet"], ["format", "--quiet"]):
        command = [*ruff, *arguments, "--stdin-filename=src/etcdkit/client/sync/x.py", "-"]
        text = subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout
    return text


def main(arguments: list[str]) -> int:
    outdated = []
    for name, source in sources().items():
        target = CLIENT / name
        text = f"# Generated from client/{source} by tools/generate_sync_client.py. Do not edit.\n"
        text += convert((CLIENT / source).read_text())
        if not target.exists() or target.read_text() != text:
            outdated.append(name)
            if "--check" not in arguments:
                target.write_text(text)
    if outdated:
        print(f"{'out of date' if '--check' in arguments else 'written'}: {', '.join(outdated)}")
    return 1 if outdated and "--check" in arguments else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
