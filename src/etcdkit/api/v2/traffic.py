"""Takes the requests of the v2 API to `Traffic`.

A v2 password is checked with each request, which is the expensive part. So limits come before it, and know a client
only by its certificate or its address.
"""

import json
import re
from typing import Final

from etcdkit.api.traffic.audit import bytes_of, text_field, urls_field
from etcdkit.api.traffic.load import LARGE_BYTES
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.traffic.visit import DENIED, DONE, FAILED, LIMITED, UNCERTAIN, Visit
from etcdkit.api.v2.access import claimed_name
from etcdkit.api.v2.exchange import HttpResponse
from etcdkit.api.v2.key_request import PREFIX, parse_key_request
from etcdkit.base.loop.isolation import report_failure
from etcdkit.state.v2store import V2Error
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.state.v2store.store import clean_path
from etcdkit.transport.http1.plain import HttpRequest

WRITING: Final = ("PUT", "POST", "DELETE")
_INDEX: Final = re.compile(rb"X-Etcd-Index: (\d+)")
# The message of an error is one of etcd's fixed texts. Its cause is not shown: it may have values.
_MESSAGE: Final = re.compile(rb'\{"errorCode":\d+,"message":"([^"\\]*)"')


class V2Visit(Visit):
    """One request."""

    def __init__(self, traffic: Traffic, request: HttpRequest, peer: str, common_name: str | None, weight: int) -> None:
        super().__init__(request.method, weight)
        self.api = "v2"
        self.peer = peer
        self.certificate = (common_name or "").encode()
        self.is_write = request.method in WRITING
        self.size = len(request.path) + len(request.query) + len(request.body)
        if self.size >= LARGE_BYTES:
            self.weight = 1
        self._traffic = traffic
        self._request = request
        self._key = bytes_of(clean_path(request.path[len(PREFIX) :])) if request.path.startswith(PREFIX) else b""
        self._is_refused = False

    def maybe_admit(self) -> bool:
        """Count the request, and return whether it is within its client's limits."""
        traffic = self._traffic
        if traffic.limits is not None:
            self._is_refused = not traffic.maybe_admit(self, self.size, self.method == "PUT" and self._is_renewal())
        self.count()
        if traffic.audit is not None and self.is_write:
            traffic.audit.unfinished[self] = self._show_request()
        return not self._is_refused

    def count(self) -> None:
        if self.weight:
            self._traffic.count(self, PREFIX, self._key, self.size, is_write=self.is_write, is_refused=self._is_refused)

    def note_end(self, response: HttpResponse | None, is_answered: bool) -> None:
        """Count the response and write the audit line. None: the request was cancelled."""
        traffic, audit = self._traffic, self._traffic.audit
        if response is not None:
            traffic.count_answer(self, response.size)
        if audit is None:
            return
        fields = audit.unfinished.pop(self, None)
        result = self._find_result(500 if response is None else response.status)
        if not audit.wants(result, self.is_write) or (self.is_write and fields is None):  # the stop has written it
            return
        self.username = bytes_of(self._request.username)
        try:
            fields = (fields or self._show_request()) + ("" if response is None else self._show_response(response))
            audit.write(self, fields, result, is_answered)
        except Exception as error:
            report_failure("an audit line", error)

    def _is_renewal(self) -> bool:
        parsed = self._parse(b"refresh")
        return bool(parsed.refresh) and parsed.prev_exist is not False  # that would create a key

    def _find_result(self, status: int) -> str:
        if self._is_refused:
            return LIMITED
        if status < 300:
            return DONE
        if status == 401:
            return DENIED
        return UNCERTAIN if status == 500 else FAILED

    def _parse(self, parameter: bytes) -> RequestV2:
        """Return the request to a key, if it may have this parameter; else an empty one."""
        request = self._request
        if self._key and (parameter in request.query or parameter in request.body or b"%" in request.query):
            try:
                return parse_key_request(request, int)[0]
            except V2Error:
                pass
        return RequestV2("", "")

    def _show_request(self) -> str:
        if not self._key:
            return text_field("path", bytes_of(self._request.path))
        is_recursive = self.method != "PUT" and self._parse(b"recursive").is_recursive
        return text_field("key", self._key) + (',"recursive":true' if is_recursive else "")

    def _show_response(self, response: HttpResponse) -> str:
        fields, body = f',"status":{response.status}', response.body
        if response.status == 401 and not self.username:
            fields += text_field("name", claimed_name(self._request))
        if response.status >= 300:
            message = _MESSAGE.match(body)
            return fields if message is None else fields + text_field("error", message[1])
        if not self._key:  # the user, role or member as it is now; users are sent without their passwords
            return fields + urls_field("record", body.decode("utf-8", "replace").strip() if self.is_write else "")
        if self.method == "POST":
            fields += text_field("created", bytes_of(json.loads(body).get("node", {}).get("key", "")))
        index = _INDEX.search(response.fields)
        return fields if index is None else f'{fields},"revision":{index[1].decode()}'
