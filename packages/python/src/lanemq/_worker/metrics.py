"""A worker's metrics, in Prometheus's text format."""

from __future__ import annotations

import bisect
import itertools
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

type TaskKey = tuple[str, str]
"""The names of the queue and the task."""

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_OUTCOMES = ("succeeded", "failed", "dead", "retry_later", "interrupted", "suspended")
_EXIT_REASONS = ("max_tasks", "max_memory", "crashed", "killed")
_REPORTED = ("runs", "succeeded", "failed", "totalMs", "longestMs")
_BUCKETS = (0.005, 0.025, 0.1, 0.5, 1, 5, 15, 60, 300, 900, 3600)


class _TaskMetrics:
    def __init__(self) -> None:
        self.outcomes = dict.fromkeys(_OUTCOMES, 0)
        self.buckets = [0] * (len(_BUCKETS) + 1)
        self.seconds = 0.0
        self.timeouts = 0


class Metrics:
    """Every series exists from the start, so that `rate()` sees its first event, and any thread can read them."""

    def __init__(self, tasks: Iterable[TaskKey]) -> None:
        self._tasks = {key: _TaskMetrics() for key in tasks}
        self._unreported: dict[TaskKey, dict[str, float]] = {}
        self.unknown_jobs = {queue: 0 for queue, _ in self._tasks}
        self.process_exits = dict.fromkeys(_EXIT_REASONS, 0)

    def observe(self, key: TaskKey, outcome: str, seconds: float, *, has_timed_out: bool) -> None:
        task = self._tasks.get(key) or self._tasks.setdefault(key, _TaskMetrics())
        task.outcomes[outcome] += 1
        task.buckets[bisect.bisect_left(_BUCKETS, seconds)] += 1
        task.seconds += seconds
        task.timeouts += has_timed_out
        runs = self._unreported.get(key) or self._unreported.setdefault(key, dict.fromkeys(_REPORTED, 0))
        runs["runs"] += 1
        runs["succeeded"] += outcome == "succeeded"
        runs["failed"] += outcome in ("failed", "dead")
        runs["totalMs"] += seconds * 1000
        runs["longestMs"] = max(runs["longestMs"], seconds * 1000)

    def take_runs(self) -> list[dict[str, Any]]:
        """For a heartbeat: the runs since the previous call."""
        taken, self._unreported = self._unreported, {}
        return [
            {"queue": queue, "task": task, **{name: round(value) for name, value in runs.items()}}
            for (queue, task), runs in taken.items()
        ]

    def render(self, running: Counter[TaskKey], hung: Counter[TaskKey], slots: int, is_healthy: bool) -> str:
        return "".join(f"{line}\n" for line in self._lines(running, hung, slots, is_healthy))

    def _lines(self, running: Counter[TaskKey], hung: Counter[TaskKey], slots: int, is_healthy: bool) -> Iterator[str]:
        tasks = [({"queue": key[0], "task": key[1]}, key, task) for key, task in list(self._tasks.items())]
        yield from _header("jobs_total", "counter", "Runs that have ended, by outcome.")
        for labels, _, task in tasks:
            for outcome, count in task.outcomes.items():
                yield _sample("jobs_total", labels | {"outcome": outcome}, count)
        yield from _header("job_duration_seconds", "histogram", "Duration of a run.")
        for labels, _, task in tasks:
            counts = list(itertools.accumulate(task.buckets))
            for bound, count in zip((*_BUCKETS, "+Inf"), counts, strict=True):
                yield _sample("job_duration_seconds_bucket", labels | {"le": str(bound)}, count)
            yield _sample("job_duration_seconds_sum", labels, task.seconds)
            yield _sample("job_duration_seconds_count", labels, counts[-1])
        yield from _header("job_timeouts_total", "counter", "Runs that exceeded their timeout.")
        yield from (_sample("job_timeouts_total", labels, task.timeouts) for labels, _, task in tasks)
        yield from _header("jobs_running", "gauge", "Jobs that occupy a slot.")
        yield from (_sample("jobs_running", labels, running[key]) for labels, key, _ in tasks)
        yield from _header("jobs_hung", "gauge", "Jobs that were interrupted and have not stopped.")
        yield from (_sample("jobs_hung", labels, hung[key]) for labels, key, _ in tasks)
        yield from _header("unknown_jobs_total", "counter", "Deliveries of tasks that this worker does not know.")
        yield from (_sample("unknown_jobs_total", {"queue": queue}, n) for queue, n in self.unknown_jobs.items())
        yield from _header("process_exits_total", "counter", "Child processes that have ended, by reason.")
        yield from (_sample("process_exits_total", {"reason": reason}, n) for reason, n in self.process_exits.items())
        yield from _header("slots", "gauge", "The worker's concurrency.")
        yield _sample("slots", {}, slots)
        yield from _header("healthy", "gauge", "1 if /health responds with 200.")
        yield _sample("healthy", {}, int(is_healthy))


def _header(name: str, kind: str, text: str) -> list[str]:
    return [f"# HELP lanemq_worker_{name} {text}", f"# TYPE lanemq_worker_{name} {kind}"]


def _sample(name: str, labels: Mapping[str, str], value: float) -> str:
    escapes = {ord("\\"): r"\\", ord('"'): r"\"", ord("\n"): r"\n"}
    pairs = ",".join(f'{label}="{text.translate(escapes)}"' for label, text in labels.items())
    return f"lanemq_worker_{name}{{{pairs}}} {value}" if pairs else f"lanemq_worker_{name} {value}"
