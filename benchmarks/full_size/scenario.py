"""One round on one store: load it, then run each step while a client updates pods.

A round takes minutes, so a step that fails costs only its own row.
"""

import dataclasses
import shutil
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks.clients.protocol import ready_client
from benchmarks.full_size.deployment import Deployment
from benchmarks.full_size.objects import FULL, Scale, load
from benchmarks.full_size.steps import JOIN, PACKED, PROCEDURE, REPAIR, STEPS, UNPAGED, Step, restart
from benchmarks.full_size.usage import Usage
from benchmarks.member import Contender
from benchmarks.process import BenchError
from benchmarks.scenario import Row, Sample, Workbench
from etcdkit.base.errors import EtcdError
from etcdkit.transport.grpc.blocking import BlockingChannel

LONGEST_UPDATE_TARGET: Final = 0.07
REPAIR_TARGET: Final = 1.2
# The leader's store, the new member's, and the snapshot that replaces it. Without room for one more, the leader does
# not keep its log on disk meanwhile.
STORES_ON_DISK: Final = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class KubernetesStore:
    """Its rows are named after the scale and the step."""

    scale: Scale
    steps: tuple[Step, ...] = STEPS
    rounds_max: int = 3

    @property
    def rows(self) -> tuple[Row, ...]:
        rows = [self.row_of(step) for step in self.steps]
        if REPAIR in self.steps:
            rows.append(self._repair_ratio)
        return (*rows, self._longest_update)

    def row_of(self, step: Step) -> Row:
        return self._row(step.name, step.title, step.unit, step.target)

    @property
    def _repair_ratio(self) -> Row:
        row = self._row("repair-ratio", "that repair, relative to a new member", "times", REPAIR_TARGET)
        return dataclasses.replace(row, target_is_ours=True)

    @property
    def _longest_update(self) -> Row:
        return self._row("longest", "longest update during any step", "ms", LONGEST_UPDATE_TARGET)

    def _row(self, name: str, title: str, unit: str, target: float | None) -> Row:
        return Row(
            name=f"{self.scale.name}-{name}",
            title=f"{self.scale.name}: {title}",
            unit=unit,
            target=target if self.scale is FULL else None,
            lower_is_better=True,
        )

    def narrow(self, is_wanted: Callable[[Row], bool]) -> KubernetesStore:
        """Return the scenario with only the steps that the wanted rows need."""
        if is_wanted(self._longest_update):
            return self
        needed = [step for step in self.steps if is_wanted(self.row_of(step))]
        if is_wanted(self._repair_ratio):
            needed += [JOIN, REPAIR]
        if PACKED in needed:
            needed += PROCEDURE
        return dataclasses.replace(self, steps=tuple(step for step in self.steps if step in needed))

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        scale = dataclasses.replace(self.scale, pods=bench.count(self.scale.pods))
        _check_free_disk(bench.folder, scale)
        steps = [step for step in self.steps if step is not REPAIR or contender is Contender.OURS]
        with bench.fresh_folder() as folder, closing(Deployment(contender, folder, scale)) as deployment:
            begin = time.monotonic()
            deployment.leader.start(lambda: deployment.leader.status().leader)
            with BlockingChannel(deployment.leader.address) as channel:
                deployment.past_revision = load(channel, scale)
            deployment.leader.stop()
            restart(deployment)  # frees the loader's memory, and removes its surplus of WAL files
            deployment.leader.wait_for_purge()
            print(f"    {contender.value}: loaded in {time.monotonic() - begin:.1f} s", flush=True)
            by_step = {step: self._try_step(deployment, step) for step in steps}
        samples = {self.row_of(step).name: sample for step, sample in by_step.items()}
        if REPAIR in by_step and not (by_step[REPAIR].error or by_step[JOIN].error):
            samples[self._repair_ratio.name] = Sample(value=by_step[REPAIR].value / by_step[JOIN].value)
        if longest := [sample.longest_ms for sample in by_step.values() if sample.longest_ms is not None]:
            samples[self._longest_update.name] = Sample(value=max(longest))
        return samples

    def _try_step(self, deployment: Deployment, step: Step) -> Sample:
        try:
            sample = self._run_step(deployment, step)
            if deployment.learner.process is not None:
                deployment.check_learner()
        except (BenchError, EtcdError, OSError) as error:
            sample = Sample(value=0.0, error=f"{type(error).__name__}: {error}")
        deployment.learner.stop()
        print(f"    {step.title}: {sample.error or f'{sample.value:,.2f} {step.unit}'}", flush=True)
        return sample

    def _run_step(self, deployment: Deployment, step: Step) -> Sample:
        if step.is_start:
            deployment.leader.stop()
            return _measure_usage(deployment, step)
        if step in UNPAGED[1:]:  # its peak must not be what the list before it has left
            deployment.leader.stop()
            restart(deployment)
        with ready_client("pods", deployment.scale.updates_at(deployment.leader.address)) as updater:
            updater.begin()
            sample = _measure_usage(deployment, step)
            updates = updater.end()
        return dataclasses.replace(sample, failed=updates.failed, longest_ms=max(updates.times) * 1000)


def _check_free_disk(folder: Path, scale: Scale) -> None:
    needed, free = STORES_ON_DISK * scale.store_bytes, shutil.disk_usage(folder).free
    if free < needed:
        raise BenchError(f"{scale.name} needs {needed / 1e9:,.0f} GB, and {folder} has {free / 1e9:,.0f}; see --dir")


def _measure_usage(deployment: Deployment, step: Step) -> Sample:
    with Usage([deployment.leader, deployment.learner]) as usage:
        value = step.run(deployment)
    return Sample(
        value=value, server_cpu_us=usage.cpu_seconds * 1e6, anonymous_mib=usage.anonymous_mib, disk_mib=usage.disk_mib
    )
