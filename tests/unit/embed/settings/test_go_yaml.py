"""Words without quotes, and the lines of mistakes. The right answers are those of sigs.k8s.io/yaml 1.2.0."""

import pytest

from etcdkit.embed.settings.go_yaml import load_document

MEANINGS: dict[str, object] = {
    "8.589934592e+09": 8_589_934_592,
    "1e6": 1_000_000,
    "1e20": 10**20,
    "1e21": 1e21,
    "100.0": 100,
    "1e-6": 1e-6,
    ".5": 0.5,
    "1.2.3": "1.2.3",
    "1e400": "1e400",
    "1_000": 1_000,
    "017": 15,
    "0o17": 15,
    "0x1F": 31,
    "-0b11": -3,
    "08": 8,
    "+5": 5,
    "18446744073709551615": 18_446_744_073_709_551_615,
    "-9223372036854775809": -9_223_372_036_854_776_000,
    "12:30": "12:30",
    "2024-01-02": "2024-01-02",
    "2024-01-02T03:04:05Z": "2024-01-02T03:04:05Z",
    "y": True,
    "on": True,
    "No": False,
    "off": False,
    "tRue": "tRue",
    "~": None,
    "": None,
    "=": "=",
    "<<": "<<",
    "'y'": "y",
    '"5"': "5",
    "!!str 5": "5",
}

MISTAKES = {
    # The scanner counts from 1, the parser from 0, and neither names the first line.
    "a: b: c": "yaml: mapping values are not allowed in this context",
    "x: 1\na: b: c": "yaml: line 2: mapping values are not allowed in this context",
    "x: 1\n\ty: 2\n": "yaml: line 2: found a tab character that violates indentation",
    "x: 1\n- a\n": "yaml: line 1: did not find expected key",
    "a: [\n": "yaml: line 1: did not find expected node content",
    "a: .nan": "json: unsupported value: NaN",
}


@pytest.mark.parametrize("word", MEANINGS)
def test_words(word: str) -> None:
    value = load_document(f"a: {word}\n".encode())["a"]

    assert (type(value), value) == (type(MEANINGS[word]), MEANINGS[word])


@pytest.mark.parametrize("text", MISTAKES)
def test_mistakes(text: str) -> None:
    with pytest.raises(ValueError) as caught:
        load_document(text.encode())

    assert str(caught.value) == MISTAKES[text]


def test_maps_may_be_merged_and_the_first_document_counts() -> None:
    assert load_document(b"a: &x {b: 1}\nc: {<<: *x, d: 2}\n---\nc: 5\n") == {"a": {"b": 1}, "c": {"b": 1, "d": 2}}


def test_a_merge_overrides_the_keys_above_it() -> None:
    assert load_document(b"{a: 1, <<: [{a: 2, b: 2}, {a: 3}], b: 4}") == {"a": 2, "b": 4}


KEYS = ",".join(f"k{number}: 1" for number in range(5000))
TOO_COSTLY = {
    "merges": (f"b: &b {{{KEYS}}}\nc: {{{'<<: *b,' * 5000}}}", "excessive aliasing"),
    "in a later document": (f"a: 1\n---\nb: &b {{{KEYS}}}\nc: {{{'<<: *b,' * 5000}}}", "excessive aliasing"),
    "doubling": ("a0: &a0 [1]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(60)), "aliasing"),
    "a long text": (f"a: &a {'x' * 500_000}\nb: [{'*a,' * 5000}]", "excessive aliasing"),
    "itself": (f"a: &a {{x: 1, {'<<: *a,' * 60}}}", "anchor 'a' value contains itself"),
    "depth": ("[" * 500_000, "exceeded max"),
    "depth of blocks": ("- " * 200, "exceeded max depth of 100"),
}


@pytest.mark.parametrize("name", TOO_COSTLY)
def test_a_small_file_cannot_stand_for_a_huge_one(name):
    text, error = TOO_COSTLY[name]
    with pytest.raises(ValueError, match=error):
        load_document(text.encode())


def test_a_few_merges_of_a_large_map_are_read():
    assert len(load_document(f"b: &b {{{KEYS}}}\nc: {{<<: *b, <<: *b}}".encode())["c"]) == 5000
