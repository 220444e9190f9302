"""Clients that wait for events of v2 keys, at two members at once, and what each was told."""

import http.client
import random
from typing import Final
from urllib.parse import quote

from tests.compat.v2_operations import NAMES
from tests.support.compat.v2_http import Call, V2Client, mask_times

# What each waiting client is told last.
END: Final = "the end"


class Waiting:
    """One client of one member. A stream is read up to the event that says END."""

    def __init__(self, endpoint: str, call: Call) -> None:
        self._client = V2Client(endpoint)
        self._response: http.client.HTTPResponse = self._client.begin(call)
        self.head = (self._response.status, self._response.headers["X-Etcd-Index"])
        self._is_stream = "stream=true" in call.target

    def read_events(self) -> list[str]:
        """Return all events; wait for the last."""
        if not self._is_stream:
            return [mask_times(self._response.read().decode())]
        events: list[str] = []
        while line := self._response.readline().decode():
            events.append(mask_times(line))
            if f'"value":"{END}"' in line:
                break
        return events

    def close(self) -> None:
        self._client.close()


def random_wait(rng: random.Random, index: int) -> tuple[str, Call]:
    """Return a path, and a request to wait there. `index` is the store's."""
    path = "".join("/" + quote(rng.choice(NAMES)) for _ in range(rng.choice((1, 1, 2))))
    query = "?wait=true"
    if rng.random() < 0.5:
        query += "&recursive=true"
    if rng.random() < 0.4:
        query += "&stream=true"
    elif rng.random() < 0.4:
        query += f"&waitIndex={rng.randrange(index + 5)}"
    return path, Call(method="GET", target=f"/v2/keys{path}{query}")


def closing_calls(paths: list[str]) -> list[Call]:
    """Return requests after which every wait at one of `paths` has been told END."""
    calls: list[Call] = []
    for path in paths:
        top = "/" + path.split("/")[1]
        calls.append(Call(method="DELETE", target=f"/v2/keys{top}?recursive=true"))
        calls.append(Call(method="PUT", target=f"/v2/keys{path}?value={quote(END)}"))
    return calls
