"""Values of Kubernetes as text: its API server stores most objects as protobuf.

    "k8s\\0" | Unknown{1: TypeMeta{1: apiVersion, 2: kind}, 2: the object}

An object of a few plain kinds becomes a manifest for `kubectl create`, but only if each of its fields is known here.
Any other object becomes an outline that kubectl refuses: fields are shown by their numbers, and what they contain is
guessed, as `protoc --decode_raw` does.

Upstream: the files generated.proto of Kubernetes.
"""

import json
from base64 import b64encode
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, NamedTuple

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

try:
    from etcdkit.client.keys.manifest_yaml import format_manifest
except ModuleNotFoundError:  # Only the extra `server` installs PyYAML, and `etcdctl dashboard` works without it.
    format_manifest = partial(json.dumps, indent=2, ensure_ascii=False)  # kubectl reads JSON, too


MAGIC: Final = b"k8s\0"
INDENT: Final = "  "
DEPTH_MAX: Final = 20

# What a field contains, unless it is the name of another message. The values of a BYTES_MAP are shown as base64.
TEXT, NUMBER, BOOL, TIME, MICRO_TIME, MAP, BYTES_MAP = (
    "text",
    "number",
    "bool",
    "time",
    "micro time",
    "map",
    "bytes map",
)


class _Field(NamedTuple):
    name: str
    kind: str
    is_list: bool = False


_METADATA: Final = _Field("metadata", "ObjectMeta")
_MESSAGES: Final[dict[str, dict[int, _Field]]] = {
    "ObjectMeta": {
        1: _Field("name", TEXT),
        2: _Field("generateName", TEXT),
        3: _Field("namespace", TEXT),
        4: _Field("selfLink", TEXT),
        5: _Field("uid", TEXT),
        6: _Field("resourceVersion", TEXT),
        7: _Field("generation", NUMBER),
        8: _Field("creationTimestamp", TIME),
        9: _Field("deletionTimestamp", TIME),
        10: _Field("deletionGracePeriodSeconds", NUMBER),
        11: _Field("labels", MAP),
        12: _Field("annotations", MAP),
        13: _Field("ownerReferences", "OwnerReference", is_list=True),
        14: _Field("finalizers", TEXT, is_list=True),
    },
    "OwnerReference": {
        1: _Field("kind", TEXT),
        3: _Field("name", TEXT),
        4: _Field("uid", TEXT),
        5: _Field("apiVersion", TEXT),
        6: _Field("controller", BOOL),
        7: _Field("blockOwnerDeletion", BOOL),
    },
    "ConfigMap": {
        1: _METADATA,
        2: _Field("data", MAP),
        3: _Field("binaryData", BYTES_MAP),
        4: _Field("immutable", BOOL),
    },
    "Secret": {1: _METADATA, 2: _Field("data", BYTES_MAP), 3: _Field("type", TEXT), 5: _Field("immutable", BOOL)},
    "Namespace": {1: _METADATA, 2: _Field("spec", "NamespaceSpec"), 3: _Field("status", "NamespaceStatus")},
    "NamespaceSpec": {1: _Field("finalizers", TEXT, is_list=True)},
    "NamespaceStatus": {1: _Field("phase", TEXT)},
    "Lease": {1: _METADATA, 2: _Field("spec", "LeaseSpec")},
    "LeaseSpec": {
        1: _Field("holderIdentity", TEXT),
        2: _Field("leaseDurationSeconds", NUMBER),
        3: _Field("acquireTime", MICRO_TIME),
        4: _Field("renewTime", MICRO_TIME),
        5: _Field("leaseTransitions", NUMBER),
        6: _Field("strategy", TEXT),
        7: _Field("preferredHolder", TEXT),
    },
}
_API_VERSIONS: Final = {"ConfigMap": "v1", "Secret": "v1", "Namespace": "v1", "Lease": "coordination.k8s.io/v1"}
# clusterName, which was never used, and managedFields, which `kubectl get` hides, too.
_HIDDEN_METADATA: Final = (15, 17)


def readable_value(value: bytes, raw_advice: str = "--raw prints the stored bytes.") -> bytes:
    """Return a value of Kubernetes as a manifest, or as an outline with `raw_advice`; any other value unchanged."""
    if not value.startswith(MAGIC):
        return value
    try:
        envelope = dict(_fields(value[len(MAGIC) :]))
        type_meta = dict(_fields(envelope.get(1, b"")))
        api_version, kind = _text(type_meta.get(1, b"")), _text(type_meta.get(2, b""))
        raw = envelope.get(2, b"")
        # The other fields name a compression or another format.
        is_plain = {number for number, content in envelope.items() if content} == {1, 2}
        manifest = _find_manifest(api_version, kind, raw) if is_plain else None
        return (manifest or "\n".join(_outline(api_version, kind, raw, raw_advice))).encode()
    except DecodeError:
        return value


# -- manifests


def _find_manifest(api_version: str, kind: str, raw: bytes) -> str | None:
    if _API_VERSIONS.get(kind) != api_version:
        return None
    try:
        return format_manifest({"apiVersion": api_version, "kind": kind, **_decode_message(raw, kind)})
    except DecodeError:
        return None


def _decode_message(data: bytes, message: str) -> dict[str, Any]:
    """Return a message as its JSON has it. Raise DecodeError unless all of it is understood."""
    decoded: dict[str, Any] = {}
    for number, content in _fields(data):
        if message == "ObjectMeta" and number in _HIDDEN_METADATA:
            continue
        field = _MESSAGES[message].get(number)
        if field is None:
            raise DecodeError(f"{message} has no field {number}")
        value = _decode_field(content, field.kind)
        if field.is_list:
            decoded.setdefault(field.name, []).append(value)
        elif field.kind in (MAP, BYTES_MAP):
            decoded.setdefault(field.name, {}).update(value)
        elif value != "" and (field.name, value) != ("generation", 0):  # the API server stores unset fields, too
            decoded[field.name] = value
    return decoded


def _decode_field(content: Any, kind: str) -> Any:
    if kind in _MESSAGES:
        return _decode_message(content, kind)
    if kind in (NUMBER, BOOL):
        return _number(content) if kind == NUMBER else bool(_number(content))
    if kind == TEXT:
        return _text(content)
    parts = dict(_fields(content))
    if parts.keys() - {1, 2}:
        raise DecodeError(f"a {kind} has two fields")
    if kind in (TIME, MICRO_TIME):
        return _time(_number(parts.get(1, 0)), _number(parts.get(2, 0)), kind) if parts else ""
    value = _bytes(parts.get(2, b""))
    return {_text(parts.get(1, b"")): _text(b64encode(value) if kind == BYTES_MAP else value)}


def _time(seconds: int, nanoseconds: int, kind: str) -> str:
    try:
        time = datetime.fromtimestamp(seconds, UTC)
    except (OverflowError, ValueError, OSError) as error:
        raise DecodeError(f"{seconds} s is no time") from error
    fraction = f".{nanoseconds // 1000:06}" if kind == MICRO_TIME else ""
    return f"{time:%Y-%m-%dT%H:%M:%S}{fraction}Z"


# -- outlines


def _outline(api_version: str, kind: str, raw: bytes, raw_advice: str) -> Iterator[str]:
    yield f"NOT A MANIFEST: this {kind!r} of {api_version!r} is only partly decoded."
    yield f"Fields are shown by their numbers. {raw_advice}"
    for number, content in _fields(raw):
        try:
            metadata = _decode_message(content, _METADATA.kind) if number == 1 else None
        except DecodeError:
            metadata = None
        yield from [format_manifest({_METADATA.name: metadata})] if metadata else _field_lines(number, content, 0)


def _field_lines(number: int, content: Any, depth: int) -> Iterator[str]:
    """Yield a field: on one line, below its number if it is a message or has several lines, or as base64."""
    label = f"{INDENT * depth}{number}:"
    if not isinstance(content, bytes):
        yield f"{label} {content if isinstance(content, int) else '(a group)'}"
    elif depth < DEPTH_MAX and _looks_like_message(content):
        yield label
        for inner in _fields(content):
            yield from _field_lines(*inner, depth + 1)
    elif (text := _find_printable(content)) is None:
        yield f"{label} !!binary {b64encode(content).decode()}"
    elif "\n" in text or "\r" in text:
        yield f"{label} |"
        yield from (f"{INDENT * (depth + 1)}{line}" for line in text.splitlines())
    else:
        yield f"{label} {text}"


def _find_printable(content: bytes) -> str | None:
    try:
        text = content.decode()
    except UnicodeDecodeError:
        return None
    return text if text.translate({9: None, 10: None, 13: None}).isprintable() else None


def _looks_like_message(content: bytes) -> bool:
    # Text does not begin with a control character; the tag of a message's first field is one, up to field 3.
    if not content or (content[0] >= 0x20 and _find_printable(content) is not None):
        return False
    try:
        return bool(_fields(content))
    except DecodeError:
        return False


# -- protobuf without a schema: each of these raises DecodeError if a field has another type


def _fields(data: Any) -> list[tuple[int, Any]]:
    """Return number and content of each field of a message."""
    # An empty message has no fields of its own, so all are unknown to it, and kept as they are.
    found = UnknownFieldSet(Empty.FromString(_bytes(data)))
    return [(found[at].field_number, found[at].data) for at in range(len(found))]


def _bytes(content: Any) -> bytes:
    if not isinstance(content, bytes):
        raise DecodeError("bytes are expected")
    return content


def _text(content: Any) -> str:
    try:
        return _bytes(content).decode()
    except UnicodeDecodeError as error:
        raise DecodeError("text is expected") from error


def _number(content: Any) -> int:
    if not isinstance(content, int):
        raise DecodeError("a number is expected")
    return content - (1 << 64) if content >> 63 else content
