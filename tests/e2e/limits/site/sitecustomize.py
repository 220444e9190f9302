"""Loaded into a member: SIGWINCH turns the garbage collector off, and writes the number of objects of each type."""

import gc
import json
import os
import signal
from collections import Counter
from pathlib import Path


def count_objects(number, frame):
    gc.disable()
    counts = Counter(type(each).__name__ for each in gc.get_objects())
    Path(os.environ["OBJECT_COUNTS"]).write_text(json.dumps(counts))


signal.signal(signal.SIGWINCH, count_objects)
