"""Values that look like real ones: JSON of an exact size, with the fields of Kubernetes' objects.

What a value contains decides the cost of escaping it, for example in the v2 API and in etcdctl's output.
"""

import json
import random
from bisect import bisect_right
from functools import cache
from itertools import accumulate
from typing import Final

WORDS: Final = ("api", "billing", "cache", "gateway", "ingest", "metrics", "orders", "search", "web", "worker")
PLACES: Final = ("Dublin", "Frankfurt", "Ohio", "Oregon", "Singapore", "Sydney", "Tokyo", "Zürich")
# Values are cut from so many items: to generate each one would make the load's client the limit.
ITEM_COUNT: Final = 1_000
_FRAME: Final = b'{"uid":"%s","spec":[%s]}'
VALUE_BYTES_MIN: Final = len(_FRAME % (b"", b""))


def draw_value(chance: random.Random, size: int) -> bytes:
    """Return a JSON object of `size` bytes, but at least of VALUE_BYTES_MIN."""
    room = max(size - VALUE_BYTES_MIN, 0)
    text, starts = _draw_items()
    round_bytes = starts[ITEM_COUNT]
    rounds, rest = divmod(room, round_bytes)
    first = starts[chance.randrange(ITEM_COUNT)]
    end = starts[bisect_right(starts, first + rest) - 1]
    whole_rounds = text[first : first + round_bytes] * rounds if rounds else b""
    items = (whole_rounds + text[first:end]).removesuffix(b",")
    uid_bytes = room - len(items)
    return _FRAME % (chance.randbytes(uid_bytes).hex()[:uid_bytes].encode(), items)


def fixed_value(size: int) -> bytes:
    """Return the same value for each call with this size."""
    return draw_value(random.Random(size), size)


@cache
def _draw_items() -> tuple[bytes, list[int]]:
    """Return all items twice, so that a cut can begin at any of them, and where each begins. A comma ends each."""
    chance = random.Random(0)
    items = [_encode(_draw_item(chance)).encode() + b"," for _ in range(ITEM_COUNT)] * 2
    return b"".join(items), list(accumulate(map(len, items), initial=0))


def _draw_item(chance: random.Random) -> object:
    word, number = chance.choice(WORDS), chance.randrange(10_000)
    match chance.randrange(8):
        case 0:
            return {"app": word, "pod-template-hash": chance.randbytes(5).hex()}
        case 1:
            return {"containerPort": number, "protocol": "TCP"}
        case 2:
            return {"name": f"{word.upper()}_URL", "value": f"https://{word}.example:{number}/v1?tls=true&retries=3"}
        case 3:
            return {"image": f"registry.example/{word}@sha256:{chance.randbytes(32).hex()}"}
        case 4:
            return {"limits": {"cpu": f"{number}m", "memory": f"{number}Mi"}}
        case 5:
            return {"type": "Ready", "status": "True", "lastTransitionTime": f"2026-03-{number % 28 + 1:02}T09:41:07Z"}
        case 6:
            return {"last-applied-configuration": _encode({"kind": "Pod", "metadata": {"name": word}}) + "\n"}
        case _:
            return {"message": f"Assigned {word}-{number} to a node in {chance.choice(PLACES)}", "count": number}


def _encode(item: object) -> str:
    return json.dumps(item, separators=(",", ":"), ensure_ascii=False)
