import re

from etcdkit.api.dashboard.files import FOLDER
from etcdkit.api.dashboard.operations import CHANGES, READS, STREAMS


def test_the_page_asks_only_for_what_there_is_and_for_all_of_it() -> None:
    texts = "".join(path.read_text() for path in FOLDER.rglob("*.js"))
    asked = set(re.findall(r'\b(?:ask|follow|download)\(\s*"([\w-]+)"', texts)) - {"session"}

    assert asked == {*READS, *CHANGES, *STREAMS}
