"""How a v2 proxy finds its cluster: from its file, or at the first start from the flags."""

import asyncio
import json
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.v2.run import serve_v2_proxy
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.server.web import Page, serving_pages


def members_page(url: str) -> Page:
    return Page(json.dumps([{"id": 1, "name": "m", "peerURLs": [url], "clientURLs": [url]}]))


async def ask_endpoints(make_config: Callable[[str], Config]) -> str:
    """Run a proxy; return what it says of its endpoints, with the one member's URL as `member`."""
    pages = {"/members": Page()}
    async with serving_pages(pages) as web, asyncio.timeout(PATIENCE_SECONDS):
        pages["/members"] = members_page(web.url)
        config = make_config(web.url)
        is_ready, until = asyncio.Event(), asyncio.Event()
        serving = asyncio.create_task(serve_v2_proxy(config, silent_logger(), on_ready=is_ready.set, until=until))
        await asyncio.wait((serving, asyncio.create_task(is_ready.wait())), return_when=asyncio.FIRST_COMPLETED)
        if serving.done():
            serving.result()
        reader, writer = await asyncio.open_connection("127.0.0.1", int(config.listen_client_urls[0].split(":")[2]))
        writer.write(b"GET /v2/config/local/proxy HTTP/1.0\r\n\r\n")
        answer = (await reader.read()).decode()
        writer.close()
        until.set()
        await serving
        return answer.partition("\r\n\r\n")[2].replace(web.url, "member")


def listening(data_dir: Path, **settings: str) -> Config:
    url = f"http://127.0.0.1:{free_port()}"
    return Config(proxy="on", data_dir=str(data_dir), listen_client_urls=(url,), **settings)  # type: ignore[arg-type]


def test_the_cluster_file_counts_more_than_the_flags(tmp_path: Path) -> None:
    def first(url: str) -> Config:
        return listening(tmp_path, initial_cluster=f"m={url}")

    def later(url: str) -> Config:
        (tmp_path / "proxy/cluster").write_text(json.dumps({"PeerURLs": [url]}))
        return listening(tmp_path, initial_cluster="m=http://127.0.0.1:1")

    for make_config in (first, later):
        assert asyncio.run(ask_endpoints(make_config)) == '{"endpoints":["member"]}\n'


def test_what_is_refused(tmp_path: Path) -> None:
    for config, text in (
        (Config(data_dir=str(tmp_path), initial_cluster="m=x"), "error setting up initial cluster"),
        (Config(data_dir=str(tmp_path), listen_client_urls=("https://127.0.0.1:1",)), "cannot listen on TLS for 127"),
        (Config(data_dir=str(tmp_path), discovery_endpoints=("x",)), "a v2 proxy finds its cluster by --discovery"),
    ):
        with pytest.raises(StartError, match=text):
            asyncio.run(serve_v2_proxy(config, silent_logger(), on_ready=lambda: None, until=asyncio.Event()))
