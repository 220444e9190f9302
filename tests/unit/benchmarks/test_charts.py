"""Charts: lengths are in proportion to the numbers, from zero on."""

import xml.etree.ElementTree as ElementTree

import pytest

from benchmarks.charts import Bars, bar_chart

SVG = "{http://www.w3.org/2000/svg}"


def test_bars_are_as_long_as_their_numbers() -> None:
    chart = ElementTree.fromstring(bar_chart("Speed", "req/s", [Bars("a < b", 200.0, 100.0), Bars("c", 50.0, 25.0)]))
    widths = [float(bar.attrib["width"]) for bar in chart.iter(f"{SVG}rect") if bar.attrib["height"] == "15"]

    assert [width / widths[0] for width in widths] == pytest.approx([1.0, 0.5, 0.25, 0.125], abs=0.001)
    assert "a < b" in [text.text for text in chart.iter(f"{SVG}text")]
