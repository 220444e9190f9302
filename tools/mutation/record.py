"""What seeds have shown of each mutant. It is saved after each seed, so that a later call goes on from there."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path


@dataclass(slots=True)
class Tally:
    """What the seeds before `next_seed` have shown of one mutant."""

    next_seed: int = 0
    runs: int = 0  # seeds in which it made a difference, and was tried
    untried: list[int] = field(default_factory=list)  # the others in which it made one, ascending
    fault: str = ""
    found_by: int = -1  # the seed of that fault

    def needs(self, seed: int, runs_max: int) -> bool:
        """Return whether this seed can tell anything new. Each is scanned once, and repeated only to try the mutant."""
        return not self.fault and (seed == self.next_seed or (self.runs < runs_max and self.untried[:1] == [seed]))

    def may_run(self, seed: int, runs_max: int) -> bool:
        return self.runs < runs_max and self.untried[:1] in ([], [seed])

    def note(self, seed: int, fault: str | None, *, was_tried: bool) -> None:
        """`fault` is None if the mutant has made no difference."""
        self.next_seed = max(self.next_seed, seed + 1)
        if self.untried[:1] == [seed]:
            del self.untried[0]
        if fault is not None and not was_tried:
            self.untried.append(seed)
        elif fault is not None:
            self.runs += 1
            self.fault, self.found_by = fault, seed if fault else -1


def load(path: Path) -> dict[str, Tally]:
    known = json.loads(path.read_text()) if path.exists() else {}
    return {name: Tally(**fields) for name, fields in known.items()}


def save(path: Path, tallies: dict[str, Tally]) -> None:
    """An interrupt leaves the old record or the new one."""
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_suffix(".tmp")
    draft.write_text(json.dumps({name: asdict(tally) for name, tally in tallies.items()}))
    draft.replace(path)
