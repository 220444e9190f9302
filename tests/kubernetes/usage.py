"""The members' CPU time and the API server's requests to them, for each phase of a run."""

from dataclasses import dataclass

from tests.kubernetes.control_plane import sum_metric


@dataclass(frozen=True)
class Usage:
    """Totals since the members and the API server started."""

    cpu_seconds: float = 0.0
    requests: float = 0.0
    request_seconds: float = 0.0

    def figures_since(self, before, phase):
        requests = self.requests - before.requests
        assert requests > 0, "the API server does not count its requests to etcd"
        return {
            f"{phase}_cpu_seconds": round(self.cpu_seconds - before.cpu_seconds, 2),
            f"{phase}_mean_request_ms": round(1000 * (self.request_seconds - before.request_seconds) / requests, 2),
            f"{phase}_requests": int(requests),
        }


def read_usage(plane):
    text = plane.api.read_metrics()
    count, seconds = (sum_metric(text, f"etcd_request_duration_seconds_{part}") for part in ("count", "sum"))
    return Usage(plane.cpu_seconds(), count, seconds)
