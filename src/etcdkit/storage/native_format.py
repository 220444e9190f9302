"""The name of the store's own file format. Members with the same name send each other the store without converting it.

It has everything that the file depends on: LMDB's format, our schema, and the machine's word size, byte order and page
size. A release that changes the buckets or their checksums must change the name.
"""

from __future__ import annotations

import mmap
import struct
import sys
from typing import Final

NATIVE_FORMAT: Final = f"lmdb1-schema2-{8 * struct.calcsize('P')}-{sys.byteorder}-{mmap.PAGESIZE}"
