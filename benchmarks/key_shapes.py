"""`etcdctl ls` and `export` on shapes of keys that can cost more than their output. Part of `key_tools`."""

import os
import random
import re
import string
import subprocess
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final, NamedTuple
from urllib.request import urlopen

from benchmarks.member import Contender, Member, running_member
from benchmarks.process import BenchError, clean_environment
from benchmarks.values import fixed_value
from etcdkit import Client, put

FOLDERS: Final = 1000
ORDERS_PER_FOLDER: Final = 100
ORDERS: Final = 20_000
RANDOM_KEYS: Final = 60_000
LARGE_VALUES: Final = 200
LARGE_BYTES: Final = 800_000
SMALL_VALUE: Final = fixed_value(20)
LS_READS_MAX: Final = 20
EXPORT_READS_MAX: Final = 100
GROWTH_MIB_MAX: Final = 128
DELETED_RATIO_MAX: Final = 3.0
SAMPLE_SECONDS: Final = 0.01


class MemberCost(NamedTuple):
    reads: int
    cpu_seconds: float
    growth_mib: float  # of its anonymous memory, at the peak


def count_reads(member: Member) -> int:
    with urlopen(f"http://{member.address}/metrics") as page:
        counts = re.findall(rb'grpc_server_started_total{grpc_method="Range".*} (\S+)', page.read())
    return sum(int(float(count)) for count in counts)


def anonymous_mib(member: Member) -> float:
    status = Path(f"/proc/{member.process.pid}/status").read_text()
    return int(status.partition("RssAnon:")[2].split()[0]) / 1024


def measure_command(member: Member, *words: str) -> MemberCost:
    etcdctl = Contender.OURS.executable.with_name("etcdctl")
    command = [os.fspath(etcdctl), f"--endpoints={member.address}", "--command-timeout=10m", *words]
    reads, cpu_seconds = count_reads(member), member.cpu_seconds()
    before = peak = anonymous_mib(member)
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=clean_environment()) as process:
        while process.poll() is None:
            peak = max(peak, anonymous_mib(member))
            time.sleep(SAMPLE_SECONDS)
    if process.returncode:
        raise BenchError(f"etcdctl {words[0]} has failed")
    cpu_seconds = member.cpu_seconds() - cpu_seconds
    return MemberCost(count_reads(member) - reads, cpu_seconds, peak - before)


def put_small(client: Client, keys: Iterable[str]) -> None:
    puts = [put(key, SMALL_VALUE) for key in keys]
    for at in range(0, len(puts), 100):
        client.txn().then(*puts[at : at + 100]).commit()


def measure_shapes(folder: Path) -> list[tuple[str, float, float]]:
    """Return the name, the figure and the maximum of each target."""
    folder.mkdir()
    with running_member(Contender.OURS, folder) as member, Client(member.address, timeout=600) as client:
        put_small(client, (f"/users/{user:04}/{name}" for user in range(FOLDERS) for name in ("mail", "name")))
        listing = measure_command(member, "ls", "/users/")

        put_small(client, (f"/orders/{number // ORDERS_PER_FOLDER:03}/{number:05}" for number in range(ORDERS)))
        in_folders = measure_command(member, "export", "/orders/")

        names, letters = random.Random(1), string.ascii_letters + string.digits
        put_small(client, ("/sessions/" + "".join(names.choices(letters, k=12)) for _ in range(RANDOM_KEYS)))
        present = measure_command(member, "export", "/sessions/")
        deleted = measure_command(member, "export", "/sessions/", f"--rev={client.remove(prefix='/sessions/') - 1}")

        put_small(client, (f"/registry/roles/{number // 10:02}/{number:03}" for number in range(510)))
        for number in range(LARGE_VALUES):
            client.put(f"/registry/secrets/{number:03}", fixed_value(LARGE_BYTES))
        mixed = measure_command(member, "export", "/registry/")
    return [
        ("ls of small folders, reads", listing.reads, LS_READS_MAX),
        ("export of small folders, reads", in_folders.reads, EXPORT_READS_MAX),
        ("export of large values after small ones, member's MiB", mixed.growth_mib, GROWTH_MIB_MAX),
        ("export, deleted / present, member's CPU", deleted.cpu_seconds / present.cpu_seconds, DELETED_RATIO_MAX),
    ]
