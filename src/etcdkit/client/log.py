"""The logger of the client. It prints nothing unless the program has set up logging."""

from __future__ import annotations

import logging
from typing import Final

LOG: Final = logging.getLogger("etcdkit.client")
LOG.addHandler(logging.NullHandler())
