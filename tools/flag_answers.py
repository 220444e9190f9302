"""Records how a real etcd reacts to unusual values of each flag, in tests/compat/flag_answers.jsonl.

    unshare -rn sh -c 'ip link set lo up; .venv/bin/python tools/flag_answers.py PATH/etcd'

One line is one command line: {"given": "--max-wals=-1", "exit": 2, "text": "invalid value ..."}. Exit 0 means that the
member serves, without a text; -1 that it neither serves nor ends within a minute.

etcd listens on its default ports, which are free in a network namespace of its own, as above. The run takes ten
minutes, with one etcd at a time, which is stopped after its answer.
"""

import json
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from etcdkit.embed.settings.flag_table import FLAGS, ServerFlag
from etcdkit.embed.settings.flags import NUMBER_RANGES

TABLE: Final = Path(__file__).resolve().parent.parent / "tests" / "compat" / "flag_answers.jsonl"
HEALTH_URL: Final = "http://127.0.0.1:2379/health"
SERVES: Final = b"ready to serve client requests"
# Log messages with etcd's reason, in the order of preference.
REFUSALS: Final = ("failed to verify flags", "failed to start etcd")
SECONDS_MAX: Final = 60.0

NUMBERS: Final = ("", "0", "-1", "x", "1.5", "9223372036854775807", "18446744073709551615", "99999999999999999999")
DURATIONS: Final = ("", "0", "-1s", "1ns", "5", "x", "2562047h", "9999999h")
URLS: Final = ("", "0", "-1", "x", "http://", "http://127.0.0.1:99999", "http://127.0.0.1:", "http://127.0.0.1:-1")
TEXTS: Final = ("", "0", "x" * 300)
# Without these flags the value would not be checked, or another error would come first.
COMPANIONS: Final = {
    "listen-client-urls": "--advertise-client-urls=http://localhost:2379",
    "self-signed-cert-validity": "--auto-tls",
    "log-rotation-config-json": "--enable-log-rotation --log-outputs=log",
}
# With these flags etcd asks other servers, so the result would depend on them.
ASKING: Final = ("discovery", "discovery-srv")


def odd_values(flag: ServerFlag) -> tuple[str, ...]:
    if flag.name in ASKING:
        return ("",)
    if flag.is_boolean:
        return ("", "0", "-1", "2", "x")
    if flag.kind in NUMBER_RANGES:
        return NUMBERS
    if flag.kind == "duration":
        return DURATIONS
    return URLS if flag.kind in ("urls", "urls-or-star") else TEXTS


def main() -> None:
    (binary,) = sys.argv[1:]
    with open(TABLE, "w", buffering=1) as table:
        for flag in FLAGS:
            for answer in ask_about(str(Path(binary).resolve()), flag):
                table.write(json.dumps(answer) + "\n")


def ask_about(binary: str, flag: ServerFlag) -> Iterator[dict[str, object]]:
    """Yield an answer for each unusual value; none if this etcd does not have the flag."""
    for value in odd_values(flag):
        given = f"--{flag.name}={value} {COMPANIONS.get(flag.name, '')}".rstrip()
        code, text = ask(binary, given.split())
        if text.startswith("flag provided but not defined"):
            return
        yield {"given": given, "exit": code} | ({"text": text} if code else {})


def ask(binary: str, arguments: Sequence[str]) -> tuple[int, str]:
    """Return the exit code and the error text of one start; 0 if it serves."""
    with tempfile.TemporaryDirectory() as directory, open(Path(directory, "output"), "w+b") as output:
        process = subprocess.Popen([binary, *arguments], cwd=directory, env={}, stdout=output, stderr=output)
        try:
            code = wait_answered(process, Path(output.name))
        finally:
            process.kill()
            process.wait()
        return code, find_reason(Path(output.name).read_text(errors="replace")) if code else ""


def wait_answered(process: subprocess.Popen[bytes], output: Path) -> int:
    give_up = time.monotonic() + SECONDS_MAX
    while time.monotonic() < give_up:
        code = process.poll()
        if code is not None:
            return code
        # The log may go elsewhere or be silent; then /health shows whether it serves.
        if SERVES in output.read_bytes() or is_healthy():
            return 0
        time.sleep(0.05)
    return -1


def is_healthy() -> bool:
    try:
        with urllib.request.urlopen(HEALTH_URL, timeout=1) as answer:
            return bool(answer.status == 200)
    except OSError:
        return False


def find_reason(output: str) -> str:
    """Return the error in the log line with the reason, or else the first line that is not from the log."""
    entries = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
    for message in REFUSALS:
        for entry in entries:
            if entry["msg"] == message:
                return str(entry["error"])
    others = [line for line in output.splitlines() if line and not line.startswith("{")]
    if others:
        return others[0]
    return f"{entries[-1]['msg']}: {entries[-1].get('error', '')}" if entries else ""


if __name__ == "__main__":
    main()
