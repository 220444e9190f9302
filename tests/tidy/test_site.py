"""The documentation: links are relative paths that exist, and the site's generator understands them."""

import re
from pathlib import Path

import pytest

from tests.support.manual.page_blocks import ELSEWHERE, NOT_RUN, RUN, SHOWN, read_blocks
from tests.tidy.survey import tracked_files
from tools.compiled import REPOSITORY
from tools.site_pages import LINK, content_of, public_names, reference_text, resolve, uri_of

# Measured in Chromium, in a window of 1,280 pixels, with docs/site.css.
CODE_COLUMNS_MAX = 128


def test_every_link_leads_to_a_file() -> None:
    pages = [path.relative_to(REPOSITORY) for path in tracked_files() if path.suffix == ".md"]
    assert Path("README.md") in pages
    lost = [
        f"{page}: {target}"
        for page in pages
        for _, target, _ in LINK.findall((REPOSITORY / page).read_text())
        if "://" not in target and not resolve(str(page), target)
    ]
    assert not lost


def test_the_index_links_every_page() -> None:
    linked = {target for _, target, _ in LINK.findall((REPOSITORY / "docs/index.md").read_text())}
    assert {f"{page.parent.name}/{page.name}" for page in REPOSITORY.glob("docs/*/*.md")} <= linked


def test_pages_that_messages_and_units_mention_exist():
    shipped = [path for path in tracked_files() if path.relative_to(REPOSITORY).parts[0] in ("src", "contrib")]
    mentioned = {page for path in shipped for page in re.findall(rb"docs/[\w/-]+\.md\b", path.read_bytes())}
    assert mentioned and [page for page in mentioned if not (REPOSITORY / page.decode()).exists()] == []


def test_every_block_is_run_by_a_test_or_has_a_reason() -> None:
    """test_other_pages.py types each block for a terminal or for Python that is not in one of the two lists."""
    blocks = list(read_blocks())
    unknown = [f"{block.page}: {block.text[:40]}" for block in blocks if block.language not in RUN | SHOWN]
    assert not unknown, f"a block begins with ``` and one of these languages: {sorted(RUN | SHOWN)}"

    for place, test in ELSEWHERE.items():
        page = place.partition(" ")[2].partition(":")[0]
        assert any(block.place.startswith(place) for block in blocks), place
        assert Path(page).stem in (REPOSITORY / "tests" / test).read_text(), f"{test} does not run {page}"
    for start in NOT_RUN:
        assert any(block.text.startswith(start) for block in blocks), start


def test_no_block_is_cut_off_on_the_site() -> None:
    lines = [(block.page, line) for block in read_blocks() for line in block.text.splitlines()]
    assert lines and [(page, line) for page, line in lines if len(line) > CODE_COLUMNS_MAX] == []


@pytest.mark.parametrize(
    ("page", "target", "path", "uri"),
    [
        ("README.md", "docs/reference/flags.md", "docs/reference/flags.md", "reference/flags.md"),
        ("docs/deploy/security.md", "../../README.md", "README.md", "repository/README.md"),
        ("docs/internals/design.md", "../../setup.py", "setup.py", "repository/setup.py.md"),
        ("docs/reference/cli.md", "../../tools/help_page.py", "tools/help_page.py", "reference/commands.md"),
        ("README.md", "examples/", "examples", "repository/examples/index.md"),
        ("README.md", "docs/dashboard/key.png", "docs/dashboard/key.png", "dashboard/key.png"),
    ],
)
def test_where_links_lead(page: str, target: str, path: str, uri: str) -> None:
    assert resolve(page, target) == path
    assert uri_of(path) == uri


def test_links_that_are_left_alone() -> None:
    assert resolve("README.md", "https://etcd.io/x.md") == resolve("README.md", "nothing.md") == ""


def test_public_names_are_those_that_a_package_offers() -> None:
    assert "etcdkit.client.rpc.client.RpcClient" in public_names("etcdkit.client.rpc")
    assert public_names("etcdkit.nothing") == []


def test_the_reference_begins_with_the_client_and_has_one_table_of_errors() -> None:
    text = reference_text()
    places = [
        text.index(f"::: etcdkit.client.{name}\n") for name in ("sync.client.Client", "sync.lock.Lock", "values.Event")
    ]
    assert places == sorted(places) and places[-1] < text.index("::: etcdkit.client.aio.client.AsyncClient\n")
    assert "| `LeaseNotFound` | etcdserver: requested lease not found |" in text
    assert "errors.LeaseNotFound" not in text


def test_the_page_of_commands_has_their_rules_and_the_global_flags_once():
    text = content_of("tools/help_page.py")

    assert "\n#### etcdctl lease keep-alive\n" in text and "\n#### etcdutl snapshot restore\n" in text
    assert "--resolver-prefix" in text.partition("\n## etcd grpc-proxy start\n")[2]
    assert "ETCD_LOCK_REV" in text and "$ source <(etcdutl completion bash)" in text
    assert text.count("--keepalive-timeout=") == text.count("--timeout duration") == 1
