"""Runs one scenario on both releases, round after round, until there is a verdict."""

import asyncio
import logging
import shutil
import traceback
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.compare.cluster import Trial
from tests.compare.scenarios import find_intended
from tests.compare.verdict import INTENDED, NEVER, Round, judge
from tests.support.patience import PATIENCE_SECONDS

# Later rounds wait twice as long, to tell a slow recovery from none.
LIMIT_SECONDS = 20


@dataclass
class Release:
    programs: Path
    version: str


async def run_trial(scenario, trial):
    trial.folder.mkdir(parents=True)
    try:
        await asyncio.wait_for(scenario(trial), 2 * PATIENCE_SECONDS)
    except* (Exception, pytest.skip.Exception) as errors:
        (trial.folder / "error.log").write_text(traceback.format_exc())
        error = errors
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        trial.outcome.error = f"{type(error).__name__}: {error}".splitlines()[0]
    return trial.outcome


async def run_round(scenario, trials):
    return Round(*await asyncio.gather(*(run_trial(scenario, trial) for trial in trials)))


def compare(name, scenario, previous, candidate, run_folder):
    """Return the verdict and its report. The logs stay below `run_folder`, and the data, too, unless it passes."""
    logging.getLogger("etcdkit.client").setLevel("ERROR")  # it warns of each failed call
    folder, rounds, intended = run_folder / name, [], {}
    while (verdict := judge(rounds, {wait: row.seconds_max for wait, row in intended.items()})) is None:
        limit_seconds = 2 * LIMIT_SECONDS if rounds else LIMIT_SECONDS
        trials = [
            Trial(release.programs, run_folder, folder / f"{len(rounds) + 1}-{side}", limit_seconds)
            for side, release in (("previous", previous), ("candidate", candidate))
        ]
        rounds.append(asyncio.run(run_round(scenario, trials)))
        intended |= find_intended(previous.version, name, rounds[-1].previous.waits)
        waits = dict.fromkeys(wait for each in rounds for wait in each.previous.waits)
        symptoms = sorted({symptom for each in rounds for symptom in each.previous.symptoms | each.candidate.symptoms})
        (folder / "waits.txt").write_text("".join(describe(each, rounds) + "\n" for each in [*waits, *symptoms]))
    if verdict.passes:
        for data in list(folder.glob("*/*/")):
            shutil.rmtree(data)
    return verdict, "\n         ".join(report(name, verdict, rounds, intended))


def report(name, verdict, rounds, intended):
    last = rounds[-1]
    yield f"{verdict.word:8} {name:56} {summarize(last.previous)} -> {summarize(last.candidate)}"
    harms = {harm for each in rounds for harm in each.candidate.harms}
    longer = rounds[0].longer_waits() if rounds[0].is_complete else ()
    symptoms = rounds[0].candidate.symptoms - rounds[0].previous.symptoms
    for finding in sorted({*verdict.findings, *harms, *longer, *symptoms}):
        yield describe(finding, rounds)
    if verdict.word == INTENDED:
        yield from sorted({intended[finding].reason for finding in verdict.findings})
    for number, each in enumerate(rounds, 1):
        for error in each.list_errors():
            yield f"round {number}, {error}"


def format_wait(seconds):
    return "never" if seconds == NEVER else f"{seconds:.1f}"


def summarize(outcome):
    """Return the longest wait of each phase."""
    longest = {}
    for name, seconds in outcome.waits.items():
        phase = name.partition(":")[0]
        longest[phase] = max(seconds, longest.get(phase, 0))
    return "/".join(map(format_wait, longest.values())) or "-"


def describe(finding, rounds):
    """Return a wait, a harm or a symptom with its value in each round."""

    def value(outcome):
        if finding in outcome.waits:
            return format_wait(outcome.waits[finding])
        return "yes" if finding in outcome.harms | outcome.symptoms else "-"

    previous = " ".join(value(each.previous) for each in rounds)
    candidate = " ".join(value(each.candidate) for each in rounds)
    return f"{finding}: {previous} -> {candidate}"
