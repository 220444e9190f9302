"""Records of a commit that a crash interrupted: LMDB writes all pages first, and the meta that leads to them last.

Normally the log has the same entries, and a start applies them again. If the log is lost, these pages are the only
copy. Only entries that the log held are committed to the store, so the records are valid.
"""

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.storage.backend.pages.page_file import LEAF, PageFile, Roots, kind_of, nodes_of, read_free_pages
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.recognise import is_valid
from etcdkit.storage.schema.records import encode_lease_id

type Item = tuple[Bucket, bytes, bytes]


def read_unfinished(file: PageFile, roots: Roots, newest: bytes) -> list[Item]:
    """Return the records after `newest`, the last one of the state `roots`, and the leases that they name."""
    records: dict[bytes, bytes] = {}
    leases: dict[bytes, bytes] = {}
    new_pages = range(roots.last_page + 1, file.count_pages())
    for number in (*sorted(read_free_pages(file, roots) or ()), *new_pages):
        page = file.read_page(number)
        if kind_of(page) != LEAF:
            continue
        for node in nodes_of(file, page, set())[0]:
            if not node.value:
                continue
            if node.key > newest and is_valid(buckets.KEY, node.key, node.value):
                records[node.key] = node.value
            elif is_valid(buckets.LEASE, node.key, node.value):
                leases[node.key] = node.value
    named = {encode_lease_id(lease) for value in records.values() if (lease := KeyValue.FromString(value).lease)}
    items: list[Item] = [(buckets.KEY, key, value) for key, value in sorted(records.items())]
    return items + [(buckets.LEASE, key, leases[key]) for key in sorted(named & leases.keys())]
