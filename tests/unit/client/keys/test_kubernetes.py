"""Values of Kubernetes as text. The bytes are made here by the rules of protobuf, field by field."""

import json
import shutil
import subprocess
from base64 import b64decode
from random import Random

import pytest
import yaml

from etcdkit.client.keys.kubernetes import MAGIC, readable_value


def message(*fields: tuple[int, bytes | int]) -> bytes:
    """Return a message of fields with small numbers and sizes."""
    parts = []
    for number, content in fields:
        if isinstance(content, int):
            parts.append(varint(number << 3) + varint(content))
        else:
            parts.append(varint(number << 3 | 2) + varint(len(content)) + content)
    return b"".join(parts)


def varint(number: int) -> bytes:
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*out, number])


def stored(api_version: bytes, kind: bytes, raw: bytes) -> bytes:
    return MAGIC + message((1, message((1, api_version), (2, kind))), (2, raw), (3, b""), (4, b""))


METADATA = message(
    (1, b"settings"),
    (3, b"default"),
    (5, b"7a1c"),
    (8, message((1, 1769860800))),
    (11, message((1, b"app"), (2, b"web"))),
    (11, message((1, b"tier"), (2, b"front"))),
)


def test_a_config_map_reads_like_its_manifest() -> None:
    data = [(2, message((1, b"color"), (2, b"blue"))), (2, message((1, b"motd"), (2, b"hello\nworld\n")))]
    raw = message((1, METADATA), *data, (3, message((1, b"logo"), (2, b"\xff\x00"))))

    assert readable_value(stored(b"v1", b"ConfigMap", raw)).decode() == (
        """apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
  namespace: default
  uid: "7a1c"
  creationTimestamp: "2026-01-31T12:00:00Z"
  labels:
    app: web
    tier: front
data:
  color: blue
  motd: |
    hello
    world
binaryData:
  logo: /wA="""
    )


def test_fields_of_other_kinds_have_numbers() -> None:
    spec = message((1, 3), (2, message((1, message((1, b"app"), (2, b"web"))))), (4, b"text"))
    raw = message((1, message((1, b"web"))), (2, spec))

    assert readable_value(stored(b"apps/v1", b"Deployment", raw)).decode().split("\n")[4:] == [
        "2:",
        "  1: 3",
        "  2:",
        "    1:",
        "      1: app",
        "      2: web",
        "  4: text",
    ]


def test_other_values_stay_as_they_are() -> None:
    for value in (b"", b"text", b'{"kind":"Widget"}', b"\xff\x00", MAGIC + b"\xff\xff\xff"):
        assert readable_value(value) == value


# What YAML would take for something else, or change.
TEXTS = [
    *"y N on Off null ~ true 1e3 0o17 010 0x1f 1_000 1:30 .inf 2026-01-31 << = - # *a &a !a [a] {a} a:b 'a' é".split(),
    *[
        "",
        " a",
        "a ",
        "a: b",
        "a #b",
        "a\tb",
        "a\r\nb\r\n",
        "\n",
        "\na\nb",
        " a\nb",
        "a \nb",
        "a\n---\nb\n",
        "a\nb\n\n",
    ],
    *["a\x85b\nc", "a\u2028b", "\ufeffa", "\0", "\U0001f600", "word " * 100, "a\nb"],
]


def read_with_kubectl(text: bytes) -> dict:
    if shutil.which("kubectl") is None:
        pytest.skip("kubectl is not installed")
    words = ["kubectl", "--kubeconfig=/dev/null", "label", "--local", "--filename=-", "--output=json", "absent-"]
    return json.loads(subprocess.run(words, input=text, capture_output=True, check=True).stdout)


@pytest.mark.parametrize("read", [yaml.safe_load, read_with_kubectl])
def test_every_value_of_a_config_map_and_a_secret_is_read_back(read) -> None:
    values = {f"key{at}": text for at, text in enumerate(TEXTS)} | {"1e3": "a key", "y": "last\nlines\n"}
    data = [(2, message((1, key.encode()), (2, text.encode()))) for key, text in values.items()]

    config_map = read(readable_value(stored(b"v1", b"ConfigMap", message((1, METADATA), *data))) + b"\n")
    assert config_map["data"] == values
    secret = read(readable_value(stored(b"v1", b"Secret", message((1, METADATA), *data, (3, b"Opaque")))) + b"\n")
    assert {key: b64decode(text, validate=True).decode() for key, text in secret["data"].items()} == values
    assert secret["type"] == "Opaque"


def test_lists_are_lists_and_unset_fields_are_left_out() -> None:
    owners = [(13, message((1, b"Job"), (3, name), (6, 1))) for name in (b"a", b"b")]
    unset = [(2, b""), (6, b""), (7, 0), (8, b"")]
    metadata = message((1, b"node"), *unset, *owners, (14, b"keep"), (15, b""), (17, message((1, b"kubelet"))))
    raw = message((1, metadata), (2, message((1, b"node"), (4, message((1, 1769860800), (2, 0))), (5, 0))))

    manifest = yaml.safe_load(readable_value(stored(b"coordination.k8s.io/v1", b"Lease", raw)))
    assert manifest["metadata"] == {
        "name": "node",
        "ownerReferences": [{"kind": "Job", "name": name, "controller": True} for name in "ab"],
        "finalizers": ["keep"],
    }
    assert manifest["spec"] == {
        "holderIdentity": "node",
        "renewTime": "2026-01-31T12:00:00.000000Z",
        "leaseTransitions": 0,
    }


@pytest.mark.parametrize(
    ("api_version", "kind", "field"),
    [
        (b"apps/v1", b"Deployment", (2, b"text\nkind: Secret\rapiVersion: v1")),
        (b"example.org/v1", b"Secret", (3, b"Opaque")),
        (b"v1", b"Secret", (9, b"a field of a newer version")),
        (b"v1", b"Secret", (3, 5)),
        (b"v1", b"ConfigMap", (2, message((1, b"key"), (2, b"\xff")))),
        (b"v1", b"ConfigMap", (1, message((30, b"new metadata")))),
    ],
)
def test_what_is_not_fully_decoded_is_no_manifest(api_version, kind, field) -> None:
    lines = readable_value(stored(api_version, kind, message((1, METADATA), field))).splitlines()
    assert lines[0].startswith(b"NOT A MANIFEST") and b"  name: settings" in lines
    assert not [line for line in lines if line.startswith((b"kind", b"apiVersion", b"data"))]


def test_no_damage_raises() -> None:
    whole, random = stored(b"v1", b"Secret", message((1, METADATA), (2, message((1, b"a"), (2, b"b"))))), Random(1)
    for _ in range(2000):
        at = random.randrange(len(MAGIC), len(whole))
        value = whole[:at] + random.randbytes(1) + whole[at + 1 :]
        text = readable_value(value)
        assert text == value or text.startswith((b"apiVersion: v1\nkind: Secret\n", b"NOT A MANIFEST"))
