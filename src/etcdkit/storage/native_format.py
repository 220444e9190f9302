"""The name of the store's own file format. Members with the same name send each other the store without converting it.

It has everything that the file depends on: LMDB's format, our schema, and the machine's word size, byte order and page
size. A release that changes the buckets or their checksums must change the name.

Converting to bbolt and back would take most of a catch-up, and room for a third copy. Upstream and the Snapshot RPC get
bbolt. So do the followers of a leader whose store has no checksums or has leaked pages, or whose py-lmdb lacks its own
patches to LMDB. The log line `sending merged snapshot` names the format.

Copied pages could carry corruption along. So the sender verifies its store, and exits if it is corrupt. The follower
checks the file's SHA-256, and verifies the records again before the switch.
"""

import mmap
import struct
import sys
from typing import Final

NATIVE_FORMAT: Final = f"lmdb1-schema2-{8 * struct.calcsize('P')}-{sys.byteorder}-{mmap.PAGESIZE}"
