"""Other encodings of a request, which mean the same to the parsers of all versions.

They have empty fields, fields that a later one replaces, unknown fields and groups, and padded numbers. An operation
never repeats its own request: etcd 3.7 merges the two, and earlier versions take the last one.
"""

from etcdkit.base.varint import encode_varint
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.fields import is_repeated


def field(number, content):
    return encode_varint(number << 3 | 2) + encode_varint(len(content)) + content


def encode_oddly(rng, message):
    """Return one of the other encodings of `message`."""
    present = dict(message.ListFields())
    replaced, fields = [], []
    for each in message.DESCRIPTOR.fields:
        if is_repeated(each):
            fields.append(b"".join(_encode_field(rng, each, item) for item in present.get(each, ())))
        elif each.containing_oneof and each not in present:
            if message.WhichOneof(each.containing_oneof.name) and rng.random() < 0.1:
                replaced.append(_encode_other_value(each))
        elif each.message_type or each.name == "request_txn":
            fields += [_encode_field(rng, each, present[each])] if each in present else []
        elif each in present or rng.random() < 0.6:
            fields.append(_encode_field(rng, each, getattr(message, each.name)))
            if rng.random() < 0.1:
                replaced.append(_encode_other_value(each))
    if rng.random() < 0.3:
        fields.append(_encode_unknown(rng, message.DESCRIPTOR))
    if rng.random() < 0.3:
        rng.shuffle(fields)
    return b"".join(replaced + fields)


def _encode_field(rng, descriptor, value):
    if descriptor.name == "request_txn":
        value = encode_oddly(rng, pb.TxnRequest.FromString(value))
    elif descriptor.message_type:
        value = encode_oddly(rng, value)
    if isinstance(value, bytes):
        return _pad(rng, descriptor.number << 3 | 2) + _pad(rng, len(value)) + value
    return _pad(rng, descriptor.number << 3) + _pad(rng, 2 if value is True and rng.random() < 0.2 else int(value))


def _encode_other_value(descriptor):
    if descriptor.message_type or descriptor.name == "request_txn":
        return field(descriptor.number, b"")
    if descriptor.type == descriptor.TYPE_BYTES:
        return field(descriptor.number, b"\0")
    return encode_varint(descriptor.number << 3) + b"\x01"


def _encode_unknown(rng, descriptor):
    number = max(descriptor.fields_by_number, default=0) + rng.choice([1, 1, 1000])
    group = field(2, b"\xff") + b"\x08\x01" + encode_varint(number << 3 | 4)
    wire_type, content = rng.choice([(0, b"\x01"), (1, bytes(8)), (2, b"\x01\xff"), (3, group), (5, bytes(4))])
    return encode_varint(number << 3 | wire_type) + content


def _pad(rng, number):
    encoded = encode_varint(number)
    if len(encoded) > 3 or rng.random() < 0.9:
        return encoded
    return encoded[:-1] + bytes([encoded[-1] | 0x80, 0x80, 0])
