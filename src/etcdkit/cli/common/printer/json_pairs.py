"""Key-value pairs and events in the JSON format.

They come in great numbers, so their fields are not looked up in descriptors.
"""

__lazy_modules__ = ["etcdkit.pb"]

from binascii import b2a_base64

from etcdkit.pb import kv_pb2 as kv


def json_pair(pair: kv.KeyValue) -> str:
    key, value, lease = pair.key, pair.value, pair.lease
    created, modified, version = pair.create_revision, pair.mod_revision, pair.version
    members = []
    if key:
        members.append(f'"key":"{b2a_base64(key, newline=False).decode()}"')
    if created:
        members.append(f'"create_revision":{created}')
    if modified:
        members.append(f'"mod_revision":{modified}')
    if version:
        members.append(f'"version":{version}')
    if value:
        members.append(f'"value":"{b2a_base64(value, newline=False).decode()}"')
    if lease:
        members.append(f'"lease":{lease}')
    return f"{{{','.join(members)}}}"


def json_event(event: kv.Event) -> str:
    members = [f'"type":{event.type}'] if event.type else []
    if event.HasField("kv"):
        members.append(f'"kv":{json_pair(event.kv)}')
    if event.HasField("prev_kv"):
        members.append(f'"prev_kv":{json_pair(event.prev_kv)}')
    return f"{{{','.join(members)}}}"
