"""Writes and reads the keys of a test, without the code under test."""

import json
from base64 import b64encode

from etcdkit import put


def fill(client, pairs):
    puts = [put(key, value) for key, value in pairs.items()]
    for at in range(0, len(puts), 100):
        client.txn().then(*puts[at : at + 100]).commit()


def content(client, prefix=""):
    return {each.key: each.value for each in client.scan(prefix)}


def numbered(count, value=b"v"):
    return {b"/a/%04d" % number: value for number in range(count)}


def file_of(pairs):
    lines = [{"key": b64encode(key).decode(), "value": b64encode(value).decode()} for key, value in pairs.items()]
    return "".join(json.dumps(line) + "\n" for line in lines).encode()


def leases(client):
    return {each.ID for each in client.rpc.lease.leases().leases}
