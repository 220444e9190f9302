"""Some findings are rare, so a mistake in their text would first show in a real rescue."""

from dataclasses import fields

from etcdkit.server.repair import findings
from etcdkit.storage.schema import buckets

SECTIONS = (findings.Note, findings.Missing, findings.Uncertain)
ABSTRACT = (findings.RescueFinding, findings.Unchecked, findings.SuspectValue, *SECTIONS)


def test_each_finding_has_one_section_and_prints_all_of_its_fields():
    classes = [each for each in vars(findings).values() if isinstance(each, type) and each not in ABSTRACT]
    kinds = [
        each for each in classes if issubclass(each, findings.RescueFinding) and each is not findings.LostChecksums
    ]
    assert findings.LostLog in kinds
    for kind in kinds:
        values = [f"<{field.name}>" for field in fields(kind)]
        text = str(kind(*values))
        assert sum(issubclass(kind, section) for section in SECTIONS) == 1, kind
        assert text and all(value[1:] in text for value in values), kind


def test_buckets_are_named():
    assert str(findings.LostChecksums((buckets.KEY, buckets.LEASE))).endswith("in the buckets: key, lease")
