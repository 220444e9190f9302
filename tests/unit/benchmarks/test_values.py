"""The benchmarks' values are JSON of the size that a load asks for."""

import json
import random

import pytest

from benchmarks.values import VALUE_BYTES_MIN, draw_value


@pytest.mark.parametrize("size", [VALUE_BYTES_MIN, 21, 70, 256, 3_000, 800_000])
def test_a_value_is_json_of_its_size(size):
    chance = random.Random(1)

    for value in (draw_value(chance, size) for _ in range(5)):
        assert len(value) == size
        assert len(json.loads(value)["uid"]) < 130  # the rest are fields


def test_values_differ():
    chance = random.Random(1)

    assert len({draw_value(chance, 256) for _ in range(100)}) > 95
