"""A member inside a program that serves with uvicorn itself."""

import asyncio
import logging
from logging.handlers import BufferingHandler
from pathlib import Path

from etcdkit.base.log import silent_logger
from etcdkit.embed.etcd import Etcd
from etcdkit.embed.settings.config import Config
from etcdkit.throwaway.ports import HOST, free_port


def test_the_hosts_access_log_is_neither_emptied_nor_written_to(tmp_path: Path, monkeypatch, caplog) -> None:
    access, handler = logging.getLogger("uvicorn.access"), BufferingHandler(10)
    monkeypatch.setattr(access, "handlers", [handler])
    monkeypatch.setattr(access, "propagate", True)
    caplog.set_level(logging.INFO, access.name)

    async def scenario() -> bytes:
        port = free_port()
        clients, peers = (f"http://{HOST}:{port}",), (f"http://{HOST}:{free_port()}",)
        config = Config(data_dir=str(tmp_path / "data"), listen_client_urls=clients, listen_peer_urls=peers)
        etcd = Etcd(config, silent_logger())
        await etcd.start()
        try:
            reader, writer = await asyncio.open_connection(HOST, port)
            writer.write(b"GET /version HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
            answer = await reader.read()
            writer.close()
            return answer
        finally:
            await etcd.stop()

    assert asyncio.run(scenario()).startswith(b"HTTP/1.1 200")
    assert (access.handlers, access.propagate, handler.buffer) == ([handler], True, [])
