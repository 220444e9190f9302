"""A program that patches `ssl`, and prints the verdict of each way to dial. Arguments: statements, port, folder."""

import sys

exec(sys.argv[1])


def main(port, folder):
    import asyncio
    import json
    import ssl

    from etcdkit import Client, EtcdError
    from etcdkit.admin.http import NoResponse
    from etcdkit.admin.member_metrics import fetch_page
    from etcdkit.client.tls import default_context
    from etcdkit.transport.grpc.blocking import BlockingChannel
    from etcdkit.transport.grpc.channel import Channel

    status, seconds = b"/etcdserverpb.Maintenance/Status", 60

    def blocking(address, context):
        BlockingChannel(address, ssl_context=context, connect_timeout=seconds).unary(status, b"", timeout=seconds)

    def in_loop(address, context):
        asyncio.run(Channel(address, ssl_context=context, connect_timeout=seconds).unary(status, b"", seconds))

    def http(address, context):
        assert fetch_page(address, "/version", context, seconds=seconds).status == 200

    def verdict(way, host, context):
        try:
            way(f"{host}:{port}", context)
        except (EtcdError, NoResponse) as error:
            return str(error)
        return "accepted"

    def made_with(**options):
        return Client("unused:1", **options).options.ssl_context

    contexts = {
        "ca": made_with(ca=f"{folder}/ca.crt"),
        "other ca": made_with(ca=f"{folder}/other.crt"),
        "system": default_context(),
        "own": made_with(ssl_context=ssl.create_default_context(cafile=f"{folder}/ca.crt")),
    }
    for name, context in contexts.items():
        for host in ("127.0.0.1", "localhost"):
            print(json.dumps([name, host, [verdict(way, host, context) for way in (blocking, in_loop, http)]]))


main(*sys.argv[2:])
