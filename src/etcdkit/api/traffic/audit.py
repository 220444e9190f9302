"""The audit log: makes one line of JSON for a request, and passes the lines to the file in batches.

A line is made when the result is known. Its parts are chosen one by one (see `pb.rpc_table`): nothing of a request or
of an error is copied as a whole, so no value, password or token can get in. Every text passes `quote_text`.
"""

import asyncio
import re
import time
from collections.abc import Collection
from functools import partial
from itertools import islice
from json.encoder import encode_basestring
from typing import Final

from etcdkit.api.traffic.audit_file import AuditFile, format_moment
from etcdkit.api.traffic.visit import DENIED, DONE, LIMITED, UNCERTAIN, Visit
from etcdkit.base.display.key_text import key_text
from etcdkit.base.loop.allowance import get_allowance
from etcdkit.base.loop.isolation import report_failure
from etcdkit.state.mvcc.answer import Steps, run_steps

# Longer keys and names are cut. A byte takes at most five characters.
TEXT_BYTES_MAX: Final = 1024
# No text of `key_text` ends like this.
CUT_MARK: Final = "\\..."
# A batch is passed on when it has this age, or about this size.
BATCH_SECONDS: Final = 0.05
BATCH_CHARACTERS: Final = 128 * 1024
# Of the keys that end with a lease, so many are named, in about so many bytes.
LEASE_KEYS_MAX: Final = 100
LEASE_KEYS_BYTES_MAX: Final = 16_384
# Senders whose fields are kept.
SENDERS_MAX: Final = 1024
_find_escape: Final = re.compile(rb"[^ !#-\[\]-~]").search
_USER_IN_URL: Final = re.compile(r"(?<=//)[^/]*@")
_SCHEME: Final = re.compile(r"\w+://")


def quote_text(data: bytes) -> str:
    """Return any bytes as a JSON string of printable characters."""
    if len(data) <= TEXT_BYTES_MAX and _find_escape(data) is None:
        return f'"{data.decode()}"'
    text = key_text(data) if len(data) <= TEXT_BYTES_MAX else key_text(data[:TEXT_BYTES_MAX]) + CUT_MARK
    return encode_basestring(text)


def text_field(label: str, data: bytes) -> str:
    """Return a field of a line, with the comma before it; nothing if `data` is empty."""
    return f',"{label}":{quote_text(data)}' if data else ""


def bytes_of(text: str) -> bytes:
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:  # JSON can have any lone surrogate
        return text.encode("utf-8", "surrogatepass")


def lease_field(lease: int) -> str:
    """Return the id as etcdctl prints it."""
    return f',"lease":"{lease:016x}"' if lease else ""


def urls_field(label: str, text: str) -> str:
    """As `text_field`, without the users and passwords that valid URLs may have."""
    return text_field(label, _USER_IN_URL.sub("", text).encode())


def without_user(url: str) -> str:
    """Return a URL without its user and password. It may be invalid: no scheme, or a slash in the password."""
    start, _, rest = url.rpartition("@")
    scheme = _SCHEME.match(start)
    return rest if scheme is None else scheme[0] + rest


class _Sender:
    """The part of a line that most requests of a connection share: from the address to the API."""

    def __init__(self, visit: Visit) -> None:
        self._username, self._certificate, self._api = visit.username, visit.certificate, visit.api
        names = text_field("user", visit.username) + text_field("certificate", visit.certificate)
        self.text = f',"address":{quote_text(bytes_of(visit.peer))}{names},"api":{quote_text(bytes_of(visit.api))}'

    def is_of(self, visit: Visit) -> bool:
        return self._username == visit.username and self._certificate == visit.certificate and self._api == visit.api


class AuditLog:
    """The audit log of one member."""

    def __init__(self, file: AuditFile, loop: asyncio.AbstractEventLoop, *, has_reads: bool) -> None:
        self.file = file
        self.has_reads = has_reads
        # Writes whose task a stop may cancel before they have a result, with the fields of their request.
        self.unfinished: dict[Visit, str] = {}
        # The leases that clients of this member are revoking; once one has ended, with the fields of its keys.
        self._revoking: dict[int, str] = {}
        self._loop = loop
        self._jobs: list[Steps[None]] = []  # lines that are made in slices
        self._lines: list[str] = []
        self._characters = 0
        self._moment_ms = 0
        self._moment = ""
        self._senders: dict[str, _Sender] = {}  # by address and port

    def wants(self, result: str, is_write: bool) -> bool:
        return is_write or self.has_reads or result == DENIED or result == LIMITED

    def write(self, visit: Visit, fields: str, result: str, is_answered: bool) -> None:
        """Add a line. `is_answered` is False if the client has gone or its deadline has passed."""
        moment_ms = int(time.time() * 1000)
        if moment_ms != self._moment_ms:
            self._moment_ms, self._moment = moment_ms, f'{{"time":"{format_moment(moment_ms)}"'
        end = "}\n" if is_answered else ',"answered":false}\n'
        sender = self._show_sender(visit)
        line = f'{self._moment}{sender},"method":{quote_text(bytes_of(visit.method))},"result":"{result}"{fields}{end}'
        if not self._lines:
            self._loop.call_later(BATCH_SECONDS, self.flush)
        self._lines.append(line)
        self._characters += len(line)
        if self._characters >= BATCH_CHARACTERS:
            self.flush()

    def write_parts(self, visit: Visit, fields: str, parts: Steps[list[str]], result: str, is_answered: bool) -> None:
        """Add a line for each part: now if they are made in one slice, otherwise some turns later."""
        job = self._part_steps(visit, fields, parts, result, is_answered)
        self._jobs.append(job)
        self._run_slice(job)

    def _part_steps(
        self, visit: Visit, fields: str, parts: Steps[list[str]], result: str, is_answered: bool
    ) -> Steps[None]:
        try:
            texts = yield from parts
            for text in texts:
                self.write(visit, fields + text, result, is_answered)
        except Exception as error:
            report_failure("an audit line", error)

    def _run_slice(self, job: Steps[None]) -> None:
        if next(job, True):
            self._jobs.remove(job)
        else:
            get_allowance(self._loop).call_soon("audit", partial(self._run_slice, job))

    def _show_sender(self, visit: Visit) -> str:
        sender = self._senders.get(visit.peer)
        if sender is None or not sender.is_of(visit):
            if len(self._senders) >= SENDERS_MAX:
                self._senders.clear()
            sender = self._senders[visit.peer] = _Sender(visit)
        return sender.text

    # -- the keys that end with a lease

    def expect_lease_end(self, lease: int) -> None:
        """A client revokes a lease: keep its keys for the line of that request. Call `take_lease_keys` at its end."""
        self._revoking.setdefault(lease, "")

    def note_lease_end(self, lease: int, keys: Collection[bytes], revision: int, is_expired: bool) -> None:
        """A revocation is applied, and deletes `keys`. Only the leader knows that a lease has expired."""
        names: list[str] = []
        size = 0
        for key in sorted(islice(keys, LEASE_KEYS_MAX)):
            if size < LEASE_KEYS_BYTES_MAX:
                names.append(quote_text(key))
                size += len(names[-1].encode())
        fields = f',"deleted":{len(keys)},"keys":[{",".join(names)}]'
        if self._revoking.get(lease) == "" and not is_expired:
            self._revoking[lease] = fields
        else:
            self._write_lease_end(
                "Lease/Expire" if is_expired else "Lease/End", lease, f'{fields},"revision":{revision}'
            )

    def take_lease_keys(self, lease: int, is_revoked: bool) -> str:
        """Return the fields of the keys. If the request has failed, they get a line of their own."""
        fields = self._revoking.pop(lease, "")
        if fields and not is_revoked:
            self._write_lease_end("Lease/End", lease, fields)
        return fields if is_revoked else ""

    def _write_lease_end(self, method: str, lease: int, fields: str) -> None:
        visit = Visit(method, 0)
        visit.api = "member"
        self.write(visit, lease_field(lease) + fields, DONE, True)

    # -- the file

    def flush(self) -> None:
        if self._lines:
            self.file.add("".join(self._lines).encode("utf-8", "replace"), len(self._lines))
            self._lines, self._characters = [], 0

    def close(self) -> None:
        """The member has stopped."""
        for job in self._jobs:
            run_steps(job)
        for visit, fields in self.unfinished.items():
            self.write(visit, fields, UNCERTAIN, False)
        self.unfinished.clear()
        for lease in list(self._revoking):
            self.take_lease_keys(lease, False)
        self.flush()
        self.file.close()
