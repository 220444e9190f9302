"""Asks one question over gRPC, over HTTP or with etcdctl, and yields the answer as lines that both sides can share.

IDs and URLs become names, and a term becomes `old` or `new`. An answer without a last line `end` is still open.
"""

import asyncio
import json
import re
from contextlib import closing, suppress
from subprocess import DEVNULL, PIPE

import h11
from google.protobuf import json_format, message_factory

from etcdkit.base.errors import EtcdError
from etcdkit.pb import health_pb2
from etcdkit.pb.rpc_table import RPC_BY_NAME
from tests.support.harness import clean_environment

# These fields differ on healthy members, too, or depend on the order of the questions.
VARYING = re.compile(
    r"(?i).*(revision|index|size.*|rate|cnt|time)|rev|hash|token|cluster_id|(storage)?version|etcdserver|downgradeInfo"
    r"|followers"
)
METRICS = ("etcd_server_has_leader ", "etcd_server_is_leader ", "etcd_server_is_learner ")


def path_of(method):
    return RPC_BY_NAME[method].path


def encode_request(method, fields):
    if method.startswith("Health"):
        return b""
    kind = message_factory.GetMessageClass(RPC_BY_NAME[method].get_descriptor().input_type)
    return kind(**fields).SerializeToString()


def find_response_type(method):
    if method.startswith("Health"):
        return health_pb2.HealthCheckResponse
    return message_factory.GetMessageClass(RPC_BY_NAME[method].get_descriptor().output_type)


def name_members(side, text):
    for member, member_id in side.ids.items():
        text = re.sub(f"{member_id}|{member_id:x}|{member.peer_url}|{member.client_url}", member.name, text)
    return " ".join(text.split())


def describe(side, value, field=""):
    if isinstance(value, dict):
        names = sorted(name for name in value if not VARYING.fullmatch(name))
        return "{" + " ".join(f"{name}={describe(side, value[name], name)}" for name in names) + "}"
    if isinstance(value, list):
        return "[" + " ".join(sorted(describe(side, each) for each in value)) + "]"
    if field.lower().endswith("term"):
        return "old" if int(value) <= side.first_term else "new"
    if field == "TTL" and int(value) > 0:
        return "left"
    return re.sub(r"^\d{10,}$", "random", name_members(side, str(value)))


async def over_grpc(side, endpoint, method, fields, needs_leader=False):
    metadata = [*side.login, *([(b"hasleader", b"true")] if needs_leader else [])]
    try:
        stream = await side.channel(endpoint).stream(path_of(method), metadata)
        await stream.write(encode_request(method, fields))
        if method not in ("Watch/Watch", "Lease/LeaseKeepAlive"):
            stream.finish_writing()
        async for message in stream:
            if method != "Maintenance/Snapshot":
                response = find_response_type(method).FromString(message)
                yield describe(side, json_format.MessageToDict(response, preserving_proto_field_name=True))
        yield "end"
    except EtcdError as error:
        yield "end: no connection" if "connection" in error.text.split(":")[0] else f"end: {error.code} {error.text}"


async def over_http(side, endpoint, request, body=None, needs_leader=False):
    method, path = request.split()
    headers = [("Grpc-Metadata-hasleader", "true")] if needs_leader else []
    headers += [("Authorization", token) for _, token in side.login if path.startswith("/v3")]
    content = b""
    try:
        async for event in _exchange(endpoint, method, path, headers, json.dumps(body).encode() if body else b""):
            if isinstance(event, h11.Response):
                term = dict(event.headers).get(b"x-raft-term")
                yield f"{event.status_code} term={describe(side, term, 'term')}" if term else str(event.status_code)
                continue
            content += event.data
            while content.startswith(b"{") and b"\n" in content:  # the messages of a stream
                line, _, content = content.partition(b"\n")
                yield describe(side, json.loads(line))
    except OSError, h11.RemoteProtocolError:
        yield "end: no connection"
        return
    if content.startswith((b"{", b"[{")):
        yield describe(side, json.loads(content))
    elif lines := [line for line in content.decode().splitlines() if path != "/metrics" or line.startswith(METRICS)]:
        yield describe(side, lines)
    yield "end"


async def _exchange(endpoint, method, path, headers, content):
    reader, writer = await asyncio.open_connection(*endpoint.split(":"))
    with closing(writer):
        http = h11.Connection(h11.CLIENT)
        headers = [("Host", endpoint), ("Content-Length", str(len(content))), *headers]
        writer.write(http.send(h11.Request(method=method, target=path, headers=headers)) + content)
        while not isinstance(event := http.next_event(), h11.EndOfMessage):
            if event is h11.NEED_DATA:
                http.receive_data(await reader.read(65536))
            else:
                yield event


async def with_etcdctl(side, words, *, is_silent=False):
    """Yield `started` at the first output, and the exit status with the error."""
    flags = [f"--endpoints={side.member.endpoint}", "--dial-timeout=1m", *(["--user=root:pw"] if side.login else [])]
    environment = clean_environment({"ETCDCTL_BEHAVE_AS": side.version})
    process = await asyncio.create_subprocess_exec(
        side.programs / "etcdctl", *flags, *words, stdin=DEVNULL, stdout=PIPE, stderr=PIPE, env=environment
    )
    try:
        if not is_silent and await process.stdout.readline():
            yield "started"
        _, errors = await process.communicate()
        yield " ".join([f"end: {process.returncode}", *re.findall(r"(?m)^Error: (.*)", errors.decode())])
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.communicate()
